//! Holds back member lists that reach a new agent too early (ADR 18). A list is too early if the
//! agent has no cluster yet and is still waiting for results from its own `retry_join` entries.
//!
//! The sender may be trying to reach an agent that used to have this IP address. Merging the list
//! could then pull this agent into the wrong cluster. The list does prove that a cluster exists,
//! though, so it stops this agent from bootstrapping a new cluster.

use std::collections::BTreeMap;

use super::CLUSTERS_MAX;
use crate::gossip::wire::{MemberList, Record};
use crate::types::{Announcement, ClusterId};

/// Maximum number of members kept per deferred list. The rest arrive with the next push/pull (full
/// exchange of member lists).
const RECORDS_MAX: usize = 64;

/// Member lists that were received but not merged yet. They are held until this agent's own
/// attempts to join (`retry_join`) return a result. Only the newest list from each cluster is kept.
#[derive(Debug, Default)]
pub(super) struct Deferred(BTreeMap<ClusterId, MemberList>);

impl Deferred {
    pub(super) fn add_list(&mut self, mut list: MemberList) {
        list.others.retain(|record| record.says.cluster.is_some());
        list.others.truncate(RECORDS_MAX);
        if let Some(cluster) = list.cluster()
            && (self.0.contains_key(&cluster) || self.0.len() < CLUSTERS_MAX)
        {
            self.0.insert(cluster, list);
        }
    }

    /// Holds back a member's description of itself, to be merged later. Does nothing if a member
    /// list from the same cluster is already being held.
    pub(super) fn add(&mut self, says: Announcement, renewal: u32) {
        if says.cluster.is_some_and(|it| !self.0.contains_key(&it)) {
            let (from, others) = (Record::alive(says, renewal), Vec::new());
            self.add_list(MemberList { from, others });
        }
    }

    pub(super) fn clusters(&self) -> impl Iterator<Item = &ClusterId> {
        self.0.keys()
    }

    pub(super) fn into_lists(self) -> Vec<MemberList> {
        self.0.into_values().collect()
    }
}
