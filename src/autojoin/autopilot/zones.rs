//! With `redundancy_zone_tag`, keeps the voters in different zones, and the other servers as spares
//! that do not vote.
//!
//! While no voter has a zone, every server votes. A zone may be unknown only because a metadata
//! service is down, so no vote is moved while a voter lacks one.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::types::RaftId;

use super::plan::{TOLERANT, is_dead};
use super::{Duty, Peer, View, voters_to_keep};

/// Where the servers are.
#[derive(Debug, Default)]
pub struct Zones {
    /// The zone of each server that has one.
    pub of: BTreeMap<RaftId, String>,
}

impl Zones {
    /// Chooses the next duty, and promotes only the spare that is needed, if any.
    pub fn duty(&self, view: &View) -> Option<Duty> {
        let counts: Vec<_> = live_voters(view)
            .map(|voter| self.voters_beside(view, voter))
            .collect();
        let Some(most) = counts.iter().flatten().max() else {
            return view.duty();
        };
        let is_ready = |peer: &&Peer| view.stable.contains(&peer.raft_id);
        let rank = |spare: &Peer| {
            let beside = self.voters_beside(view, spare).unwrap_or(usize::MAX);
            (beside, spare.raft_id)
        };
        let best = view.learners().filter(is_ready).map(rank).min();
        let needed = best.filter(|&(beside, _)| {
            let improves = !counts.contains(&None) && beside < most - 1;
            // The promotion comes first in an exchange, and one exchange ends before the next.
            counts.len()
                < self.wanted(view.config.min_quorum, view.expected) + usize::from(improves)
        });
        let stable = Vec::from_iter(needed.map(|(.., raft_id)| raft_id));
        View {
            stable,
            ..view.clone()
        }
        .duty()
    }

    /// The voter to make a spare, if there are too many: one of the fullest zone, but not the
    /// leader. All voters must have been healthy for a while, so that the rest keeps a quorum.
    pub fn surplus(&self, view: &View) -> Option<RaftId> {
        let is_settled =
            |it: &Peer| view.stable.contains(&it.raft_id) && self.of.contains_key(&it.raft_id);
        if view.voters().count() <= self.wanted(view.config.min_quorum, view.expected)
            || !view.voters().all(is_settled)
        {
            return None;
        }
        let others = view.voters().filter(|voter| voter.raft_id != view.own);
        let fullest = others.max_by_key(|voter| self.voters_beside(view, voter))?;
        Some(fullest.raft_id)
    }

    /// The zone that holds a majority of the `voters`, and how many it holds.
    pub fn holding_majority(&self, voters: &[RaftId]) -> Option<(&str, usize)> {
        let zones = || voters.iter().filter_map(|it| self.of.get(it));
        let mut counted =
            zones().map(|zone| (zone.as_str(), zones().filter(|it| *it == zone).count()));
        counted.find(|(_, count)| voters.len() >= TOLERANT && count * 2 > voters.len())
    }

    /// Whether one more healthy server would get a vote beside these `voters`, whatever its zone.
    pub fn has_free_vote(
        &self,
        voters: &[RaftId],
        min_quorum: u64,
        expected: Option<usize>,
    ) -> bool {
        !voters.iter().any(|voter| self.of.contains_key(voter))
            || voters.len() < self.wanted(min_quorum, expected)
    }

    /// How many servers should vote: one for each zone, rounded down to an odd number, and never
    /// fewer than the operator has asked for.
    fn wanted(&self, min_quorum: u64, expected: Option<usize>) -> usize {
        let zones = self.of.values().collect::<BTreeSet<_>>().len();
        let least = usize::try_from(min_quorum).unwrap_or(usize::MAX);
        let odd = zones.saturating_sub(1) | 1;
        odd.max(least).max(voters_to_keep(expected))
    }

    /// How many live voters the server's zone has; `None` if it has no zone.
    pub(super) fn voters_beside(&self, view: &View, server: &Peer) -> Option<usize> {
        let zone = self.of.get(&server.raft_id)?;
        let is_beside = |voter: &&Peer| self.of.get(&voter.raft_id) == Some(zone);
        Some(live_voters(view).filter(is_beside).count())
    }
}

fn live_voters(view: &View) -> impl Iterator<Item = &Peer> {
    view.voters().filter(|voter| !is_dead(view, voter))
}
