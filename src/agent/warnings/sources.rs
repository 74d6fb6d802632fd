//! Warns of join sources whose lookups fail, or lack this server. Nobody misses them until a machine
//! has to find the cluster.

use std::time::Duration;

use quorate_autojoin::why::{Warning, WarningCode};
use quorate_base::types::short_list;
use tokio::time::{Instant, sleep_until};

use crate::components::Components;
use crate::join::{SourceStatus, provider_lacking_self};

const UNKNOWN: &str = "The exact cause is unknown, so try that entry with `quorate discover \
    -explain` on this machine, as the agent's user.";
const AFTERWARDS: &str = "After the repair, a reload (`systemctl reload quorate`) looks it up again. \
    Restart the agent if \
    the entry or a plug-in's keys have changed.";

/// A provider may list a new machine only after its agent has started, as Kubernetes does. By this time,
/// the agent has repeated such a lookup.
const LISTED_WITHIN: Duration = Duration::from_secs(15);

/// Runs until the agent stops.
pub(super) async fn run(components: &Components) {
    let why = &components.why;
    let mut statuses = why.source_statuses.clone();
    let listed_by = Instant::now() + LISTED_WITHIN;
    loop {
        let is_new = Instant::now() < listed_by;
        let warning = failed_lookups(&statuses.borrow_and_update());
        why.warnings.set(WarningCode::JoinLookupFailed, warning);
        // Behind a NAT, only the join shows which of the listed addresses is this server's.
        if !is_new && !why.sources().iter().any(|source| source.doing.is_busy()) {
            let warning = not_listed(components, &statuses.borrow());
            why.warnings.set(WarningCode::ServerNotListed, warning);
        }
        tokio::select! {
            Ok(()) = statuses.changed() => {}
            () = sleep_until(listed_by), if is_new => {}
            else => return,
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

/// Without a leader, the agent's readiness tells what the lookups lack.
fn not_listed(components: &Components, statuses: &[SourceStatus]) -> Option<Warning> {
    components.raft_view.borrow().leader?;
    let provider = provider_lacking_self(statuses)?;
    let address = components.gossip.own().gossip_addr.ip();
    Some(Warning::new(
        format!("{provider} does not list this server ({address}), so new machines cannot find it"),
        "Give this machine the tag or label that `retry_join` searches for. `quorate discover \
         -explain` with that entry shows what the provider lists, and why it leaves a machine out.",
    ))
}
