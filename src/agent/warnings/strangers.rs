//! Warns on a server of machines that cannot join, and so cannot report.

use std::collections::BTreeMap;

use quorate_autojoin::why::{Warning, WarningCode};
use quorate_base::tls::Fault;
use quorate_base::types::{MemberStatus, Reason, short_list};
use quorate_gossip::ConflictKind;

use crate::components::Components;
use crate::membership::conflicts::refused_agents;

const ADVICE: &str = "If that machine should join, check its `datacenter`, and that it has this \
    cluster's token, `ca_digest`, secret file, or key and certificate. If it belongs to another cluster, \
    correct its `retry_join`. `quorate preflight` there tells more.";

pub(super) fn warning(components: &Components) -> Option<Warning> {
    components.raft_view.borrow().leader?;
    let counts_for = WarningCode::MachinesCannotJoin.clear_after();
    let mut causes = BTreeMap::new();
    // A wrong gossip key does not count, because other clusters look for their members at reused
    // addresses. Neither does a broken handshake, which any port scan causes.
    if let Some((addr, at)) = components.gossip.unencrypted_caller()
        && at.elapsed() < counts_for
    {
        let cause = "it has no gossip key, and no `secure_join` block to get one";
        causes.insert(addr.ip().to_canonical(), cause.to_owned());
    }
    for failure in components.tls.troubles(counts_for) {
        if failure.is_caller && matches!(failure.fault, Fault::Ours(_)) {
            causes.insert(failure.addr.ip().to_canonical(), failure.fault.to_string());
        }
    }
    for seen in components.gossip.conflicts().borrow().iter() {
        let conflict = &seen.conflict;
        // If this server was refused, its own `retry_join` leads there, which `other-cluster` says.
        let was_caller = conflict.refused_by.is_none();
        if conflict.kind == ConflictKind::Datacenter
            && was_caller
            && seen.last_seen.elapsed() < counts_for
        {
            causes.insert(
                conflict.theirs.addr.ip().to_canonical(),
                conflict.to_string(),
            );
        }
    }
    if causes.is_empty() {
        return None;
    }
    for member in components.gossip.roster().iter() {
        if member.status == MemberStatus::Alive {
            causes.remove(&member.says.gossip_addr.ip());
        }
    }
    let machines = short_list(causes.iter().map(|(ip, cause)| format!("{ip} ({cause})")));
    (!causes.is_empty()).then(|| {
        Warning::new(
            format!("machines try to join, but cannot: {machines}"),
            ADVICE,
        )
    })
}

/// Names the agents that gossip refuses, because a member has their name or node id.
pub(super) fn duplicates(components: &Components) -> Option<Warning> {
    components.raft_view.borrow().leader?;
    let mut agents = Vec::new();
    for refused in refused_agents(&components.gossip) {
        let what = match refused.reason {
            Reason::NameConflict => "name",
            Reason::NodeIdConflict => "node id",
            _ => continue,
        };
        agents.extend(
            refused
                .missing
                .iter()
                .map(|agent| format!("{agent} by its {what}")),
        );
    }
    agents.sort();
    (!agents.is_empty()).then(|| {
        Warning::new(
            format!("a running member keeps these agents out: {}", short_list(agents)),
            "`quorate members` shows the machine that is in. Stop the wrong one. If both should run, give one \
             its own `node_name`, and an empty data directory if that is a copy.",
        )
    })
}
