//! Decides how the leader maintains the raft configuration: it adds new servers, promotes those
//! that keep up, updates addresses, and removes servers that left or were replaced. Also reports
//! which voters are missing when the quorum is lost.
//!
//! This module does no I/O: it takes a [`View`] of the cluster and returns the next change, a
//! [`Duty`]. The leader builds a new view after each change, so no decision uses stale data.
//!
//! The decisions and defaults follow Consul's autopilot. A learner is promoted only after it has
//! responded and caught up.

mod handover;
mod health;
mod leave;
mod majority;
mod next_leader;
mod plan;
mod quorum;
mod stability;
#[cfg(test)]
mod tests;
mod zones;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::types::{AutopilotConfig, ClusterId, MemberStatus, NodeId, NodeName, RaftId};

pub use handover::{Handover, voters_to_keep};
pub use health::{ServerHealth, failure_tolerance};
pub use leave::{QuorumBreaks, breaks_quorum};
pub use majority::{majorities_meet, may_go};
pub use next_leader::{Candidate, Outlook, next_leader};
pub use quorum::{Absence, Missing, QuorumLost, quorum_lost};
pub use stability::Stability;
pub use zones::Zones;

/// A server as gossip sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    /// The server's raft id.
    pub raft_id: RaftId,
    /// The node id of the server's agent.
    pub node_id: NodeId,
    /// The server's name.
    pub name: NodeName,
    /// The address for raft messages.
    pub addr: SocketAddr,
    /// The cluster id that the server announces, if any.
    pub cluster: Option<ClusterId>,
    /// The server's status in gossip.
    pub status: MemberStatus,
}

/// Ranks the members that announce one raft id, as they do after a change of the node id or a copy
/// of the data directory. Only the highest counts: a running one, and among those the one with the
/// name that is `listed` in the raft configuration.
pub fn claim(status: MemberStatus, name: &NodeName, listed: Option<&str>) -> (bool, bool) {
    (
        matches!(status, MemberStatus::Alive | MemberStatus::Leaving),
        listed.is_some_and(|listed| name.as_str().eq_ignore_ascii_case(listed)),
    )
}

/// The server that the raft id stands for; see [`claim`].
fn holder<'a>(servers: &'a [Server], id: RaftId, peer: Option<&Peer>) -> Option<&'a Server> {
    let listed = peer.map(|peer| peer.name.as_str());
    let claiming = servers.iter().filter(|server| server.raft_id == id);
    claiming.max_by_key(|server| claim(server.status, &server.name, listed))
}

/// A server in the raft configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The server's raft id.
    pub raft_id: RaftId,
    /// The node name that the server had when it was added to the raft configuration.
    pub name: String,
    /// The address for raft messages.
    pub addr: SocketAddr,
    /// Whether the server is a voter rather than a learner.
    pub is_voter: bool,
    /// Last log index that the server is known to have.
    pub matched: u64,
    /// The server responded to the leader recently. Always false unless the local server is the
    /// leader.
    pub is_answering: bool,
    /// Time since the server last responded to the leader, if it ever did. For a server whose disk
    /// hangs, including the leader, it is at least the time for which the disk has hung.
    pub last_answer: Option<Duration>,
}

/// The leader's snapshot of the cluster, from which autopilot chooses the next change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct View {
    /// The raft id of the local server, which is the leader.
    pub own: RaftId,
    /// The leader's cluster.
    pub cluster: ClusterId,
    /// Every server that gossip knows, whatever its status.
    pub servers: Vec<Server>,
    /// The raft configuration.
    pub peers: Vec<Peer>,
    /// The leader's own last log index.
    pub last_index: u64,
    /// The intended cluster size. Servers gossip it as their `bootstrap_expect` setting. `None` if
    /// no live server has that setting.
    pub expected: Option<usize>,
    /// The learners that have been healthy for long enough to be promoted.
    pub stable: Vec<RaftId>,
    /// Servers that an operator removed. They stay out until their data directory is wiped.
    pub removed: BTreeSet<RaftId>,
    /// The operator's settings.
    pub config: AutopilotConfig,
    /// Time between two heartbeats of the leader.
    pub heartbeat: Duration,
}

/// One change to the raft configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Duty {
    /// Add the server as a learner.
    Add(Server),
    /// Make a learner a voter.
    Promote(RaftId),
    /// Update a peer's address or name.
    Update(Server),
    /// Remove a peer from the configuration.
    Remove {
        /// The peer.
        raft_id: RaftId,
        /// Why the peer is removed.
        cause: Cause,
    },
}

/// Why a peer is removed from the raft configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// The server left, voluntarily or through `force-leave`.
    Left,
    /// A server with the same name but a different raft id has appeared. This happens when a disk
    /// is wiped or a machine is replaced.
    Replaced,
    /// The server is dead and no longer needed: a replacement is ready, or the cluster has enough
    /// voters without it. The server may rejoin later.
    Dead,
    /// An operator removed the server.
    Removed,
}

impl View {
    /// The next change to make, if any.
    ///
    /// Removals come before additions. A replaced server thus stops counting towards the quorum
    /// before its replacement starts to count. Only a voter that leaves is relieved first.
    pub fn duty(&self) -> Option<Duty> {
        plan::relief(self)
            .or_else(|| plan::removal(self))
            .or_else(|| plan::update(self))
            .or_else(|| plan::addition(self))
            .or_else(|| plan::succession(self))
    }
}
