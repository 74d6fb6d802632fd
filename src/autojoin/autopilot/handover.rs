//! Moves votes away from servers that are about to stop, so that their end costs no quorum, and
//! gives them back after a restart.

use std::collections::BTreeSet;

use quorate_base::types::RaftId;

use super::plan::TOLERANT;
use super::{Peer, View, Zones};

/// One step in moving a vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Handover {
    Promote(RaftId),
    Demote(RaftId),
}

/// How many voters have to remain when a voter that is about to stop gives up its vote.
pub fn voters_to_keep(bootstrap_expect: Option<usize>) -> usize {
    bootstrap_expect.unwrap_or(0).max(TOLERANT)
}

impl View {
    /// The next step, if a voter is among the `stopping` servers or the leader has no vote. A learner
    /// that takes a vote over does not wait for `server_stabilization_time`, because the voter may not
    /// have that long.
    pub fn handover(&self, stopping: &BTreeSet<RaftId>, zones: &Zones) -> Option<Handover> {
        let stops = |peer: &&Peer| stopping.contains(&peer.raft_id);
        let stays = |peer: &&Peer| {
            !stops(peer) && self.is_healthy(peer) && !self.removed.contains(&peer.raft_id)
        };
        // A server can be elected before its demotion is committed.
        let own = self.peers.iter().find(|peer| peer.raft_id == self.own);
        if own.filter(stays).is_some_and(|own| !own.is_voter) {
            return Some(Handover::Promote(self.own));
        }
        self.voters().find(stops)?;
        let min_quorum = usize::try_from(self.config.min_quorum).unwrap_or(usize::MAX);
        let enough = voters_to_keep(self.expected).max(min_quorum);

        let learners = self.learners().filter(stays);
        let best =
            learners.min_by_key(|peer| zones.voters_beside(self, peer).unwrap_or(usize::MAX));
        if let Some(learner) = best.filter(|_| self.voters().filter(stays).count() < enough) {
            return Some(Handover::Promote(learner.raft_id));
        }

        // Other voters that stop count here: each demotion raises the share of those that stay.
        let is_dispensable = |voter: &&Peer| {
            let others = || self.voters().filter(|other| other.raft_id != voter.raft_id);
            let healthy = others().filter(|other| self.is_healthy(other)).count();
            voter.raft_id != self.own && healthy >= enough && healthy * 2 > others().count()
        };
        let voter = self.voters().filter(stops).find(is_dispensable)?;
        Some(Handover::Demote(voter.raft_id))
    }

    /// The former voters that have caught up, and need not wait for `server_stabilization_time`.
    pub fn returned(&self, has_been_voter: impl Fn(RaftId) -> bool) -> Vec<Peer> {
        let waits = |peer: &&Peer| !self.stable.contains(&peer.raft_id);
        let is_back = |peer: &&Peer| has_been_voter(peer.raft_id) && self.is_healthy(peer);
        let waiting = self.learners().filter(waits);
        waiting.filter(is_back).cloned().collect()
    }

    /// Makes the `stopping` servers unfit for a promotion. While one of them votes, no other voter
    /// becomes a spare.
    pub fn disregard(&mut self, stopping: &BTreeSet<RaftId>) {
        self.stable.retain(|id| !stopping.contains(id));
        for peer in &mut self.peers {
            if !peer.is_voter && stopping.contains(&peer.raft_id) {
                peer.last_answer = None;
            }
        }
    }
}
