//! Deletes a cluster's old backups. A failure here never holds up a new backup.

use std::collections::BTreeSet;

use super::Stores;
use crate::backup::{History, Name};
use crate::bucket::{Bucket, BucketError};
use crate::warnings::Warnings;
use crate::why::{Warning, WarningCode};

/// After this many failed deletes, the rest waits for the next round.
const FAILURES_MAX: usize = 5;

/// What a server remembers about the backups at one destination.
#[derive(Default)]
pub(super) struct Pruner {
    /// The uploads that were begun since the last pruning. All but the last have failed.
    pub(super) unverified: Vec<Name>,
    /// The backups that are known not to need another key.
    own: BTreeSet<Name>,
    has_warned: bool,
}

impl Pruner {
    /// Deletes failed uploads, and the backups beyond `retain` that are older than `verified`.
    pub(super) async fn prune(
        &mut self,
        bucket: &Bucket,
        mut history: History,
        verified: Name,
        stores: &Stores,
    ) -> Result<(), BucketError> {
        let retain = stores.config.retain;
        self.unverified
            .retain(|name| *name != verified && history.backups.contains(name));
        history
            .backups
            .retain(|name| name.cluster == verified.cluster && !self.unverified.contains(name));
        if !history.expired(verified, retain).is_empty() {
            self.leave_out_unreadable(bucket, &mut history, stores)
                .await;
        }
        let oldest_first = history.expired(verified, retain).into_iter().rev();
        let mut failures = Vec::new();
        for name in oldest_first.chain(self.unverified.clone()) {
            self.own.remove(&name);
            failures.extend(bucket.delete(name).await.err());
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
        history: &mut History,
        stores: &Stores,
    ) {
        for name in &history.backups {
            if !self.own.contains(name)
                && let Ok(()) | Err(BucketError::Damaged(_)) =
                    bucket.check_start(&name.to_string(), &stores.keys).await
            {
                self.own.insert(*name);
            }
        }
        history.backups.retain(|name| self.own.contains(name));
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
             expire old backups."
        ),
    )
}
