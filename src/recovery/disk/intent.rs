//! The record of a recovery from a disk, and the steps that carry it out. Each step can be repeated,
//! and the record is removed last, so a crash does no harm. The methods do blocking I/O.

use std::path::Path;

use quorate_autojoin::bootstrap::{Ledger, Predecessors};
use quorate_backup::recovery::{Continuation, Data, Succession};
use quorate_base::datadir::owner::Owner;
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::host::Location;
use quorate_base::types::{ClusterId, RaftId};
use quorate_cluster::membership::cluster_id;
use quorate_formation::bootstrap;
use quorate_formation::server::removed;
use quorate_raft::Peer;
use quorate_raft::offline::{self, EntryId, StoredPeer, Upto};
use serde::{Deserialize, Serialize};

use super::{CONTINUATION, RecoverError, SUCCESSION, backup, peers_json};

/// Name of the record, which exists only while the recovery is unfinished.
pub(super) const RECORD: &str = "recovery";

/// What a server's next start does to its data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    pub from: ClusterId,
    /// The cluster id after the recovery. Equals `from` if the cluster keeps its id.
    pub to: ClusterId,
    /// The new raft configuration.
    pub(super) peers: Vec<StoredPeer>,
    pub(super) upto: Upto,
    /// The folder in the data directory that gets a copy of the data first.
    pub backup: String,
    /// Whether `peers.json` requested the recovery.
    pub(super) is_from_file: bool,
}

impl Intent {
    /// Makes a server whose log ends with `last` the only voter of a new cluster.
    pub(crate) fn alone(from: ClusterId, id: RaftId, peer: Peer, last: Option<EntryId>) -> Self {
        let is_voter = true;
        Self {
            from,
            to: from.successor(rand::random()),
            peers: vec![StoredPeer { id, peer, is_voter }],
            upto: Upto::Last,
            backup: backup::name(from, last),
            is_from_file: false,
        }
    }

    pub(crate) fn load(dir: &DataDir) -> Result<Option<Self>, DataDirError> {
        dir.load(RECORD)
    }

    pub(crate) fn store(&self, dir: &DataDir) -> Result<(), DataDirError> {
        dir.store(RECORD, self)
    }

    /// Rewrites the data directory at `path`, in which raft must not be running.
    ///
    /// # Errors
    /// See [`RecoverError`]; call this again then.
    pub fn carry_out(&self, dir: &DataDir, path: &Path, now_ms: u64) -> Result<(), RecoverError> {
        let no_cluster = || RecoverError::NoCluster { dir: path.into() };
        let raft_id = dir.known_raft_id()?.ok_or_else(no_cluster)?;
        backup::make(path, &self.backup)?;
        // The ledger comes first, because it makes the server refuse raft messages of the old cluster.
        let ledger: Ledger = dir.load(bootstrap::RECORD)?.unwrap_or_default();
        let ledger = ledger.recovered(self.to).ok_or_else(no_cluster)?;
        dir.store(bootstrap::RECORD, &ledger)?;
        if self.from != self.to {
            cluster_id::store_predecessors(dir, &Predecessors::of(self.from, true))?;
            dir.store(SUCCESSION, &Succession::new(self.from, Data::Disk))?;
            let last = offline::look(&Location::real(path), raft_id)?.last;
            let continuation = Continuation {
                from: self.from,
                to: self.to,
                // Several survivors still have to agree on the end of the log.
                last: if self.upto == Upto::Last { last } else { None },
                at_ms: now_ms,
            };
            dir.store(CONTINUATION, &continuation)?;
        }
        dir.store(cluster_id::RECORD, &self.to)?;
        let lost_clusters = self.to.number().saturating_sub(self.from.number()).max(1);
        offline::write_snapshot(path, raft_id, &self.peers, self.upto, lost_clusters)?;
        offline::drop_covered(path, raft_id)?;
        if self.is_from_file {
            peers_json::remove(path)?;
        }
        // The operator has made this server a member again, and a new node id must not set its data aside.
        dir.remove(removed::RECORD)?;
        dir.store_raft_owner(raft_id, Owner::Next)?;
        Ok(dir.remove(RECORD)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_of_the_records_of_a_recovery_are_pinned() {
        quorate_formats::pin::<Intent>("record-recovery");
        quorate_formats::pin::<Continuation>("record-continuation");
        quorate_formats::pin::<Ledger>("record-founding");
        quorate_formats::pin::<ClusterId>("record-cluster");
    }
}
