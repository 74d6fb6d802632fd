//! The leader's scheduled backups (ADR 62). They run beside its other work, so a slow or dead store
//! delays nothing else.

pub(crate) mod api;
mod follower;
pub(crate) mod handover;
pub(crate) mod last;
mod prune;
mod revocations;
mod schedule;
pub(crate) mod upload;

use std::sync::Arc;

use futures_util::future::join_all;
use quorate_api::warnings::Warnings;
use quorate_autojoin::bootstrap::Predecessors;
use quorate_base::host::Clock;
use quorate_base::types::ClusterId;
use quorate_gossip::Gossip;
use quorate_raft::Raft;
use quorate_raft::view::RaftView;
use quorate_server::rpc::Pool;
use quorate_server::serve::backups::{BackupStatus, Stores};
use tokio::sync::watch;

use crate::server::ServerRecovery;

/// What the leader needs for its backups.
#[derive(Debug)]
pub(crate) struct Backups {
    stores: Stores,
    status: Arc<BackupStatus>,
    raft: Raft,
    raft_view: watch::Receiver<RaftView>,
    cluster_id: watch::Receiver<Option<ClusterId>>,
    predecessors: watch::Receiver<Predecessors>,
    gossip: Gossip,
    pool: Pool,
    clock: Arc<Clock>,
    warnings: Warnings,
}

impl Backups {
    /// Returns `None` if the server takes no backups.
    pub(crate) fn new(server: &ServerRecovery) -> Option<Self> {
        let cluster = &server.cluster;
        Some(Self {
            stores: server.stores.clone()?,
            raft: server.raft.clone(),
            status: Arc::clone(&server.backups),
            raft_view: cluster.raft_view.clone(),
            cluster_id: cluster.membership.watch(),
            predecessors: cluster.membership.watch_predecessors(),
            gossip: cluster.gossip.clone(),
            pool: cluster.router.pool().clone(),
            clock: Arc::clone(&server.clock),
            warnings: server.warnings.clone(),
        })
    }

    /// Runs until the agent stops.
    pub(crate) async fn run(self) {
        let locations = self.stores.config.locations().enumerate();
        let schedules = locations.map(|(at, location)| schedule::run(&self, at, location));
        let schedules = join_all(schedules.collect::<Vec<_>>());
        tokio::join!(schedules, follower::watch_leader(&self));
    }

    fn is_leader(&self) -> bool {
        self.raft_view.borrow().is_leader
    }

    /// Waits until this server leads, and returns its cluster.
    async fn leading(&self) -> Option<ClusterId> {
        let mut view = self.raft_view.clone();
        let mut ids = self.cluster_id.clone();
        let cluster_id = *ids.wait_for(Option::is_some).await.ok()?;
        view.wait_for(|view| view.is_leader).await.ok()?;
        cluster_id
    }
}
