//! Decides when the leader takes a backup for one destination, and takes it.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_backup::bucket::{Bucket, BucketError};
use quorate_backup::{Fork, Location, Manifest, Name, Position};
use quorate_base::host::lock;
use quorate_base::log::warn;
use quorate_base::types::{ClusterId, ExponentialBackoff, RaftId};
use quorate_raft::Freshness;
use quorate_server::serve::backups::Saved;
use quorate_server::serve::stopping::{draining_servers, is_ending};
use tokio::time::{Instant, sleep, timeout};

use super::Backups;
use super::prune::Pruner;
use super::revocations::Revocations;
use super::upload::{Upload, gossip_key, note_revert, position};

/// The pause after a failure. It doubles, up to the interval.
const RETRY_MIN: Duration = Duration::from_secs(2);
const RETRY_MAX: Duration = Duration::from_mins(1);
/// How often the leader looks whether a backup is needed before its time.
const TICK: Duration = Duration::from_millis(500);
/// How often the leader looks whether its backup is still there. That takes one small request.
const PRESENCE_INTERVAL: Duration = Duration::from_secs(30);
/// An unchanged state is stored again after this time, because a bucket's rules may expire objects.
const RENEWAL: Duration = Duration::from_hours(24);
/// A cluster is young while it has fewer backups than this, and than it may keep.
const YOUNG_BELOW: usize = 10;
/// The least time between two backups of a young cluster, or of a leader in its last seconds.
const SHORT_PAUSE: Duration = Duration::from_secs(5);

/// One destination on one server.
struct Schedule<'a> {
    backups: &'a Backups,
    /// The position among the destinations.
    at: usize,
    location: &'a Location,
    pruner: Pruner,
    revocations: Revocations,
    /// The index up to which the verified backup has the state.
    saved_index: u64,
    /// The servers that had a notice when the state was last saved.
    draining: BTreeSet<RaftId>,
    is_young: bool,
    /// The position at which this server has begun to lead.
    elected: Option<Position>,
}

/// Runs until the agent stops. A backup that has begun goes on if the leader changes.
pub(super) async fn run(backups: &Backups, at: usize, location: &Location) {
    let mut schedule = Schedule {
        backups,
        at,
        location,
        pruner: Pruner::default(),
        revocations: Revocations::default(),
        saved_index: 0,
        draining: BTreeSet::new(),
        is_young: false,
        elected: None,
    };
    while let Some(cluster) = backups.leading().await {
        schedule.lead(cluster).await;
        schedule.elected = None;
        backups.status.note(&backups.warnings, Some(at), None);
        lock(&backups.status.saved).remove(&at);
        schedule.pruner.warn(&backups.warnings, None);
    }
}

impl Schedule<'_> {
    async fn lead(&mut self, cluster: ClusterId) {
        let backups = self.backups;
        let interval = backups.stores.config.interval;
        let mut view = backups.raft_view.clone();
        let mut predecessors = backups.predecessors.clone();
        let mut is_due = false;
        let mut is_extra = false;
        let mut retries = ExponentialBackoff::new(RETRY_MIN, RETRY_MAX);
        while backups.is_leader() {
            if self.elected.is_none() && backups.raft.read_barrier(Freshness::Quorum).await.is_ok()
            {
                self.elected = Some(position(&backups.raft.shared_state(), &backups.raft));
            }
            let may_back_up = backups.status.may_back_up(
                &backups.raft.shared_state(),
                &predecessors.borrow_and_update(),
            );
            if !may_back_up || backups.raft.contact().leader.is_none() {
                sleep(TICK / 5).await;
                continue;
            }
            let done = Box::pin(self.round(cluster, is_due, std::mem::take(&mut is_extra))).await;
            backups
                .status
                .note(&backups.warnings, Some(self.at), done.as_ref().err());
            let saved = done.ok().flatten();
            is_due = saved.is_some();
            let pause = if let Some(saved) = &saved {
                retries.reset();
                interval.saturating_sub(saved.age.unwrap_or_default())
            } else {
                retries.next_pause().min(interval)
            };
            tokio::select! {
                () = sleep(pause) => {}
                is_for_credential = self.needed_early(), if is_due => is_extra = is_for_credential,
                Some(()) = Box::pin(self.has_vanished(saved)) => {}
                Ok(()) = predecessors.changed() => {}
                _ = view.wait_for(|view| !view.is_leader) => break,
            }
        }
    }

    /// Returns after a restore, after a notice for any server, and soon while new writes are at risk.
    /// Returns `true` if the only reason is that a credential was retired.
    async fn needed_early(&self) -> bool {
        let began = Instant::now();
        let Backups { raft, gossip, .. } = self.backups;
        loop {
            sleep(TICK).await;
            let state = raft.shared_state();
            let key = gossip_key(gossip);
            let age = began.elapsed();
            let has_writes = state.keys_and_acls_index() > self.saved_index;
            // A leader that has found no successor may lose its machine without a signal.
            let is_at_risk = self.is_young && has_writes || is_ending(raft);
            if state.restore_index() > self.saved_index
                || !draining_servers(raft).is_subset(&self.draining)
                || (is_at_risk || self.backups.status.is_fork_confirmed()) && age >= SHORT_PAUSE
            {
                return false;
            }
            if self
                .revocations
                .is_due(&state, key.as_ref(), self.saved_index, age)
            {
                return true;
            }
        }
    }

    /// Returns once the store no longer has the backup, as after somebody has emptied the bucket.
    async fn has_vanished(&self, saved: Option<Saved>) -> Option<()> {
        let Saved { name, url, .. } = saved?;
        loop {
            let manifest_created = self.backups.status.manifest_created.notified();
            let _created_or_due = timeout(PRESENCE_INTERVAL, manifest_created).await;
            if let Ok(bucket) = self.backups.stores.open(self.location).await
                && bucket.has(name).await == Ok(false)
            {
                warn!(target: "agent.backup", url, "the newest backup has vanished from the store; taking another");
                lock(&self.backups.status.saved).remove(&self.at);
                return Some(());
            }
        }
    }

    /// Returns the verified backup; `None` without a quorum, which is no fault of the store.
    async fn round(
        &mut self,
        cluster: ClusterId,
        is_due: bool,
        is_extra: bool,
    ) -> Result<Option<Saved>, BucketError> {
        let Backups {
            raft,
            gossip,
            stores,
            status,
            clock,
            warnings,
            ..
        } = self.backups;
        let bucket = stores.open(self.location).await?;
        // The list comes before the state, so that no listed backup is newer than that.
        let mut backups = bucket.backups(cluster).await?;
        let newest = bucket.describe_last(&backups).await;
        let draining = draining_servers(raft);
        if raft.read_barrier(Freshness::Quorum).await.is_err() {
            return Ok(None);
        }
        let began = Instant::now();
        let state = raft.state();
        let upload =
            Upload::new(state.clone(), raft, gossip, clock.now_ms(), stores.keys()).await?;
        let own = upload.label.position;
        self.revocations.note_credentials(&state, &upload.label);

        let is_confirmed = status.is_fork_confirmed();
        let elected = self.elected.unwrap_or(own);
        let undone = newest.filter(|newest| own.is_behind(newest.committed(), elected));
        if let Some(undone) = undone {
            note_revert(&bucket, undone.name, self.at == 0).await?;
        }
        let usable = if undone.is_none() {
            backups.last().copied()
        } else {
            None
        };
        let kept = self.keep(&bucket, usable, &upload, is_due || is_confirmed);
        let kept = kept.await.unwrap_or_else(|error| {
            warn!(target: "agent.backup", %error, "the newest backup cannot be used; taking another");
            None
        });
        let saved = if let Some(kept) = kept {
            kept
        } else {
            let name = Name::after(newest, cluster, own.index, rand::random());
            self.pruner.unverified.push(name);
            let bytes = upload.store(&bucket, name).await?;
            backups.push(name);
            let took = began.elapsed();
            let interval = stores.config.interval;
            let replaced = self.revocations.note_backup(name, is_extra, took, interval);
            if stores.config.retain > 0 {
                self.pruner.unverified.extend(replaced);
            }
            Saved::new(&bucket, name, bytes, None)
        };
        if saved.age.is_some() {
            self.saved_index = newest.map_or(0, |newest| newest.position.index);
        } else {
            self.saved_index = own.index;
            self.draining = draining;
        }
        status.note(warnings, Some(self.at), None);
        lock(&status.saved).insert(self.at, saved.clone());
        let count = backups.len();
        let retain = stores.config.retain;
        self.is_young = count < YOUNG_BELOW && (retain == 0 || count < retain);

        let pruned = async {
            let manifest = self.own_manifest(&bucket, cluster, is_confirmed).await?;
            self.pruner
                .prune(&bucket, manifest.as_ref(), backups, saved.name, stores)
                .await
        };
        let pruned = pruned.await;
        self.pruner.warn(warnings, pruned.err().as_ref());
        Ok(Some(saved))
    }

    /// The manifest, if this destination has one that names `cluster`. A fork that an operator had confirmed
    /// before the backup ends here.
    async fn own_manifest(
        &self,
        bucket: &Bucket,
        cluster: ClusterId,
        is_confirmed: bool,
    ) -> Result<Option<Manifest>, BucketError> {
        if self.at > 0 {
            return Ok(None);
        }
        if is_confirmed {
            let end_fork = |manifest: &mut Manifest| {
                manifest
                    .fork
                    .take_if(|fork| *fork == Fork::Confirmed && manifest.cluster == cluster);
            };
            bucket.change_manifest(cluster, end_fork).await?;
        }
        let Some(manifest) = bucket
            .manifest()
            .await?
            .filter(|manifest| manifest.cluster == cluster)
        else {
            return Ok(None);
        };
        // New servers would notice this conflict too, and then wait.
        let newest = bucket.newest_of_predecessor(&manifest).await?;
        let mut next = manifest.clone();
        next.note_backup_of_predecessor(newest);
        if next != manifest {
            bucket.propose_manifest(Some(&manifest), next).await?;
        }
        Ok(Some(manifest))
    }

    /// Verifies the newest backup, unless a new one is needed. A new leader and a retry keep one that
    /// is not due yet. Otherwise a series of elections or of failures would push the older ones out.
    async fn keep(
        &self,
        bucket: &Bucket,
        newest: Option<Name>,
        upload: &Upload,
        is_due: bool,
    ) -> Result<Option<Saved>, BucketError> {
        let Some(name) = newest else { return Ok(None) };
        let stores = &self.backups.stores;
        let (header, ..) = bucket.header(&name.to_string()).await?;
        let age_ms = upload.label.taken_ms.checked_sub(header.taken_ms);
        let age = age_ms.map(Duration::from_millis);
        let is_current =
            header.fingerprint == upload.label.fingerprint && age.is_none_or(|age| age < RENEWAL);
        let can_wait = !is_due && age.is_some_and(|age| age < stores.config.interval);
        if !is_current && !can_wait || upload.has_other_key_than(&header) {
            return Ok(None);
        }
        let bytes = bucket.verify(name, &stores.keys()).await?;
        let age = if is_current { None } else { age };
        Ok(Some(Saved::new(bucket, name, bytes, age)))
    }
}
