//! The clusters that a blank agent (one without a cluster id) has met. If there are two, it joins
//! neither.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::CLUSTERS_MAX;
use crate::gossip::wire::Record;
use crate::types::ClusterId;

/// How long a cluster is remembered. Chosen: idle sources are asked every five minutes, and two
/// lookups in a row must find only one cluster.
const REMEMBERED_FOR: Duration = Duration::from_mins(10);

/// One member of each cluster, and when it was met.
#[derive(Debug, Default)]
pub(super) struct MetClusters(BTreeMap<ClusterId, (Record, Instant)>);

impl MetClusters {
    pub(super) fn add(&mut self, now: Instant, member: &Record) {
        if let Some(cluster) = member.says.cluster
            && (self.0.contains_key(&cluster) || self.0.len() < CLUSTERS_MAX)
        {
            self.0.insert(cluster, (member.clone(), now));
        }
    }

    /// The clusters that were met recently. Forgets the others.
    pub(super) fn recent(&mut self, now: Instant) -> impl Iterator<Item = ClusterId> {
        self.0
            .retain(|_, (_, at)| now.saturating_duration_since(*at) < REMEMBERED_FOR);
        self.0.keys().copied()
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &Record> {
        self.0.values().map(|(member, _)| member)
    }
}
