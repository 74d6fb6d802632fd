//! The leader's scheduled backups (ADR 62). They run beside its other work, so a slow or dead store
//! delays nothing else.

mod follower;
mod prune;
mod schedule;
mod status;
pub(crate) mod successions;
pub(crate) mod upload;

pub(crate) use status::BackupStatus;

use std::sync::Arc;

use futures_util::future::join_all;
use quorate_providers::{Io, Query};
use tokio::sync::watch;

use crate::backup::Location;
use crate::bootstrap::Predecessors;
use crate::bucket::{Bucket, BucketError, Keys};
use crate::config::{AgentConfig, BackupConfig, GossipKey};
use crate::gossip::Gossip;
use crate::host::Clock;
use crate::raft::Raft;
use crate::raft::view::RaftView;
use crate::rpc::Pool;
use crate::types::ClusterId;
use crate::warnings::Warnings;

/// A server's places for backups, and their keys.
#[derive(Debug, Clone)]
pub(crate) struct Stores {
    pub(crate) config: BackupConfig,
    pub(crate) keys: Keys,
    pub(crate) io: Io,
    /// The provider strings of `retry_join`.
    pub(crate) queries: Vec<Query>,
    /// Its other entries.
    pub(crate) addresses: Vec<String>,
    datacenter: String,
}

impl Stores {
    /// `None` if the agent takes no backups.
    pub(crate) fn new(config: &AgentConfig, io: &Io, queries: &[Query]) -> Option<Self> {
        let (backup, secret) = (&config.backup, config.secret.content.as_ref());
        backup.locations().next()?;
        let key = backup.key.as_ref().map(GossipKey::as_bytes);
        Some(Self {
            keys: Keys::new(key, secret, backup.old_keys.iter().map(GossipKey::as_bytes))?,
            config: backup.clone(),
            io: io.clone(),
            queries: queries.to_vec(),
            addresses: Vec::new(),
            datacenter: config.datacenter.to_string(),
        })
    }

    pub(crate) fn with_addresses(self, addresses: Vec<String>) -> Self {
        Self { addresses, ..self }
    }

    /// Fails unless this server can write and list at the first place right now.
    pub(crate) async fn check(&self) -> Result<(), BucketError> {
        self.first().await?.refuses_second_create().await.map(drop)
    }

    /// The provider strings without their secrets.
    pub(crate) fn sources(&self) -> Vec<String> {
        self.queries.iter().map(Query::to_string).collect()
    }

    pub(crate) async fn open(&self, location: &Location) -> Result<Bucket, BucketError> {
        Bucket::open_datacenter(location, &self.datacenter, &self.io, &self.queries).await
    }

    /// This datacenter's part of the first place, which has the head record.
    pub(crate) async fn first(&self) -> Result<Bucket, BucketError> {
        let none = || BucketError::store("backup.url is not set");
        self.open(self.config.locations().next().ok_or_else(none)?)
            .await
    }
}

/// What the leader needs for its backups.
#[derive(Debug)]
pub(crate) struct Backups {
    pub(crate) stores: Stores,
    pub(crate) status: Arc<BackupStatus>,
    pub(crate) raft: Raft,
    pub(crate) raft_view: watch::Receiver<RaftView>,
    pub(crate) cluster: watch::Receiver<Option<ClusterId>>,
    pub(crate) predecessors: watch::Receiver<Predecessors>,
    pub(crate) gossip: Gossip,
    pub(crate) pool: Pool,
    pub(crate) clock: Arc<Clock>,
    pub(crate) warnings: Warnings,
}

impl Backups {
    /// Runs until the agent stops.
    pub(crate) async fn run(self) {
        let locations = self.stores.config.locations().enumerate();
        let schedules = locations.map(|(at, location)| schedule::run(&self, at, location));
        let schedules = join_all(schedules.collect::<Vec<_>>());
        tokio::join!(
            schedules,
            follower::watch_leader(&self),
            Box::pin(successions::show_restore(&self))
        );
    }

    fn is_leader(&self) -> bool {
        self.raft_view.borrow().is_leader
    }

    /// Waits until this server leads, and returns its cluster.
    async fn leading(&self) -> Option<ClusterId> {
        let (mut view, mut cluster) = (self.raft_view.clone(), self.cluster.clone());
        let cluster = *cluster.wait_for(Option::is_some).await.ok()?;
        view.wait_for(|it| it.is_leader).await.ok()?;
        cluster
    }
}
