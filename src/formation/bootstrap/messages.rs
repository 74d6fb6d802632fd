//! Status messages that describe the state of the bootstrap to an operator.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_autojoin::autopilot::QuorumLost;
use quorate_autojoin::bootstrap::{Aborted, Waiting};
use quorate_autojoin::why::Readiness;
use quorate_base::types::{ClusterId, Member, MemberStatus, Reason, short_list};

/// Builds the status message that tells an operator what the bootstrap is waiting for. `awaited`
/// has the machines that are starting or stopped, each with what its provider says about it.
pub(super) fn waiting(waiting: &Waiting, awaited: &BTreeMap<String, String>) -> Readiness {
    let mut missing = waiting.missing();
    let machines = short_list(awaited.iter().map(|(name, why)| format!("{name} {why}")));
    let machines = format!("a machine that has not answered may have a cluster's data: {machines}");
    let line = match waiting {
        _ if awaited.is_empty() => waiting.to_string(),
        Waiting::UnknownPeers { .. } if missing.iter().eq(awaited.keys()) => machines,
        Waiting::UnknownPeers { .. } | Waiting::Servers { .. } => format!("{waiting}; {machines}"),
        _ => waiting.to_string(),
    };
    if matches!(waiting, Waiting::Servers { .. }) {
        missing.extend(awaited.keys().cloned());
    }
    Readiness {
        reason: waiting.reason(),
        line,
        missing,
    }
}

/// Builds the status message for the time between an aborted proposal and the next one.
pub(super) fn aborted(why: &Aborted) -> Readiness {
    let reason = match why {
        Aborted::TooFew { .. } => Reason::WaitingUnknownPeers,
        _ => Reason::FoundingInProgress,
    };
    repeated(reason, why)
}

/// Like [`aborted`], for any cause.
pub(super) fn repeated(reason: Reason, why: &dyn std::fmt::Display) -> Readiness {
    let line = format!("the last bootstrap attempt was aborted, and will be repeated: {why}");
    Readiness::new(reason, line)
}

/// Builds the status message of a proposer whose gate is closed.
pub(super) fn looking_for_backup() -> Readiness {
    Readiness::new(
        Reason::FoundingInProgress,
        "looking for a backup to restore",
    )
}

/// Builds the status message saying that this server belongs to `cluster`.
pub(super) fn formed(cluster: ClusterId) -> Readiness {
    Readiness::new(Reason::Formed, format!("in cluster {cluster}"))
}

/// Builds the status message for a server that is waiting to be added to an existing cluster.
///
/// The message lists the cluster's failed servers, since they may be causing the wait. If gossip
/// knows no live or failed server of the cluster, the cluster may no longer exist. The message then
/// says that the cluster is known only from the data directory.
pub(super) fn joining(cluster: ClusterId, servers: &[Member]) -> Readiness {
    let with = |status: MemberStatus| {
        servers
            .iter()
            .filter(move |member| member.info.cluster == Some(cluster) && member.status == status)
    };
    let failed = with(MemberStatus::Failed);
    let missing: Vec<String> = failed.map(|member| member.info.name.to_string()).collect();
    let is_only_on_disk = missing.is_empty() && with(MemberStatus::Alive).next().is_none();
    let mut line = format!("cluster {cluster} exists; waiting to be added to it");
    if is_only_on_disk {
        line = format!(
            "{line}; none of its servers is known now, only this data directory refers to it; if \
             all have lost their data, run `quorate operator raft recover`"
        );
    }
    if !missing.is_empty() {
        line.push_str("; unresponsive servers: ");
        line.push_str(&missing.join(", "));
    }
    Readiness {
        reason: Reason::Joining,
        line,
        missing,
    }
}

/// Builds the status message for a cluster that has enough live voters but no leader.
pub(super) fn leaderless(cluster: ClusterId, since: Duration) -> Readiness {
    let line = format!(
        "in cluster {cluster}, which has had no leader for at least {} s; its voters are \
             alive, so check whether they can reach each other's server ports",
        since.as_secs()
    );
    Readiness::new(Reason::NoLeader, line)
}

/// Builds the status message for a cluster whose remaining voters are too few to elect a leader.
pub(super) fn quorum_lost(lost: &QuorumLost) -> Readiness {
    let names = lost.missing.iter().map(|voter| voter.name.clone());
    Readiness {
        reason: Reason::QuorumLost,
        line: lost.to_string(),
        missing: names.collect(),
    }
}
