//! Stops a server that an operator has removed from its cluster.
//!
//! Raft does not notify a removed server; the leader just stops replicating to it. The removed
//! server notices that it has no leader and asks the other servers. They look up the removal in the
//! replicated state and report it back.

use std::time::Duration;

use quorate_base::datadir::DataDir;
use quorate_base::log::{error, info};
use quorate_base::types::chain;
use quorate_cluster::{Cluster, End};
use quorate_formation::server::removed::{RECORD, Verdict, readiness_of};
use quorate_health::status::Why;
use tokio::time::sleep;

/// How long a removed server keeps handling requests, so that health probes see why it is stopping.
/// Probes usually arrive every second.
const SHOWN_FOR: Duration = Duration::from_secs(1);

/// Runs until this server finds out that it was removed.
pub(crate) async fn run(cluster: Cluster, dir: DataDir, why: Why) {
    if let Some(entry) = cluster.peers.removed().await
        && let Some(id) = cluster.membership.cluster()
    {
        stop(&cluster, &dir, &why, Verdict { cluster: id, entry }).await;
    }
}

/// Shuts this server down after an operator removed it. The server first shows the removal in its
/// API and records the removal on disk. It then leaves gossip, so that other members do not report
/// it as failed.
async fn stop(cluster: &Cluster, dir: &DataDir, why: &Why, verdict: Verdict) {
    let message = verdict.message(dir);
    why.remove(readiness_of(&message)).await;
    let stored = dir.work(move |dir| dir.store(RECORD, &verdict)).await;
    if let Err(error) = stored {
        error!(target: "agent.server", error = %chain(&error),
            "cannot record the removal; the next start will check with the other servers again");
    }
    info!(target: "agent.server", reason = RECORD, "leaving the cluster");
    tokio::join!(cluster.gossip.leave(), sleep(SHOWN_FOR));
    cluster.tasks.end_agent(End::Failed(message));
}
