//! The warnings which show that a backup or a snapshot was restored.

use std::time::Duration;

use quorate_api::warnings::Warnings;
use quorate_backup::{Location, Restored};
use quorate_base::telemetry::rfc3339;
use quorate_base::types::duration::millis;
use quorate_base::types::{Warning, WarningCode};
use tokio::time::sleep;

use super::Backups;

/// How often a server looks whether an operator has dismissed that notice.
const READ_INTERVAL: Duration = Duration::from_mins(1);

/// Shows that this cluster has begun from a backup, until the record is old or deleted.
pub(super) async fn show_restore(backups: &Backups) -> Option<()> {
    let mut ids = backups.cluster_id.clone();
    let cluster = (*ids.wait_for(Option::is_some).await.ok()?)?;
    while backups.status.state().is_successor {
        sleep(Duration::from_millis(500)).await;
    }
    let shown_ms = millis(WarningCode::BackupRestored.clear_after());
    let is_recent =
        |restored: &Restored| backups.clock.now_ms().saturating_sub(restored.at_ms) < shown_ms;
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
            "Repeat the revocations since that backup, and create join tokens again. The servers use \
             the gossip key of their settings again, so repeat any change made with `quorate keyring`.{sessions} This \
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
    warnings.note(WarningCode::BackupRestored, notice);
}
