//! The ordered table of checks, and the loop that runs it.

use quorate_base::types::{Reason, WarningCode};

use super::checks::{bootstrap, cluster, credentials, discovery, machine, network, replication};
use super::{Facts, Finding, Problem, Readiness, words};

struct Check {
    name: &'static str,
    scope: Scope,
    /// Returns `None` if the check passes, and the reason `looking` if it cannot tell yet.
    run: fn(&Facts) -> Option<Problem>,
}

const fn check(name: &'static str, scope: Scope, run: fn(&Facts) -> Option<Problem>) -> Check {
    Check { name, scope, run }
}

/// A cause stands before its effects: a wrong key makes voters look dead, so it precedes the quorum.
#[rustfmt::skip]
const CHECKS: &[Check] = &[
    // This machine.
    check("running",        Scope::Stopping,   machine::running),
    check("own-address",    Scope::Running,    machine::own_address),
    check("disk",           Scope::NewServer,  machine::disk),
    check("raft-id",        Scope::Running,    machine::raft_id),
    // While a cluster is replaced, refusals are expected and need no repair.
    check("restore",        Scope::Running,    cluster::restore),
    check("new-servers",    Scope::Client,     cluster::new_servers),
    // Credentials.
    check("enrolment",      Scope::Client,     credentials::enrolment),
    check("identity",       Scope::Running,    credentials::identity),
    check("one-cluster",    Scope::Running,    credentials::one_cluster),
    check("tls",            Scope::Running,    credentials::tls),
    check("voters-key",     Scope::Leaderless, credentials::voters_key),
    check("bootstrap-key",  Scope::NewServer,  credentials::bootstrap_key),
    check("join",           Scope::Searching,  credentials::join),
    // Finding and reaching the others. A server that waits for a backup stops calling, which looks
    // like a closed port.
    check("discovery",      Scope::Searching,  discovery::lookups),
    check("backup",         Scope::NewServer,  bootstrap::backup),
    check("advertise-addr", Scope::Running,    network::advertised_address),
    check("join-port",      Scope::Searching,  network::join_port),
    check("peers",          Scope::Searching,  discovery::peers),
    check("server-port",    Scope::Running,    network::server_port),
    // The bootstrap and the leader.
    check("bootstrap",      Scope::NewServer,  |facts| Some(bootstrap::progress(facts))),
    check("quorum",         Scope::Leaderless, cluster::quorum),
    check("servers",        Scope::Client,     cluster::servers),
    // Catching up.
    check("commits",        Scope::Led,        replication::commits),
    check("large-packets",  Scope::Led,        replication::large_packets),
    check("node-name",      Scope::Led,        replication::node_name),
    check("catch-up",       Scope::Led,        replication::catch_up),
    // Refusals that are too few to be the reason.
    check("other-agents",   Scope::Running,    credentials::other_agents),
];

/// The agents for which a check matters. For all others it passes.
#[derive(Debug, Clone, Copy)]
enum Scope {
    /// An agent that is leaving or was removed. No other scope includes it.
    Stopping,
    Running,
    Client,
    /// A server that is in no cluster yet.
    NewServer,
    /// A client that knows no live server, or a new server that still needs others.
    Searching,
    /// A server that is in a cluster, and knows no leader.
    Leaderless,
    /// An agent in a cluster that has a leader.
    Led,
}

/// The states of a bootstrap that finding more servers would not change.
const PAST_SEARCHING: [Reason; 6] = [
    Reason::FoundingBlocked,
    Reason::LedgerLost,
    Reason::AmbiguousCluster,
    Reason::Joining,
    Reason::ExpectMismatch,
    Reason::FoundingInProgress,
];

impl Scope {
    fn includes(self, facts: &Facts) -> bool {
        let is_stopping = facts.removed.is_some() || facts.leaving.is_some();
        let is_member = facts.cluster.is_some();
        match self {
            Self::Stopping => is_stopping,
            _ if is_stopping => false,
            Self::Running => true,
            Self::Client => !facts.is_server,
            Self::NewServer => facts.is_server && !is_member,
            Self::Searching if facts.is_server => {
                !is_member
                    && facts.cut_off.is_none()
                    && facts.bootstrap_in(&PAST_SEARCHING).is_none()
            }
            Self::Searching => facts.servers.is_empty(),
            Self::Leaderless => facts.is_server && is_member && !facts.is_led,
            Self::Led => is_member && facts.has_leader(),
        }
    }
}

/// The result of all checks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnosis {
    /// The reason: that of the first finding, or `ready` if there is none.
    pub readiness: Readiness,
    /// The checks that have not passed, in order. Of several with one reason code only the first is
    /// listed, because the later ones describe its effects.
    pub findings: Vec<Finding>,
}

/// Runs all checks.
pub fn diagnose(facts: &Facts) -> Diagnosis {
    let mut findings: Vec<Finding> = Vec::new();
    for check in CHECKS.iter().filter(|check| check.scope.includes(facts)) {
        let Some(problem) = (check.run)(facts) else {
            continue;
        };
        let has_code =
            |earlier: &Finding| earlier.problem.readiness.reason == problem.readiness.reason;
        if !findings.iter().any(has_code) {
            findings.push(Finding {
                check: check.name,
                is_unknown: problem.readiness.reason == Reason::Looking,
                problem: with_reset_command(problem, facts),
            });
        }
    }
    let readiness = match (findings.first(), facts.cluster) {
        (Some(first), _) => first.problem.readiness.clone(),
        (None, Some(cluster)) => words::ready(cluster, facts.stall.as_ref()),
        (None, None) => Readiness::plain(Reason::Looking),
    };
    Diagnosis {
        readiness,
        findings,
    }
}

/// Advice that is general, or comes from another machine, knows no paths. The command has to work as
/// it is printed.
fn with_reset_command(mut problem: Problem, facts: &Facts) -> Problem {
    let may_need_reset = match problem.readiness.reason {
        // Unless the raft id proves it, the copy may be the other agent.
        Reason::NodeIdConflict => problem.cause == Some(WarningCode::RaftIdConflict),
        Reason::ClusterConflict
        | Reason::AmbiguousCluster
        | Reason::LedgerLost
        | Reason::Removed => true,
        _ => false,
    };
    if let Some(command) = facts.reset_command.as_ref().filter(|_| may_need_reset) {
        let (advice, name) = (problem.advice(), &facts.name);
        problem.remedy = Some(format!(
            "{advice} On {name}, the command for a reset is {command}."
        ));
    }
    problem
}
