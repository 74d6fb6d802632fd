//! Explains to the operator why an agent cannot join a cluster. The explanations are built from
//! conflicts that gossip has recorded, such as duplicate node names.
//!
//! This module does not decide which agent is refused: gossip does.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_autojoin::why::Readiness;
use quorate_base::tls::Tls;
use quorate_base::types::{ClusterId, Member, MemberStatus, Reason};
use quorate_gossip::{
    Conflict, ConflictKind, Gossip, PeerIdentity, RefusedBy, Roster, SeenConflict,
};
use tokio::sync::watch;
use tokio::time::Instant;

use super::evidence::Evidence;

/// How long the agent keeps reporting a refused join. This is three times the default interval
/// between join attempts.
pub const FRESH: Duration = Duration::from_secs(90);

/// If this agent has refused another agent's join only once, the conflict is reported for this
/// long. The time is short because the report must clear within 10 s after an operator stops the
/// other agent.
const REFUSED_AGENT_TTL: Duration = Duration::from_secs(10);

/// After refusing another agent's join, this agent reports the conflict for at most this long. A
/// refused agent retries within 30 s by default, so a longer silence suggests that it has stopped.
const REFUSED_AGENT_TTL_MAX: Duration = Duration::from_secs(40);

/// How long a TLS error is reported after it last happened. Agents connect to servers every few
/// seconds, so a persistent error recurs within this time.
pub const TLS_FRESH: Duration = Duration::from_secs(20);

/// How long a new agent may spend trying its own `retry_join` entries. After that, a cluster may
/// add the agent as a member. The entries come first because they may point to a different cluster.
///
/// The value allows for TCP's SYN retransmissions after 1 s and 3 s. Without a limit, one slow
/// entry could keep a new server from joining.
const SOURCES_DEADLINE: Duration = Duration::from_secs(5);

/// Explains why this agent cannot join, if its node id or name was recently rejected. Returns
/// `None` once the agent has joined other members.
pub fn refusal(gossip: &Gossip) -> Option<Readiness> {
    if !gossip.is_alone() {
        return None;
    }
    // After a move, others refuse this agent's id only until they find its old address dead.
    let was_move = |seen: &SeenConflict| {
        seen.conflict.kind == ConflictKind::NodeId
            && seen.conflict.refused_by == Some(RefusedBy::Third)
            && !is_still_retrying(seen, Instant::now())
    };
    latest(gossip, FRESH, |seen| {
        seen.conflict.refused_by.is_some() && !was_move(seen)
    })
}

/// Describes the agents whose join was recently refused because of their node id, name or
/// datacenter. Each is listed once, most recent first, with advice for the operator.
pub fn refused_agents(gossip: &Gossip) -> Vec<Readiness> {
    let conflicts = gossip.conflicts();
    let seen = Arc::clone(&conflicts.borrow());
    let mut reported = BTreeSet::new();
    let fresh = seen
        .iter()
        .filter(|seen| {
            is_identity_conflict(&seen.conflict) && is_still_retrying(seen, Instant::now())
        })
        .filter(|seen| !has_moved(gossip, &seen.conflict))
        .filter(|seen| reported.insert(seen.conflict.theirs.addr));
    fresh.map(|seen| describe(&seen.conflict)).collect()
}

/// The agents that were refused for `kind` within `period`, even if they have stopped since.
pub fn kept_out(gossip: &Gossip, kind: ConflictKind, period: Duration) -> BTreeSet<String> {
    let conflicts = Arc::clone(&gossip.conflicts().borrow());
    let roster = gossip.roster();
    let is_in = |addr| {
        let mut members = roster.iter();
        members
            .any(|member| member.status == MemberStatus::Alive && member.info.gossip_addr == addr)
    };
    conflicts
        .iter()
        .filter(|seen| seen.conflict.kind == kind && seen.last_seen.elapsed() < period)
        .filter(|seen| !has_moved(gossip, &seen.conflict) && !is_in(seen.conflict.theirs.addr))
        .map(|seen| other_end(&seen.conflict.theirs))
        .collect()
}

/// The addresses of the members that were refused as duplicates, and turned out to have moved.
pub fn moved(gossip: &Gossip) -> Vec<String> {
    let seen = Arc::clone(&gossip.conflicts().borrow());
    let moved = seen.iter().filter(|seen| has_moved(gossip, &seen.conflict));
    moved
        .map(|seen| seen.conflict.theirs.addr.to_string())
        .collect()
}

/// A member at a new address is refused until its old address is found dead, and admitted then.
fn has_moved(gossip: &Gossip, conflict: &Conflict) -> bool {
    let theirs = &conflict.theirs;
    let is_admitted = |name: &quorate_base::types::NodeName| {
        let members = gossip.named(name.as_str());
        (members.iter()).any(|member| {
            Some(member.info.node_id) == theirs.node_id && member.info.gossip_addr == theirs.addr
        })
    };
    conflict.kind == ConflictKind::NodeId
        && !conflict.own
        && conflict.refused_by.is_none()
        && theirs.name.as_ref().is_some_and(is_admitted)
}

const fn is_identity_conflict(conflict: &Conflict) -> bool {
    use ConflictKind::{Datacenter, NodeId, NodeName};
    matches!(conflict.kind, NodeId | NodeName | Datacenter)
}

/// Returns whether an agent whose join was refused is probably still running. A running agent keeps
/// retrying the join. If its next attempt is overdue, it is assumed to have stopped.
fn is_still_retrying(seen: &SeenConflict, now: Instant) -> bool {
    let gaps = u32::try_from(seen.count.saturating_sub(1)).unwrap_or(u32::MAX);
    let time = seen.last_seen.saturating_duration_since(seen.first_seen);
    let gap = time.checked_div(gaps).unwrap_or_default();
    let expiry = REFUSED_AGENT_TTL.saturating_add(gap.saturating_mul(2));
    now.saturating_duration_since(seen.last_seen) < expiry.min(REFUSED_AGENT_TTL_MAX)
}

/// Describes a conflict between two agents, such as a duplicate name, and tells the operator how to
/// fix it. Either of the two may be the agent that was refused.
fn describe(conflict: &Conflict) -> Readiness {
    let what = match conflict.kind {
        ConflictKind::NodeId => "node id",
        ConflictKind::NodeName => "name",
        _ => "datacenter",
    };
    // If this agent is the one that was refused, do not advise stopping the other agent. The other
    // agent may be the legitimate member.
    let who = match conflict.refused_by {
        None => format!("the agent at {}", conflict.theirs.addr),
        Some(_) => "one of the two".to_owned(),
    };
    Readiness {
        reason: conflict.kind.reason(),
        line: format!("{conflict}; stop {who} or give it another {what}"),
        missing: vec![other_end(&conflict.theirs)],
    }
}

/// Returns a recent conflict, such as a duplicate node name, to explain why this agent has not been
/// able to join `cluster`. Returns `None` if gossip already lists a member of `cluster`.
pub fn absence(gossip: &Gossip, cluster: ClusterId) -> Option<Readiness> {
    let members = gossip.roster();
    let is_of_it = |member: &Member| member.info.cluster == Some(cluster);
    let refused = latest(gossip, FRESH, |seen| is_identity_conflict(&seen.conflict));
    if members.iter().any(is_of_it) {
        return None;
    }
    refused
}

/// Reports that this agent cannot choose a cluster to join, because it has met members of two
/// different clusters.
pub fn ambiguity(gossip: &Gossip) -> Option<Readiness> {
    if !gossip.counters().is_torn {
        return None;
    }
    // An unexpected datagram is a conflict too, but does not tell its cluster.
    latest(gossip, Duration::MAX, |seen| {
        seen.conflict.kind == ConflictKind::AmbiguousCluster && seen.conflict.is_named()
    })
}

/// Waits until this agent has made one join attempt through every source: `retry_join`,
/// `start_join` and the addresses saved by its previous run. Gives up after `SOURCES_DEADLINE`.
pub async fn sources_tried(mut evidence: watch::Receiver<Evidence>) {
    let heard = evidence.wait_for(|evidence| evidence.is_first_round_over);
    let _done_or_timed_out = tokio::time::timeout(SOURCES_DEADLINE, heard).await;
}

/// Allows other agents to add this agent to their cluster. First waits until this agent has tried
/// its own `retry_join` entries, because those entries may point to a different cluster.
pub async fn open(gossip: Gossip, evidence: watch::Receiver<Evidence>) {
    sources_tried(evidence).await;
    gossip.open();
}

/// Describes the latest TLS error, unless it is older than `TLS_FRESH`. Looks at incoming
/// connections if `is_caller` is true, and at outgoing connections otherwise.
pub fn tls(tls: &Tls, members: &Roster, is_caller: bool) -> Option<Readiness> {
    let troubles = tls.troubles(TLS_FRESH);
    let mut troubles = troubles
        .iter()
        .filter(|one| one.is_caller == is_caller && tls.is_mismatch(&one.fault));
    // A client's certificate keeps no server from being ready.
    let last =
        troubles.find(|one| !is_caller || !has_only_clients(one.addr.ip(), members.iter()))?;
    let is_it = |member: &&Member| {
        let server = member.info.server();
        server.is_some_and(|server| server.rpc_addr == last.addr)
    };
    let who = match members.servers().iter().find(is_it) {
        Some(member) => format!("{} ({})", member.info.name, last.addr),
        // For an incoming connection, show only the IP address. The source port is ephemeral.
        None if is_caller => last.addr.ip().to_string(),
        None => last.addr.to_string(),
    };
    Some(Readiness {
        reason: Reason::TlsMismatch,
        line: format!("{who}: {}", last.fault),
        missing: vec![who],
    })
}

/// Whether the members at an address are clients, and there is one.
fn has_only_clients<'a>(ip: IpAddr, members: impl Iterator<Item = &'a Member>) -> bool {
    let mut there = members
        .filter(|member| member.info.gossip_addr.ip() == ip)
        .peekable();
    there.peek().is_some() && there.all(|member| member.info.server().is_none())
}

fn latest(
    gossip: &Gossip,
    within: Duration,
    is_it: impl Fn(&SeenConflict) -> bool,
) -> Option<Readiness> {
    let conflicts = gossip.conflicts();
    let seen = conflicts.borrow();
    let last = seen.iter().find(|seen| is_it(seen))?;
    let readiness = || Readiness {
        reason: last.conflict.kind.reason(),
        line: last.conflict.to_string(),
        missing: vec![other_end(&last.conflict.theirs)],
    };
    (last.last_seen.elapsed() < within).then(readiness)
}

/// Name and address of the other agent, as far as they are known.
fn other_end(party: &PeerIdentity) -> String {
    match &party.name {
        Some(name) => format!("{name} ({})", party.addr),
        None => party.addr.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conflict(refused_by: Option<RefusedBy>) -> Conflict {
        let party = |last: u8, name: &str| PeerIdentity {
            addr: ([192, 0, 2, last], 8301).into(),
            node_id: Some(quorate_base::types::NodeId::new(7)),
            name: name.parse().ok(),
            datacenter: None,
            cluster: None,
            generation: None,
            is_server: false,
        };
        Conflict {
            kind: ConflictKind::NodeId,
            ours: party(2, "s2"),
            theirs: party(9, "s9"),
            own: false,
            refused_by,
        }
    }

    #[test]
    fn only_an_address_without_servers_counts_as_a_client() {
        use quorate_base::types::MemberStatus::Alive;
        use quorate_base::types::Role;
        use quorate_base::types::testing::{member, server};
        let members = [member(1, "c", Alive, Role::Client), server(1, "s", Alive)];
        let ip = members[0].info.gossip_addr.ip();
        let counts = [0, 1, 2].map(|count| has_only_clients(ip, members[..count].iter()));
        assert_eq!(counts, [false, true, false]);
    }

    #[test]
    fn conflict_advice_names_rejected_agent() {
        let reported = describe(&conflict(None));
        let end = "; stop the agent at 192.0.2.9:8301 or give it another node id";
        assert!(reported.line.ends_with(end), "{}", reported.line);
        assert_eq!(reported.missing, ["s9 (192.0.2.9:8301)"]);
        let reported = describe(&conflict(Some(RefusedBy::Third)));
        assert!(
            reported
                .line
                .ends_with("; stop one of the two or give it another node id")
        );
    }

    #[test]
    fn conflict_expires_by_retry_interval() {
        let start = Instant::now();
        // Refused `count` times over `over` seconds; reported until `until` seconds later.
        for (count, over, until) in [(1, 0, 10), (5, 8, 14), (3, 60, 40), (400, 20, 10)] {
            let last_seen = start + Duration::from_secs(over);
            let seen = SeenConflict {
                conflict: conflict(None),
                first_seen: start,
                last_seen,
                count,
            };
            let after =
                |seconds| is_still_retrying(&seen, last_seen + Duration::from_secs(seconds));
            assert!(after(until - 1) && !after(until + 1), "{count} in {over} s");
        }
    }
}
