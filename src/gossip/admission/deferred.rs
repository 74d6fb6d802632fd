//! Holds back member lists that reach a new agent too early (ADR 18). A list is too early if the
//! agent has no cluster yet and is still waiting for results from its own `retry_join` entries.
//!
//! Such a list may be meant for an earlier agent that had the same IP address. Merging it could
//! pull this agent into the wrong cluster. However, the list proves that a cluster exists, so this
//! agent will not bootstrap a new cluster.

use std::collections::BTreeMap;

use quorate_base::types::{Announcement, ClusterId};

use super::CLUSTERS_MAX;
use crate::wire::{MemberList, Record};

/// When a peer's member list is set aside to be merged later, it is cut to this many members. The
/// next exchange of member lists supplies the rest.
const RECORDS_MAX: usize = 64;

/// Member lists that were received but not merged yet. They are held until this agent's own
/// attempts to join (`retry_join`) return a result. Only the newest list from each cluster is kept.
#[derive(Debug, Default)]
pub(super) struct Deferred(BTreeMap<ClusterId, MemberList>);

impl Deferred {
    pub(super) fn add_list(&mut self, mut list: MemberList) {
        list.others.retain(|record| record.info.cluster.is_some());
        list.others.truncate(RECORDS_MAX);
        if let Some(cluster) = list.cluster()
            && (self.0.contains_key(&cluster) || self.0.len() < CLUSTERS_MAX)
        {
            self.0.insert(cluster, list);
        }
    }

    /// Stores a member's announcement (its name, address and so on) as a one-member list, to be
    /// merged later. Does nothing if the member has no cluster, if a list from its cluster is
    /// already stored, or if `CLUSTERS_MAX` lists are stored.
    pub(super) fn add(&mut self, info: Announcement, renewal: u32) {
        if info
            .cluster
            .is_some_and(|cluster| !self.0.contains_key(&cluster))
        {
            let (from, others) = (Record::alive(info, renewal), Vec::new());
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
