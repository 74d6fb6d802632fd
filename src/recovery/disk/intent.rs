//! The record of a recovery from a disk, and the steps that carry it out. Each step can be repeated,
//! and the record is removed last, so a crash does no harm. The methods do blocking I/O.

use std::collections::BTreeSet;
use std::net::SocketAddr;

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
use quorate_state::losses::LossCause;
use serde::{Deserialize, Serialize};

use super::{
    CONTINUATION, RecoverError, SUCCESSION, StoredPlan, backup, peers_json, pending_losses,
    stored_plan,
};

/// Name of the record, which exists only while the recovery is unfinished.
const RECORD: &str = "recovery";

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

    pub(super) fn remove(dir: &DataDir) -> Result<(), DataDirError> {
        dir.remove(RECORD)
    }

    /// The servers of the new configuration.
    pub(crate) fn servers(&self) -> BTreeSet<RaftId> {
        self.peers.iter().map(|server| server.id).collect()
    }

    pub(crate) fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.peers.iter().map(|server| server.peer.rpc_addr)
    }

    /// Rewrites the data directory at `location`, in which raft must not be running. Call this again after
    /// an error.
    pub(super) fn carry_out(
        &self,
        dir: &DataDir,
        location: &Location,
        now_ms: u64,
    ) -> Result<(), RecoverError> {
        let no_cluster = || RecoverError::NoCluster {
            dir: location.path().into(),
        };
        let raft_id = dir.known_raft_id()?.ok_or_else(no_cluster)?;
        backup::make(location, &self.backup)?;
        // The ledger comes first, because it makes the server refuse raft messages of the old cluster.
        let ledger: Ledger = dir.load(bootstrap::RECORD)?.unwrap_or_default();
        let ledger = ledger.recovered(self.to).ok_or_else(no_cluster)?;
        dir.store(bootstrap::RECORD, &ledger)?;
        if self.from != self.to && !StoredPlan::is_drill(dir)? {
            let last = offline::look(location, raft_id)?.last;
            self.record_succession(dir, last, now_ms)?;
        }
        dir.store(cluster_id::RECORD, &self.to)?;
        offline::write_snapshot(
            location,
            raft_id,
            &self.peers,
            self.upto,
            self.lost_clusters(),
        )?;
        offline::drop_covered(location, raft_id)?;
        peers_json::remove(dir)?;
        // The operator has made this server a member again, and a new node id must not set its data aside.
        dir.remove(removed::RECORD)?;
        dir.store_raft_owner(raft_id, Owner::Next)?;
        // A plan that outlasts a crash here names the old cluster, so the next start drops it.
        Self::remove(dir)?;
        Ok(dir.remove(stored_plan::RECORD)?)
    }

    fn record_succession(
        &self,
        dir: &DataDir,
        last: Option<EntryId>,
        now_ms: u64,
    ) -> Result<(), DataDirError> {
        let Self { from, to, .. } = *self;
        cluster_id::store_predecessors(dir, &Predecessors::of(from, true))?;
        dir.store(SUCCESSION, &Succession::new(from, Data::Disk))?;
        pending_losses::remember(dir, LossCause::ContinuedFromDisk { from }, now_ms)?;
        let continuation = Continuation {
            from,
            to,
            // Several survivors still have to agree on the end of the log.
            last: last.filter(|_| self.upto == Upto::Last),
            at_ms: now_ms,
        };
        dir.store(CONTINUATION, &continuation)
    }

    /// How many clusters may have issued indexes above this server's.
    const fn lost_clusters(&self) -> u64 {
        if self.to.succeeds(self.from) {
            self.to.number() - self.from.number()
        } else if self.is_from_file {
            1
        } else {
            // The id continues the lineage that `peers.json` has begun on the other side of a split.
            self.to.number() + 1
        }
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
