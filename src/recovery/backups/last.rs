//! The backup of a server that stops. The server stores its whole log, unless a leader goes on without
//! it and reaches the store. That leader has every acknowledged write, and does the same in its turn.
//!
//! Each server also notes its stop in the manifest, from which the next start tells whether a write is lost.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_backup::bucket::BucketError;
use quorate_backup::stop::Stop;
use quorate_backup::{Location, Manifest, Position};
use quorate_base::log::warn;
use quorate_base::types::duration::millis;
use quorate_base::types::{ClusterId, chain};
use quorate_raft::{Raft, Status, offline};
use quorate_server::protocol::call;
use quorate_server::serve::backups::Stores;
use quorate_state::State;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::handover::reaches_store;
use crate::backups::upload::{Upload, describe, position};
use crate::server::ServerRecovery;

/// The time for a step whose failure costs only a needless backup or a needless warning.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The time for the last backup.
pub const BACKUP_TIMEOUT: Duration = Duration::from_secs(20);

/// A server whose raft has shut down, so that its log is final.
struct Stopped<'a> {
    recovery: &'a ServerRecovery,
    raft: &'a Raft,
    stores: &'a Stores,
    cluster_id: ClusterId,
    /// Raft's status just before the shutdown.
    before: &'a Status,
    /// When a quorum last confirmed this server, if it has stopped as the leader.
    led_until_ms: Option<u64>,
    /// The log's last entry; `None` if the log is empty, or cannot be read.
    last_entry: Option<offline::EntryId>,
    deadline: Instant,
}

impl ServerRecovery {
    /// Call this once raft has shut down. `before` is its status from just before that.
    pub(crate) async fn take_last_backup(&self, before: &Status, before_ms: u64) {
        let (Some(stores), Some(cluster_id)) = (&self.stores, self.cluster.membership.cluster())
        else {
            return;
        };
        let deadline = Instant::now() + BACKUP_TIMEOUT;
        let quorum_age = if before.is_leader() {
            before.last_contact
        } else {
            None
        };
        let storing = async {
            let stopped = Stopped {
                recovery: self,
                raft: &self.raft,
                stores,
                cluster_id,
                before,
                led_until_ms: quorum_age.map(|age| before_ms.saturating_sub(millis(age))),
                last_entry: self.last_entry().await,
                deadline,
            };
            if timeout(STEP_TIMEOUT, stopped.leader_goes_on()).await == Ok(true) {
                let _noted_or_not = timeout(STEP_TIMEOUT, stopped.note_stop(None)).await;
                return Ok(());
            }
            stopped.store().await
        };
        let error = match timeout_at(deadline, Box::pin(storing)).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("it takes more than {} s", BACKUP_TIMEOUT.as_secs()),
        };
        warn!(target: "agent.backup", error, "cannot take a last backup before the stop");
    }

    async fn last_entry(&self) -> Option<offline::EntryId> {
        let read = self.dir.work(|dir| dir.location().map(offline::last_entry));
        read.await?.unwrap_or_else(|error| {
            warn!(target: "agent.backup", error = %chain(&error), "cannot read the log for a last backup");
            None
        })
    }
}

impl Stopped<'_> {
    /// Whether the leader reaches the store, and has a quorum without this server.
    async fn leader_goes_on(&self) -> bool {
        let Status { id, leader, .. } = self.before;
        let Some((_, leader)) = leader.as_ref().filter(|(leader, _)| leader != id) else {
            return false;
        };
        let pool = self.recovery.cluster.router.pool();
        let addr = leader.rpc_addr;
        reaches_store(&self.recovery.cluster, addr, STEP_TIMEOUT).await
            && call::stopping(*id)
                .send(pool, addr, STEP_TIMEOUT)
                .await
                .is_ok()
    }

    async fn store(&self) -> Result<(), BucketError> {
        let recovery = self.recovery;
        let raft = self.raft;
        let stores = self.stores;
        let (state, term) = match self.last_entry {
            Some((index, term)) => (self.state_after(index).await?, term),
            // Only a leader has applied all that was acknowledged.
            None if self.before.is_leader() => (raft.state(), self.before.term),
            None => return Ok(()),
        };
        if !recovery
            .backups
            .may_back_up(&state, &recovery.cluster.membership.predecessors())
        {
            return Ok(());
        }
        let mut upload = Upload::new(
            state,
            raft,
            &recovery.cluster.gossip,
            recovery.clock.now_ms(),
            stores.keys(),
        )
        .await?;
        let mut committed = position(&raft.shared_state(), raft);
        upload.label.position.term = Some(term);
        committed.term = Some(term);
        upload.label.committed = (committed != upload.label.position).then_some(committed);
        let locations = stores.config.locations().enumerate();
        let each = locations.map(|(at, location)| self.keep_trying(&upload, location, at == 0));
        let results = join_all(each.collect::<Vec<_>>()).await;
        results.into_iter().collect()
    }

    /// The leader may have acknowledged the last entries without telling this server.
    async fn state_after(&self, last_index: u64) -> Result<State, BucketError> {
        // A replay loads a second copy of the state.
        if *self.raft.applied().borrow() == last_index {
            return Ok(self.raft.state());
        }
        let own = self.before.id;
        let replayed = (self.recovery.dir)
            .work(move |dir| dir.location().map(|path| offline::last_state(path, own)));
        match replayed.await.transpose() {
            Ok(state) => Ok(state.unwrap_or_else(|| self.raft.state())),
            Err(error) => Err(BucketError::store(chain(&error))),
        }
    }

    async fn keep_trying(
        &self,
        upload: &Upload,
        location: &Location,
        has_manifest: bool,
    ) -> Result<(), BucketError> {
        let attempt = async || {
            let bucket = self.stores.open(location).await?;
            let stored =
                upload.store_last(&bucket, self.cluster_id, self.led_until_ms, has_manifest);
            let backup = stored.await?;
            if has_manifest {
                self.note_stop(Some(backup)).await?;
            }
            Ok(())
        };
        loop {
            match attempt().await {
                Err(error @ BucketError::Store { .. })
                    if Instant::now() + RETRY_PAUSE * 4 < self.deadline =>
                {
                    warn!(target: "agent.backup", %error, "cannot take a last backup, will retry");
                    sleep(RETRY_PAUSE).await;
                }
                done => return done,
            }
        }
    }

    /// Only a restore at bootstrap reads the note. A disk that may be a copy must not speak for its original.
    async fn note_stop(&self, backup: Option<Position>) -> Result<(), BucketError> {
        if self.recovery.backups.may_be_replaced() {
            return Ok(());
        }
        let Some((index, term)) = self.last_entry else {
            return Ok(());
        };
        let stop = Stop {
            server: self.before.id,
            term,
            index,
            voters: self.raft.status().voters().map(|voter| voter.id).collect(),
            backup,
        };
        // The store may have been down when the leader wanted to list the latest servers.
        let peers = self.raft.status().peers;
        let servers: Vec<_> = peers.iter().map(|peer| describe(self.raft, peer)).collect();
        let note = |manifest: &mut Manifest| manifest.note_stop(self.cluster_id, &stop, &servers);
        self.stores
            .first()
            .await?
            .change_manifest(self.cluster_id, note)
            .await
    }
}
