//! Gives a starting server its raft id: the stored one, or a new one if its node id has changed, its
//! log is gone, or its data was given up or contradicts its leader's.

use std::collections::BTreeSet;

use quorate_autojoin::bootstrap::{Ledger, LedgerState};
use quorate_base::datadir::owner::{Found, Log, Owner, Progress};
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::log::{info, warn};
use quorate_base::types::{ClusterId, NodeId, RaftId};
use quorate_cluster::membership::cluster_id::{PREDECESSORS, RECORD as CLUSTER};
use quorate_config::Config;
use quorate_raft::offline;
use serde::{Deserialize, Serialize};

use super::lost_writes::LostWrites;
use super::{former_cluster, rejoin_age};
use crate::bootstrap::{EMPTY_LOG_MARKER, RECORD as LEDGER};

/// Records that a server has given its data up for a successor, and starts without it (ADR 62). The methods
/// do blocking I/O.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandedOver {
    pub cluster: ClusterId,
    pub raft_id: RaftId,
}

impl HandedOver {
    const RECORD: &str = "handed-over";

    pub fn load(dir: &DataDir) -> Result<Option<Self>, DataDirError> {
        dir.load(Self::RECORD)
    }

    pub fn store(self, dir: &DataDir) -> Result<(), DataDirError> {
        // The successor takes its predecessors from the store, and holds their clients at first.
        dir.remove(PREDECESSORS)?;
        dir.store(Self::RECORD, &self)
    }

    /// Removes the record after the restart, if there is one.
    pub fn remove(dir: &DataDir) -> Result<(), DataDirError> {
        Self::load(dir)?.map_or(Ok(()), |_| dir.remove(Self::RECORD))
    }
}

/// The server that starts.
#[derive(Debug, Clone, Copy)]
pub struct Starting {
    pub node_id: NodeId,
    is_id_configured: bool,
    /// The number of servers that it expects, if that is set.
    expect: Option<u32>,
}

impl Starting {
    pub fn new(config: &Config, node_id: NodeId) -> Self {
        Self {
            node_id,
            is_id_configured: config.node_id.is_some(),
            expect: config
                .founds_alone()
                .then_some(1)
                .or(config.bootstrap_expect),
        }
    }

    /// Returns the raft id to start with. Does blocking I/O.
    pub fn raft_id(self, dir: &DataDir) -> Result<RaftId, DataDirError> {
        let ledger: Ledger = dir.load(LEDGER)?.unwrap_or_default();
        let id = if let Some(id) = dir.known_raft_id()? {
            self.keep_or_renew(dir, id, &ledger)?
        } else {
            dir.check_no_raft_data()?;
            former_cluster::recall(dir)?;
            renew(dir, &ledger)?
        };
        let owner = Owner::Node(self.node_id);
        if dir.raft_owner(id)? != Some(owner) {
            dir.store_raft_owner(id, owner)?;
        }
        Ok(id)
    }

    fn keep_or_renew(
        self,
        dir: &DataDir,
        id: RaftId,
        ledger: &Ledger,
    ) -> Result<RaftId, DataDirError> {
        let found = self.survey(dir, id, ledger)?;
        let handed_over = HandedOver::load(dir)?.filter(|record| record.raft_id == id);
        let lost_writes = LostWrites::load(dir)?.filter(|record| record.raft_id == id);
        let detail = handed_over
            .map(|_| "its cluster has a successor")
            .or_else(|| lost_writes.map(|_| "its data has writes that the cluster has lost"));
        let Some(detail) = detail.or_else(|| found.renewal(self.node_id)) else {
            return Ok(id);
        };
        let kept_in = dir.retire_raft_id(id, found.log, &[LEDGER, CLUSTER])?;
        if found.progress == Progress::Blank && kept_in.is_none() {
            info!(target: "agent.server", former = %id, detail, "replacing an unused raft id");
        } else {
            warn!(target: "agent.server", former = %id, detail, kept_in,
                "starting as a new server, with a new raft id and no data");
        }
        renew(dir, ledger)
    }

    fn survey(self, dir: &DataDir, id: RaftId, ledger: &Ledger) -> Result<Found, DataDirError> {
        let progress = match ledger.seat() {
            LedgerState::Blank => Progress::Blank,
            LedgerState::Preparing(_) | LedgerState::Promised { .. } | LedgerState::Wiping(_) => {
                Progress::Promised
            }
            LedgerState::Member(_) if dir.load::<()>(EMPTY_LOG_MARKER)?.is_none() => {
                Progress::Member
            }
            LedgerState::Founding(_) | LedgerState::Member(_) => Progress::Started,
        };
        let mut found = Found {
            owner: dir.raft_owner(id)?,
            log: dir.raft_log()?,
            progress,
            is_whole_cluster: self.expect == Some(1),
        };
        // Reading the log takes as long as starting raft, so do it only if the owner is in doubt.
        let in_doubt = found.log == Log::Used && found.owner != Some(Owner::Node(self.node_id));
        if in_doubt
            && let Some(path) = dir.location()
            && let Ok(stored) = offline::look(path, id)
        {
            if stored.last.is_none() && stored.term == 0 {
                found.log = Log::Empty;
            }
            found.is_whole_cluster =
                self.expect <= Some(1) && stored.voters() == BTreeSet::from([id]);
            // A configured node id is not on disk, except in the raft configuration.
            if self.is_id_configured {
                let listed = stored.peer(id).map(|entry| Owner::Node(entry.peer.node_id));
                found.owner = found.owner.or(listed);
            }
        }
        Ok(found)
    }
}

/// Drops what the former raft id has promised and joined, and creates a new one.
///
/// The server remembers that its cluster exists, so it helps to bootstrap no second one. The
/// exception is a cluster in which it never met another agent: nothing is left of that.
fn renew(dir: &DataDir, ledger: &Ledger) -> Result<RaftId, DataDirError> {
    if *ledger.seat() != LedgerState::Blank {
        let has_met_others = !dir.peers()?.is_empty();
        let cluster = if has_met_others {
            ledger.cluster()
        } else {
            None
        };
        let heard = cluster.and_then(|cluster| Ledger::default().with_heard(cluster));
        if ledger.cluster().is_some() {
            former_cluster::store(dir, cluster)?;
        }
        dir.remove(CLUSTER)?;
        dir.remove(EMPTY_LOG_MARKER)?;
        dir.store(LEDGER, &heard.unwrap_or_default())?;
    }
    dir.remove(rejoin_age::RECORD)?;
    dir.new_raft_id()
}
