//! Makes a client that does not enrol apply the servers' default policy to its own API. Otherwise
//! anybody who reaches that API could remove its services, with the agent's token.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::acl::DefaultPolicy;
use quorate_base::datadir::DataDir;
use quorate_base::log::{info, warn};
use quorate_base::types::{FleetInterval, chain};
use quorate_cluster::Cluster;
use quorate_gossip::members::alive_servers;
use quorate_server::protocol::call;
use tokio::time::sleep;

use super::tokens::Tokens;

/// The record with the policy; it exists only while the servers have ACLs.
const RECORD: &str = "servers-policy";
/// The longest pause before a question, so that a server's restart does not bring all at once.
const SPREAD: FleetInterval = FleetInterval {
    least: Duration::from_millis(100),
    per_second: 500,
};
/// The pause after a question without an answer.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// What the last run had learnt. A damaged record never opens the API.
pub(crate) async fn load(dir: &DataDir) -> Option<DefaultPolicy> {
    let stored = dir.work(|dir| dir.load(RECORD)).await;
    stored.unwrap_or(Some(DefaultPolicy::Deny))
}

/// Asks whenever a server has started, because only a restart changes its policy.
pub(crate) async fn follow(cluster: Cluster, tokens: Arc<Tokens>, dir: DataDir) {
    let Cluster {
        gossip,
        peers,
        router,
        ..
    } = cluster;
    let mut servers = gossip.watch_servers();
    let mut reason = peers.reason();
    let mut asked = Vec::new();
    while reason
        .wait_for(|answer| matches!(answer, Some(Ok(server)) if server.has_leader()))
        .await
        .is_ok()
    {
        let members = Arc::clone(&servers.borrow_and_update());
        let runs = alive_servers(&members)
            .map(|(server, _)| (server.info.node_id, server.info.generation));
        let runs: Vec<_> = runs.collect();
        if runs != asked {
            sleep(SPREAD.at(peers.fleet()).mul_f64(rand::random())).await;
            let Ok(grant) = Box::pin(router.ask(call::resolve(None))).await else {
                sleep(RETRY_DELAY.max(SPREAD.at(peers.fleet()))).await;
                continue;
            };
            apply(&tokens, &dir, grant.default).await;
            asked = runs;
        }
        if servers.changed().await.is_err() {
            return;
        }
    }
}

async fn apply(tokens: &Tokens, dir: &DataDir, policy: Option<DefaultPolicy>) {
    if !tokens.apply_policy(policy).await {
        return;
    }
    let shown = policy.map_or("none", DefaultPolicy::as_str);
    info!(target: "agent", policy = shown, "applying the servers' default ACL policy");
    let store = move |dir: &DataDir| match policy {
        Some(policy) => dir.store(RECORD, &policy),
        None => dir.remove(RECORD),
    };
    if let Err(error) = dir.work(store).await {
        warn!(target: "agent", error = %chain(&error), "cannot store the servers' ACL policy");
    }
}
