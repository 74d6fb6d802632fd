//! Checks that this agent and the others accept each other.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use quorate_base::types::{Reason, WarningCode, short_list};

use crate::why::{CHECK_CLOCKS, Facts, Problem, Readiness, words};

/// Servers turn away a client without credentials in several ways, and only its enrolment tells why.
/// A failed renewal is only a warning while the old credentials work.
pub(in crate::why) fn enrolment(facts: &Facts) -> Option<Problem> {
    let code = WarningCode::NotEnrolled;
    if facts.has_leader() {
        return None;
    }
    let mut symptoms = Vec::new();
    symptoms.extend(facts.tls_called.as_ref().map(|readiness| readiness.reason));
    symptoms.extend(facts.refusal.as_ref().map(|readiness| readiness.reason));
    symptoms.extend(facts.silence().map(|_| Reason::ServersSilent));
    if facts.servers.is_empty() {
        symptoms.extend(facts.refusals().map(|refusal| refusal.reason));
        // A silent address says nothing while another one answers.
        if symptoms.is_empty() {
            symptoms.extend(facts.sources.iter().filter_map(|source| source.failure));
        }
    }
    let reason = symptoms.into_iter().find_map(|symptom| {
        let is_mismatch = matches!(symptom, Reason::TlsMismatch | Reason::KeyMismatch);
        let is_stranded = matches!(symptom, Reason::ServersSilent | Reason::ClusterConflict);
        match facts.enrolment {
            Some(Reason::Credentials) if is_mismatch || is_stranded => Some(Reason::Credentials),
            Some(failure) => (failure == symptom).then_some(failure),
            // The agent has enrolled before, but the setting for that is gone.
            None => is_mismatch.then_some(symptom),
        }
    })?;
    let server = facts
        .refused_for(reason)
        .map(|refusal| refusal.address.clone());
    Some(Problem::of_warning(reason, code, facts)?.missing(server.as_slice()))
}

/// Others refuse this agent's name, node id, datacenter or cluster. An agent that serves or has
/// peers passes, and the other side reports the conflict.
pub(in crate::why) fn identity(facts: &Facts) -> Option<Problem> {
    let is_shut_out = facts.is_alone && !facts.is_caught_up();
    let refusal = facts.refusal.clone().filter(|_| is_shut_out);
    refusal.map(Problem::new)
}

pub(in crate::why) fn one_cluster(facts: &Facts) -> Option<Problem> {
    let ambiguity = facts.ambiguity.clone().filter(|_| facts.cluster.is_none());
    ambiguity.map(Problem::new)
}

/// Anybody can call the server port. So a failed incoming handshake counts only while this server
/// waits for a call.
pub(in crate::why) fn tls(facts: &Facts) -> Option<Problem> {
    const AWAITS_CALLS: [Reason; 4] = [
        Reason::Joining,
        Reason::WaitingForServers,
        Reason::WaitingUnknownPeers,
        Reason::FoundNotAsked,
    ];
    if facts.has_leader() && facts.leader_unreached.is_none() {
        return None;
    }
    let is_new = facts.cluster.is_none();
    let awaits_call =
        facts.cut_off.is_some() || (is_new && facts.bootstrap_in(&AWAITS_CALLS).is_some());
    let incoming = facts.tls_caller.as_ref().filter(|_| awaits_call);
    let readiness = facts.tls_called.as_ref().or(incoming)?;
    // A server's certificate names its datacenter, so that refusal explains the handshake.
    let other_datacenter = facts.refused_for(Reason::WrongDatacenter);
    let other_datacenter = other_datacenter.filter(|_| is_new || !facts.is_server);
    let readiness = other_datacenter.map_or_else(|| readiness.clone(), words::refused);
    Some(refusal_problem(readiness, facts))
}

/// Voters with another gossip key look dead although they run. If they are a majority, the advice
/// for a lost quorum would recover the cluster without them.
pub(in crate::why) fn voters_key(facts: &Facts) -> Option<Problem> {
    let hosts: Vec<IpAddr> = facts
        .refusals()
        .filter(|refusal| refusal.reason == Reason::KeyMismatch)
        .filter_map(|refusal| Some(refusal.address.parse::<SocketAddr>().ok()?.ip()))
        .collect();
    let voters = facts.voters.iter();
    let with_other_key = voters.filter(|voter| !voter.is_alive && hosts.contains(&voter.ip));
    let is_majority = with_other_key.count() > facts.voters.len() / 2;
    let refusal = facts
        .refused_for(Reason::KeyMismatch)
        .filter(|_| is_majority);
    refusal.map(|refusal| refusal_problem(words::refused(refusal), facts))
}

/// A server that has restarted during its bootstrap cannot finish it while its key keeps it alone.
pub(in crate::why) fn bootstrap_key(facts: &Facts) -> Option<Problem> {
    let is_stuck = facts.is_alone && facts.bootstrap_in(&[Reason::FoundingInProgress]).is_some();
    let refusal = facts.refused_for(Reason::KeyMismatch).filter(|_| is_stuck);
    refusal.map(|refusal| refusal_problem(words::refused(refusal), facts))
}

/// A join is refused. Agents that this server refuses count if they could be all the missing servers.
pub(in crate::why) fn join(facts: &Facts) -> Option<Problem> {
    let readiness = if let Some(refusal) = facts.refusals().next() {
        Some(words::refused(refusal))
    } else if facts.is_alone && facts.is_called_with_another_key {
        let line = "agents with another gossip key, or with none, are contacting this agent";
        Some(Readiness::new(Reason::KeyMismatch, line))
    } else {
        let would_suffice = facts.waiting_bootstrap().is_some()
            && (1..=facts.strangers.len()).contains(&facts.lacking);
        facts.strangers.first().filter(|_| would_suffice).cloned()
    };
    readiness.map(|readiness| refusal_problem(readiness, facts))
}

/// A server that lacks others also lists a refusal that may concern one of them.
pub(in crate::why) fn other_agents(facts: &Facts) -> Option<Problem> {
    let readiness = if !facts.is_server || facts.is_led {
        None
    } else if facts.cluster.is_some() {
        facts.refused_for(Reason::KeyMismatch).map(words::refused)
    } else {
        let waiting = facts.waiting_bootstrap();
        waiting.and_then(|_| facts.strangers.first().cloned())
    };
    readiness.map(Problem::new)
}

/// The remedy for a mismatch of keys or certificates depends on where this agent's own come from.
fn refusal_problem(readiness: Readiness, facts: &Facts) -> Problem {
    let is_mismatch = matches!(readiness.reason, Reason::TlsMismatch | Reason::KeyMismatch);
    if is_mismatch && facts.lacks_credentials {
        Problem::with_remedy(readiness, add_credentials(facts))
    } else if readiness.reason == Reason::TlsMismatch && facts.has_wrong_dates {
        Problem::with_remedy(readiness, CHECK_CLOCKS.to_owned())
    } else if is_mismatch && facts.has_secret_file {
        let remedy = compare_secret_files(&readiness, facts);
        Problem::caused_by(readiness, WarningCode::ServersDiffer, remedy)
    } else {
        Problem::new(readiness)
    }
}

fn add_credentials(facts: &Facts) -> String {
    let name = &facts.name;
    let setting = if facts.is_server {
        "set `secure_join.secret_file` to a copy of that file"
    } else {
        "run the line that `quorate secure-join admit` prints on a server, or add a `secure_join` block"
    };
    format!(
        "{name} has no credentials, and the others require them. If they are another cluster, correct \
         `retry_join`. If they are this cluster and have a secret file, {setting}; without one, set \
         their `encrypt` key and `tls` block. Then restart this agent."
    )
}

fn compare_secret_files(readiness: &Readiness, facts: &Facts) -> String {
    let name = &facts.name;
    let mut others: BTreeSet<&String> = facts.refusals().map(|refusal| &refusal.address).collect();
    if others.is_empty() {
        others.extend(&readiness.missing);
    }
    let others = match short_list(others) {
        list if list.is_empty() => "Other agents".to_owned(),
        list => format!("The agents at {list}"),
    };
    format!(
        "{others} do not accept the secret file of {name}. If those are another cluster, give each \
         cluster its own tag or list in `retry_join`, and restart the new servers; copying the file \
         would merge the clusters. Only if all are meant to be one cluster, compare `quorate \
         secure-join show ca-digest FILE` on the servers, give all the cluster's file, and restart \
         them; in a rotation, no server may be more than one step behind. If the digests are equal, \
         compare `datacenter` and the clocks. No `tls` block is needed."
    )
}
