//! The steps of a recovery. The plan is on disk before the first step, and each step can be
//! repeated.

use std::path::{Path, PathBuf};

use quorate_autojoin::bootstrap::Predecessors;
use quorate_backup::bucket::Keys;
use quorate_backup::recovery::{Data, Succession};
use quorate_base::datadir::owner::Owner;
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::host::Location;
use quorate_base::types::{ClusterId, RaftId};
use quorate_raft::Status;
use quorate_raft::offline::{self, StoredPeer, Upto};
use serde::{Deserialize, Serialize};

use super::{
    BrokenOff, Left, RecoverError, SUCCESSION, Survey, backup, backup_name, load_ledger,
    load_raft_id, peers_json, survey,
};
use crate::membership::cluster_id;
use crate::server::{bootstrap, removed};

/// Name of a file in the data directory. The file holds the plan of a recovery, and exists only
/// while the recovery is unfinished.
const RECORD: &str = "recovery";

/// A step of a recovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Back up the raft directory and the `.record` files.
    Backup,
    /// Store the new cluster id in the server's bootstrap state. If the id changed, the server now
    /// rejects raft messages from the old cluster.
    Ledger,
    /// Write the new cluster id into the file `cluster.record`, and the old one into
    /// `predecessors.record`.
    Cluster,
    /// Write a snapshot with the new raft configuration.
    Snapshot,
    /// Drop the log entries that the newly written raft snapshot includes. Keep raft's stored vote.
    Log,
    /// Remove `peers.json`, if it requested the recovery.
    File,
    /// Mark the recovery as finished by removing `recovery.record`.
    Close,
}

impl Step {
    /// All steps in their order.
    pub const ALL: [Self; 7] = [
        Self::Backup,
        Self::Ledger,
        Self::Cluster,
        Self::Snapshot,
        Self::Log,
        Self::File,
        Self::Close,
    ];
}

/// The plan of a recovery. The plan is written to disk before anything else.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Intent {
    pub(super) from: ClusterId,
    /// The cluster id after the recovery. Equals `from` if the cluster keeps its id.
    pub(super) to: ClusterId,
    /// The new raft configuration.
    pub(super) peers: Vec<StoredPeer>,
    pub(super) upto: Upto,
    /// The backup directory, relative to the data directory.
    pub(super) backup: String,
    /// Whether `peers.json` requested the recovery.
    pub(super) is_from_file: bool,
}

impl Intent {
    /// The plan that makes a running server the only voter at its next start. `None` if its
    /// configuration lacks it. The `keys` of its backups sign the new id.
    pub(crate) fn alone(from: ClusterId, status: &Status, keys: Option<&Keys>) -> Option<Self> {
        let own = StoredPeer {
            id: status.id,
            peer: status.peer(status.id)?.peer.clone(),
            is_voter: true,
        };
        let last = status.last_log.or(status.snapshot);
        let mut intent = Self::with_one_voter(from, own, backup_name(from, last));
        if let Some(keys) = keys {
            intent.to = keys.sign_id(intent.to);
        }
        Some(intent)
    }

    fn with_one_voter(from: ClusterId, own: StoredPeer, backup: String) -> Self {
        Self {
            from,
            to: from.successor(rand::random()),
            peers: vec![own],
            upto: Upto::Last,
            backup,
            is_from_file: false,
        }
    }

    /// Does blocking I/O.
    pub(crate) fn store(&self, dir: &DataDir) -> Result<(), DataDirError> {
        dir.store(RECORD, self)
    }
}

/// Whether the next start will finish a recovery. Does blocking I/O.
pub(crate) fn is_begun(dir: &DataDir) -> Result<bool, DataDirError> {
    Ok(dir.load::<Intent>(RECORD)?.is_some())
}

/// The result of a recovery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Done {
    /// The old cluster id.
    pub from: ClusterId,
    /// The cluster id after the recovery. Equals `from` if the cluster keeps its id.
    pub to: ClusterId,
    /// The directory with the backup.
    pub backup: PathBuf,
}

/// An unfinished recovery. Holds the lock of the data directory.
#[derive(Debug)]
pub struct Recovery {
    dir: DataDir,
    path: PathBuf,
    raft_id: RaftId,
    intent: Intent,
}

impl Recovery {
    /// Begins a recovery that will make this server the only voter of a new cluster. This only
    /// writes the plan to disk; no step runs yet. If an unfinished recovery exists, that recovery
    /// is returned instead. Does blocking I/O.
    ///
    /// # Errors
    /// See [`RecoverError`].
    pub fn begin(path: &Path) -> Result<Self, RecoverError> {
        // Check that the directory exists, because `DataDir::open` would create it.
        drop(DataDir::inspect(path).map_err(RecoverError::opening)?);
        let dir = DataDir::open(Location::real(path)).map_err(RecoverError::opening)?;
        if let Some(begun) = Self::resume(&dir, path)? {
            return Ok(begun);
        }
        let found = survey(&dir, path)?;
        found.check()?;
        let own = StoredPeer {
            is_voter: true,
            ..found.own()?
        };
        Self::store_intent(&dir, path, &found, |from, backup| {
            Intent::with_one_voter(from, own, backup)
        })
    }

    /// The plan of an unfinished recovery, if there is one.
    pub(super) fn begun(dir: &DataDir) -> Result<Option<Intent>, RecoverError> {
        dir.load(RECORD).map_err(RecoverError::DataDir)
    }

    /// Continues an unfinished recovery, if there is one.
    pub(super) fn resume(dir: &DataDir, path: &Path) -> Result<Option<Self>, RecoverError> {
        let Some(intent) = Self::begun(dir)? else {
            return Ok(None);
        };
        let raft_id = load_raft_id(dir, path)?;
        Ok(Some(Self {
            dir: dir.clone(),
            path: path.to_owned(),
            raft_id,
            intent,
        }))
    }

    /// Writes the plan to disk.
    pub(super) fn store_intent(
        dir: &DataDir,
        path: &Path,
        found: &Survey,
        intent: impl FnOnce(ClusterId, String) -> Intent,
    ) -> Result<Self, RecoverError> {
        let intent = intent(found.cluster, backup_name(found.cluster, found.stored.last));
        intent.store(dir).map_err(RecoverError::DataDir)?;
        backup::restore_ownership(path, &intent.backup)?;
        Ok(Self {
            dir: dir.clone(),
            path: path.to_owned(),
            raft_id: found.raft_id,
            intent,
        })
    }

    /// Carries out one step. The previous steps must be done. Does blocking I/O.
    ///
    /// # Errors
    /// See [`RecoverError`]; repeat the step then.
    pub fn step(&self, step: Step) -> Result<(), RecoverError> {
        let done = self.carry_out(step);
        // Restore file ownership even after an error. If root runs this attempt, a retry under the
        // agent's own account must still be able to use the files.
        let given = backup::restore_ownership(&self.path, &self.intent.backup);
        done.and(given)
    }

    fn carry_out(&self, step: Step) -> Result<(), RecoverError> {
        let (path, intent) = (self.path.as_path(), &self.intent);
        match step {
            Step::Backup => backup::make(path, &intent.backup),
            Step::Ledger => self.write_ledger(),
            Step::Cluster => self.write_cluster().map_err(RecoverError::DataDir),
            Step::Snapshot => {
                offline::write_snapshot(path, self.raft_id, &intent.peers, intent.upto)
                    .map_err(RecoverError::Raft)
            }
            Step::Log => offline::drop_covered(path, self.raft_id).map_err(RecoverError::Raft),
            Step::File if intent.is_from_file => peers_json::remove(path),
            Step::File => Ok(()),
            Step::Close => {
                // Clear any record of this server's removal: by recovering the server, the operator
                // has made it a member again.
                let forgotten = self.dir.remove(removed::RECORD);
                // Nor may a new node id set the recovered data aside.
                let closed = forgotten
                    .and_then(|()| self.dir.store_raft_owner(self.raft_id, Owner::Next))
                    .and_then(|()| self.dir.remove(RECORD));
                closed.map_err(RecoverError::DataDir)
            }
        }
    }

    /// Carries out all steps. Does blocking I/O.
    ///
    /// # Errors
    /// See [`BrokenOff`].
    pub fn finish(self) -> Result<Done, BrokenOff> {
        for step in Step::ALL {
            self.step(step).map_err(|error| BrokenOff {
                left: self.left(step),
                error: Box::new(error),
            })?;
        }
        Ok(Done {
            from: self.intent.from,
            to: self.intent.to,
            backup: self.path.join(self.intent.backup),
        })
    }

    /// How far the recovery got on disk, given that `step` failed.
    fn left(&self, step: Step) -> Left {
        let record = record_of(&self.path);
        match step {
            Step::Backup => self.left_begun(record),
            // A write can report an error and still have replaced the file. So read the bootstrap
            // state back to see whether it changed.
            Step::Ledger if self.is_ledger_old() => self.left_begun(record),
            Step::Ledger | Step::Cluster | Step::Snapshot | Step::Log | Step::File => Left::Half {
                backup: self.path.join(&self.intent.backup),
            },
            Step::Close if record.exists() => Left::Noted { record },
            Step::Close => Left::Done,
        }
    }

    fn left_begun(&self, record: PathBuf) -> Left {
        let file = self
            .intent
            .is_from_file
            .then(|| peers_json::file(&self.path));
        Left::Begun {
            asking: std::iter::once(record).chain(file).collect(),
        }
    }

    fn is_ledger_old(&self) -> bool {
        load_ledger(&self.dir).is_ok_and(|ledger| ledger.raft_cluster() == Some(self.intent.from))
    }

    fn write_cluster(&self) -> Result<(), DataDirError> {
        let Intent { from, to, .. } = self.intent;
        if from != to {
            cluster_id::store_predecessors(&self.dir, &Predecessors::of(from, true))?;
            self.dir
                .store(SUCCESSION, &Succession::new(from, Data::Disk))?;
        }
        self.dir.store(cluster_id::RECORD, &to)
    }

    fn write_ledger(&self) -> Result<(), RecoverError> {
        let next = load_ledger(&self.dir)?.recovered(self.intent.to);
        let next = next.ok_or_else(|| RecoverError::NoCluster {
            dir: self.path.clone(),
        })?;
        self.dir
            .store(bootstrap::RECORD, &next)
            .map_err(RecoverError::DataDir)
    }
}

/// The path of `recovery.record` in a data directory.
pub(super) fn record_of(path: &Path) -> PathBuf {
    path.join(format!("{RECORD}.record"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_of_the_records_of_a_recovery_are_pinned() {
        quorate_formats::pin::<Intent>("record-recovery");
        quorate_formats::pin::<quorate_autojoin::bootstrap::Ledger>("record-founding");
        quorate_formats::pin::<ClusterId>("record-cluster");
    }
}
