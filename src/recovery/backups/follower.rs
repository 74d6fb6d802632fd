//! Lets a follower warn if the leader stores no backups that this server could restore. A leader
//! cannot know that its own setting, key or folder is the wrong one.

use std::time::Duration;

use quorate_api::backups::BackupView;
use quorate_backup::Name;
use quorate_backup::bucket::BucketError;
use quorate_base::types::{Warning, WarningCode};
use quorate_raft::Peer;
use quorate_server::protocol::call;

use super::Backups;

const ASK_INTERVAL: Duration = Duration::from_secs(10);
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(super) async fn watch_leader(backups: &Backups) {
    let mut opened = None;
    loop {
        tokio::time::sleep(ASK_INTERVAL.min(backups.stores.config.interval)).await;
        let leader = backups.raft.status().leader;
        if let Some((_, leader)) = leader
            && !backups.is_leader()
            && let Some(view) = ask(backups, &leader).await
        {
            let warning = compare(backups, &leader, view, &mut opened).await;
            if !backups.is_leader() {
                backups.warnings.set(WarningCode::BackupFailed, warning);
            }
        }
    }
}

async fn ask(backups: &Backups, leader: &Peer) -> Option<BackupView> {
    let answer = call::backup_view().send(&backups.pool, leader.rpc_addr, ASK_TIMEOUT);
    answer.await.ok()
}

/// `opened` is the last backup of the leader for which this server had the key.
async fn compare(
    backups: &Backups,
    leader: &Peer,
    view: BackupView,
    opened: &mut Option<Name>,
) -> Option<Warning> {
    let name = &leader.name;
    let own = backups.status.first_url()?;
    if view.backup_url.as_ref() != Some(&own) {
        return Some(Warning::new(
            format!("the leader {name} stores no backups at {own}"),
            format!(
                "Give {name} the same `backup` block, and restart it. Until then, \
                 `quorate operator raft transfer-leader` lets another server take them."
            ),
        ));
    }
    let newest = view.verified?;
    let backup = newest.parse().ok().filter(|name| Some(*name) != *opened)?;
    let opening = async {
        let bucket = backups.stores.first().await?;
        bucket.check_start(&newest, &backups.stores.keys()).await
    };
    let Err(error) = opening.await else {
        *opened = Some(backup);
        return None;
    };
    let advice = match error {
        BucketError::OtherKey(_) => format!(
            "Give {name} and this server the same backup.key and the same secret file, and restart \
             the one that you change. During a rotation, this ends once both have the new file."
        ),
        // The leader may have pruned it meanwhile.
        BucketError::Damaged(_) if ask(backups, leader).await?.verified? != newest => return None,
        BucketError::Damaged(_) => format!(
            "Check that {name} and this server see the same store: a folder may not be mounted on \
             one of them. If that is {name}, its backups reach nobody else, so run `quorate operator \
             raft transfer-leader` until it is repaired."
        ),
        BucketError::Store { .. } => {
            let general = "The cause is unknown. Check the store, and this server's rights there.";
            error.remedy().unwrap_or(general).to_owned()
        }
    };
    let line = format!("this server cannot open the last backup of the leader {name}: {error}");
    Some(Warning::new(line, advice))
}
