//! Warns of join sources whose lookups fail, or lack this server. Nobody misses them until a machine
//! has to find the cluster.

use quorate_autojoin::why::Warning;
use quorate_base::types::short_list;

use crate::components::Components;
use crate::join::{SourceStatus, provider_lacking_self};

const UNKNOWN: &str = "The exact cause is unknown, so try that entry with `quorate discover \
    -explain` on this machine, as the agent's user.";
const AFTERWARDS: &str = "After the repair, a reload (`systemctl reload quorate`) looks it up again. \
    Restart the agent if \
    the entry or a plug-in's keys have changed.";

/// Behind a NAT, only the end of the join shows which of the listed addresses is this server's.
pub(super) fn is_busy(components: &Components) -> bool {
    let sources = components.why.sources();
    sources.iter().any(|source| source.doing.is_busy())
}

pub(super) fn failed_lookups(components: &Components) -> Option<Warning> {
    let statuses = components.why.source_statuses.borrow();
    let failed = short_list(statuses.iter().filter_map(SourceStatus::failed_lookup));
    let first = statuses
        .iter()
        .find(|entry| entry.failed_lookup().is_some())?;
    let remedy = first.notes.remedy.as_deref().unwrap_or(UNKNOWN);
    let line = format!("a retry_join entry fails: {failed}");
    Some(Warning::new(line, format!("{remedy} {AFTERWARDS}")))
}

/// Without a leader, the agent's readiness tells what the lookups lack.
pub(super) fn not_listed(components: &Components) -> Option<Warning> {
    components.raft_view.borrow().leader?;
    let statuses = components.why.source_statuses.borrow();
    let provider = provider_lacking_self(&statuses)?;
    let address = components.gossip.own().gossip_addr.ip();
    Some(Warning::new(
        format!("{provider} does not list this server ({address}), so new machines cannot find it"),
        "Give this machine the tag or label that `retry_join` searches for. `quorate discover \
         -explain` with that entry shows what the provider lists, and why it leaves a machine out.",
    ))
}
