//! What a server knows when it [decides](super::decide).

use std::collections::BTreeSet;

use quorate_base::types::ClusterId;

use super::manifest::Manifest;
use super::records::{Backup, Name, Position, Server};

/// What a server knows at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observed {
    pub own: Server,
    /// `None` while this server has no cluster.
    pub member: Option<Member>,
    /// The other servers that answer.
    pub peers: Vec<Peer>,
    /// This server's provider strings.
    pub sources: Vec<String>,
    /// The other entries of its `retry_join`.
    pub addresses: Vec<String>,
    /// The clusters that this server has recorded as replaced, and whose clients still wait.
    pub held: BTreeSet<ClusterId>,
    /// Those whose clients may follow.
    pub released: BTreeSet<ClusterId>,
    /// The sides of a split against which an operator has kept this server's cluster.
    pub given_up: BTreeSet<ClusterId>,
    /// The clusters that keep this blank server from bootstrapping, although it knows no live server
    /// of them. It has heard of them before it read the manifest.
    pub heard: BTreeSet<ClusterId>,
    /// Those of them whose ids the lineage's servers have signed, unless only revoked clients show them.
    pub proven: BTreeSet<ClusterId>,
    /// Whether this server has known of a backup before.
    pub knew_of_backup: bool,
    /// Why this server and its peers could not bootstrap a cluster, even if all were blank.
    pub bootstrap_obstacle: Option<String>,
    /// `None` if the store is empty.
    pub manifest: Option<Manifest>,
    pub answer: Answer,
    /// `None` until the decision has asked for it.
    pub stored: Option<Stored>,
    /// `None` until the decision has asked for it.
    pub cloud: Option<CloudReport>,
}

/// Another server that answers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    pub server: Server,
    pub cluster: Option<ClusterId>,
    /// Whether it would restore from the same URL.
    pub restores: bool,
    pub knows_of_backup: bool,
}

/// A server that is in a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub cluster: ClusterId,
    pub role: Role,
    /// The servers in its raft configuration, with their machines from the catalog.
    pub servers: Vec<Server>,
    pub position: Position,
    /// Whether its disk has last served on another machine, so that it may be a copy.
    pub has_moved: bool,
    /// Whether it has stopped serving because it was replaced.
    pub is_fenced: bool,
    /// Only a survivor with `restore_at_bootstrap` hands its data over to a restore.
    pub restores: bool,
}

/// A member's part in its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// A quorum has confirmed this after the manifest was read.
    Leader(Leader),
    /// It follows a leader, or one may still be elected.
    Follower,
    /// It has no leader, and most voters do not answer.
    Survivor,
}

/// One term of a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Leader {
    /// See [`Manifest::leader`].
    pub id: u64,
    /// The position at which it was elected.
    pub elected: Position,
    /// The number of the last manifest that showed this leader, or its cluster as a rival.
    pub recorded_in: Option<u64>,
    /// Whether the manifest has listed the same machines for as long as a cloud may deny a new one.
    pub has_old_machines: bool,
    pub day: u64,
}

impl Leader {
    /// Notes whether a manifest shows this leader of `cluster`.
    pub fn note(&mut self, manifest: &Manifest, cluster: ClusterId) {
        if manifest.leader == Some(self.id) || manifest.rivals.contains(&cluster) {
            self.recorded_in = Some(manifest.number);
        }
    }
}

/// What has become of the manifest's challenge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Answer {
    /// There is no challenge, or a leader still has time.
    Pending,
    /// A leader that reaches the store would have objected by now.
    Silence,
    /// A leader of the listed servers has objected, so the cloud or the operator was wrong about them.
    Objection,
}

/// The backups of the manifest's cluster, and what the store can do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    /// The oldest first.
    pub backups: Vec<Name>,
    pub newest: Option<Backup>,
    /// The newest backup of the cluster before it.
    pub newest_of_predecessor: Option<Name>,
    pub has_other_key: bool,
    /// Whether the store refuses to create an object that exists.
    pub is_exclusive: bool,
}

/// What the cloud says about the machines that the decision has named.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CloudReport {
    /// Names those that exist.
    Exists(String),
    /// Why the cloud cannot tell.
    Unknown(String),
    /// They are gone, but this suggests that the manifest's list is incomplete.
    OtherMachines(String),
    /// They are gone, but the cloud has to repeat that.
    Unconfirmed,
    Gone,
}

impl Observed {
    /// This server and its peers.
    pub(super) fn present(&self) -> impl Iterator<Item = &Server> {
        self.peers
            .iter()
            .map(|peer| &peer.server)
            .chain([&self.own])
    }

    /// Those of them that are in this cluster, or with `None` in no cluster.
    pub(super) fn present_in(&self, cluster: Option<ClusterId>) -> Vec<Server> {
        let peers = self.peers.iter().filter(|peer| peer.cluster == cluster);
        let is_in = self.member.as_ref().map(|member| member.cluster) == cluster;
        let own = is_in.then_some(&self.own);
        peers.map(|peer| &peer.server).chain(own).cloned().collect()
    }
}
