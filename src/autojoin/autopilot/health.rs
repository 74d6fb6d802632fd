//! Which servers are healthy, and how many failures the cluster tolerates.

use quorate_base::types::RaftId;

use super::{Peer, View};

/// The health of one server in the raft configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServerHealth {
    /// The raft node.
    pub raft_id: RaftId,
    /// Whether the server is a voter.
    pub is_voter: bool,
    /// The server is alive, responds in time and keeps up with the log.
    pub is_healthy: bool,
}

/// How many more voters may fail: the number of healthy voters minus the quorum.
pub fn failure_tolerance(health: &[ServerHealth]) -> usize {
    let voters = || health.iter().filter(|server| server.is_voter);
    let healthy = voters().filter(|server| server.is_healthy).count();
    healthy.saturating_sub(voters().count() / 2 + 1)
}

impl View {
    /// Returns the health of every server, in the order of the raft configuration.
    pub fn health(&self) -> Vec<ServerHealth> {
        let of = |peer: &Peer| ServerHealth {
            raft_id: peer.raft_id,
            is_voter: peer.is_voter,
            is_healthy: self.is_healthy(peer),
        };
        self.peers.iter().map(of).collect()
    }

    /// Returns whether `peer` is healthy. The leader is, unless its disk hangs, which shows as a late
    /// response. Any other server must be alive in gossip, have responded recently, and not lag too far behind in the log.
    ///
    /// "Recently" means within `last_contact_threshold` plus two heartbeat intervals. The margin
    /// keeps one lost response from making a server unhealthy.
    pub(super) fn is_healthy(&self, peer: &Peer) -> bool {
        let threshold = self.config.last_contact_threshold;
        let timeout = threshold.saturating_add(self.heartbeat.saturating_mul(2));
        if peer.raft_id == self.own {
            return peer.last_answer.is_none_or(|ago| ago <= timeout);
        }
        let in_time = peer.last_answer.is_some_and(|ago| ago <= timeout);
        let lag = self.last_index.saturating_sub(peer.matched);
        let keeps_up = peer.matched > 0 && lag <= self.config.max_trailing_logs;
        in_time && keeps_up && self.is_alive(peer.raft_id)
    }
}
