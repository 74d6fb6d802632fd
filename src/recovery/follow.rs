//! The task of every agent that finishes a stored succession, shares the record of successions among
//! the servers, and looks for a successor while the agent does not serve.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::host::sleep_to_tick;
use quorate_base::log::warn;
use quorate_base::types::{FleetInterval, chain};
use quorate_cluster::membership::conflicts;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::server::ServerRecovery;
use crate::succession::{SHARE_INTERVAL, Successions};

/// How often an agent that does not serve looks for a successor.
const POLL_INTERVAL: FleetInterval = FleetInterval {
    least: Duration::from_secs(1),
    per_second: 500,
};

/// Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(crate) async fn run(
    successions: Successions,
    server: Option<Arc<ServerRecovery>>,
    is_ready: watch::Receiver<bool>,
) {
    let cluster = &successions.cluster;
    // Until then, a client may not know the servers of its own cluster.
    conflicts::sources_tried(cluster.evidence.clone()).await;
    let is_ready = || *is_ready.borrow();
    loop {
        if is_ready() {
            sleep_to_tick(SHARE_INTERVAL).await;
        } else {
            let jitter = rand::random_range(0.75..=1.0);
            sleep(
                POLL_INTERVAL
                    .at(cluster.clients_sharing_budget())
                    .mul_f64(jitter),
            )
            .await;
        }
        let mut done = Ok(());
        if let Some(server) = &server {
            server.resume_succession().await;
            done = successions.ask_own_servers().await.map(drop);
            done = done.and(Box::pin(server.follow_successor()).await);
        }
        if !is_ready() && (server.is_none() || cluster.membership.cluster().is_none()) {
            done = done.and(successions.ask_other_cluster().await);
        }
        if let Err(error) = done {
            warn!(target: "agent", error = %chain(&error), "cannot record a succession, will retry");
            sleep(SHARE_INTERVAL).await;
        }
    }
}
