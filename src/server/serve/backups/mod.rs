//! The leader's scheduled backups (ADR 62). They run beside its other work, so a slow or dead store
//! delays nothing else.

#[path = "../../../recovery/backups/follower.rs"]
mod follower;
pub(super) mod last_voter;
#[path = "../../../recovery/backups/prune.rs"]
mod prune;
#[path = "../../../recovery/backups/revocations.rs"]
mod revocations;
#[path = "../../../recovery/backups/schedule.rs"]
mod schedule;
mod status;
#[path = "../../../recovery/backups/successions.rs"]
pub mod successions;
#[path = "../../../recovery/backups/upload.rs"]
pub mod upload;

pub use status::BackupStatus;

use std::sync::Arc;

use futures_util::future::join_all;
use quorate_api::warnings::Warnings;
use quorate_autojoin::bootstrap::Predecessors;
use quorate_backup::Location;
use quorate_backup::bucket::{Bucket, BucketError, Keys};
use quorate_base::host::Clock;
use quorate_base::tls::Tls;
use quorate_base::types::ClusterId;
use quorate_config::{BackupConfig, Config, GossipKey};
use quorate_gossip::Gossip;
use quorate_providers::{Io, Query};
use quorate_raft::Raft;
use quorate_raft::view::RaftView;
use tokio::sync::watch;

use crate::rpc::Pool;

/// A server's places for backups, and their keys.
#[derive(Debug, Clone)]
pub struct Stores {
    pub config: BackupConfig,
    /// It has the secret file, which a rotation replaces.
    tls: Tls,
    first_keys: Keys,
    pub io: Io,
    /// The provider strings of `retry_join`.
    pub queries: Vec<Query>,
    datacenter: String,
}

impl Stores {
    /// `None` if the agent takes no backups.
    pub fn new(config: &Config, tls: &Tls, io: &Io, queries: &[Query]) -> Option<Self> {
        let backup = &config.backup;
        backup.locations().next()?;
        Some(Self {
            first_keys: keys(backup, tls)?,
            tls: tls.clone(),
            config: backup.clone(),
            io: io.clone(),
            queries: queries.to_vec(),
            datacenter: config.datacenter.to_string(),
        })
    }

    pub fn keys(&self) -> Keys {
        keys(&self.config, &self.tls).unwrap_or_else(|| self.first_keys.clone())
    }

    /// Fails unless this server can write and list at the first place right now.
    pub async fn check(&self) -> Result<(), BucketError> {
        self.first().await?.refuses_second_create().await.map(drop)
    }

    /// The provider strings without their secrets.
    pub fn sources(&self) -> Vec<String> {
        self.queries.iter().map(Query::to_string).collect()
    }

    pub async fn open(&self, location: &Location) -> Result<Bucket, BucketError> {
        let bucket = Bucket::open_datacenter(location, &self.datacenter, &self.io, &self.queries);
        Ok(bucket.await?.signing_with(self.keys()))
    }

    /// This datacenter's part of the first place, which has the manifest.
    pub async fn first(&self) -> Result<Bucket, BucketError> {
        let none = || BucketError::store("backup.url is not set");
        self.open(self.config.locations().next().ok_or_else(none)?)
            .await
    }
}

fn keys(backup: &BackupConfig, tls: &Tls) -> Option<Keys> {
    let key = backup.key.as_ref().map(GossipKey::as_bytes);
    let old_keys = backup.old_keys.iter().map(GossipKey::as_bytes);
    let secret = tls.secret();
    Keys::new(key, secret.as_deref(), old_keys.collect::<Vec<_>>())
}

/// What the leader needs for its backups.
#[derive(Debug)]
pub struct Backups {
    pub stores: Stores,
    pub status: Arc<BackupStatus>,
    pub raft: Raft,
    pub raft_view: watch::Receiver<RaftView>,
    pub cluster: watch::Receiver<Option<ClusterId>>,
    pub predecessors: watch::Receiver<Predecessors>,
    pub gossip: Gossip,
    pub pool: Pool,
    pub clock: Arc<Clock>,
    pub warnings: Warnings,
}

impl Backups {
    /// Runs until the agent stops.
    pub async fn run(self) {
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
        view.wait_for(|view| view.is_leader).await.ok()?;
        cluster
    }
}
