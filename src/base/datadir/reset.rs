//! Makes an agent start as a new one, and words the advice to do so. Nothing here deletes data.
//!
//! A reset has two steps. The request creates an empty folder, which is safe beside a running
//! agent. Whoever holds the directory's lock then moves the agent's files into that folder, and
//! gives it its final name. So the next start completes a reset that was interrupted.

use std::fmt;
use std::path::{Path, PathBuf};

use super::disk::{self, failed};
use super::{DataDir, DataDirError, NODE_ID, RAFT, RAFT_ID};
use crate::host::Location;

/// The folder that exists from the request of a reset until its end.
const PENDING: &str = "reset-pending";
/// The file in a reset's folder that tells a server not to remember the cluster of that data.
const FORGET: &str = "forget-cluster";
/// What an agent keeps besides its records. All else stays, because operators also put
/// certificates, logs and backups into a data directory.
const STATE: [&str; 9] = [
    NODE_ID,
    RAFT_ID,
    RAFT,
    "services",
    "checks",
    "serf",
    "acl-tokens.json",
    "acl-bootstrap-reset",
    "https-ca.pem",
];

/// The advice to reset an agent. It prints as a clause with all steps.
#[derive(Debug, Clone, Copy)]
pub struct Reset<'a> {
    dir: Option<&'a Path>,
}

impl<'a> Reset<'a> {
    /// For another machine, where the command has to find the data directory.
    pub const ELSEWHERE: Self = Self { dir: None };

    pub const fn of(dir: &'a Path) -> Self {
        Self { dir: Some(dir) }
    }

    /// For the data directory that has `path` in its raft folder.
    pub fn of_raft_file(path: &'a Path) -> Self {
        let raft = path.ancestors().find(|above| above.ends_with(RAFT));
        Self {
            dir: raft.and_then(Path::parent),
        }
    }

    /// Only the command, in backticks. It works in any working directory.
    pub fn command(self) -> String {
        let Some(dir) = self.dir else {
            return "`quorate reset`".to_owned();
        };
        let dir = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
        format!("`quorate reset -data-dir={}`", shell_word(&dir))
    }
}

impl fmt::Display for Reset<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "stop the agent, run {}, and start it", self.command())
    }
}

pub(super) fn shell_word(path: &Path) -> String {
    let text = path.to_string_lossy();
    shlex::try_quote(&text).map_or_else(|_| text.to_string(), String::from)
}

impl DataDir {
    /// The advice to reset the agent of this directory.
    pub fn reset_advice(&self) -> Reset<'_> {
        Reset { dir: self.path() }
    }

    /// The file that every agent leaves in `dir`, and that belongs to the agent's user.
    pub fn lock_file(dir: &Path) -> PathBuf {
        dir.join(disk::LOCK)
    }

    /// Asks for a reset, and returns the folder whose removal cancels it. This needs no lock.
    pub fn request_reset(&self) -> Result<PathBuf, DataDirError> {
        if let Some(dir) = self.location() {
            disk::create(&dir.join(PENDING))?;
        }
        Ok(self.backend.path_of(PENDING))
    }

    /// Makes the requested reset also end the memory of the cluster. This needs no lock.
    pub fn forget_at_reset(&self) -> Result<(), DataDirError> {
        self.put_file(PENDING, FORGET, &[], true)
    }

    /// What the agent had before its last reset, unless that was deleted or is to be forgotten.
    pub fn before_reset(&self) -> Result<Option<Self>, DataDirError> {
        let Some(dir) = self.location() else {
            return Ok(None);
        };
        let Some(kept) = last_number(dir)?.map(|number| dir.join(folder(number))) else {
            return Ok(None);
        };
        let is_forgotten = disk::read(&kept.join(FORGET))?.is_some();
        Ok((!is_forgotten).then(|| Self::unlocked(kept)))
    }

    /// Carries out a requested reset, and returns the folder that has the former data, if there was
    /// any. The caller holds the lock, and has not read the directory yet.
    pub fn finish_reset(&self) -> Result<Option<PathBuf>, DataDirError> {
        let Some(dir) = self.location().filter(|dir| dir.join(PENDING).is_dir()) else {
            return Ok(None);
        };
        let pending = dir.join(PENDING);
        for name in names(dir)? {
            if STATE.contains(&&*name) || Path::new(&name).extension() == Some("record".as_ref()) {
                disk::move_into(dir, &name, &pending)?;
            }
        }
        let (moved, last) = (names(&pending)?, last_number(dir)?);
        if moved.iter().all(|name| name == FORGET) {
            // The agent has not started since the last reset, whose folder therefore has the memory.
            if let Some(last) = last.filter(|_| !moved.is_empty()) {
                disk::move_into(&pending, FORGET, &dir.join(folder(last)))?;
            }
            return disk::remove_dir(dir, PENDING).map(|()| None);
        }
        let kept = dir.join(folder(last.unwrap_or(0).saturating_add(1)));
        pending
            .rename(&kept)
            .map_err(failed("rename", pending.path()))?;
        disk::sync_dir(dir)?;
        Ok(Some(kept.path().to_owned()))
    }
}

fn folder(number: u32) -> String {
    format!("reset-{number}")
}

/// The number in the name of a reset's folder. A later reset has a higher one.
pub fn reset_number(name: &str) -> Option<u32> {
    name.strip_prefix("reset-")?.parse().ok()
}

fn last_number(dir: &Location) -> Result<Option<u32>, DataDirError> {
    Ok(names(dir)?
        .iter()
        .filter_map(|name| reset_number(name))
        .max())
}

fn names(dir: &Location) -> Result<Vec<String>, DataDirError> {
    let entries = dir.list().map_err(failed("read directory", dir.path()))?;
    let name = |entry: &Location| Some(entry.path().file_name()?.to_str()?.to_owned());
    Ok(entries.iter().filter_map(name).collect())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn interrupted_reset_is_finished_and_overwrites_no_earlier_one() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        let dir = DataDir::open(Location::real(root.path())).unwrap();
        fs::write(path("server.pem"), "the operator's").unwrap();
        for kept in ["reset-1", "reset-2"] {
            let id = dir.node_id(None).unwrap();
            dir.store_left().unwrap();
            assert_eq!(dir.finish_reset().unwrap(), None);
            let pending = dir.request_reset().unwrap();
            fs::rename(path(NODE_ID), pending.join(NODE_ID)).unwrap();

            assert_eq!(dir.finish_reset().unwrap(), Some(path(kept)));
            assert!(!dir.has_left().unwrap());
            let former = DataDir::unlocked(Location::real(path(kept)));
            assert_eq!(former.node_id(None).unwrap(), id);
            assert!(former.has_left().unwrap());
        }
        dir.request_reset().unwrap();
        assert_eq!(dir.finish_reset().unwrap(), None);
        assert!(!path(PENDING).exists() && path("server.pem").exists());
    }

    #[test]
    fn command_names_the_directory_as_one_word() {
        let log = Path::new("/srv/raft/my data/raft/log/1.wal");
        assert_eq!(
            Reset::of_raft_file(log).command(),
            "`quorate reset -data-dir='/srv/raft/my data'`"
        );
    }
}
