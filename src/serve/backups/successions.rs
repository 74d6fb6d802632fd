//! What a serving cluster does about the successions in the store: the leader records those that an
//! operator has made and warns of conflicts, and every server shows that a backup was restored.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;

use super::Backups;
use crate::backup::{Claim, Location, Restored};
use crate::bucket::{Bucket, BucketError};
use crate::telemetry::rfc3339;
use crate::types::duration::millis;
use crate::types::{ClusterId, short_list};
use crate::warnings::Warnings;
use crate::why::{Warning, WarningCode};

const EFFECT: &str = "new servers would wait for an operator";
/// A restore may happen while nobody looks, as in a holiday.
const RESTORE_SHOWN_FOR: Duration = Duration::from_hours(7 * 24);
/// How often a server looks whether an operator has dismissed that notice.
const READ_INTERVAL: Duration = Duration::from_mins(1);

/// Warns of what would keep new servers from restoring the backup that this cluster now has.
pub(super) async fn review(backups: &Backups, bucket: &Bucket, own: ClusterId) {
    let warning = obstacle(backups, bucket, own).await.unwrap_or_else(|error| {
        let advice = "The backups are not affected. Repair the store or that record; the leader reads \
                      it again with its next backup.";
        Some(Warning::new(format!("{EFFECT}: {error}"), advice))
    });
    let warning = warning.filter(|_| backups.stores.config.restores);
    backups
        .warnings
        .set(WarningCode::RestoreNeedsOperator, warning);
}

async fn obstacle(
    backups: &Backups,
    bucket: &Bucket,
    own: ClusterId,
) -> Result<Option<Warning>, BucketError> {
    let history = bucket.history().await?;
    let place = &bucket.location;
    let replaced = backups.predecessors.borrow().clone();
    let by_hand = Claim {
        successor: own,
        servers: Vec::new(),
        restores: None,
        index: 0,
    };
    let mut others = Vec::new();
    for other in history.latest().into_iter().filter(|other| *other != own) {
        if !replaced.contains(other) || bucket.claim(other, &by_hand).await? != own {
            others.push(other);
        }
    }
    let successor = history.claims.get(&own).map(|claim| claim.successor);
    let warning = successor.map(|successor| {
        Warning::new(
            format!("{place} records that cluster {successor} has replaced this cluster"),
            format!(
                "Both may be serving. Stop the servers of one. To go on with this cluster, run \
                 `quorate operator raft replace-cluster {successor}` here, and delete \
                 {own}/successor.json there."
            ),
        )
    });
    backups.warnings.set(WarningCode::ClusterReplaced, warning);
    if !backups.stores.config.restores || successor.is_some() {
        return Ok(None);
    }
    if let Some(old) = history.contested() {
        return Ok(Some(contested(old, place)));
    }
    if let Some(first) = others.first() {
        let others = short_list(&others);
        return Ok(Some(Warning::new(
            format!("{place} also has backups of cluster {others}, so {EFFECT}"),
            format!(
                "If that cluster still runs, give it another backup.url, and move its folder there. \
                 If it is gone for good, run `quorate operator raft replace-cluster {first}` here. \
                 If this cluster should have its data, first find its last backup with `quorate \
                 snapshot list`, and give that URL to `quorate snapshot restore`."
            ),
        )));
    }
    let known = &backups.has_conditional_writes;
    let is_exclusive = known.load(Ordering::Relaxed) || bucket.refuses_second_create().await?;
    known.store(is_exclusive, Ordering::Relaxed);
    Ok((!is_exclusive).then(|| {
        Warning::new(
            format!("{place} does not support conditional writes (If-None-Match), so {EFFECT}"),
            "The backups are not affected. For a restore without an operator, use a store that \
             supports them.",
        )
    }))
}

pub(crate) fn contested(old: ClusterId, place: &Location) -> Warning {
    Warning::new(
        format!(
            "cluster {old} has stored a backup after it was replaced, as by a drill, so it is unknown \
             which data a restore should take"
        ),
        format!(
            "Compare them with `quorate snapshot list '{place}'`. If {old} has the right data, move \
             {old}/successor.json and the folders of its successors out of the store. Otherwise stop \
             its servers, and move its backups out."
        ),
    )
}

/// Shows that this cluster has begun from a backup, until the record is old or deleted.
pub(super) async fn show_restore(backups: &Backups) -> Option<()> {
    backups.stores.config.restores.then_some(())?;
    let mut cluster = backups.cluster.clone();
    let cluster = (*cluster.wait_for(Option::is_some).await.ok()?)?;
    while backups.status.is_successor() {
        sleep(Duration::from_millis(500)).await;
    }
    let is_recent = |restored: &Restored| {
        backups.clock.now_ms().saturating_sub(restored.at_ms) < millis(RESTORE_SHOWN_FOR)
    };
    loop {
        if let Ok(bucket) = backups.stores.first().await
            && let Ok(restored) = bucket.restored(cluster).await
        {
            let record = bucket.location.below(&format!("{cluster}/restored.json"));
            let warning = restored
                .filter(is_recent)
                .map(|restored| notice(&restored, &record));
            backups
                .warnings
                .set(WarningCode::BackupRestored, warning.clone());
            if warning.is_none() {
                break;
            }
        }
        sleep(READ_INTERVAL).await;
    }
    Some(())
}

fn notice(restored: &Restored, record: &Location) -> Warning {
    let sessions = match restored.sessions_without_ttl.as_str() {
        "" => String::new(),
        ids => {
            format!(" These sessions have no TTL, so destroy those whose holders are gone: {ids}.")
        }
    };
    Warning::new(
        format!(
            "at {} the servers restored the backup of {}; later writes, if any, are lost",
            rfc3339(restored.at_ms),
            rfc3339(restored.backup_taken_ms)
        ),
        format!(
            "Repeat the revocations since that backup, and create join tokens again.{sessions} This \
             notice ends after a week, or once you delete {record}."
        ),
    )
}

/// Shows an operator's restore on the agent that has carried it out.
pub(crate) fn show_manual_restore(warnings: &Warnings, now_ms: u64, taken_ms: Option<u64>) {
    let notice = Warning::new(
        format!(
            "at {} an operator restored the snapshot of {}; later writes, if any, are lost",
            rfc3339(now_ms),
            taken_ms.map_or_else(|| "an unknown time".to_owned(), rfc3339)
        ),
        "Nothing is needed if that was intended. This notice ends after a week, or when this agent \
         restarts.",
    );
    let code = WarningCode::SnapshotRestored;
    warnings.set(code, Some(notice.clone()));
    let warnings = warnings.clone();
    tokio::spawn(async move {
        sleep(RESTORE_SHOWN_FOR).await;
        if warnings.now().get(&code) == Some(&notice) {
            warnings.set(code, None);
        }
    });
}
