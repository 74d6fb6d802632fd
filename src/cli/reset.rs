//! `reset`: makes an agent start as a new one. It needs only the data directory, so it works under
//! any service manager, and for an agent that does not start.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::unistd::{Gid, Uid, setgid, setgroups, setuid};
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::host::Location;
use quorate_base::types::short_list;

use super::{Failure, World, setup};

/// The data directories of the package, of the image, and of the files in `config`.
const USUAL_DIRS: [&str; 3] = ["/opt/consul", "/consul/data", "/var/lib/quorate"];

/// Make a stopped agent start as a new one, and keep its data in a folder
///
/// The agent's ids, its credentials from an enrolment, its registrations and a server's copy of the
/// cluster's data move to a folder reset-N in the data directory. The settings stay. A server then
/// copies the data from the others, so reset one at a time, and only while they have a leader.
/// It remembers its cluster, and helps to form no new one unless you add -forget.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate reset -data-dir=/opt/consul")]
pub(super) struct Reset {
    /// The agent's data directory [default: that of setup, the package or the image]
    #[arg(long, value_name = "PATH")]
    data_dir: Option<PathBuf>,

    /// Leave the reset to the agent's next start; for an agent that runs, as inside its container
    #[arg(long)]
    at_next_start: bool,

    /// Let a server help to form a new, empty cluster; it can join one that runs without this
    #[arg(long)]
    forget: bool,
}

impl Reset {
    pub(super) fn run(self, world: &mut World) -> Result<(), Failure> {
        let path = self
            .data_dir
            .clone()
            .map_or_else(|| the_used_one(&usual_dirs(world)), Ok)?;
        become_agents_user(&path)?;
        let location = Location::real(&path);
        if self.at_next_start {
            let pending = self.request(&DataDir::unlocked(location));
            world.out.line(format!(
                "The agent is reset at its next start, so restart it now. To cancel that, remove \
                 the folder {}.",
                pending.map_err(failure)?.display()
            ));
            return Ok(());
        }
        let dir = DataDir::open(location).map_err(failure)?;
        self.request(&dir).map_err(failure)?;
        world.out.line(match dir.finish_reset().map_err(failure)? {
            Some(kept) => format!(
                "The agent starts as a new one. Its former data is in {}.",
                kept.display()
            ),
            None if self.forget => {
                "The agent starts as a new one, and remembers no cluster.".to_owned()
            }
            None => format!("{} holds no data. Nothing changed.", path.display()),
        });
        Ok(())
    }

    fn request(&self, dir: &DataDir) -> Result<PathBuf, DataDirError> {
        let pending = dir.request_reset()?;
        if self.forget {
            dir.forget_at_reset()?;
        }
        Ok(pending)
    }
}

fn failure(error: DataDirError) -> Failure {
    match error {
        DataDirError::Locked { dir, .. } => Failure::new(format!(
            "Error: an agent is running on {}. Nothing changed. Stop it first, as with `systemctl \
             stop quorate`. Inside its container, add -at-next-start instead, and then restart the \
             container",
            dir.display()
        )),
        other => Failure::new(format!("Error: {other}")),
    }
}

fn usual_dirs(world: &World) -> Vec<PathBuf> {
    let mut dirs = Vec::from(USUAL_DIRS.map(PathBuf::from));
    dirs.extend(world.env.get("CONSUL_DATA_DIR").map(PathBuf::from));
    dirs.extend(setup::data_dir());
    dirs
}

/// A directory that this user may not read counts as used, so that no other is taken for it.
fn the_used_one(candidates: &[PathBuf]) -> Result<PathBuf, Failure> {
    let mut used: BTreeSet<PathBuf> = candidates
        .iter()
        .filter(|dir| DataDir::lock_file(dir).try_exists().unwrap_or(true))
        .filter_map(|dir| dir.canonicalize().ok())
        .collect();
    if used.len() > 1 {
        let all = short_list(used.iter().map(|dir| dir.display()));
        return Err(Failure::new(format!(
            "Error: agents have used {all}. Choose one with -data-dir"
        )));
    }
    used.pop_first().ok_or_else(|| {
        Failure::new("Error: no data directory is at a usual place. Name it with -data-dir")
    })
}

/// The agent has to own the folder that is created. And root must not follow links that the agent's
/// user may have put into the directory.
fn become_agents_user(dir: &Path) -> Result<(), Failure> {
    let shown = dir.display();
    let lock = DataDir::lock_file(dir)
        .symlink_metadata()
        .map_err(|error| {
            Failure::new(match error.kind() {
                ErrorKind::NotFound => format!("Error: no agent has used {shown}. Check -data-dir"),
                ErrorKind::PermissionDenied => {
                    format!("Error: only root and the agent's user may change {shown}, so use sudo")
                }
                _ => format!("Error: read {shown}: {error}"),
            })
        })?;
    let user = Uid::from_raw(lock.uid());
    if !Uid::effective().is_root() || user.is_root() {
        return Ok(());
    }
    let group = Gid::from_raw(lock.gid());
    setgroups(&[group])
        .and_then(|()| setgid(group))
        .and_then(|()| setuid(user))
        .map_err(Failure::context("Error changing to the agent's user"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_is_chosen_only_if_no_other_is_used() {
        let root = tempfile::tempdir().unwrap();
        let dirs = ["a", "b", "link"].map(|name| root.path().canonicalize().unwrap().join(name));
        let [first, second, link] = &dirs;
        std::fs::create_dir(first).unwrap();
        std::os::unix::fs::symlink(second, link).unwrap();
        assert!(the_used_one(&dirs).unwrap_err().text.contains("no data"));
        DataDir::open(Location::real(second)).unwrap();
        assert_eq!(the_used_one(&dirs).unwrap(), *second);
        DataDir::open(Location::real(first)).unwrap();
        assert!(the_used_one(&dirs).unwrap_err().text.contains("Choose one"));
    }
}
