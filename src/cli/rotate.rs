//! `secure-join rotate`: replaces the credentials in the secret file, and keeps the file as it was.
//!
//! Servers refuse a file that is two rotations ahead, and this command cannot ask them. So it takes a
//! recent rotation for one that they have not finished. Because that is a guess, it deletes no file.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_pki::ClusterSecret;

use super::secret_file::{Place, save_like};
use super::{Failure, World};

/// For how long a further run counts as a repetition. Chosen: longer than a working day of retries,
/// and short enough for a job that rotates daily.
const REPETITION: Duration = Duration::from_hours(12);

const AFTER_ROTATE: &str = "Wrote new credentials. Keep a copy of this file, because new backups need it, \
    and put it wherever the servers read it. `quorate secure-join status` on a server shows when they have finished.";
const AFTER_THEFT: &str = "The servers will wait for your review of the members. The clients' digests and \
    tokens will stop working, so their images and boot scripts need replacing.";

/// Replace the credentials in the secret file
///
/// Put the changed file wherever the servers read it. They do the rest without a restart, and
/// `quorate secure-join status` shows how far they have come. Prints the new CA's digest.
/// The file as it was stays in FILE.previous. Repeating the command within 12 hours changes nothing.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate secure-join rotate cluster.secret")]
pub(super) struct Rotate {
    /// Also end the clients' old digests and tokens, and wait for your review of the members
    #[arg(long)]
    stolen: bool,

    /// Rotate a file that was rotated within the last 12 hours, once the servers have finished with it
    #[arg(long)]
    again: bool,

    #[command(flatten)]
    place: Place,
}

impl Rotate {
    pub(super) fn run(self, now_ms: u64, world: &mut World) -> Result<(), Failure> {
        let mut secret = self.place.read(world)?;
        let is_recent = |at_ms| Duration::from_millis(now_ms.abs_diff(at_ms)) < REPETITION;
        if !self.again && secret.rotated_ms().is_some_and(is_recent) {
            return self.repeat(&secret, world);
        }
        let rotated = secret.rotate_at(self.stolen, now_ms);
        rotated.map_err(Failure::context("Error"))?;
        // A stream comes from a secret store, which has to keep the earlier version itself.
        let kept = (!self.place.is_stream()).then(|| keep(&self.place.file));
        let kept = kept.transpose().map_err(|error| {
            let file = self.place.file.display();
            Failure::new(format!("Error keeping a copy of {file}: {error}"))
        })?;
        self.place.write(&secret, true, world)?;
        world.out.problem(AFTER_ROTATE);
        if let Some(kept) = kept {
            let kept = kept.display();
            world
                .out
                .problem(format_args!("The previous file is kept in {kept}."));
        }
        if self.stolen {
            world.out.problem(AFTER_THEFT);
        }
        Ok(())
    }

    /// Leaves the credentials as they are.
    fn repeat(&self, secret: &ClusterSecret, world: &mut World) -> Result<(), Failure> {
        // The next program in a pipe would otherwise store an empty secret, also after the error below.
        if self.place.is_stream() {
            world.out.raw(secret.reveal());
        }
        let hours = REPETITION.as_secs() / 3_600;
        let unchanged = format!(
            "the file was rotated less than {hours} hours ago, so nothing changed. Put it wherever \
             the servers read it, and wait until `quorate secure-join status` succeeds."
        );
        // The thief may have this very file, so success would be a false assurance.
        if self.stolen {
            return Err(Failure::new(format!(
                "Error: {unchanged} Unless that rotation has shut the thief out, then repeat this \
                 command with -again"
            )));
        }
        if self.place.is_stream() {
            world.out.problem(secret.ca_digest());
        } else {
            world.out.line(secret.ca_digest());
        }
        world.out.problem(format_args!(
            "Note: {unchanged} For another rotation after that, add -again."
        ));
        Ok(())
    }
}

/// Copies the file to `FILE.previous`, and returns that path. An older copy gets the next free number.
fn keep(file: &Path) -> io::Result<PathBuf> {
    // The folder of a link may be less private than that of the file.
    let file = file.canonicalize()?;
    let (content, kept) = (fs::read(&file)?, file.with_added_extension("previous"));
    // An equal copy is that of a run that was interrupted, or undone.
    if kept.try_exists()? && fs::read(&kept)? != content {
        let numbered = |number: u32| file.with_added_extension(format!("previous-{number}"));
        let mut number = 1;
        while numbered(number).try_exists()? {
            number += 1;
        }
        fs::rename(&kept, numbered(number))?;
    }
    save_like(&kept, &content, &file.metadata()?)?;
    Ok(kept)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;
    use crate::cli::tests::Captured;

    const HOUR_MS: u64 = 3_600_000;

    fn new_file(folder: &Path) -> PathBuf {
        let file = folder.join("cluster.secret");
        fs::write(&file, ClusterSecret::new().unwrap().reveal()).unwrap();
        file
    }

    fn command(file: &Path, flags: &str) -> Rotate {
        Rotate {
            stolen: flags.contains("-stolen"),
            again: flags.contains("-again"),
            place: Place { file: file.into() },
        }
    }

    /// Returns the printed digest, and checks that no output shows a credential.
    fn rotate(file: &Path, flags: &str, hour: u64) -> Option<String> {
        let (mut world, captured) = Captured::world([]);
        let result = command(file, flags).run(hour * HOUR_MS, &mut world);
        let secret = ClusterSecret::parse(&fs::read(file).unwrap()).unwrap();
        let printed = format!("{result:?}{}{}", captured.stdout(), captured.stderr());
        assert!(!printed.contains(secret.active.management_token.expose()));
        result.ok().map(|()| captured.stdout())
    }

    #[test]
    fn repetition_changes_nothing_and_fails_after_a_theft() {
        for first in ["", "-stolen"] {
            let folder = tempfile::tempdir().unwrap();
            let file = new_file(folder.path());
            let digest = rotate(&file, first, 100).unwrap();
            let rotated = fs::read(&file).unwrap();
            // The clock of a second machine may be behind.
            for hour in [99, 100, 111] {
                assert_eq!(rotate(&file, "", hour).unwrap(), digest);
                assert_eq!(rotate(&file, "-stolen", hour), None);
            }
            assert_eq!(fs::read(&file).unwrap(), rotated);
            assert_eq!(folder.path().read_dir().unwrap().count(), 2);
        }
    }

    #[test]
    fn later_or_requested_rotation_keeps_every_earlier_file_as_private_as_it_was() {
        let folder = tempfile::tempdir().unwrap();
        let file = new_file(folder.path());
        fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
        let mut earlier = Vec::new();
        for (flags, hour) in [("", 100), ("-stolen -again", 100), ("", 112)] {
            earlier.push(fs::read(&file).unwrap());
            rotate(&file, flags, hour).unwrap();
        }
        let names = ["previous-1", "previous-2", "previous"];
        for (name, content) in names.into_iter().zip(earlier) {
            let kept = file.with_added_extension(name);
            assert_eq!(fs::read(&kept).unwrap(), content, "{name}");
            assert_eq!(kept.metadata().unwrap().permissions().mode() & 0o777, 0o640);
        }
    }

    #[test]
    fn repetition_in_a_pipe_passes_the_file_on() {
        let pipe = |input: &str, flags| {
            let (mut world, captured) = Captured::world([]);
            world.stdin = Box::new(io::Cursor::new(input.to_owned()));
            drop(command(Path::new("-"), flags).run(HOUR_MS, &mut world));
            captured.stdout()
        };
        let first = ClusterSecret::new().unwrap().reveal();
        let second = pipe(&first, "");
        assert_ne!(second, first);
        assert_eq!(pipe(&second, ""), second);
        assert_eq!(pipe(&second, "-stolen"), second);
    }
}
