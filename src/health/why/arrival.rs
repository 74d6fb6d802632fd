//! Keeps a server that has just started from being ready until the cluster can count on it, because
//! an operator or a scheduler stops the next server at that moment.

use quorate_autojoin::why::Awaited;
use quorate_base::types::Member;
use quorate_cluster::voters::zones;
use quorate_gossip::members::{alive_servers, expected};
use quorate_raft::{Raft, Status};
use quorate_server::serve::stopping::draining_servers;

/// The progress of a server, new or returning, until it is ready for the first time.
#[derive(Debug)]
pub(super) struct Arrival {
    raft: Raft,
    /// What a leader first reported as committed. The server's own log and configuration may be far
    /// older. The target stays fixed, because a busy cluster always has entries in flight.
    target: Option<u64>,
}

impl Arrival {
    pub(super) const fn new(raft: Raft) -> Self {
        Self { raft, target: None }
    }

    /// What the server still waits for.
    pub(super) fn awaited(&mut self, members: &[Member]) -> Option<Awaited> {
        let status = self.raft.status();
        self.target = self.target.or_else(|| self.raft.leader_commit());
        let has_entries =
            status.is_leader() || (self.target.is_some() && status.applied >= self.target);
        if status.leader.is_none() || !has_entries || !status.is_membership_settled {
            return Some(Awaited::Entries);
        }
        self.is_due_a_vote(&status, members)
            .then_some(Awaited::Vote)
    }

    /// Autopilot gives no vote to a spare, or to a server that drains. It does replace a voter that
    /// is down, so only the live ones count.
    fn is_due_a_vote(&self, status: &Status, members: &[Member]) -> bool {
        let mut voters: Vec<_> = status.voters().map(|voter| voter.id).collect();
        if voters.contains(&status.id) || draining_servers(&self.raft).contains(&status.id) {
            return false;
        }
        voters.retain(|id| alive_servers(members).any(|(_, server)| server.raft_id == *id));
        let state = self.raft.shared_state();
        let settings = state.autopilot().entry().map(|entry| &entry.config);
        settings.is_none_or(|settings| {
            let zones = zones(&self.raft, &settings.redundancy_zone_tag);
            zones.has_free_vote(&voters, settings.min_quorum, expected(members))
        })
    }
}
