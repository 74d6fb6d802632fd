//! Checks of addresses and ports.

use std::net::SocketAddr;
use std::slice;

use quorate_base::types::{Reason, WarningCode, short_list};

use crate::why::{Facts, Problem, Readiness, words};

/// An agent whose advertised address is wrong sees the others as the ones at fault.
pub(in crate::why) fn advertised_address(facts: &Facts) -> Option<Problem> {
    for code in [WarningCode::SameAddress, WarningCode::AddressUnreachable] {
        let Some(warning) = facts.warnings.get(&code) else {
            continue;
        };
        // A client that has a server's address sends its requests to itself.
        let silence = facts.silence().filter(|_| code == WarningCode::SameAddress);
        let symptom = blocked_calls(facts)
            .or_else(|| lack_of_peers(facts))
            .or_else(|| silence.map(|error| words::servers_silent(&facts.servers, error)));
        if let Some(symptom) = symptom {
            let readiness = Readiness::new(symptom.reason, &warning.line).and(&symptom.line);
            let problem = Problem::caused_by(readiness, code, &warning.advice);
            return Some(problem.missing(slice::from_ref(&facts.name)));
        }
    }
    None
}

/// The program at each join address speaks the gossip protocol.
pub(in crate::why) fn join_port(facts: &Facts) -> Option<Problem> {
    let (addr, symptom) = (facts.foreign.first()?, lack_of_peers(facts)?);
    let (line, remedy) = if matches!(addr.port(), 8300 | 8500 | 8501 | 8600) {
        let (right, name) = (SocketAddr::new(addr.ip(), 8301), &facts.name);
        (
            format!("{addr} is not a gossip port; join at {right}"),
            format!("Use port 8301 in `retry_join` of {name}, and reload it."),
        )
    } else {
        (
            format!("the program at {addr} is not a Quorate agent; it may be Consul"),
            "Quorate and Consul cannot be in one cluster. Correct `retry_join`, or move all agents \
             at once, as the manual's page on migration describes."
                .to_owned(),
        )
    };
    let code = WarningCode::NotQuorate;
    Some(Problem::caused_by(symptom.and(&line), code, remedy))
}

/// This server reaches the leader's server port, and the other servers reach its own.
pub(in crate::why) fn server_port(facts: &Facts) -> Option<Problem> {
    let mut readiness = blocked_calls(facts)?;
    let Some(own) = facts.rpc_addr else {
        return Some(Problem::new(readiness));
    };
    let name = &facts.name;
    let others = short_list(&readiness.missing);
    let remedy = if facts.is_led {
        format!(
            "Allow TCP from {name} to the server port of {others} in every firewall on the way, or \
             correct `advertise_addr` of {others}."
        )
    } else if facts.cut_off.is_some() || facts.not_calling.len() >= facts.servers.len() {
        readiness.line = format!("{name} is not reached at {own}: {}", readiness.line);
        readiness.missing = vec![name.clone()];
        format!(
            "Allow TCP to {own} on {name} and in every firewall on the way, or correct \
             `advertise_addr` of {name}."
        )
    } else {
        format!("Other servers reach {name}, so allow TCP from {others} to {own}.")
    };
    Some(Problem::caused_by(
        readiness,
        WarningCode::ServerPortClosed,
        remedy,
    ))
}

/// Describes the calls between servers that are due, but do not arrive.
fn blocked_calls(facts: &Facts) -> Option<Readiness> {
    if facts.is_led {
        return facts.leader_unreached.clone();
    }
    let waiting = facts.bootstrap_in(&[Reason::WaitingForProposer, Reason::WaitingForServers]);
    let is_uncalled = facts.cluster.is_none() && waiting.is_some() && !facts.not_calling.is_empty();
    let uncalled = || is_uncalled.then(|| words::port_unreached(&facts.not_calling));
    facts.cut_off.clone().or_else(uncalled)
}

/// Describes whom a client or a new server is missing.
fn lack_of_peers(facts: &Facts) -> Option<Readiness> {
    const WAITING: [Reason; 3] = [
        Reason::WaitingForServers,
        Reason::WaitingUnknownPeers,
        Reason::WaitingForProposer,
    ];
    let mut failures = facts.sources.iter().filter_map(|source| source.failure);
    if facts.is_server && facts.cluster.is_some() {
        None
    } else if let Some(state) = facts.bootstrap_in(&WAITING) {
        Some(state.clone())
    } else if facts.is_alone && failures.any(|failure| failure == Reason::PeersUnreachable) {
        Some(Readiness::plain(Reason::PeersUnreachable))
    } else {
        (!facts.is_server && facts.servers.is_empty()).then(|| words::no_servers(&facts.gone))
    }
}
