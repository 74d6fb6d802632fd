//! Restarts a client that has met two clusters once its sources drop an address, as they do when an
//! operator corrects a tag. The client's member list may be that of the wrong cluster, so it begins anew.

use quorate_base::datadir::DataDir;
use quorate_base::log::warn;
use quorate_base::types::chain;
use quorate_cluster::membership::conflicts;
use quorate_cluster::{Cluster, End};

/// Runs until the client is in a cluster, or restarts.
pub(crate) async fn run(cluster: Cluster, dir: DataDir) {
    let mut evidence = cluster.evidence.clone();
    let mut listed = evidence.borrow_and_update().listed.clone();
    while evidence.changed().await.is_ok() && cluster.membership.cluster().is_none() {
        let before = std::mem::replace(&mut listed, evidence.borrow_and_update().listed.clone());
        if before.is_subset(&listed) || conflicts::ambiguity(&cluster.gossip).is_none() {
            continue;
        }
        if let Err(error) = dir.work(|dir| dir.store_peers(&[])).await {
            warn!(target: "agent", error = %chain(&error), "cannot forget the stored members");
        }
        warn!(target: "agent", "the join sources have changed; choosing a cluster again");
        cluster.tasks.end_agent(End::Restart);
        return;
    }
}
