//! Checks of a server that is in no cluster yet.

use std::net::SocketAddr;

use quorate_base::types::{Reason, WarningCode, short_list};

use crate::why::{Facts, Problem, Readiness, words};

/// The servers have met, but must restore a backup first, and cannot.
pub(in crate::why) fn backup(facts: &Facts) -> Option<Problem> {
    const HELD_UP: [Reason; 4] = [
        Reason::Joining,
        Reason::WaitingForProposer,
        Reason::WaitingUnknownPeers,
        Reason::FoundingInProgress,
    ];
    let is_held_up = facts.bootstrap_in(&HELD_UP).is_some() || !facts.not_calling.is_empty();
    let code = WarningCode::RestoreWaiting;
    Problem::of_warning(Reason::FoundingBlocked, code, facts).filter(|_| is_held_up)
}

/// Says what the bootstrap waits for. It never passes, because the server has no cluster.
pub(in crate::why) fn progress(facts: &Facts) -> Problem {
    let Some(state) = facts.founding.clone() else {
        return Problem::new(Readiness::plain(Reason::Looking));
    };
    match state.reason {
        Reason::WaitingForServers => too_few_servers(state, facts),
        Reason::WaitingUnknownPeers => match remedy_for_awaited(&state, facts) {
            Some(remedy) => Problem::with_remedy(state, remedy),
            None => silent_peers(state, facts),
        },
        Reason::Joining => not_added(state, facts),
        _ => Problem::new(state),
    }
}

fn too_few_servers(state: Readiness, facts: &Facts) -> Problem {
    if facts.sources.is_empty() && facts.is_alone {
        let readiness = state.and("no join address is set");
        return Problem::with_remedy(readiness, Reason::NoSources.advice());
    }
    let state = words::with_auto_queries(state, facts);
    if facts.listed_clients.is_empty() {
        return Problem {
            remedy: remedy_for_awaited(&state, facts),
            ..Problem::new(state)
        };
    }
    let names = short_list(&facts.listed_clients);
    Problem::with_remedy(
        state.and(&format!(
            "listed for joining, but running as a client: {names}"
        )),
        format!(
            "If {names} should be a server, set `server = true` (`-server`) there and restart it. \
             Otherwise start the missing servers."
        ),
    )
}

/// What to do if the bootstrap waits for a machine that is starting or stopped; `None` if it does not.
pub(super) fn remedy_for_awaited(state: &Readiness, facts: &Facts) -> Option<String> {
    let mut machines = facts.lookups.values().flat_map(|notes| &notes.awaited);
    let (name, command) = machines.find(|(name, _)| state.missing.contains(name))?;
    let mut remedy = format!(
        "Wait for {name}, start it if it is stopped, or repair what keeps its agent from answering."
    );
    // Only Kubernetes has a command.
    if command.is_some() {
        remedy += " `kubectl describe pod` says why it waits. After you have corrected its settings, delete the pod, so that it gets them.";
    }
    // Too few servers could not go on without it anyway.
    if state.reason == Reason::WaitingForServers {
        return Some(remedy);
    }
    let way_out = match command {
        Some(command) => format!("run `{command}`"),
        None => "delete it, or take off the tag by which `retry_join` finds it".to_owned(),
    };
    Some(format!(
        "{remedy} Going on without it creates a second cluster if its disk has one. If it has no \
         data, or is lost for good, {way_out}."
    ))
}

fn silent_peers(state: Readiness, facts: &Facts) -> Problem {
    let known = |name: &String| facts.server_ports.get_key_value(name);
    let servers: Vec<_> = state.missing.iter().filter_map(known).collect();
    if let Some((first, server)) = servers.first() {
        let error = server.error.as_ref().map(|error| format!(": {error}"));
        let line = format!(
            "{first} is alive in gossip, but its server port does not answer{}",
            error.unwrap_or_default()
        );
        let ports = servers
            .iter()
            .map(|(name, server)| format!("{name} at {}", server.addr));
        let remedy = format!(
            "Allow TCP from {} to {} in every firewall on the way, or correct `advertise_addr` there.",
            facts.name,
            short_list(ports)
        );
        return Problem::caused_by(state.and(&line), WarningCode::ServerPortClosed, remedy);
    }
    let is_address = |text: &&String| text.parse::<SocketAddr>().is_ok();
    let addresses = short_list(state.missing.iter().filter(is_address));
    if addresses.is_empty() {
        return Problem::new(state);
    }
    if let Some(warning) = &facts.unbound {
        let code = WarningCode::AddressUnreachable;
        return Problem::caused_by(state.and(&warning.line), code, &warning.advice);
    }
    let port = facts.rpc_addr.map_or(8300, |addr| addr.port());
    let open = format!(
        "open that gossip port for TCP and UDP, and port {port} for TCP, between all servers"
    );
    let has_timed_out = |text: &&String| {
        text.parse::<SocketAddr>()
            .is_ok_and(|addr| facts.timed_out.contains(&addr))
    };
    let timed_out = short_list(state.missing.iter().filter(has_timed_out));
    let first = if timed_out.is_empty() {
        format!("Start the agents of this cluster's other servers. If they run, {open}.")
    } else {
        format!(
            "Connections to {timed_out} time out. If those machines run, a firewall or a route \
             drops the packets: {open}."
        )
    };
    let remedy = format!(
        "{first} If {addresses} belong to another cluster, or are gone for good, make `retry_join` \
         leave them out: give each cluster its own tag, add `network=` with this network to a cloud's \
         query, or shorten the list; then restart. If an address is this server's own, such as a \
         virtual one that it cannot reach from inside, remove that entry."
    );
    Problem::with_remedy(state, remedy)
}

fn not_added(mut state: Readiness, facts: &Facts) -> Problem {
    let code = WarningCode::ServerNotAdmitted;
    if let Some(problem) = Problem::of_warning(Reason::NotAllowed, code, facts) {
        return problem;
    }
    let Some(clients) = &facts.clients_of_lost_cluster else {
        if facts.remembers_cluster {
            return after_reset(state, facts);
        }
        return Problem::new(state);
    };
    if !clients.is_empty() {
        let clients = short_list(clients);
        state = state.and(&format!("clients that belong to it: {clients}"));
    }
    let replace = "Start a server that has the cluster's data. If all are lost for good, run `quorate \
        operator raft recover` on this server.";
    let remedy = match &facts.restores_from {
        None => replace.to_owned(),
        Some(url) if facts.is_store_empty => format!(
            "This server has found no backup at {url}. If there should be one, mount the folder or \
             correct backup.url, and do nothing else. {replace}"
        ),
        Some(url) => format!("Wait: this server is still looking for a backup at {url}."),
    };
    Problem::caused_by(state, WarningCode::ClusterGone, remedy)
}

/// The server has met no agent of its former cluster, so it cannot tell whether that still runs.
fn after_reset(state: Readiness, facts: &Facts) -> Problem {
    let command = facts.reset_command.as_deref().unwrap_or("`quorate reset`");
    let remedy = format!(
        "Start the other servers of that cluster, or correct `retry_join`. If all of them were reset, \
         run `quorate operator raft recover` on this server, which finds the data that it has kept. \
         To form a new, empty cluster instead, stop each server that was reset, run {command} there \
         with `-forget` added, and start it."
    );
    Problem::with_remedy(state, remedy)
}
