//! How a client learns which cluster it is in: from the servers that it gossips with.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::log::warn;
use quorate_base::types::chain;
use quorate_gossip::Gossip;
use tokio::sync::watch;

use super::cluster_id::{Membership, candidate};
use super::conflicts;
use super::evidence::Evidence;

/// Interval at which a client retries adopting the servers' cluster id. It retries if writing the
/// id to disk failed, or if the servers announce different ids.
const RETRY_EVERY: Duration = Duration::from_secs(1);

/// Makes this client adopt the cluster id that all live servers announce. If the `retry_join`
/// entries lead to servers of two different clusters, the client waits until only one cluster
/// remains.
pub(crate) async fn run(
    gossip: Gossip,
    membership: Arc<Membership>,
    evidence: watch::Receiver<Evidence>,
) {
    let mut members = gossip.watch_servers();
    conflicts::sources_tried(evidence).await;
    while membership.cluster().is_none() {
        let found = candidate(&members.borrow_and_update());
        if found.is_some() && conflicts::ambiguity(&gossip).is_some() {
            tokio::time::sleep(RETRY_EVERY).await;
            continue;
        }
        if let Some(cluster) = found
            && let Err(error) = membership.enter(cluster).await
        {
            warn!(target: "agent", error = %chain(&error), "cannot store the cluster id, will retry");
            tokio::time::sleep(RETRY_EVERY).await;
            continue;
        }
        if members.changed().await.is_err() {
            return;
        }
    }
}
