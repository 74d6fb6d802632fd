//! What a server finds out before it [plans](super::plan) a recovery.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorate_base::types::{ClusterId, INDEX_GAP, RaftId};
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
    /// Whether the manifest's cluster has another `retry_join` than this server.
    pub has_other_sources: bool,
    /// The backup with the latest data of the manifest's cluster.
    pub newest: Option<Backup>,
    pub store_error: Option<String>,
    /// Describes a backup that other servers have found, and this one has not.
    pub backup_elsewhere: Option<String>,
    /// The folder in which this server has kept data of another cluster that it knows of.
    pub set_aside: Option<String>,
    pub cloud: CloudAnswer,
    /// Other clusters whose clients call, and of which no server answers.
    pub strangers: BTreeSet<ClusterId>,
    /// The servers of other clusters that run.
    pub running: Vec<String>,
    /// The replaced clusters whose clients still wait.
    pub held: BTreeSet<ClusterId>,
    /// Those whose clients may follow.
    pub released: BTreeSet<ClusterId>,
}

/// What the cloud says about the machines of the old servers that do not answer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum CloudAnswer {
    /// `cloud.enabled` is off.
    #[default]
    Disabled,
    /// The servers whose machines are gone. The list is empty if no server is missing.
    Gone(Vec<String>),
    /// The machines that exist, running or stopped.
    Exist(Vec<String>),
    /// Why the cloud could not be asked.
    Failed(String),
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
    /// This cluster as this server sees it.
    pub summary: Summary,
    /// The other clusters of which a server answers.
    pub others: BTreeMap<ClusterId, OtherCluster>,
    /// The successor that this server has met since it last had a leader.
    pub known_successor: Option<ClusterId>,
    /// Whether its disk has last served on another machine.
    pub has_moved: bool,
    /// Whether the store has stopped it.
    pub is_fenced: bool,
    pub obeys_store: bool,
    pub awaits_restore: bool,
    /// Whether it has keys, or has restored something.
    pub has_data: bool,
}

/// Another cluster of which a server answers.
#[derive(Debug, Clone, Default)]
pub struct OtherCluster {
    pub has_leader: bool,
    /// Whether it names the asking server's cluster as replaced.
    pub replaces_own: bool,
    /// Whether it is known to have every write of the asking cluster's servers that answer.
    pub has_all_writes: bool,
    /// `None` if its servers run release 0.9.
    pub summary: Option<Summary>,
}

/// What a server tells about its cluster, so that the two sides of a split can be compared.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Summary {
    /// The names of the servers that are alive.
    pub servers: Vec<String>,
    /// The number of clients that are alive.
    pub clients: usize,
    /// The index of the last write.
    pub index: u64,
    /// The index with which the last recovery or restore has gone on; 0 if there was none.
    pub began_at: u64,
    /// The index and the term of the last entry in this server's log.
    pub last_entry: Option<(u64, u64)>,
    /// The sides against which an operator has kept this cluster.
    pub given_up: BTreeSet<ClusterId>,
}

impl Summary {
    /// About how many writes this cluster has taken since it parted from `other`, including those to the
    /// catalog. A recovery adds a multiple of [`INDEX_GAP`] to the index at which the two have parted.
    pub const fn writes_since_parting_from(&self, other: &Self) -> u64 {
        let is_other_later = other.began_at / INDEX_GAP > self.index / INDEX_GAP;
        if is_other_later {
            (self.index % INDEX_GAP).saturating_sub(other.began_at % INDEX_GAP)
        } else {
            self.index.saturating_sub(self.began_at)
        }
    }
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

impl Member {
    /// The survivor whose log raft would prefer. Every server that sees the same survivors picks the
    /// same one, so two operators cannot make two clusters.
    pub fn best(&self) -> Option<&Survivor> {
        let listed = self.servers.iter().filter(|server| server.is_listed);
        listed.max_by_key(|server| (server.position, Reverse((&server.name, server.raft_id))))
    }

    /// The names of the voters that do not answer.
    pub fn missing(&self) -> Vec<&String> {
        let voters = self.best().into_iter().flat_map(|best| &best.voters);
        let mut names: Vec<_> = voters
            .filter(|(id, _)| !self.answers(**id))
            .map(|(_, name)| name)
            .collect();
        names.sort();
        names
    }

    /// Whether a recovery holds any of the servers.
    pub fn is_held(&self) -> bool {
        self.servers.iter().any(|server| server.is_held)
    }

    pub fn has_leader(&self) -> bool {
        self.servers.iter().any(|server| server.has_leader)
    }

    /// Whether the servers that answer have a leader, and no other servers of their cluster can have one.
    pub fn has_quorum(&self) -> bool {
        self.has_leader() && self.has_majority()
    }

    pub(super) fn has_majority(&self) -> bool {
        let voters = self.best().map_or(0, |best| best.voters.len());
        self.missing().len() * 2 < voters
    }

    pub(super) fn answers(&self, id: RaftId) -> bool {
        self.servers.iter().any(|server| server.raft_id == id)
    }
}

impl Facts {
    /// The cluster whose leader gets the chance to object through the store, before the survivors are
    /// replaced by a cluster that also replaces the `others`.
    pub fn challenged(&self, others: &BTreeSet<ClusterId>) -> Option<ClusterId> {
        let member = self.member.as_ref()?;
        let owner = self.manifest.as_ref()?.cluster;
        let is_challenged = if owner == member.cluster {
            !member.has_quorum() || member.is_fenced || member.has_moved
        } else if others.contains(&owner) {
            // If its servers answer, the operator has seen them, and has chosen against them.
            !member.others.contains_key(&owner)
        } else {
            self.released.contains(&owner)
        };
        is_challenged.then_some(owner)
    }

    /// Whether an interrupted recovery of these survivors has declared their cluster lost.
    pub(super) fn is_declared_lost_by(&self, member: &Member) -> bool {
        let declared_by = self.manifest.as_ref().and_then(Manifest::declared_by);
        declared_by.is_some_and(|server| member.answers(server.raft_id))
    }

    /// Whether the store says that others have taken the place of this member's cluster.
    pub(super) fn is_replaced_in_store(&self, member: &Member) -> bool {
        let has_replaced = |manifest: &Manifest| manifest.has_replaced(member.cluster, &self.own);
        member.is_fenced || self.manifest.as_ref().is_some_and(has_replaced)
    }

    /// The newest backup, if the store belongs to this cluster.
    pub fn newest_of(&self, cluster: ClusterId) -> Option<Backup> {
        let is_own = self.manifest.as_ref()?.cluster == cluster;
        self.newest.filter(|_| is_own)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn continuation_covers_only_logs_of_its_predecessor_that_raft_does_not_prefer() {
        let [from, to] = [1, 2].map(ClusterId::new);
        let continued = Continuation {
            from,
            to,
            last: Some((10, 3)),
            at_ms: 0,
        };
        let logs = [(10, 3), (9, 3), (20, 2), (11, 3), (5, 4)];
        let covered = logs.map(|last| continued.covers(from, Some(last)));
        assert_eq!(covered, [true, true, true, false, false]);
        assert!(!continued.covers(to, Some((1, 1))));
    }
}
