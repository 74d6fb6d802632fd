//! Watches the manifest on a server that is in a cluster, and carries out what [`decide`] says: the leader
//! keeps the manifest current, a replaced server stops serving, and a survivor hands its data over.

use std::time::Duration;

use quorate_autojoin::bootstrap::Predecessors;
use quorate_backup::bucket::{Bucket, BucketError};
use quorate_backup::decide::{Cause, Stage, decide};
use quorate_backup::observed::{Observed, Role};
use quorate_backup::{Manifest, Name};
use quorate_base::host::lock;
use quorate_base::log::warn;
use quorate_base::types::{ClusterId, ExponentialBackoff, Warning, WarningCode, chain};
use quorate_raft::Raft;
use quorate_raft::view::until;
use tokio::time::{Instant, timeout};

use super::advice::{self, Advice};
use super::hold;
use super::observe::{Observer, POLL_INTERVAL, READ_INTERVAL};
use super::partners::peers;
use super::role::last_state;
use crate::backups::handover::hand_over_for_store;
use crate::backups::upload::Upload;
use crate::server::ServerRecovery;

/// The pause after a change in raft. It doubles, because a new server learns its machine within a moment.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// How a round has ended.
enum Outcome {
    Wait,
    Repeat,
    /// The store has this survivor's data.
    GiveUp,
}

/// A manifest, with the store from which it was read.
struct FullRead {
    bucket: Bucket,
    manifest: Option<Manifest>,
    read_at: Instant,
    /// The leader's backup at that time. A new one may mean that the store was emptied.
    verified: Option<Name>,
}

/// A member's task for the manifest.
pub(super) struct Watcher<'a> {
    recovery: &'a ServerRecovery,
    raft: &'a Raft,
    cluster: ClusterId,
    observer: Observer<'a>,
    last_read: Option<FullRead>,
    /// Whether `restore-waiting` is this task's.
    is_waiting: bool,
}

impl<'a> Watcher<'a> {
    pub(super) const fn new(observer: Observer<'a>, raft: &'a Raft, cluster: ClusterId) -> Self {
        Self {
            recovery: observer.recovery,
            raft,
            cluster,
            observer,
            last_read: None,
            is_waiting: false,
        }
    }

    /// Runs until raft stops.
    pub(super) async fn run(mut self) {
        let mut view = self.recovery.cluster.raft_view.clone();
        let mut backoff = ExponentialBackoff::new(PAUSE_MIN, POLL_INTERVAL);
        loop {
            let before = view.borrow_and_update().clone();
            if !before.is_leader {
                self.show_as_leader(None, true);
            }
            if before.leader.is_some() && !self.recovery.backups.may_be_replaced() {
                self.show_wait(None);
            }
            let mut changing = view.clone();
            let outcome = tokio::select! {
                biased;
                is_running = until(&mut changing, |now| now.leader != before.leader) => {
                    if !is_running { return }
                    Outcome::Wait
                }
                outcome = Box::pin(self.round(before.is_leader)) => outcome,
            };
            match outcome {
                Outcome::Repeat => continue,
                Outcome::GiveUp => self.give_up().await,
                Outcome::Wait => {}
            }
            match timeout(backoff.next_pause(), view.changed()).await {
                Ok(Ok(())) => backoff.reset(),
                Ok(Err(_stopped)) => return,
                Err(_due) => {}
            }
        }
    }

    async fn round(&mut self, is_leader: bool) -> Outcome {
        let ServerRecovery {
            backups, warnings, ..
        } = self.recovery;
        let done = self.try_round().await;
        let error = if is_leader { done.as_ref().err() } else { None };
        backups.note(warnings, None, error);
        if is_leader && backups.has_failed() {
            Box::pin(hand_over_for_store(
                &self.recovery.cluster,
                self.observer.stores,
            ))
            .await;
        }
        let error = match done {
            Ok(outcome) => return outcome,
            Err(error) => error,
        };
        let peers = peers(&self.recovery.cluster, &self.recovery.backups).await;
        let roles = self.observer.roles.as_mut();
        if roles.is_some_and(|roles| roles.is_survivor(&peers)) {
            self.show_wait(Some(advice::survivor_waits(&error)));
        } else if backups.may_be_replaced() {
            self.show_wait(Some(advice::held(
                self.cluster,
                backups.state().is_fenced,
                &error,
            )));
        }
        Outcome::Wait
    }

    async fn try_round(&mut self) -> Result<Outcome, BucketError> {
        let recovery = self.recovery;
        let (stage, observed, bucket) = self.look().await?;
        let manifest = observed.manifest.as_ref();
        lock(&recovery.backups.manifest).clone_from(&observed.manifest);
        match (stage, manifest) {
            (Stage::Fence(is_fenced), _) => {
                hold::set_fenced(recovery, self.cluster, is_fenced).await;
                self.is_waiting = true;
            }
            (Stage::Succeed(claim), Some(manifest)) => {
                let recorded = recovery
                    .successions
                    .record(Predecessors::of(manifest.cluster, true))
                    .await;
                recorded.map_err(|error| BucketError::store(chain(&error)))?;
                bucket.claim_by_hand(manifest.cluster, &claim).await?;
            }
            (Stage::Upload, Some(manifest)) => self.upload(&bucket, manifest).await?,
            (Stage::HandOver, Some(manifest)) => {
                return self.hand_over(&bucket, manifest, &observed).await;
            }
            (stage, _) => {
                return self
                    .settle(&stage, &observed, &bucket)
                    .await
                    .map(|()| Outcome::Wait);
            }
        }
        Ok(Outcome::Repeat)
    }

    /// While neither the manifest nor the cluster changes, a round costs a single request.
    async fn look(&mut self) -> Result<(Stage, Observed, Bucket), BucketError> {
        let is_steady = |stage: &Stage| {
            matches!(
                stage,
                Stage::Idle | Stage::Blocked(Cause::Replaced | Cause::SeveralClusters(_))
            )
        };
        let verified = self.recovery.backups.verified();
        if let Some(last) = self.last_read.take()
            && last.read_at.elapsed() < READ_INTERVAL
            && last.verified == verified
            && let number = last.manifest.as_ref().map_or(0, |manifest| manifest.number)
            && last.bucket.has_manifest_after(number).await == Ok(false)
        {
            let observed = self
                .observer
                .observe(last.manifest.clone(), last.read_at)
                .await;
            let stage = decide(&observed);
            if is_steady(&stage) {
                let bucket = last.bucket.clone();
                self.last_read = Some(last);
                return Ok((stage, observed, bucket));
            }
        }
        let read_at = Instant::now();
        let (stage, observed, bucket) = self.observer.advance().await?;
        if is_steady(&stage) {
            self.last_read = Some(FullRead {
                bucket: bucket.clone(),
                manifest: observed.manifest.clone(),
                read_at,
                verified,
            });
        }
        Ok((stage, observed, bucket))
    }

    /// Serves or waits, and says why.
    async fn settle(
        &mut self,
        stage: &Stage,
        observed: &Observed,
        bucket: &Bucket,
    ) -> Result<(), BucketError> {
        let backups = &self.recovery.backups;
        let role = observed.member.as_ref().map(|member| member.role);
        let is_leader = matches!(role, Some(Role::Leader(_)));
        let advice = Advice::new(observed, &bucket.location);
        let cause = match stage {
            Stage::Blocked(cause) => Some(cause),
            _ => None,
        };
        if cause.is_none() && is_leader {
            backups.update(|state| state.has_moved = false);
        }
        if cause.is_none() && self.raft.status().leader.is_some() {
            self.observer.end_outage();
        }
        if backups.may_be_replaced() || role == Some(Role::Survivor) {
            self.show_wait(cause.map(|cause| advice.waiting(cause)));
        } else {
            self.show_wait(None);
        }
        if is_leader {
            let is_exclusive = !backups.obeys_store || self.observer.is_exclusive(bucket).await?;
            self.show_as_leader(Some((&advice, cause)), is_exclusive);
        }
        Ok(())
    }

    fn show_wait(&mut self, warning: Option<Warning>) {
        // The warning also keeps a server that does not serve from calling itself ready.
        if warning.is_none() && self.recovery.backups.may_be_replaced() {
            return;
        }
        if std::mem::replace(&mut self.is_waiting, warning.is_some()) || self.is_waiting {
            self.recovery
                .warnings
                .set(WarningCode::RestoreWaiting, warning);
        }
    }

    /// Raises the warnings of a leader that serves, or clears them.
    fn show_as_leader(&self, found: Option<(&Advice<'_>, Option<&Cause>)>, is_exclusive: bool) {
        let ServerRecovery {
            backups, warnings, ..
        } = self.recovery;
        let found = if backups.may_be_replaced() {
            None
        } else {
            found
        };
        let replaced = found.filter(|(_, cause)| *cause == Some(&Cause::Replaced));
        warnings.set(
            WarningCode::ClusterReplaced,
            replaced.map(|(advice, _)| advice.replaced()),
        );
        let is_taking_over = matches!(found, Some((_, Some(Cause::Confirming))));
        let forked = found.and_then(|(advice, _)| {
            advice
                .fork()
                .or_else(|| advice.split(is_taking_over).filter(|_| replaced.is_none()))
        });
        warnings.set(WarningCode::BackupsForked, forked);
        let may_restore = backups.obeys_store && replaced.is_none() && !is_taking_over;
        let obstacle = if may_restore && let Some((advice, _)) = found {
            let in_store = advice.obstacle_to_restore(is_exclusive);
            in_store.or_else(|| lock(&backups.forecast).clone())
        } else {
            None
        };
        warnings.set(WarningCode::RestoreNeedsOperator, obstacle);
    }

    async fn upload(&self, bucket: &Bucket, manifest: &Manifest) -> Result<(), BucketError> {
        let state = last_state(&self.recovery.dir, self.raft).await;
        let keys = self.observer.stores.keys();
        let upload = Upload::new(
            state,
            self.raft,
            &self.recovery.cluster.gossip,
            self.recovery.clock.now_ms(),
            keys,
        )
        .await?;
        let mut name = Name::after(
            None,
            self.cluster,
            upload.label.position.index,
            rand::random(),
        );
        name.index = name.index.max(manifest.index.saturating_add(1));
        upload.store(bucket, name).await.map(drop)
    }

    /// A survivor gives its data up only for a backup that is intact.
    async fn hand_over(
        &self,
        bucket: &Bucket,
        manifest: &Manifest,
        observed: &Observed,
    ) -> Result<Outcome, BucketError> {
        let (Some(best), Some(member)) = (manifest.backup, &observed.member) else {
            return Ok(Outcome::Wait);
        };
        match bucket.verify(best.name, &self.observer.stores.keys()).await {
            Err(BucketError::Damaged(_)) if !member.position.lacks(best.position) => {
                self.upload(bucket, manifest).await.map(|()| Outcome::Wait)
            }
            verified => verified.map(|_| Outcome::GiveUp),
        }
    }

    async fn give_up(&self) {
        match self.recovery.give_up_data(self.cluster).await {
            Ok(()) => std::future::pending().await,
            Err(error) => {
                warn!(target: "agent.backup", error = %chain(&error), "cannot take the raft data out of use, will retry");
            }
        }
    }
}
