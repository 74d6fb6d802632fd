//! Lets a follower warn if the leader stores no backups where this server would restore from. A
//! leader without the setting cannot know that it should.

use std::time::Duration;

use super::Backups;
use crate::agent::protocol::{call, upgrade};
use crate::why::{Warning, WarningCode};

const ASK_INTERVAL: Duration = Duration::from_secs(10);
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(super) async fn watch_leader(backups: &Backups) {
    loop {
        tokio::time::sleep(ASK_INTERVAL.min(backups.stores.config.interval)).await;
        let warning = compare(backups).await;
        if !backups.is_leader() {
            backups.warnings.set(WarningCode::BackupFailed, warning);
        }
    }
}

async fn compare(backups: &Backups) -> Option<Warning> {
    let (_, leader) = backups.raft.status().leader?;
    let own = backups
        .status
        .first_url()
        .filter(|_| !backups.is_leader())?;
    let (name, addr) = (leader.name, leader.rpc_addr);
    let theirs = if upgrade::server_runs(upgrade::V0_5, addr, &backups.gossip.servers()) {
        let answer = call::machine().send(&backups.pool, addr, ASK_TIMEOUT).await;
        answer.ok()?.backup_url
    } else {
        None
    };
    (theirs.as_ref() != Some(&own)).then(|| {
        Warning::new(
            format!("the leader {name} stores no backups at {own}"),
            format!(
                "Give {name} the same version and the same `backup` block, and restart it. Until \
                 then, `quorate operator raft transfer-leader` lets another server take them."
            ),
        )
    })
}
