//! Builds messages that tell the operator why the agent is or is not ready. Some messages come from
//! other modules instead.

use std::time::Duration;

use quorate_base::types::{ClusterId, Reason, short_list};

use super::{Facts, Readiness, Refused, ServerReport, Source, Stall, Voter};
use crate::join::Activity;

/// The elapsed times that can appear in a message about a slow `retry_join` entry, longest first.
/// The actual time is rounded down, so 13 s appears as "no answer for 10 s or more". The list stops
/// at 20 s, and lookups time out after 30 s.
const SILENT_STEPS: [Duration; 4] = [
    Duration::from_secs(20),
    Duration::from_secs(10),
    Duration::from_secs(5),
    Duration::from_secs(2),
];

/// Builds a readiness message about some `retry_join` entries. It consists of the description of
/// `reason`, followed by the names of `sources` and the first one's error.
pub(super) fn of_sources(reason: Reason, sources: &[&Source]) -> Readiness {
    let missing: Vec<String> = sources.iter().map(|source| source.name.clone()).collect();
    let mut line = match missing.as_slice() {
        [] => reason.prose().to_owned(),
        names => format!("{}: {}", reason.prose(), short_list(names)),
    };
    // An entry that has found only this agent may still hold the error of an earlier attempt.
    let has_error = |source: &&&Source| reason != Reason::OnlySelf && !source.error.is_empty();
    if let Some(source) = sources.first().filter(has_error) {
        line = format!("{line}; {}", source.error);
    }
    Readiness {
        reason,
        line,
        missing,
    }
}

/// Appends a note about slow `retry_join` entries to the message. The note looks like "no answer
/// for 10 s or more from ...". The time is rounded down so that the message rarely changes.
pub(super) fn with_silent_sources(mut readiness: Readiness, asked: &[&Source]) -> Readiness {
    let step_of = |source: &Source| {
        let busy = source.busy_for?;
        SILENT_STEPS.into_iter().find(|step| busy >= *step)
    };
    let silent = asked.iter().filter(|source| step_of(source).is_some());
    let names: Vec<String> = silent.clone().map(|source| source.name.clone()).collect();
    // A source that is being joined has answered already.
    let subject = |source: &&Source| match source.activity {
        Activity::Joining { .. } => format!("the addresses of {}", source.name),
        _ => source.name.clone(),
    };
    if let Some(least) = asked.iter().filter_map(|source| step_of(source)).min() {
        let (seconds, from) = (least.as_secs(), short_list(silent.map(subject)));
        readiness = readiness.and(&format!("no answer for {seconds} s or more from {from}"));
    }
    let is_new = |name: &String| !readiness.missing.contains(name);
    let news: Vec<String> = names.into_iter().filter(is_new).collect();
    readiness.missing.extend(news);
    readiness
}

/// Builds the readiness message of an agent that was refused at a join address.
pub(super) fn refused(refusal: &Refused) -> Readiness {
    Readiness {
        reason: refusal.reason,
        line: refusal.error.clone(),
        missing: vec![refusal.address.clone()],
    }
}

/// If servers are missing, appends what each `provider=auto` entry searched. The servers may all be
/// running, but outside of what its query covers.
pub(super) fn with_auto_queries(mut readiness: Readiness, facts: &Facts) -> Readiness {
    let lacks_servers = matches!(
        readiness.reason,
        Reason::DiscoveryEmpty | Reason::OnlySelf | Reason::NoServers | Reason::WaitingForServers
    );
    for (entry, notes) in &facts.lookups {
        let Some(query) = notes.auto_query.as_ref().filter(|_| lacks_servers) else {
            continue;
        };
        let searched = if entry.contains("tag_key=") {
            format!("`{query}`; for servers elsewhere, add such an entry for their region")
        } else {
            format!(
                "this machine's own group (`{query}`); if servers are in other groups, tag them and \
                 use `provider=auto tag_key=role tag_value=CLUSTER-server`"
            )
        };
        readiness = readiness.and(&format!("`provider=auto` searched only {searched}"));
    }
    readiness
}

/// Builds the readiness message of an agent that is leaving the cluster. `stages` lists the steps
/// completed so far.
pub(super) fn leaving(stages: &[String]) -> Readiness {
    let mut readiness = Readiness::plain(Reason::Leaving);
    if !stages.is_empty() {
        readiness.line = format!("{}: {}", readiness.line, stages.join(" > "));
    }
    readiness
}

/// Builds the readiness message of an agent whose cluster has no leader.
pub(super) fn leaderless(cluster: ClusterId, voters: &[Voter]) -> Readiness {
    let names = short_list(voters.iter().map(|voter| {
        let note = if voter.is_alive {
            ""
        } else {
            " (does not answer)"
        };
        format!("{}{note}", voter.name)
    }));
    let gone = voters.iter().filter(|voter| !voter.is_alive);
    Readiness {
        reason: Reason::NoLeader,
        line: match voters {
            [] => format!("cluster {cluster} has no leader"),
            _ => format!("cluster {cluster} has no leader; its voters: {names}"),
        },
        missing: gone.map(|voter| voter.name.clone()).collect(),
    }
}

/// The message when the agent is ready. A leader lists its stalled followers as missing, and they
/// learn of the stall from that.
pub(super) fn ready(cluster: ClusterId, stall: Option<&Stall>) -> Readiness {
    Readiness {
        reason: Reason::Ready,
        line: format!("in cluster {cluster}"),
        missing: stall.map_or_default(|stall| stall.behind.clone()),
    }
}

/// Builds the readiness message of a server whose RPC port cannot be reached by the servers in
/// `not_calling`.
pub(super) fn port_unreached(not_calling: &[String]) -> Readiness {
    Readiness {
        reason: Reason::PortUnreached,
        line: format!(
            "these servers are alive in gossip, but none of them can reach this server's port: {}",
            short_list(not_calling)
        ),
        missing: not_calling.to_vec(),
    }
}

/// Builds a client's readiness message by quoting the status that a server reported.
pub(super) fn told(told: &ServerReport) -> Readiness {
    Readiness {
        line: format!("the server at {} says: {}", told.by, told.readiness.line),
        ..told.readiness.clone()
    }
}

/// Builds the readiness message of a client that knows no live server. `gone` lists the known
/// servers that are no longer alive.
pub(super) fn no_servers(gone: &[(String, String)]) -> Readiness {
    let mut readiness = Readiness::plain(Reason::NoServers);
    if !gone.is_empty() {
        let known = gone.iter().map(|(name, state)| format!("{name} ({state})"));
        readiness.line = format!("{}; known servers: {}", readiness.line, short_list(known));
        readiness.missing = gone.iter().map(|(name, _)| name.clone()).collect();
    }
    readiness
}

/// Builds the readiness message of a client that got no answer from any server.
pub(super) fn servers_silent(servers: &[String], error: &str) -> Readiness {
    Readiness {
        reason: Reason::ServersSilent,
        line: format!(
            "none of the servers answers: {}; {error}",
            short_list(servers)
        ),
        missing: servers.to_vec(),
    }
}
