//! Decides why the agent is or is not ready, by trying a list of rules in order. [`crate::why`]
//! explains the order.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use super::{Facts, Said, Source, words};
use crate::types::Reason;

/// Tests one explanation of why the agent is or is not ready. Returns the status to report, or
/// `None` if the explanation does not apply.
type Rule = fn(&Facts) -> Option<Said>;

/// The ways in which a `retry_join` entry can fail, starting with those that an operator can fix
/// most easily. If entries fail in different ways, the agent reports the reason that comes first
/// here.
const BY_PRIORITY: [Reason; 10] = [
    Reason::Misconfigured,
    Reason::Credentials,
    Reason::Throttled,
    Reason::DiscoveryFailed,
    Reason::DiscoveryTimeout,
    Reason::DiscoveryGaps,
    Reason::DiscoveryEmpty,
    Reason::KeyMismatch,
    Reason::PeersUnreachable,
    Reason::OnlySelf,
];

/// The reason codes that a server reports while it waits for other servers before bootstrapping.
const WAITS: [Reason; 2] = [Reason::WaitingForServers, Reason::WaitingUnknownPeers];

/// If one `retry_join` entry has failed while another is still on its first attempt, the agent
/// waits this long before it reports the failure. Most entries produce a result within this time.
/// The wait is short because the agent aims to explain any problem to the operator within 10 s.
const FIRST_ATTEMPT_GRACE: Duration = Duration::from_secs(2);

/// Returns the reason that best explains why the agent is or is not ready.
pub fn decide(facts: &Facts) -> Said {
    let rules: [Rule; 14] = [
        removed_or_leaving,
        leader_unreached,
        ready,
        refused,
        ambiguous_cluster,
        in_cluster,
        tls_mismatch,
        cut_off,
        bound,
        join_refused,
        alone,
        unreached,
        founding,
        client,
    ];
    let said = rules
        .iter()
        .find_map(|rule| rule(facts))
        // Fall back to `Looking`. This happens when the agent knows of servers, but none of them
        // has answered yet.
        .unwrap_or_else(|| Said::plain(Reason::Looking));
    match facts.strangers.first() {
        // This server is waiting for more servers, but has also refused an agent. Mention the
        // refusal to the operator. Clients need not add this note, because they repeat a server's
        // message.
        Some(refused_agent) if facts.is_server && WAITS.contains(&said.reason) => {
            words::with_note(said, &refused_agent.line)
        }
        _ => said,
    }
}

fn bootstrap_reason(facts: &Facts, reasons: &[Reason]) -> Option<Said> {
    let said = facts.founding.as_ref()?;
    reasons.contains(&said.reason).then(|| said.clone())
}

fn removed_or_leaving(facts: &Facts) -> Option<Said> {
    // A removed server also counts as leaving. If both apply, report the removal.
    let leaving = || facts.leaving.as_deref().map(words::leaving);
    facts.removed.clone().or_else(leaving)
}

fn leader_unreached(facts: &Facts) -> Option<Said> {
    let unreached = facts.leader_unreached.clone().filter(|_| facts.is_led)?;
    Some(facts.tls_called.clone().unwrap_or(unreached))
}

fn ready(facts: &Facts) -> Option<Said> {
    let is_led = if facts.is_server {
        facts.is_led
    } else {
        has_server_with_leader(facts)
    };
    let cluster = facts.cluster?;
    (is_led && facts.is_current).then(|| words::ready(cluster))
}

/// Returns whether the cluster has a leader, according to the last status that this client got from
/// a server.
fn has_server_with_leader(facts: &Facts) -> bool {
    let told = facts.told.as_ref().and_then(|told| told.as_ref().ok());
    let is_there = !facts.servers.is_empty();
    told.filter(|_| is_there)
        .is_some_and(|told| matches!(told.said.reason, Reason::Ready | Reason::Formed))
}

fn refused(facts: &Facts) -> Option<Said> {
    facts.refusal.clone().filter(|_| facts.is_alone)
}

fn ambiguous_cluster(facts: &Facts) -> Option<Said> {
    facts.ambiguity.clone().filter(|_| facts.cluster.is_none())
}

fn in_cluster(facts: &Facts) -> Option<Said> {
    let cluster = facts.cluster.filter(|_| facts.is_server)?;
    if facts.is_led {
        return Some(words::formed(cluster));
    }
    if let Some(called) = &facts.tls_called {
        return Some(called.clone());
    }
    let mut join_refused = refused_by_source(facts);
    let other_key = join_refused.find(|refusal| refusal.reason == Reason::KeyMismatch);
    // Voters with a different gossip encryption key look dead, although they are running. If they
    // form a majority, report the key mismatch. Reporting a lost quorum would wrongly advise the
    // operator to recover the cluster without those voters.
    if let Some(refusal) = other_key
        .clone()
        .filter(|_| majority_has_another_key(facts))
    {
        return Some(refusal);
    }
    if let Some(cut_off) = cut_off(facts) {
        return Some(cut_off);
    }
    let known = bootstrap_reason(facts, &[Reason::QuorumLost, Reason::Joining]);
    let known = known.unwrap_or_else(|| words::leaderless(cluster, &facts.voters));
    Some(match other_key {
        Some(refusal) => words::with_note(known, &refusal.line),
        None => known,
    })
}

/// Returns whether most voters seem to use a different gossip encryption key than this agent. A
/// voter is suspected of this if it is not alive in gossip, and an attempt to join it failed with a
/// key mismatch.
fn majority_has_another_key(facts: &Facts) -> bool {
    let refused = facts.sources.iter().flat_map(|source| &source.refused);
    let refused = refused.filter(|refused| refused.reason == Reason::KeyMismatch);
    let hosts: Vec<IpAddr> = refused
        .filter_map(|refused| Some(refused.address.parse::<SocketAddr>().ok()?.ip()))
        .collect();
    let voters = facts.voters.iter();
    let with_other_key = voters.filter(|voter| !voter.is_alive && hosts.contains(&voter.ip));
    with_other_key.count() > facts.voters.len() / 2
}

/// Reports that the leader cannot reach this server's RPC port. If an incoming connection failed
/// because of TLS, that failure is the likely cause and is reported instead.
fn cut_off(facts: &Facts) -> Option<Said> {
    let cut_off = facts.cut_off.clone()?;
    Some(facts.tls_caller.clone().unwrap_or(cut_off))
}

/// Reports a TLS mismatch with another agent.
///
/// A failed outgoing connection is always reported. A failed incoming connection is reported only
/// while this agent is waiting for other servers, because the peer may be one of them.
fn tls_mismatch(facts: &Facts) -> Option<Said> {
    // One server is enough for a client. Another one may lag, and not know its enrolment yet.
    if !facts.is_server && has_server_with_leader(facts) {
        return None;
    }
    let waiting = [
        Reason::Joining,
        Reason::WaitingForServers,
        Reason::WaitingUnknownPeers,
        Reason::FoundNotAsked,
    ];
    let caller = || bootstrap_reason(facts, &waiting).and_then(|_| facts.tls_caller.clone());
    let mismatch = facts.tls_called.clone().or_else(caller)?;
    // A server's certificate names its datacenter, so that refusal explains the mismatch.
    let foreign = refused_by_source(facts).find(|it| it.reason == Reason::WrongDatacenter);
    Some(foreign.unwrap_or(mismatch))
}

fn bound(facts: &Facts) -> Option<Said> {
    bootstrap_reason(
        facts,
        &[
            Reason::FoundingBlocked,
            Reason::LedgerLost,
            Reason::AmbiguousCluster,
            Reason::Joining,
            Reason::ExpectMismatch,
            Reason::FoundingInProgress,
        ],
    )
}

/// Yields one readiness status for each refusal that this agent received while joining through
/// `retry_join`.
fn refused_by_source(facts: &Facts) -> impl Iterator<Item = Said> {
    let refused = facts.sources.iter().flat_map(|source| &source.refused);
    refused.map(|refusal| Said {
        reason: refusal.reason,
        line: refusal.error.clone(),
        missing: vec![refusal.address.clone()],
    })
}

fn join_refused(facts: &Facts) -> Option<Said> {
    // If this agent is a client and already knows a server, do not report a refused join. The
    // client reports the server's readiness status instead, because that is more useful to the
    // operator.
    if !facts.is_server && !facts.servers.is_empty() {
        return None;
    }
    let waits = bootstrap_reason(facts, &WAITS);
    if let Some(first) = refused_by_source(facts).next() {
        return Some(match waits {
            Some(waits) => words::with_note(first, &waits.line),
            None => first,
        });
    }
    if facts.is_alone && facts.is_called_with_another_key {
        return Some(Said {
            line: "agents with another gossip key, or with none, are contacting this agent"
                .to_owned(),
            ..Said::plain(Reason::KeyMismatch)
        });
    }
    let waits = waits?;
    let refused_agent = facts
        .strangers
        .first()
        .filter(|_| refused_would_suffice(facts))?;
    Some(words::with_note(refused_agent.clone(), &waits.line))
}

/// Returns whether the number of agents that this server has refused is at least the number of
/// servers still needed for `bootstrap_expect`. If so, the refused agents may be the missing
/// servers.
fn refused_would_suffice(facts: &Facts) -> bool {
    facts.lacking > 0 && facts.strangers.len() >= facts.lacking
}

fn alone(facts: &Facts) -> Option<Said> {
    let waits_for_sources = waits_for_sources_only(facts);
    if !facts.is_alone && !waits_for_sources {
        return None;
    }
    // A server that is waiting to bootstrap may already have a status message that lists
    // unreachable addresses and counts missing servers. Prefer that message to `PeersUnreachable`
    // and `NoSources`.
    let has_bootstrap_reason = facts
        .founding
        .as_ref()
        .is_some_and(|said| said.reason != Reason::FoundNotAsked);
    let may_report = |reason: Reason| {
        let is_covered = matches!(reason, Reason::PeersUnreachable | Reason::NoSources);
        !(has_bootstrap_reason && is_covered)
    };
    if facts.sources.is_empty() {
        return may_report(Reason::NoSources).then(|| Said::plain(Reason::NoSources));
    }
    let with = |reason: Reason| -> Vec<&Source> {
        let all = facts.sources.iter();
        all.filter(|source| source.failure == Some(reason))
            .collect()
    };
    let all = facts.sources.iter();
    let asked: Vec<&Source> = all.filter(|source| is_first_attempt(source)).collect();
    let is_soon = |source: &&Source| {
        source
            .busy_for
            .is_none_or(|busy| busy < FIRST_ATTEMPT_GRACE)
    };
    let mut by_priority = BY_PRIORITY.into_iter();
    let worst = by_priority.find(|reason| !with(*reason).is_empty());
    let worst = worst.filter(|_| !asked.iter().any(is_soon));
    let said = match worst {
        Some(worst) => may_report(worst).then(|| words::of_sources(worst, &with(worst)))?,
        None if asked.is_empty() => return None,
        None => words::of_sources(Reason::Looking, &asked),
    };
    Some(words::with_silent_sources(said, &asked))
}

/// Returns whether this `retry_join` entry is still on its first attempt to find and join other
/// agents.
fn is_first_attempt(source: &Source) -> bool {
    source.doing.is_busy() && source.attempt <= 1 && source.failure.is_none()
}

/// Returns whether the bootstrap is held up only by `retry_join` entries that have yet to deliver
/// their results.
fn waits_for_sources_only(facts: &Facts) -> bool {
    let is_source = |name: &String| facts.sources.iter().any(|source| source.name == *name);
    bootstrap_reason(facts, &[Reason::WaitingUnknownPeers])
        .is_some_and(|said| !said.missing.is_empty() && said.missing.iter().all(is_source))
}

fn unreached(facts: &Facts) -> Option<Said> {
    bootstrap_reason(
        facts,
        &[Reason::WaitingForProposer, Reason::WaitingForServers],
    )?;
    (!facts.not_calling.is_empty()).then(|| words::port_unreached(&facts.not_calling))
}

fn founding(facts: &Facts) -> Option<Said> {
    facts.founding.clone()
}

fn client(facts: &Facts) -> Option<Said> {
    if facts.servers.is_empty() {
        return Some(words::no_servers(&facts.gone));
    }
    let told = match facts.told.as_ref()? {
        Ok(told) => told,
        Err(error) => return Some(words::servers_silent(&facts.servers, error)),
    };
    match facts.cluster {
        Some(cluster) if has_server_with_leader(facts) => Some(words::formed(cluster)),
        // The servers have a leader, but this client has not yet recorded which cluster it belongs
        // to.
        None if has_server_with_leader(facts) => Some(Said::plain(Reason::Joining)),
        _ => Some(words::told(told)),
    }
}
