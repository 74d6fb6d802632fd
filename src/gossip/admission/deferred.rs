//! Holds member lists that an agent without a cluster receives before its own join sources have
//! returned a result (ADR 18).
//!
//! A peer that connects that early may be looking for the previous owner of this IP address.
//! Merging its list could pull this agent into the wrong cluster. The list still proves that a
//! cluster exists, so this agent does not bootstrap a second one.

use std::collections::BTreeMap;

use super::CLUSTERS_MAX;
use crate::gossip::wire::{MemberList, Record};
use crate::types::{Announcement, ClusterId};

/// Maximum number of members kept per deferred list. The rest arrive with the next push/pull (full
/// exchange of member lists).
const RECORDS_MAX: usize = 64;

/// Received member lists that are not merged until this agent's own join sources (such as
/// `retry_join` entries) return a result. Only the newest list from each cluster is kept.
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

    /// Defers one member's announcement (its description of itself), unless a member list from its
    /// cluster is already deferred.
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
