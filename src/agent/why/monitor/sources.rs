//! Warns of join sources whose lookups fail. A ready agent does not miss them until it has to find
//! its cluster again.

use crate::agent::join::SourceStatus;
use crate::agent::why::Why;
use crate::types::short_list;
use crate::why::{Warning, WarningCode};

const ADVICE: &str = "Try that entry with `quorate discover` on this machine, as the agent's user. \
    After the repair, `quorate reload` looks it up again. Restart the agent if the entry or a \
    plug-in's keys have changed.";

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
    (!failed.is_empty()).then(|| Warning::new(format!("a join source fails: {failed}"), ADVICE))
}
