//! The changes that `setup` makes to users, folders and files. Each can tell whether it is needed.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _, chown, fchown};
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::unistd::{Group, User};
use quorate_base::host::replace_file;

use super::USER;

pub(super) enum Change {
    User,
    DataDir(PathBuf),
    File(File),
    /// A copy from an earlier run, which the command no longer names.
    Removal(PathBuf),
}

pub(super) struct File {
    pub(super) path: PathBuf,
    pub(super) content: Vec<u8>,
    pub(super) kind: Kind,
}

/// What a file is for, which decides who may read it and what a change requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Program,
    Unit,
    /// The unit that sends names to the agent. The agent need not restart for it.
    Resolver,
    Settings,
    Secret,
    Token,
}

/// The ids of a user and of that user's group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) uid: u32,
    pub(super) gid: u32,
}

impl Owner {
    const ROOT: Self = Self { uid: 0, gid: 0 };
    /// By number, because some systems keep that name where a static program does not look.
    pub(super) const NOBODY: Self = Self {
        uid: 65_534,
        gid: 65_534,
    };

    pub(super) fn named(name: &str) -> io::Result<Self> {
        let user = User::from_name(name)?;
        let user = user.ok_or_else(|| io::Error::other(format!("there is no user {name}")))?;
        Ok(Self {
            uid: user.uid.as_raw(),
            gid: user.gid.as_raw(),
        })
    }
}

impl Kind {
    /// The file's owner and mode. The agent may read its settings, which can hold keys, but not
    /// change them.
    const fn access(self, agent: Owner) -> (Owner, u32) {
        match self {
            Self::Program => (Owner::ROOT, 0o755),
            Self::Unit | Self::Resolver => (Owner::ROOT, 0o644),
            Self::Settings => (Owner { uid: 0, ..agent }, 0o640),
            Self::Secret | Self::Token => (agent, 0o600),
        }
    }
}

impl File {
    pub(super) fn has_content(&self) -> bool {
        fs::read(&self.path).is_ok_and(|content| content == self.content)
    }

    fn has_access(&self, agent: Owner) -> bool {
        let (owner, mode) = self.kind.access(agent);
        self.path.metadata().is_ok_and(|found| {
            (found.uid(), found.gid(), found.mode() & 0o777) == (owner.uid, owner.gid, mode)
        })
    }

    pub(super) fn write_to(&self, path: &Path, agent: Owner) -> io::Result<()> {
        let (owner, mode) = self.kind.access(agent);
        replace_file(path, &self.content, |file| {
            fchown(file, Some(owner.uid), Some(owner.gid))?;
            file.set_permissions(Permissions::from_mode(mode))
        })
    }
}

impl Change {
    /// The file that it writes or removes.
    pub(super) fn file(&self) -> Option<&Path> {
        match self {
            Self::File(File { path, .. }) | Self::Removal(path) => Some(path),
            Self::User | Self::DataDir(_) => None,
        }
    }

    pub(super) fn is_needed(&self) -> bool {
        let agent = Owner::named(USER).ok();
        match self {
            Self::User => agent.is_none(),
            Self::Removal(path) => path.is_symlink() || path.exists(),
            // A folder with content keeps its owner, because the setting may name the wrong one.
            Self::DataDir(path) => {
                let owner = path.metadata().ok().map(|found| found.uid());
                is_unused(path) && agent.is_none_or(|agent| owner != Some(agent.uid))
            }
            Self::File(file) => {
                !agent.is_some_and(|agent| file.has_access(agent) && file.has_content())
            }
        }
    }

    pub(super) fn describe(&self) -> String {
        match self {
            Self::User => format!("create the user {USER}"),
            Self::DataDir(path) => format!("create the data directory {}", path.display()),
            Self::Removal(path) => format!("remove {}", path.display()),
            Self::File(file) => format!("write {}", file.path.display()),
        }
    }

    pub(super) fn apply(&self) -> io::Result<()> {
        match self {
            Self::User => create_user(),
            Self::Removal(path) => fs::remove_file(path),
            Self::DataDir(path) => {
                let agent = Owner::named(USER)?;
                create_folder(path)?;
                fs::set_permissions(path, Permissions::from_mode(0o700))?;
                chown(path, Some(agent.uid), Some(agent.gid))
            }
            Self::File(file) => {
                file.path.parent().map_or(Ok(()), create_folder)?;
                file.write_to(&file.path, Owner::named(USER)?)
            }
        }
    }
}

/// Whether the folder is missing, or is as empty as a new file system. A folder in which every user
/// may write, such as /tmp, is never the agent's own.
fn is_unused(folder: &Path) -> bool {
    match folder.read_dir() {
        Ok(mut entries) => {
            entries.all(|entry| entry.is_ok_and(|entry| entry.file_name() == "lost+found"))
                && folder
                    .metadata()
                    .is_ok_and(|found| found.mode() & 0o002 == 0)
        }
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

/// Creates a folder and its parents. Every user may enter those, whatever the caller's umask.
fn create_folder(folder: &Path) -> io::Result<()> {
    let missing: Vec<_> = folder
        .ancestors()
        .take_while(|path| !path.exists())
        .collect();
    missing.into_iter().rev().try_for_each(|path| {
        DirBuilder::new().mode(0o755).create(path)?;
        fs::set_permissions(path, Permissions::from_mode(0o755))
    })
}

fn create_user() -> io::Result<()> {
    let group: &[&str] = match Group::from_name(USER)? {
        Some(_) => &["--gid", USER],
        None => &["--user-group"],
    };
    let output = Command::new("useradd")
        .env("PATH", crate::cli::process::SYSTEM_PATH)
        .args([
            "--system",
            "--no-create-home",
            "--home-dir=/opt/consul",
            "--shell=/bin/false",
        ])
        .args(group)
        .arg(USER)
        .output()
        .map_err(|error| io::Error::other(format!("useradd: {error}; create the user yourself")))?;
    if output.status.success() {
        return Ok(());
    }
    Err(io::Error::other(
        String::from_utf8_lossy(&output.stderr).trim().to_owned(),
    ))
}
