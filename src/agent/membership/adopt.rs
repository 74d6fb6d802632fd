//! How a client learns which cluster it is in: from the servers that it gossips with.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::datadir::DataDir;
use quorate_base::log::warn;
use quorate_base::types::chain;
use quorate_gossip::Gossip;
use tokio::sync::{mpsc, watch};

use super::cluster_id::{Membership, candidate};
use super::conflicts;
use super::evidence::Evidence;
use crate::error::End;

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

/// Restarts a client that has met two clusters once its sources drop an address, as they do when an
/// operator corrects a tag. The client's member list may be that of the wrong cluster, so it begins anew.
pub(crate) async fn restart_when_corrected(
    gossip: Gossip,
    membership: Arc<Membership>,
    mut evidence: watch::Receiver<Evidence>,
    dir: DataDir,
    end: mpsc::Sender<End>,
) {
    let mut listed = evidence.borrow_and_update().listed.clone();
    while evidence.changed().await.is_ok() && membership.cluster().is_none() {
        let before = std::mem::replace(&mut listed, evidence.borrow_and_update().listed.clone());
        if before.is_subset(&listed) || conflicts::ambiguity(&gossip).is_none() {
            continue;
        }
        if let Err(error) = dir.work(|dir| dir.store_peers(&[])).await {
            warn!(target: "agent", error = %chain(&error), "cannot forget the stored members");
        }
        warn!(target: "agent", "the join sources have changed; choosing a cluster again");
        let _already_ending = end.try_send(End::Restart);
        return;
    }
}
