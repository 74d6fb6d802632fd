//! Checks each change of the raft configuration against the bounds that the manual gives for
//! autopilot.

use std::collections::BTreeMap;

use quorate_base::types::RaftId;
use quorate_raft::{PeerStatus, Status};

use super::{Check, Conditions, View};
use crate::computer::Computer;
use crate::story;

/// The least time that a learner must have been watched, in milliseconds: a little less than the
/// `server_stabilization_time` of a fault run.
const STABLE_MS: u64 = 1_500;
/// How long after its fault has ended a server may still be taken for dead, in milliseconds.
const LINGER_MS: u64 = 10_000;

/// The leader's configuration at the last look.
#[derive(Debug, Default)]
pub struct Voters {
    before: Option<Status>,
    /// When each raft id was first seen in a configuration.
    added: BTreeMap<RaftId, u64>,
    /// The computer that each raft id has run on.
    computers: BTreeMap<RaftId, usize>,
    /// Whether the cluster has had all its expected voters. The founders do not wait.
    is_founded: bool,
}

impl Voters {
    /// Looks at the leader's configuration.
    pub fn check(&mut self, view: &View<'_>, conditions: &Conditions) {
        for (at, computer) in &view.computers {
            // A copy of a disk may have the raft id of its original, or a new one.
            if let Some(id) = computer.agent().and_then(|it| it.raft_id) {
                self.computers.entry(id).or_insert(*at);
            }
        }
        let leader = view
            .leader
            .and_then(|(at, _)| view.computer(at)?.raft_status());
        let Some(after) = leader.filter(Status::is_leader) else {
            return;
        };
        for peer in &after.peers {
            self.added.entry(peer.id).or_insert(story::now());
        }
        let expected = view
            .servers()
            .filter_map(|(_, it)| it.role.expect)
            .min()
            .unwrap_or(0) as usize;
        // Another leader's changes may have been missed, or undone.
        if let Some(before) = self.before.take().filter(|it| it.term == after.term) {
            for peer in before
                .voters()
                .filter(|it| after.peer(it.id).is_none_or(|it| !it.is_voter))
            {
                let is_spare = after.peer(peer.id).is_some() && after.voters().count() >= expected;
                // Only a server with a zone becomes a spare.
                let reason = is_spare && view.servers().all(|(_, it)| it.vendor.is_some())
                    || self.reason_to_remove(peer, &before, expected, view, conditions);
                Check::VoterIsRemovedForAReason.that(reason, || {
                    format!("{} was removed from {:?}", peer.peer.name, before.peers)
                });
            }
            let is_relief = view
                .computers
                .iter()
                .any(|(_, it)| it.is_server() && it.is_leaving);
            let promoted = after
                .voters()
                .filter(|it| before.peer(it.id).is_none_or(|it| !it.is_voter));
            for peer in promoted.filter(|_| self.is_founded && !is_relief) {
                let added = self.added[&peer.id];
                Check::VoterIsPromotedWhenStable.that(story::now() >= added + STABLE_MS, || {
                    format!("{} votes, and was added at {added} ms", peer.peer.name)
                });
            }
        }
        self.is_founded |= after.voters().count() >= expected && after.learners().count() == 0;
        self.before = Some(after);
    }

    /// Whether a voter has left, has come back with a new raft id, or is dead and can be spared.
    fn reason_to_remove(
        &self,
        voter: &PeerStatus,
        before: &Status,
        expected: usize,
        view: &View<'_>,
        conditions: &Conditions,
    ) -> bool {
        let at = self.computers[&voter.id];
        let has_left = view.computer(at).is_some_and(|it| it.is_leaving);
        let is_successor = |(id, at): (&RaftId, &usize)| {
            let has_name = |it: &Computer| it.role.name == voter.peer.name;
            *id != voter.id && view.computer(*at).is_some_and(has_name)
        };
        let may_be_dead = conditions.well_since(at) + LINGER_MS > story::now();
        has_left
            || self.computers.iter().any(is_successor)
            || may_be_dead && before.peers.len() > expected
    }
}
