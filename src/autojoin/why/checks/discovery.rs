//! Checks that the entries of `retry_join` lead to other agents.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::types::{Reason, WarningCode};

use super::bootstrap::remedy_for_awaited;
use crate::why::{Facts, Problem, Readiness, Source, words};

/// How a lookup can fail, starting with what an operator can repair most easily.
const LOOKUP_FAILURES: [Reason; 7] = [
    Reason::Misconfigured,
    Reason::Credentials,
    Reason::Throttled,
    Reason::DiscoveryFailed,
    Reason::DiscoveryTimeout,
    Reason::DiscoveryGaps,
    Reason::DiscoveryEmpty,
];

/// How the addresses of a successful lookup can fail, in the same order.
const JOIN_FAILURES: [Reason; 3] = [
    Reason::KeyMismatch,
    Reason::PeersUnreachable,
    Reason::OnlySelf,
];

/// How long an entry's first attempt may take before the failure of another entry is reported. Most
/// entries answer sooner, and the agent aims to explain any problem within 10 s.
const FIRST_ATTEMPT_GRACE: Duration = Duration::from_secs(2);

/// Every entry gives a complete list of addresses. The remedy is the provider's own.
pub(in crate::why) fn lookups(facts: &Facts) -> Option<Problem> {
    if !depends_on_entries(facts) {
        return None;
    }
    let pending = first_attempts(facts);
    let is_recent = |source: &&Source| {
        source
            .busy_for
            .is_none_or(|busy| busy < FIRST_ATTEMPT_GRACE)
    };
    let has_failure = facts.sources.iter().any(|source| source.failure.is_some());
    if pending.iter().any(is_recent) || (!pending.is_empty() && !has_failure) {
        let readiness = words::of_sources(Reason::Looking, &pending);
        return Some(Problem::new(words::with_silent_sources(
            readiness, &pending,
        )));
    }
    let readiness = worst_failure(facts, &LOOKUP_FAILURES)?;
    let first = readiness.missing.first();
    let notes = first.and_then(|name| facts.lookups.get(name));
    let is_awaited = facts.lacking == 0
        && facts
            .bootstrap_in(&[Reason::WaitingUnknownPeers])
            .is_some_and(|state| {
                readiness
                    .missing
                    .iter()
                    .any(|name| state.missing.contains(name))
            });
    let failures = facts.sources.iter().filter_map(|source| source.failure);
    let failed_lookups = failures.filter(|failure| LOOKUP_FAILURES.contains(failure));
    let mut problem = Problem {
        remedy: notes.and_then(|notes| notes.remedy.clone()),
        repeats: (failed_lookups.count() == 1).then_some(WarningCode::JoinLookupFailed),
        ..Problem::new(readiness)
    };
    if is_awaited {
        problem.remedy = Some(format!(
            "{} The bootstrap waits for this entry, because it may list the servers of an existing \
             cluster, and going on would then create a second one. If there is none, you can also \
             remove the entry, or set `bootstrap_safety = \"open\"` for the first start.",
            problem.advice()
        ));
    }
    Some(problem)
}

/// Another agent answers at one of the addresses.
pub(in crate::why) fn peers(facts: &Facts) -> Option<Problem> {
    if !depends_on_entries(facts) {
        return None;
    }
    let readiness = if facts.sources.is_empty() {
        Some(Readiness::plain(Reason::NoSources))
    } else {
        worst_failure(facts, &JOIN_FAILURES)
    };
    // A server with `bootstrap_expect` has other codes for these two, which count the servers.
    let state = facts.founding.as_ref();
    let bootstraps = state.is_some_and(|state| state.reason != Reason::FoundNotAsked);
    // An entry finds only this agent as long as the other machines are starting.
    let awaits_start = facts
        .waiting_bootstrap()
        .is_some_and(|state| remedy_for_awaited(state, facts).is_some());
    let has_other_code = |readiness: &Readiness| match readiness.reason {
        Reason::PeersUnreachable | Reason::NoSources => bootstraps,
        Reason::OnlySelf => awaits_start,
        _ => false,
    };
    let problem = |readiness: Readiness| Problem {
        remedy: unusual_port(facts).filter(|_| readiness.reason == Reason::PeersUnreachable),
        ..Problem::new(readiness)
    };
    readiness
        .filter(|readiness| !has_other_code(readiness))
        .map(problem)
}

/// The remedy if all listed addresses have one port, which is not the default.
fn unusual_port(facts: &Facts) -> Option<String> {
    let listings = facts
        .sources
        .iter()
        .filter_map(|source| source.listing.as_ref());
    let addresses = listings.flat_map(|(listing, _)| &listing.addresses);
    let mut ports = addresses.filter_map(|text| Some(text.parse::<SocketAddr>().ok()?.port()));
    let port = ports.next().filter(|port| *port != 8301)?;
    let name = &facts.name;
    ports.all(|other| other == port).then(|| {
        format!(
            "{name} tries port {port}. An entry of `retry_join` without a port gets this agent's own \
             `ports.serf_lan`. If the others gossip on the default port, add `:8301` to each \
             address or set `ports.serf_lan` to it, and restart {name}. Otherwise check that agents \
             run there, and that port {port} is open over TCP and UDP."
        )
    })
}

/// Whether the agent is alone, or its bootstrap waits for nothing but entries of `retry_join`.
fn depends_on_entries(facts: &Facts) -> bool {
    let is_entry = |name: &String| facts.sources.iter().any(|source| source.name == *name);
    facts.is_alone
        || facts
            .bootstrap_in(&[Reason::WaitingUnknownPeers])
            .is_some_and(|state| !state.missing.is_empty() && state.missing.iter().all(is_entry))
}

/// Describes the entries that have the first of `failures` that occurs.
fn worst_failure(facts: &Facts, failures: &[Reason]) -> Option<Readiness> {
    let readiness = failures.iter().find_map(|&reason| {
        let sources = facts.sources.iter();
        let failed: Vec<&Source> = sources
            .filter(|source| source.failure == Some(reason))
            .collect();
        (!failed.is_empty()).then(|| words::of_sources(reason, &failed))
    })?;
    let readiness = words::with_silent_sources(readiness, &first_attempts(facts));
    Some(words::with_auto_queries(readiness, facts))
}

fn first_attempts(facts: &Facts) -> Vec<&Source> {
    let is_first =
        |source: &&Source| source.activity.running_attempt() == Some(1) && source.failure.is_none();
    facts.sources.iter().filter(is_first).collect()
}
