//! What the operator's command writes into the manifest.

use std::time::Duration;

use quorate_api::NodeError;
use quorate_backup::bucket::{Bucket, BucketError};
use quorate_backup::recovery::{Data, Plan, Succession};
use quorate_backup::{Backup, Manifest, Name, Order, SuccessorRecord};
use quorate_base::log::warn;
use quorate_base::types::{ClusterId, Warning};
use tokio::time::{Instant, sleep, timeout};

use super::{failed, invalid};
use crate::restore::advice::unusable;
use crate::restore::observe::POLL_INTERVAL;
use crate::server::ServerRecovery;

/// How long a store that hangs may delay the command. A large backup is verified only before the
/// bootstrap.
pub(super) const STORE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the command waits for an objection, so that it can report one. A healthy leader needs less.
const LISTENING_TIME: Duration = POLL_INTERVAL.saturating_add(Duration::from_secs(2));
const LISTENING_PAUSE: Duration = Duration::from_secs(1);

impl ServerRecovery {
    /// The store and its manifest; `None` if this server has no store.
    pub(super) async fn open_store(
        &self,
    ) -> Result<Option<(Bucket, Option<Manifest>)>, BucketError> {
        let Some(stores) = &self.stores else {
            return Ok(None);
        };
        let reading = async {
            let bucket = stores.first().await?;
            let manifest = bucket.manifest().await?;
            Ok(Some((bucket, manifest)))
        };
        in_time(reading).await
    }

    /// Fails if the plan needs a backup that cannot be read.
    pub(super) async fn verify_backup(&self, plan: &Plan) -> Result<(), NodeError> {
        let (Plan::ChangeBackup(name)
        | Plan::Succeed {
            backup: Some(name), ..
        }) = plan
        else {
            return Ok(());
        };
        let Some(stores) = &self.stores else {
            return Ok(());
        };
        let bucket = stores.first().await.map_err(failed)?;
        let keys = stores.keys();
        if let Ok(Err(error)) = timeout(STORE_TIMEOUT, bucket.verify(*name, &keys)).await {
            let Warning { line, advice } = unusable(&error);
            return invalid(&format!("{line}. {advice}"));
        }
        Ok(())
    }

    /// Gives a successor that has not restored yet another backup.
    pub(super) async fn change_backup(&self, name: Name) -> Result<(), NodeError> {
        let opened = self.open_store().await.map_err(failed)?;
        let Some(((bucket, manifest), own)) = opened.zip(self.cluster.membership.cluster()) else {
            return invalid("this server has no backup store in which to choose another backup");
        };
        if manifest
            .as_ref()
            .is_none_or(|manifest| manifest.cluster != own)
        {
            return invalid("the backup store no longer belongs to this cluster; make a new plan");
        }
        let choose = |manifest: &mut Manifest| {
            if let Some(backup) = manifest
                .backup
                .as_mut()
                .filter(|backup| manifest.cluster == own && backup.name != name)
            {
                backup.name = name;
                manifest.inherited.clear();
            }
        };
        bucket.change_manifest(own, choose).await.map_err(failed)
    }

    /// Stops the side that the operator has given up, if it uses the store of `own`. The next leader would
    /// do that too, but only after it has taken the store over.
    pub(super) async fn stop_rival(&self, own: ClusterId, given_up: ClusterId) {
        let Ok(Some((bucket, Some(_)))) = self.open_store().await else {
            return;
        };
        let stop = |manifest: &mut Manifest| {
            if manifest.cluster == own {
                manifest.replace_rivals(&[given_up].into());
            }
        };
        if let Err(error) = in_time(bucket.change_manifest(own, stop)).await {
            warn!(target: "agent.backup", %error, "cannot record the choice in the bucket, will retry");
        }
    }

    /// Takes the store from the succession's old cluster, if that has a claim to it.
    pub(super) async fn settle_store(&self, succession: &Succession) -> Result<(), NodeError> {
        let old = succession.old;
        let own = self.cluster.membership.cluster();
        let Some((bucket, manifest)) = self.open_store().await.map_err(failed)? else {
            return Ok(());
        };
        // Moved disks may have been given a new store.
        let Some(manifest) = manifest.or_else(|| own.map(Manifest::new)) else {
            return Ok(());
        };
        let given_to = self.as_server();
        let is_undisputed = own == Some(manifest.cluster)
            && !manifest.has_replaced(manifest.cluster, &given_to)
            && !self.backups.may_be_replaced();
        let is_decided = manifest.is_lost() && self.cluster.membership.predecessors().names(old);
        let is_declared_here = manifest
            .declared_by()
            .is_some_and(|server| self.raft.status().peer(server.raft_id).is_some());
        let backup = match succession.data {
            Data::File => return Ok(()),
            Data::Backup(None) if is_decided => return Ok(()),
            // The leader names this cluster as the successor.
            Data::Disk if is_declared_here => return Ok(()),
            Data::Backup(chosen) => chosen.map(Backup::named),
            _ if is_undisputed => {
                return end_conflict(&bucket, &manifest, old).await.map_err(failed);
            }
            _ if manifest.cluster != old => return Ok(()),
            Data::Disk | Data::Empty => None,
        };
        let order = Order {
            given_to,
            cluster: old,
            backup,
            purpose: succession.purpose,
        };
        challenge(&bucket, &manifest, order).await
    }
}

/// Removes the rival `old` from a cluster's own manifest, or a fork if `old` is that cluster.
async fn end_conflict(
    bucket: &Bucket,
    manifest: &Manifest,
    old: ClusterId,
) -> Result<(), BucketError> {
    let own = manifest.cluster;
    if old == own {
        let confirm = |manifest: &mut Manifest| manifest.confirm(own);
        return bucket.change_manifest(own, confirm).await;
    }
    if !manifest.rivals.contains(&old) {
        return Ok(());
    }
    let claim = SuccessorRecord {
        successor: own,
        servers: Vec::new(),
        restores: None,
        index: 0,
    };
    bucket.claim(old, &claim).await?;
    let dismiss = |manifest: &mut Manifest| manifest.rivals.retain(|rival| *rival != old);
    bucket.change_manifest(own, dismiss).await
}

/// Stores the order, and fails if a leader objects at once. The servers carry it out later.
async fn challenge(bucket: &Bucket, manifest: &Manifest, order: Order) -> Result<(), NodeError> {
    if manifest.order() == Some(&order) {
        return Ok(());
    }
    let challenge = |now: &mut Manifest| {
        if now.cluster == manifest.cluster && now.order() != Some(&order) {
            *now = now.challenged(Some(order.clone()));
        }
    };
    let changed = bucket.change_manifest(manifest.cluster, challenge);
    changed.await.map_err(failed)?;
    let deadline = Instant::now() + LISTENING_TIME;
    while Instant::now() < deadline {
        sleep(LISTENING_PAUSE).await;
        if let Ok(Some(now)) = bucket.manifest().await
            && now.challenge.is_none()
            && now.cluster == manifest.cluster
            && !now.is_lost()
        {
            return invalid(&format!(
                "a cluster that uses {} is running, and its leader has objected. Stop its servers \
                 first, or give these servers another backup.url",
                bucket.location
            ));
        }
    }
    Ok(())
}

/// Fails instead of waiting for a store that hangs.
pub(super) async fn in_time<T>(
    request: impl Future<Output = Result<T, BucketError>>,
) -> Result<T, BucketError> {
    let answer = timeout(STORE_TIMEOUT, Box::pin(request)).await;
    answer.unwrap_or_else(|_elapsed| Err(BucketError::store("the store does not answer")))
}
