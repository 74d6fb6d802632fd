//! Notices two causes of lost writes on a running server: a leader that lacks what this server has
//! committed, and an operator's restore of a snapshot.

use std::sync::Arc;

use quorate_base::log::warn;
use quorate_base::types::chain;
use quorate_formation::server::lost_writes::LostWrites;
use quorate_state::losses::LossCause;

use crate::server::ServerRecovery;

/// Runs until a leader contradicts what this server has committed, and then restarts the server.
pub(crate) async fn watch_leader(server: Arc<ServerRecovery>) {
    server.raft.contradicted().await;
    let raft_id = server.raft.status().id;
    let cause = LossCause::LeaderLackedWrites {
        server: server.config.node_name.to_string(),
        raft_id,
    };
    // This comes first, because the next record makes the server set the evidence aside.
    record(&server, cause).await;
    let loss = LostWrites {
        raft_id,
        at_ms: server.clock.now_ms(),
    };
    let end = loss.record(&server.dir).await;
    server.cluster.tasks.end_agent(end);
}

/// Records each snapshot that this server restores as the leader. Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(crate) async fn watch_restores(server: Arc<ServerRecovery>) {
    loop {
        server.backups.snapshot_restored.notified().await;
        record(&server, LossCause::SnapshotRestored).await;
    }
}

async fn record(server: &ServerRecovery, cause: LossCause) {
    if let Err(error) = server.record_loss(cause).await {
        warn!(target: "agent.server", error = %chain(&error), "cannot record a loss of writes");
    }
}
