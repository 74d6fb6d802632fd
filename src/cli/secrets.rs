//! Keeps secrets out of command lines and of files that others can read.
//!
//! The shell's history, `ps` and the log of `sudo` all show a command's arguments, and `>` creates a file that
//! everybody can read. So a command can take a secret from standard input, and write one with `-out`.

use std::fs::File;
use std::io::{self, Cursor, IsTerminal as _, Read as _};
use std::os::unix::fs::fchown;
use std::path::{Path, PathBuf};

use quorate_base::host::replace_file;
use quorate_pki::ClusterSecret;
use tempfile::NamedTempFile;

use super::{Failure, World};

/// The name that stands for standard input or output.
const STREAM: &str = "-";

pub(super) fn is_stream(path: &Path) -> bool {
    path == Path::new(STREAM)
}

// The option `-out`. This is not a doc comment, because clap would use it as the commands' description.
#[derive(Debug, Default, clap::Args)]
pub(super) struct SecretOutput {
    /// Write the secret to this file with mode 0600, instead of printing it; with -, print only the secret
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

impl SecretOutput {
    /// Where the secret goes, for a message. `None` without `-out`.
    pub(super) fn destination(&self) -> Option<String> {
        let path = self.out.as_deref()?;
        Some(if is_stream(path) {
            "standard output".to_owned()
        } else {
            path.display().to_string()
        })
    }

    /// Fails if the file cannot be written. Call it first, because a secret may be shown only once.
    pub(super) fn check(&self) -> Result<(), Failure> {
        let Some(path) = self.out.as_deref().filter(|path| !is_stream(path)) else {
            return Ok(());
        };
        let tried = std::path::absolute(path).and_then(|path| {
            // The new file would take the place of a device or a link, such as /dev/stdout.
            if path.symlink_metadata().is_ok_and(|old| !old.is_file()) {
                return Err(io::Error::other(
                    "it is not a regular file; for a pipe, write -out=-",
                ));
            }
            // Without its only copy, nobody could read the backups.
            let mut old = Vec::new();
            let read = File::open(&path).and_then(|file| file.take(64 << 10).read_to_end(&mut old));
            if read.is_ok() && ClusterSecret::parse(&old).is_ok() {
                return Err(io::Error::other("it is a cluster's secret file"));
            }
            NamedTempFile::new_in(path.parent().unwrap_or(&path))
        });
        tried.map(drop).map_err(unwritable(path))
    }

    /// Writes the secret as `-out` says. Returns false without that option.
    pub(super) fn divert(&self, secret: &str, world: &mut World) -> Result<bool, Failure> {
        let Some(path) = &self.out else {
            return Ok(false);
        };
        if is_stream(path) {
            world.out.line(secret);
            world.out.print_rest_on_stderr();
            return Ok(true);
        }
        self.check()?;
        let content = format!("{secret}\n");
        let written = replace_file(path, content.as_bytes(), |file| {
            // After `sudo`, the file belongs to the user who has asked for it, as it would with `>`.
            let is_root = nix::unistd::geteuid().is_root();
            let id = |name| std::env::var(name).ok().filter(|_| is_root)?.parse().ok();
            fchown(file, id("SUDO_UID"), id("SUDO_GID"))
        });
        written.map(|()| true).map_err(unwritable(path))
    }

    /// For a command that prints nothing but the secret.
    pub(super) fn print(&self, secret: &str, world: &mut World) -> Result<(), Failure> {
        if !self.divert(secret, world)? {
            world.out.line(secret);
        }
        Ok(())
    }
}

fn unwritable(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::new(format!("Error writing {}: {error}", path.display()))
}

/// If standard input is a terminal, asks for the join token without showing it. The answer then takes the place
/// of standard input.
pub(super) fn ask_for_join_token(world: &mut World) -> Result<(), Failure> {
    if io::stdin().is_terminal() {
        let answer = rpassword::prompt_password("Join token (it is not shown): ");
        let answer = answer.map_err(Failure::context("Error reading the join token"))?;
        world.stdin = Box::new(Cursor::new(answer));
    }
    Ok(())
}
