//! Keeps a restarted voter from being ready until the cluster can count on it again, because an
//! operator stops the next server at that moment.

use crate::agent::server::leader::zones;
use crate::gossip::members::expected;
use crate::raft::{Raft, Status};
use crate::serve::stopping::draining_servers;
use crate::types::Member;
use crate::why::Awaited;

/// The progress of a server that has started with the data of an earlier run.
#[derive(Debug)]
pub(super) struct Arrival {
    raft: Raft,
    /// What a leader first reported as committed. The server's own log and configuration may be far
    /// older. The target stays fixed, because a busy cluster always has entries in flight.
    target: Option<u64>,
}

impl Arrival {
    /// Returns `None` for a new server. Any other may have been a voter: its last snapshot does not tell.
    pub(super) fn begin(raft: &Raft) -> Option<Self> {
        raft.status().membership_index.is_some().then(|| Self {
            raft: raft.clone(),
            target: None,
        })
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

    /// Autopilot gives no vote to a spare, or to a server that drains.
    fn is_due_a_vote(&self, status: &Status, members: &[Member]) -> bool {
        let voters: Vec<_> = status.voters().map(|voter| voter.id).collect();
        let state = self.raft.shared_state();
        let settings = state.autopilot().entry().map(|entry| &entry.config);
        !voters.contains(&status.id)
            && !draining_servers(&self.raft).contains(&status.id)
            && settings.is_none_or(|settings| {
                let zones = zones(&self.raft, &settings.redundancy_zone_tag);
                zones.has_free_vote(&voters, settings.min_quorum, expected(members))
            })
    }
}
