//! Checks that the cluster has its servers, its data and a leader.

use quorate_base::types::{ClusterId, Reason, Stage, Warning, WarningCode, short_list};

use super::replication::slow_disks;
use crate::why::{Facts, Problem, Readiness, ServerReport, words};

/// A new cluster serves nobody, and refuses the lost cluster's clients, until it has its backup.
pub(in crate::why) fn restore(facts: &Facts) -> Option<Problem> {
    let refusal = facts.refusal.as_ref();
    let meets_old_cluster =
        refusal.is_some_and(|readiness| readiness.reason == Reason::ClusterConflict);
    let is_restoring = facts.cluster.is_some() && (facts.has_leader() || meets_old_cluster);
    Problem::of_warning(Reason::Formed, WarningCode::RestoreWaiting, facts).filter(|_| is_restoring)
}

/// Servers without a cluster cannot check an enrolled client, so they end its handshakes.
pub(in crate::why) fn new_servers(facts: &Facts) -> Option<Problem> {
    let is_turned_away =
        facts.servers_are_blank && facts.silence().is_some() && facts.tls_called.is_none();
    let cluster = facts.cluster.filter(|_| is_turned_away)?;
    let readiness = Readiness {
        reason: Reason::NoLeader,
        line: format!(
            "no server of cluster {cluster} is alive, and the new ones are in no cluster yet: {}",
            short_list(&facts.servers)
        ),
        missing: facts.servers.clone(),
    };
    let remedy = format!(
        "Nothing is needed on {}. Run `quorate info -why` on one of the new servers, which says what \
         they wait for.",
        facts.name
    );
    Some(Problem::caused_by(
        readiness,
        WarningCode::ClusterGone,
        remedy,
    ))
}

/// Says why this server's cluster has no leader.
pub(in crate::why) fn quorum(facts: &Facts) -> Option<Problem> {
    // The other servers have a leader, which does not reach this one.
    if facts.cut_off.is_some() {
        return None;
    }
    let cluster = facts.cluster?;
    if let Some(lost) = facts.bootstrap_in(&[Reason::QuorumLost]) {
        return Some(lost_quorum(cluster, lost, facts));
    }
    if let Some(joining) = facts.bootstrap_in(&[Reason::Joining]) {
        return Some(Problem::new(joining.clone()));
    }
    if let Some((code, warning)) = recovery_warning(facts) {
        let readiness = Readiness::new(Reason::NoLeader, &warning.line);
        return Some(Problem::caused_by(readiness, code, &warning.advice));
    }
    let leaderless = words::leaderless(cluster, &facts.voters);
    if facts.slow_disks.is_empty() {
        return Some(Problem::new(leaderless));
    }
    Some(slow_disks("no leader has been elected yet", facts).missing(&leaderless.missing))
}

/// A restore or a recovery keeps a server out of elections, and has its own advice.
fn recovery_warning(facts: &Facts) -> Option<(WarningCode, &Warning)> {
    let mut codes = [WarningCode::RestoreWaiting, WarningCode::ClusterReplaced].into_iter();
    codes.find_map(|code| Some((code, facts.warnings.get(&code)?)))
}

fn lost_quorum(cluster: ClusterId, lost: &Readiness, facts: &Facts) -> Problem {
    if let Some((code, warning)) = recovery_warning(facts) {
        let readiness =
            Readiness::new(Reason::QuorumLost, "most voters are missing").and(&warning.line);
        return Problem::caused_by(readiness, code, &warning.advice).missing(&lost.missing);
    }
    if !facts.has_left {
        return Problem::new(lost.clone());
    }
    // A server that has left never learns of its removal, and does not contact its former peers. The
    // general advice would start a recovery beside a cluster that runs.
    let name = &facts.name;
    let line = format!("{name} has left cluster {cluster}, and has not found its leader since");
    let remedy = format!(
        "If {name} was replaced, stop it for good. To bring it back, run `quorate join ADDRESS` here \
         with the address of a current server. Its data is outdated, so use `quorate operator raft \
         recover` here only if all current servers are lost for good, and no backup is newer."
    );
    Problem::caused_by(
        Readiness::new(Reason::Joining, line),
        WarningCode::ServerLeft,
        remedy,
    )
}

/// A server answers this client, and has a leader.
pub(in crate::why) fn servers(facts: &Facts) -> Option<Problem> {
    if facts.servers.is_empty() {
        let readiness = words::with_auto_queries(words::no_servers(&facts.gone), facts);
        return Some(Problem::new(readiness));
    }
    Some(match &facts.told {
        None => Problem::new(Readiness::new(
            Reason::Looking,
            "no server has answered yet",
        )),
        Some(Err(error)) => Problem::new(words::servers_silent(&facts.servers, error)),
        Some(Ok(told)) if !facts.has_leader() => relayed(told),
        Some(Ok(_)) if facts.cluster.is_none() => Problem::new(Readiness::plain(Reason::Joining)),
        Some(Ok(_)) => return None,
    })
}

/// The advice for the server's code would make the operator change this client.
fn relayed(told: &ServerReport) -> Problem {
    let readiness = words::told(told);
    if readiness.reason.stage() == Stage::Well {
        return Problem::new(readiness);
    }
    let remedy = format!(
        "Nothing is needed on this client. Run `quorate status` on the server at {}, which has the \
         remedy.",
        told.by
    );
    Problem::with_remedy(readiness, remedy)
}
