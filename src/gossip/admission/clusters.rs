//! Remembers which clusters an agent has contacted while it does not yet belong to any. If the
//! agent finds two different clusters, it joins neither.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::types::ClusterId;
use tokio::time::Instant;

use super::CLUSTERS_MAX;
use crate::wire::Record;

/// How long a new agent remembers a cluster after the last contact with it. An idle agent retries
/// its `retry_join` entries every five minutes. The cluster is remembered twice as long, so it is
/// not forgotten as soon as one attempt fails.
const REMEMBERED_FOR: Duration = Duration::from_mins(10);

/// The clusters that this agent has met before belonging to a cluster itself. The key is the
/// cluster id. The value holds one member of that cluster and the time of the last contact.
#[derive(Debug, Default)]
pub(super) struct MetClusters(BTreeMap<ClusterId, (Record, Instant)>);

impl MetClusters {
    pub(super) fn add(&mut self, now: Instant, member: &Record) {
        if let Some(cluster) = member.info.cluster
            && (self.0.contains_key(&cluster) || self.0.len() < CLUSTERS_MAX)
        {
            self.0.insert(cluster, (member.clone(), now));
        }
    }

    /// Drops expired entries and returns the remaining clusters.
    pub(super) fn recent(&mut self, now: Instant) -> impl Iterator<Item = ClusterId> {
        self.0
            .retain(|_, (_, at)| now.saturating_duration_since(*at) < REMEMBERED_FOR);
        self.0.keys().copied()
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &Record> {
        self.0.values().map(|(member, _)| member)
    }
}
