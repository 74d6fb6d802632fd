//! Warns of writes that the cluster has lost, and restarts a server whose log still has them.

use std::sync::Arc;

use quorate_formation::server::lost_writes::LostWrites;

use crate::server::ServerRecovery;

/// Runs until a leader contradicts what this server has committed.
pub(crate) async fn watch(server: Arc<ServerRecovery>) {
    server.report_continuation().await;
    LostWrites::report(&server.dir, &server.warnings, server.clock.now_ms()).await;
    server.raft.contradicted().await;
    let loss = LostWrites {
        raft_id: server.raft.status().id,
        at_ms: server.clock.now_ms(),
    };
    let end = loss.record(&server.dir).await;
    server.cluster.tasks.end_agent(end);
}
