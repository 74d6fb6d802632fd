//! The leader's scheduled backups (ADR 56). They run beside its other work, so a slow or dead store
//! delays nothing else.

mod follower;
mod prune;
mod schedule;
pub(crate) mod servers;
mod status;
pub(crate) mod successions;
pub(crate) mod upload;

pub(crate) use status::BackupStatus;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};

use futures_util::future::join_all;
use quorate_providers::{Io, Query};
use tokio::sync::watch;

use crate::backup::Location;
use crate::bootstrap::Predecessors;
use crate::bucket::{Bucket, BucketError, Keys};
use crate::config::{AgentConfig, BackupConfig, GossipKey};
use crate::gossip::Gossip;
use crate::host::{Clock, lock};
use crate::raft::Raft;
use crate::raft::view::RaftView;
use crate::rpc::Pool;
use crate::types::ClusterId;
use crate::warnings::Warnings;
use crate::why::{Warning, WarningCode};

/// A server's places for backups, and their keys.
#[derive(Debug, Clone)]
pub(crate) struct Stores {
    pub(crate) config: BackupConfig,
    pub(crate) keys: Keys,
    pub(crate) io: Io,
    /// The provider strings of `retry_join`.
    pub(crate) queries: Vec<Query>,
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
            datacenter: config.datacenter.to_string(),
        })
    }

    /// The provider strings without their secrets.
    pub(crate) fn sources(&self) -> Vec<String> {
        self.queries.iter().map(Query::to_string).collect()
    }

    pub(crate) async fn open(&self, location: &Location) -> Result<Bucket, BucketError> {
        let bucket = Bucket::open(location, &self.io, &self.queries).await?;
        Ok(bucket.below(&self.datacenter))
    }

    /// This datacenter's part of the first place, where successions are recorded.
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
    /// Set once the first store has refused a second create.
    pub(crate) has_conditional_writes: AtomicBool,
    /// The errors by destination. That of the list of servers has none.
    pub(crate) errors: Mutex<BTreeMap<Option<usize>, Warning>>,
}

impl Backups {
    /// Runs until the agent stops.
    pub(crate) async fn run(self) {
        let locations = self.stores.config.locations().enumerate();
        let schedules = locations.map(|(at, location)| schedule::run(&self, at, location));
        let schedules = join_all(schedules.collect::<Vec<_>>());
        tokio::join!(
            schedules,
            servers::keep_stored(&self),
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

    /// Notes the outcome at a destination, or with `None` that of the list of servers.
    fn note(&self, destination: Option<usize>, error: Option<&BucketError>) {
        let mut errors = lock(&self.errors);
        match error {
            Some(error) => errors.insert(destination, failure(error)),
            None => errors.remove(&destination),
        };
        // The list of servers is stored at the first destination.
        let at = destination.unwrap_or(0);
        let of_list = errors.get(&None).filter(|_| at == 0);
        let shown = errors.get(&Some(at)).or(of_list);
        self.status
            .set_error(at, shown.map(|warning| warning.line.clone()));
        let warning = errors.values().next_back().cloned();
        self.warnings.set(WarningCode::BackupFailed, warning);
    }
}

fn failure(error: &BucketError) -> Warning {
    let remedy = error.remedy().unwrap_or(
        "The cause is unknown. Check that the bucket or folder exists and has room, and that the \
         servers may list, read, write and delete there.",
    );
    Warning::new(
        error.to_string(),
        format!(
            "{remedy} If only this server is affected, run `quorate operator raft transfer-leader`. \
             The leader keeps trying."
        ),
    )
}
