//! Member lists that a blank agent received before its own join sources answered (ADR 18).
//!
//! Until they have answered, no caller may add this agent to its cluster: the caller may be looking
//! for the previous owner of this IP address. A deferred list still proves that a cluster exists,
//! so this agent does not bootstrap another one.

use std::collections::BTreeMap;

use super::CLUSTERS_MAX;
use crate::gossip::wire::{MemberList, Record};
use crate::types::{Announcement, ClusterId};

/// The most records kept of one list; the others come with the next push/pull.
const RECORDS_MAX: usize = 64;

/// The newest list of each cluster.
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

    /// Keeps a single announcement, unless there is a list of its cluster.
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
