//! What a server finds out before it [plans](super::plan) a recovery.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::types::{ClusterId, RaftId};
use serde::{Deserialize, Serialize};

use crate::manifest::Manifest;
use crate::records::{Backup, Position, Server};

/// What the servers, the store and the clients report.
#[derive(Debug, Clone)]
pub struct Facts {
    pub own: Server,
    /// `None` while this server has no cluster.
    pub member: Option<Member>,
    /// `None` if there is no store, or it is empty or cannot be read.
    pub manifest: Option<Manifest>,
    /// The backup with the latest data of the manifest's cluster.
    pub newest: Option<Backup>,
    pub store_error: Option<String>,
    /// Describes a backup that other servers have found, and this one has not.
    pub backup_elsewhere: Option<String>,
    /// The folder in which this server has kept data of another cluster that it knows of.
    pub set_aside: Option<String>,
    /// The machines of the manifest's cluster that the cloud still has.
    pub existing_machines: Vec<String>,
    /// Other clusters whose clients call, and of which no server answers.
    pub strangers: BTreeSet<ClusterId>,
    /// The servers of other clusters that run.
    pub running: Vec<String>,
    /// The replaced clusters whose clients still wait.
    pub held: BTreeSet<ClusterId>,
    /// Those whose clients may follow.
    pub released: BTreeSet<ClusterId>,
}

/// A server that is in a cluster.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Member {
    pub cluster: ClusterId,
    /// The servers of this cluster that answer, including this one.
    pub servers: Vec<Survivor>,
    /// Those that answer, but do not describe their data.
    pub unasked: Vec<String>,
    /// A cluster with a leader that has replaced this one.
    pub successor: Option<ClusterId>,
    /// All other clusters of which a server answers.
    pub others: BTreeSet<ClusterId>,
    /// Whether its disk has last served on another machine.
    pub has_moved: bool,
    /// Whether the store has stopped it.
    pub is_fenced: bool,
    pub obeys_store: bool,
    pub awaits_restore: bool,
    /// Whether it has keys, or has restored something.
    pub has_data: bool,
}

/// What one server tells another about its data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survivor {
    pub cluster: ClusterId,
    pub raft_id: RaftId,
    pub name: String,
    /// Without a leader, this includes the entries that it does not know to be committed.
    pub position: Position,
    /// The names of the voters in its raft configuration.
    pub voters: BTreeMap<RaftId, String>,
    /// Whether that configuration has this server.
    pub is_listed: bool,
    pub has_leader: bool,
    /// Whether a recovery keeps it out of raft.
    pub is_held: bool,
    /// Set if its cluster has begun with this server's disk.
    pub continued: Option<Continuation>,
}

/// Records that a cluster was continued from a server's disk, under a new id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Continuation {
    pub from: ClusterId,
    pub to: ClusterId,
    /// The index and the term of the last entry that the new cluster is certain to have kept.
    pub last: Option<(u64, u64)>,
    pub at_ms: u64,
}

impl Continuation {
    /// Whether the new cluster has every committed entry of a log of `cluster` that ends with `last`.
    /// That follows from raft's order, which compares the terms first.
    pub fn covers(self, cluster: ClusterId, last: Option<(u64, u64)>) -> bool {
        let rank = |(index, term)| (term, index);
        cluster == self.from && last.map(rank) <= self.last.map(rank)
    }
}

impl Facts {
    /// The newest backup, if the store belongs to this cluster.
    pub fn newest_of(&self, cluster: ClusterId) -> Option<Backup> {
        let is_own = self.manifest.as_ref()?.cluster == cluster;
        self.newest.filter(|_| is_own)
    }
}
