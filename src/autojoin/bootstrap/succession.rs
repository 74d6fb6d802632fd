//! Succession: an operator names a cluster as the replacement of a lost one (ADR 62).
//!
//! The servers of the new cluster record the old id. This module decides what another agent does
//! when a server shows it that record. The caller has checked that server's key and certificate.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quorate_base::types::{ClusterId, short_list};
use serde::{Deserialize, Serialize};

/// Bounds the record. Servers name at most 33 clusters from a store, and the others by command.
const PREDECESSORS_MAX: usize = 64;

/// The clusters that this agent's cluster replaces, or will replace once it is bootstrapped. The
/// value says whether their clients may follow yet.
///
/// An entry also stands for all earlier clusters of its lineage, so a client follows after any absence.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Predecessors(BTreeMap<ClusterId, bool>);

/// What a server says about the clusters that it replaces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The server's cluster; `None` before the bootstrap.
    pub cluster: Option<ClusterId>,
    pub has_leader: bool,
    pub predecessors: Predecessors,
}

/// The agent that considers an offer.
#[derive(Debug, Clone)]
pub struct Follower {
    pub is_server: bool,
    pub cluster: Option<ClusterId>,
    /// The clusters that an agent without one has heard of.
    pub heard: BTreeSet<ClusterId>,
    /// The clusters of which the agent reaches a server that has a leader.
    pub led: BTreeSet<ClusterId>,
}

/// What to do about an offer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplacementDecision {
    /// This client leaves its cluster for that one.
    Follow(ClusterId),
    /// Add these predecessors, which may be none, to the agent's record.
    Record(Predecessors),
}

impl Predecessors {
    pub fn of(cluster: ClusterId, clients_follow: bool) -> Self {
        Self([(cluster, clients_follow)].into())
    }

    pub fn of_all(clusters: impl IntoIterator<Item = ClusterId>, clients_follow: bool) -> Self {
        let first = clusters.into_iter().take(PREDECESSORS_MAX);
        Self(first.map(|cluster| (cluster, clients_follow)).collect())
    }

    /// Whether `cluster` is replaced, by name or as part of a lineage.
    pub fn contains(&self, cluster: ClusterId) -> bool {
        self.clients_follow(cluster).is_some()
    }

    /// Whether `cluster` has an entry of its own.
    pub fn names(&self, cluster: ClusterId) -> bool {
        self.0.contains_key(&cluster)
    }

    /// The predecessor with the highest number, whose lineage a new cluster continues.
    pub fn latest(&self) -> Option<ClusterId> {
        self.0.keys().copied().max_by_key(|old| old.number())
    }

    pub fn clusters(&self) -> Vec<ClusterId> {
        self.0.keys().copied().collect()
    }

    /// Whether the clients of `cluster` may follow; `None` if it is no predecessor.
    pub fn clients_follow(&self, cluster: ClusterId) -> Option<bool> {
        let later = self.0.iter().filter(|(old, _)| old.succeeds(cluster));
        // The clients of an earlier cluster wait as long as those of any later one.
        let inherited = later.map(|(_, follow)| follow).min();
        self.0.get(&cluster).or(inherited).copied()
    }

    /// A predecessor whose clients may not follow yet.
    pub fn held(&self) -> Option<ClusterId> {
        let held = self.0.iter().find(|(_, follow)| !**follow);
        held.map(|(old, _)| *old)
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// The union of two records. Clients that may follow are never held back again, so the order
    /// in which servers learn of commands does not matter.
    pub fn merged(&self, other: &Self) -> Self {
        let mut all = self.0.clone();
        for (cluster, clients_follow) in &other.0 {
            if all.len() < PREDECESSORS_MAX || all.contains_key(cluster) {
                *all.entry(*cluster).or_default() |= clients_follow;
            }
        }
        Self(all)
    }

    /// Whether an offer with this record could move the agent.
    pub fn concerns(&self, agent: &Follower) -> bool {
        match agent.cluster {
            Some(own) => !agent.is_server && self.clients_follow(own) == Some(true),
            None => agent.heard.iter().any(|cluster| self.contains(*cluster)),
        }
    }
}

impl fmt::Display for Predecessors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = self.0.iter().map(|(id, clients_follow)| {
            let held = (!clients_follow).then_some(" (clients held)");
            format!("{id}{}", held.unwrap_or_default())
        });
        f.write_str(&short_list(all))
    }
}

/// Decides what an agent does about an offer.
pub fn consider(agent: &Follower, offer: &Offer) -> ReplacementDecision {
    let offered = offer
        .predecessors
        .0
        .iter()
        .map(|(id, follow)| (*id, *follow));
    let lost = offered.filter(|(id, _)| !agent.led.contains(id) && agent.cluster != Some(*id));
    let taken = match (agent.cluster, offer.cluster) {
        // Servers of one cluster, or of one bootstrap, share their record.
        (ours, theirs) if ours == theirs => lost.collect(),
        // The agent may yet join a third cluster, so it takes no invitation along.
        (None, _) => {
            let is_lost = |id: &&ClusterId| {
                offer.predecessors.contains(**id)
                    && !agent.led.contains(id)
                    && offer.cluster != Some(**id)
            };
            let heard = agent.heard.iter().filter(is_lost);
            heard.map(|id| (*id, false)).collect()
        }
        (Some(own), Some(next))
            if offer.has_leader
                && offer.predecessors.concerns(agent)
                && !agent.led.contains(&own) =>
        {
            return ReplacementDecision::Follow(next);
        }
        (Some(_), _) => BTreeMap::new(),
    };
    ReplacementDecision::Record(Predecessors(taken))
}
