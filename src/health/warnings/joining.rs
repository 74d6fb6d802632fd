//! Warns of what keeps machines from joining: join sources that fail or lack this server, which
//! nobody misses until a machine has to find the cluster, and agents that a server turns away.

use std::collections::BTreeMap;

use quorate_base::datadir::Reset;
use quorate_base::tls::{Fault, Tls};
use quorate_base::types::{MemberStatus, Reason, Warning, WarningCode, short_list};
use quorate_cluster::Cluster;
use quorate_cluster::membership::conflicts::kept_out;
use quorate_formation::FormationStatus;
use quorate_formation::join::{SourceStatus, provider_lacking_self};
use quorate_gossip::ConflictKind;

const ADVICE: &str = "If that machine should join, check its `datacenter`, and that it has this \
    cluster's token, `ca_digest`, secret file, or key and certificate. If it belongs to another cluster, \
    correct its `retry_join`. `quorate preflight` there tells more.";

pub(super) fn turned_away(cluster: &Cluster, tls: &Tls) -> Option<Warning> {
    let counts_for = WarningCode::MachinesCannotJoin.clear_after();
    let refused = cluster.gossip.trust().refused(counts_for);
    // A new server may be waiting for the very machines that it refuses.
    let is_new_server = cluster.is_server() && cluster.membership.cluster().is_none();
    if cluster.raft_view.borrow().leader.is_none() && !(is_new_server && refused.is_some()) {
        return None;
    }
    let mut causes = BTreeMap::new();
    // A wrong gossip key does not count, because other clusters look for their members at reused
    // addresses. Neither does a broken handshake, which any port scan causes.
    if let Some((addr, at)) = cluster.gossip.unencrypted_caller()
        && at.elapsed() < counts_for
    {
        let cause = "it has no gossip key, and no `secure_join` block to get one";
        causes.insert(addr.ip().to_canonical(), cause.to_owned());
    }
    if let Some(ip) = refused {
        let cause = "its address is not admitted: run `quorate join` with it here, or see `serf_lan_allowed_cidrs`";
        causes.insert(ip, cause.to_owned());
    }
    for failure in tls.troubles(counts_for) {
        if failure.is_caller && matches!(failure.fault, Fault::Ours(_)) {
            causes.insert(failure.addr.ip().to_canonical(), failure.fault.to_string());
        }
    }
    for seen in cluster.gossip.conflicts().borrow().iter() {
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
    for member in cluster.gossip.roster().iter() {
        if member.status == MemberStatus::Alive {
            causes.remove(&member.info.gossip_addr.ip());
        }
    }
    let machines = causes.iter().map(|(ip, cause)| format!("{ip} ({cause})"));
    Warning::naming("machines try to join, but cannot:", machines, ADVICE)
}

/// Names the agents that gossip refuses, because a member has their name or node id.
pub(super) fn duplicates(cluster: &Cluster) -> Option<Warning> {
    cluster.raft_view.borrow().leader?;
    let counts_for = WarningCode::MachinesCannotJoin.clear_after();
    let warning = |kind, what: &str, remedy: &str| {
        let agents = kept_out(&cluster.gossip, kind, counts_for);
        Warning::naming(
            "a running member keeps these agents out:",
            agents.iter().map(|agent| format!("{agent} by its {what}")),
            format!(
                "`quorate members` shows the machine that is in. Stop the wrong one. If both \
                 should run, {remedy}. If its disk is a copy, also {}.",
                Reset::ELSEWHERE
            ),
        )
    };
    let own_name = "give one its own `node_name`";
    let own_id = "remove `node_id` from the settings of one, and see that their names differ";
    Warning::joined([
        warning(ConflictKind::NodeName, "name", own_name),
        warning(ConflictKind::NodeId, "node id", own_id),
    ])
}

const UNKNOWN: &str = "The exact cause is unknown, so try that entry with `quorate discover \
    -explain` on this machine, as the agent's user.";
const AFTERWARDS: &str = "After the repair, a reload (`systemctl reload quorate`) looks it up again. \
    Restart the agent if a plug-in's keys have changed.";

/// Behind a NAT, only the end of the join shows which of the listed addresses is this server's.
pub(super) fn is_busy(formation: &FormationStatus) -> bool {
    let mut sources = formation.shown_sources().into_iter();
    sources.any(|source| source.activity.running_attempt().is_some())
}

pub(super) fn failed_lookups(formation: &FormationStatus) -> Option<Warning> {
    let statuses = &formation.sources;
    let failed = short_list(statuses.iter().filter_map(SourceStatus::failed_lookup));
    let first = statuses
        .iter()
        .find(|entry| entry.failed_lookup().is_some())?;
    let remedy = first.notes.remedy.as_deref().unwrap_or(UNKNOWN);
    let line = format!("a retry_join entry fails: {failed}");
    if first.now().failure == Some(Reason::Throttled) {
        return Some(Warning::new(line, remedy));
    }
    Some(Warning::new(line, format!("{remedy} {AFTERWARDS}")))
}

/// Without a leader, the agent's readiness tells what the lookups lack.
pub(super) fn not_listed(cluster: &Cluster, formation: &FormationStatus) -> Option<Warning> {
    cluster.raft_view.borrow().leader?;
    let statuses = &formation.sources;
    let provider = provider_lacking_self(statuses)?;
    let address = cluster.gossip.own().gossip_addr.ip();
    Some(Warning::new(
        format!("{provider} does not list this server ({address}), so new machines cannot find it"),
        "Give this machine the tag or label that `retry_join` searches for. `quorate discover \
         -explain` with that entry shows what the provider lists, and why it leaves a machine out.",
    ))
}
