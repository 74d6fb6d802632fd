//! Warns of join sources whose lookups fail. A ready agent does not miss them until it has to find
//! its cluster again.

use crate::agent::join::SourceStatus;
use crate::agent::why::Why;
use crate::types::short_list;
use crate::why::{Warning, WarningCode};

const UNKNOWN: &str = "The exact cause is unknown, so try that entry with `quorate discover \
    -explain` on this machine, as the agent's user.";
const AFTERWARDS: &str = "After the repair, `quorate reload` looks it up again. Restart the agent if \
    the entry or a plug-in's keys have changed.";

/// Runs until the agent stops.
pub(super) async fn run(why: &Why) {
    let mut statuses = why.source_statuses.clone();
    loop {
        let warning = failed_lookups(&statuses.borrow_and_update());
        why.warnings.set(WarningCode::JoinLookupFailed, warning);
        if statuses.changed().await.is_err() {
            return;
        }
    }
}

fn failed_lookups(statuses: &[SourceStatus]) -> Option<Warning> {
    let failed = short_list(statuses.iter().filter_map(SourceStatus::failed_lookup));
    let first = statuses
        .iter()
        .find(|entry| entry.failed_lookup().is_some())?;
    let remedy = first.notes.remedy.as_deref().unwrap_or(UNKNOWN);
    let line = format!("a retry_join entry fails: {failed}");
    Some(Warning::new(line, format!("{remedy} {AFTERWARDS}")))
}
