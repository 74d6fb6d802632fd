//! Gives the old leader the chance to object through the store, before survivors replace their cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_api::NodeError;
use quorate_backup::bucket::{Bucket, BucketError};
use quorate_backup::{Manifest, Order};
use quorate_base::log::{info, warn};
use quorate_base::types::{ClusterId, RaftId};
use quorate_server::serve::backups::Stores;
use tokio::time::{Instant, sleep};

use super::store::in_time;
use crate::restore::observe::OBJECTION_TIME;

const PAUSE: Duration = Duration::from_secs(1);
/// A challenge can lose the race against another write. Only a leader keeps writing.
const ATTEMPTS: usize = 3;

/// Why the survivors may not go on.
#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error(
        "cluster {cluster} is running, and its leader has objected through {store}, so nothing was \
         changed. Reconnect this server to that cluster. No flag overrules a running leader"
    )]
    Objection { cluster: ClusterId, store: String },
    #[error(
        "other servers have begun to take {0} over, so nothing was changed; run the command again \
         without --apply"
    )]
    Overtaken(String),
    #[error(
        "the old leader cannot be asked, so nothing was changed: {0}. Repair the bucket. Add -force \
         only if the old servers will never serve again"
    )]
    Store(#[from] BucketError),
}

impl From<Refusal> for NodeError {
    fn from(refusal: Refusal) -> Self {
        Self::Invalid(refusal.to_string())
    }
}

/// The survivors' claim that the store's cluster has no leader.
pub(super) struct Challenge {
    /// The cluster that the store belongs to.
    pub(super) owner: ClusterId,
    /// Names the survivor that goes on, and its cluster, whose leader objects even without owning the store.
    pub(super) order: Order,
    pub(super) survivors: BTreeSet<RaftId>,
}

/// A challenge that has stood for long enough.
pub(super) struct Unanswered<'a> {
    challenge: &'a Challenge,
    bucket: Bucket,
    /// The manifest as it was read last.
    manifest: Manifest,
}

impl Challenge {
    /// Stores the challenge, and returns once a leader that reaches the store would have objected.
    pub(super) async fn make(&self, stores: &Stores) -> Result<Unanswered<'_>, Refusal> {
        let bucket = in_time(stores.first()).await?;
        let mut manifest = self.read(&bucket).await?;
        for _ in 0..ATTEMPTS {
            if manifest.challenge.is_some() || self.is_decided(&manifest) {
                break;
            }
            let next = manifest.challenged(Some(self.order.clone()));
            in_time(bucket.propose_manifest(Some(&manifest), next)).await?;
            manifest = self.read(&bucket).await?;
        }
        info!(target: "agent.backup", cluster_id = %self.owner, seconds = OBJECTION_TIME.as_secs(),
            "waiting whether a leader objects to the recovery");
        let first = manifest.clone();
        let deadline = Instant::now() + OBJECTION_TIME;
        let mut read_at = Instant::now();
        while !self.is_decided(&manifest) {
            self.check_stands(&bucket, &first, &manifest)?;
            if read_at >= deadline {
                break;
            }
            sleep(PAUSE).await;
            read_at = Instant::now();
            manifest = self.read(&bucket).await?;
        }
        Ok(Unanswered {
            challenge: self,
            bucket,
            manifest,
        })
    }

    async fn read(&self, bucket: &Bucket) -> Result<Manifest, Refusal> {
        let manifest = in_time(bucket.manifest()).await?;
        let of_owner = manifest.filter(|manifest| manifest.cluster == self.owner);
        of_owner.ok_or_else(|| Refusal::Overtaken(bucket.location.to_string()))
    }

    /// Whether one of these survivors has declared the loss already.
    fn is_decided(&self, manifest: &Manifest) -> bool {
        let declared_by = manifest.declared_by();
        declared_by.is_some_and(|server| self.survivors.contains(&server.raft_id))
    }

    /// Fails unless the challenge of `first` still stands `now`.
    fn check_stands(
        &self,
        bucket: &Bucket,
        first: &Manifest,
        now: &Manifest,
    ) -> Result<(), Refusal> {
        let store = bucket.location.to_string();
        if now.challenge.is_none() && !now.is_lost() {
            let cluster = self.owner;
            Err(Refusal::Objection { cluster, store })
        } else if now.challenge.is_none() || now.challenge != first.challenge {
            Err(Refusal::Overtaken(store))
        } else {
            Ok(())
        }
    }
}

impl Unanswered<'_> {
    /// Writes the record that stops the old cluster, unless its leader has objected at the last moment.
    pub(super) async fn declare_lost(self) -> Result<(), Refusal> {
        let Self {
            challenge,
            bucket,
            manifest: first,
        } = self;
        for _ in 0..=ATTEMPTS {
            let now = challenge.read(&bucket).await?;
            if challenge.is_decided(&now) {
                warn!(target: "agent.backup", cluster_id = %challenge.owner, "no leader has objected; declaring the cluster lost");
                return Ok(());
            }
            challenge.check_stands(&bucket, &first, &now)?;
            let newest = in_time(bucket.newest(&now)).await?;
            let by = challenge.order.given_to.clone();
            let lost = now.with_newest(newest).declared_lost(by, Vec::new(), false);
            in_time(bucket.propose_manifest(Some(&now), lost)).await?;
        }
        Err(bucket.contended().into())
    }
}

/// Lets a forced recovery go on without its store. Its leader challenges once the store is back.
pub(super) fn unless_forced<T>(
    result: Result<T, Refusal>,
    is_forced: bool,
) -> Result<Option<T>, Refusal> {
    match result {
        Err(Refusal::Store(error)) if is_forced => {
            warn!(target: "agent.backup", %error, "cannot ask the old leader; the recovery is forced");
            Ok(None)
        }
        other => other.map(Some),
    }
}
