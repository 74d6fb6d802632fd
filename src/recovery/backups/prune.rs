//! Deletes a cluster's old backups. A failure here never holds up a new backup.

use std::collections::BTreeSet;

use quorate_api::warnings::Warnings;
use quorate_backup::bucket::{Bucket, BucketError};
use quorate_backup::{Fork, Manifest, Name};
use quorate_base::types::{Warning, WarningCode};
use quorate_server::serve::backups::Stores;

/// After this many failed deletes, the rest waits for the next round.
const FAILURES_MAX: usize = 5;

/// What a server remembers about the backups at one destination.
#[derive(Default)]
pub(super) struct Pruner {
    /// The uploads that were begun since the last pruning. All but the last have failed, or
    /// were replaced.
    pub(super) unverified: Vec<Name>,
    /// The backups that are known not to need another key.
    own: BTreeSet<Name>,
    has_warned: bool,
}

impl Pruner {
    /// Deletes failed uploads, and the backups beyond `retain` that are older than `verified`. Those that
    /// the cluster's `manifest` has inherited go first.
    pub(super) async fn prune(
        &mut self,
        bucket: &Bucket,
        manifest: Option<&Manifest>,
        mut older: Vec<Name>,
        verified: Name,
        stores: &Stores,
    ) -> Result<(), BucketError> {
        if manifest.is_some_and(|manifest| manifest.is_disputed() || manifest.is_lost()) {
            return Ok(());
        }
        let is_undone = |name: &Name| {
            manifest.is_some_and(|manifest| manifest.fork == Some(Fork::Reverted(*name)))
        };
        older.retain(|name| *name != verified);
        self.unverified.retain(|name| older.contains(name));
        older.retain(|name| {
            name.index <= verified.index && !self.unverified.contains(name) && !is_undone(name)
        });
        // With `retain` 0, all are kept.
        let kept = stores.config.retain.wrapping_sub(1);
        if older.len() > kept {
            self.leave_out_unreadable(bucket, &mut older, stores).await;
        }
        let room = kept.saturating_sub(older.len());
        older.truncate(older.len().saturating_sub(kept));
        older.extend(&self.unverified);
        self.delete(bucket, &older).await?;

        // Until the cluster has moved on, a successor would begin from an inherited backup.
        let Some(manifest) = manifest
            .filter(|manifest| verified.index > manifest.index && manifest.inherited.len() > room)
        else {
            return Ok(());
        };
        let (expired, _) = manifest.inherited.split_at(manifest.inherited.len() - room);
        let mut readable = expired.to_vec();
        self.leave_out_unreadable(bucket, &mut readable, stores)
            .await;
        self.delete(bucket, &readable).await?;
        let forget =
            |manifest: &mut Manifest| manifest.inherited.retain(|name| !expired.contains(name));
        bucket.change_manifest(manifest.cluster, forget).await
    }

    async fn delete(&mut self, bucket: &Bucket, backups: &[Name]) -> Result<(), BucketError> {
        let mut failures = Vec::new();
        for name in backups {
            self.own.remove(name);
            failures.extend(bucket.delete(*name).await.err());
            if failures.len() == FAILURES_MAX {
                break;
            }
        }
        failures.into_iter().next().map_or(Ok(()), Err)
    }

    /// A backup with another key is neither pruned nor counted among those that are kept, because
    /// either key may be the wrong one. The same goes for one that the store does not hand out.
    async fn leave_out_unreadable(
        &mut self,
        bucket: &Bucket,
        backups: &mut Vec<Name>,
        stores: &Stores,
    ) {
        for name in &*backups {
            if !self.own.contains(name)
                && let Ok(()) | Err(BucketError::Damaged(_)) =
                    bucket.check_start(&name.to_string(), &stores.keys()).await
            {
                self.own.insert(*name);
            }
        }
        backups.retain(|name| self.own.contains(name));
    }

    /// Raises the warning, or clears it unless it is about another destination.
    pub(super) fn warn(&mut self, warnings: &Warnings, error: Option<&BucketError>) {
        if std::mem::replace(&mut self.has_warned, error.is_some()) || self.has_warned {
            let warning = error.map(not_pruned);
            warnings.set(WarningCode::BackupsNotPruned, warning);
        }
    }
}

fn not_pruned(error: &BucketError) -> Warning {
    let remedy = error.remedy().unwrap_or("Let the servers delete there.");
    Warning::new(
        error.to_string(),
        format!(
            "New backups are not affected. {remedy} Or set backup.retain to 0, and let the bucket \
             expire old backups. Under a retention rule, backup.retain must cover its period."
        ),
    )
}
