//! Collects the facts that determine whether the agent is ready, and if not, why.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_autojoin::why::{Facts, ProbedServer, Readiness, Refused, Source, Voter};
use quorate_base::types::{Member, MemberStatus, NodeId, Reason};
use quorate_cluster::Cluster;
use quorate_cluster::membership::conflicts;
use quorate_config::Config;
use quorate_formation::FormationStatus;
use quorate_gossip::members::{alive_servers, other_servers};
use quorate_pki::HasSecret as _;
use quorate_raft::{Raft, Status};
use tokio::time::Instant;

use super::ReadinessLoop;
use super::peers::{leader_unreached, port_unreached};
use crate::subjects::Statuses;

/// How long this agent keeps reporting that another agent used the wrong gossip key. A joining
/// agent retries within 30 s by default, so the report stays up while the problem persists.
const KEY_MISMATCH_TTL: Duration = Duration::from_secs(40);

/// Collects the facts that determine whether the agent is ready. It remembers some earlier values,
/// such as error counts, to detect when they change.
#[derive(Debug, Default)]
pub(super) struct Gatherer {
    /// This server counts as caught up once it has applied this log index. The value is the commit
    /// index from when the server first saw the current leader.
    catch_up_index: Option<u64>,
    key_mismatches: u64,
    key_mismatch_at: Option<Instant>,
}

impl Gatherer {
    pub(super) fn facts(&mut self, observed: &ReadinessLoop, now: &Statuses) -> Facts {
        let own = observed.cluster.gossip.own();
        let roster = observed.cluster.gossip.roster();
        let members = Arc::clone(roster.servers());
        let is_alone = roster.is_alone(own.node_id);
        let status = observed.cluster.raft().map(Raft::status);
        let is_led = status
            .as_ref()
            .is_some_and(|status| status.leader.is_some());
        let servers: Vec<_> = other_servers(&members, own.node_id)
            .map(|member| member.info.name.to_string())
            .collect();
        let is_registered = *observed.registered.borrow();
        let troubles = observed.tls.troubles(Duration::MAX);
        let mut facts = Facts {
            name: own.name.to_string(),
            rpc_addr: own.server().map(|role| role.rpc_addr),
            is_server: status.is_some(),
            leaving: observed.why.leaving.borrow().clone(),
            removed: observed.why.removed.borrow().clone(),
            cluster: observed.cluster.membership.cluster(),
            is_alone,
            is_led,
            is_current: self.is_current(status.as_ref(), is_registered),
            refusal: conflicts::refusal(&observed.cluster.gossip),
            ambiguity: conflicts::ambiguity(&observed.cluster.gossip),
            strangers: conflicts::refused_agents(&observed.cluster.gossip),
            lacking: lacking(&observed.config, servers.len()),
            tls_called: conflicts::tls(&observed.tls, &roster, false),
            tls_caller: conflicts::tls(&observed.tls, &roster, true),
            is_called_with_another_key: self.is_called_with_another_key(
                observed.cluster.gossip.counters().turned_key,
                is_alone,
            ),
            founding: now.formation.bootstrap.clone(),
            voters: status
                .as_ref()
                .map_or_default(|status| voters(status, &members)),
            not_calling: observed
                .cluster
                .peers
                .table(|table, now| table.not_calling(now).into_iter().collect()),
            cut_off: if is_led {
                None
            } else {
                cut_off(&observed.cluster)
            },
            leader_unreached: observed
                .cluster
                .peers
                .table(|table, now| table.unreachable_leader(now).map(leader_unreached)),
            servers,
            gone: gone(&members),
            told: observed.cluster.peers.reason().borrow().clone(),
            sources: sources(&observed.cluster, &now.formation),
            server_ports: server_ports(&observed.cluster, &members, own.node_id),
            reported: observed.why.reported.borrow().clone(),
            has_secret_file: observed.tls.secret().is_some(),
            has_wrong_dates: troubles
                .first()
                .is_some_and(|last| last.fault.is_about_dates()),
            lacks_credentials: !now.credentials.enrols
                && observed.cluster.gossip.keys().is_none()
                && observed.tls.has_no_ca(),
            servers_are_blank: alive_servers(&members)
                .all(|(server, _)| server.info.cluster.is_none()),
            disk_error: now.formation.disk_error.clone(),
            writes_keep_failing: observed.cluster.peers.write_timeouts() > 1,
            foreign: foreign(&observed.cluster, &now.formation),
            warnings: observed.why.warnings.now(),
            ..Facts::default()
        };
        for entry in &now.formation.sources {
            facts.lookups.insert(entry.now().name, entry.notes.clone());
            facts.timed_out.extend(&entry.last_join.timed_out);
        }
        if let Some((raft, status)) = observed.cluster.raft().zip(status) {
            super::server::add_facts(
                &mut facts,
                &observed.cluster,
                &now.recovery,
                &*observed.host,
                raft,
                &status,
            );
        }
        facts
    }

    /// Returns whether this agent is up to date. Every agent must be registered in the catalog. A
    /// server must also have caught up with the raft log.
    fn is_current(&mut self, status: Option<&Status>, is_registered: bool) -> bool {
        let is_caught_up = status.is_none_or(|status| self.is_caught_up(status));
        is_caught_up && is_registered
    }

    /// Returns whether this server has caught up with the raft log. The target is the commit index
    /// from when the server first saw a leader. The target stays fixed, because a busy cluster
    /// always has entries in flight.
    fn is_caught_up(&mut self, status: &Status) -> bool {
        if status.leader.is_none() {
            self.catch_up_index = None;
            return false;
        }
        let catch_up_index = *self
            .catch_up_index
            .get_or_insert_with(|| status.commit.unwrap_or(0));
        status
            .applied
            .is_some_and(|applied| applied >= catch_up_index)
    }

    /// Returns whether this agent recently refused another agent for using the wrong gossip key.
    /// `total` is gossip's running count of such refusals. Those from before it last had peers
    /// are not why it is alone, for example the ones from before it enrolled.
    fn is_called_with_another_key(&mut self, total: u64, is_alone: bool) -> bool {
        if total > self.key_mismatches {
            self.key_mismatches = total;
            self.key_mismatch_at = Some(Instant::now());
        }
        if !is_alone {
            self.key_mismatch_at = None;
        }
        self.key_mismatch_at
            .is_some_and(|at| at.elapsed() < KEY_MISMATCH_TTL)
    }
}

fn server_ports(
    cluster: &Cluster,
    members: &[Member],
    own: NodeId,
) -> BTreeMap<String, ProbedServer> {
    let ports = other_servers(members, own).filter_map(|member| {
        let role = member.info.server()?;
        let peers = &cluster.peers;
        let error = peers.table(|table, _| table.failure(role.raft_id));
        let addr = role.rpc_addr;
        Some((member.info.name.to_string(), ProbedServer { addr, error }))
    });
    ports.collect()
}

/// The join addresses of other programs. An agent that was stopping looks the same, so members are
/// left out.
fn foreign(cluster: &Cluster, formation: &FormationStatus) -> Vec<SocketAddr> {
    let members = cluster.gossip.roster();
    let statuses = &formation.sources;
    let all = statuses.iter().flat_map(|status| &status.last_join.foreign);
    let is_member = |addr| members.iter().any(|member| member.info.gossip_addr == addr);
    all.copied().filter(|addr| !is_member(*addr)).collect()
}

/// Detects that the cluster has a leader which cannot connect to this server. Returns a status
/// message for the operator in that case, and `None` otherwise.
fn cut_off(cluster: &Cluster) -> Option<Readiness> {
    let peers = &cluster.peers;
    let leaders = peers.table(|table, now| table.unheard_leaders(now));
    leaders.first()?;
    let own = cluster.gossip.own().server()?.rpc_addr;
    Some(port_unreached(own, &leaders))
}

/// Returns how many more servers are needed to reach `bootstrap_expect`. `others` is the number of
/// servers present, not counting this server.
fn lacking(config: &Config, others: usize) -> usize {
    let expect = config.bootstrap_expect.unwrap_or(0);
    let expect = usize::try_from(expect).unwrap_or(usize::MAX);
    expect.saturating_sub(others.saturating_add(1))
}

/// Returns the name and last known state of each server that is not alive in gossip.
fn gone(members: &[Member]) -> Vec<(String, String)> {
    let gone = members.iter().filter(|m| m.status != MemberStatus::Alive);
    let described = gone.filter_map(|member| {
        let addr = member.info.server()?.rpc_addr;
        let state = format!("{addr}, {}", member.status.as_str());
        Some((member.info.name.to_string(), state))
    });
    let mut gone: Vec<(String, String)> = described.collect();
    gone.sort();
    gone
}

/// Returns each voter's name and whether gossip considers it alive.
fn voters(status: &Status, members: &[Member]) -> Vec<Voter> {
    let is_alive = |id| alive_servers(members).any(|(_, server)| server.raft_id == id);
    let mut voters: Vec<Voter> = status
        .voters()
        .map(|voter| Voter {
            name: voter.peer.name.clone(),
            ip: voter.peer.rpc_addr.ip(),
            is_alive: is_alive(voter.id),
        })
        .collect();
    voters.sort();
    voters
}

/// The join sources, without the refusals that are no mistakes: by an agent that has moved, and by a
/// client that has no gossip key yet because it waits to enrol.
fn sources(cluster: &Cluster, formation: &FormationStatus) -> Vec<Source> {
    let moved = conflicts::moved(&cluster.gossip);
    let is_new = cluster.membership.cluster().is_none();
    let new_server = if is_new { cluster.local() } else { None };
    let is_mistake = |refusal: &Refused| match (refusal.reason, new_server) {
        (Reason::NodeIdConflict, _) => !moved.contains(&refusal.address),
        (Reason::KeyMismatch, Some(server)) => {
            let addr = refusal.address.parse::<SocketAddr>();
            !addr.is_ok_and(|addr| server.issuer().joiners.is_awaited_by(addr.ip()))
        }
        _ => true,
    };
    let mut sources = formation.shown_sources();
    for source in &mut sources {
        source.refused.retain(is_mistake);
    }
    sources
}

#[cfg(test)]
mod tests {
    use quorate_base::types::RaftId;
    use quorate_raft::{Peer, ServerState};

    use super::*;

    fn status(is_led: bool, commit: u64, applied: u64) -> Status {
        let peer = Peer {
            node_id: NodeId::new(2),
            name: "s2".to_owned(),
            rpc_addr: ([192, 0, 2, 2], 8300).into(),
        };
        Status {
            id: RaftId::new(1),
            state: ServerState::Follower,
            term: 1,
            leader: is_led.then(|| (RaftId::new(2), peer)),
            last_log: Some((commit, 1)),
            commit: Some(commit),
            applied: Some(applied),
            snapshot: None,
            peers: Vec::new(),
            membership_index: None,
            is_membership_settled: true,
            last_contact: None,
            failure: None,
        }
    }

    #[test]
    fn caught_up_after_applying_commit_index_of_new_leader() {
        let mut gatherer = Gatherer::default();
        for (is_led, commit, applied, is_current) in [
            (false, 10, 10, false),
            (true, 10, 9, false),
            // Later entries do not count.
            (true, 20, 10, true),
            (true, 30, 20, true),
            (false, 30, 30, false),
            // Another leader.
            (true, 40, 30, false),
            (true, 40, 40, true),
        ] {
            let status = status(is_led, commit, applied);
            assert_eq!(gatherer.is_caught_up(&status), is_current, "{status:?}");
        }
    }

    #[test]
    fn unregistered_agent_is_not_current() {
        let mut gatherer = Gatherer::default();
        let behind = status(true, 10, 9);
        let caught_up = status(true, 10, 10);
        for (status, is_registered, is_current) in [
            (None, false, false),
            (None, true, true),
            (Some(&behind), true, false),
            (Some(&caught_up), false, false),
            (Some(&caught_up), true, true),
        ] {
            assert_eq!(gatherer.is_current(status, is_registered), is_current);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn key_mismatch_expires_after_last_contact() {
        let mut gatherer = Gatherer::default();
        assert!(!gatherer.is_called_with_another_key(0, true));
        assert!(gatherer.is_called_with_another_key(1, true));
        tokio::time::advance(KEY_MISMATCH_TTL.saturating_sub(Duration::from_secs(1))).await;
        assert!(gatherer.is_called_with_another_key(2, true));
        tokio::time::advance(KEY_MISMATCH_TTL.saturating_sub(Duration::from_secs(1))).await;
        assert!(gatherer.is_called_with_another_key(2, true));
        tokio::time::advance(Duration::from_secs(1)).await;
        assert!(!gatherer.is_called_with_another_key(2, true));
    }

    #[test]
    fn key_mismatch_is_forgotten_once_the_agent_has_peers() {
        let mut gatherer = Gatherer::default();
        assert!(gatherer.is_called_with_another_key(1, true));
        assert!(!gatherer.is_called_with_another_key(1, false));
        assert!(!gatherer.is_called_with_another_key(1, true));
        assert!(gatherer.is_called_with_another_key(2, true));
    }
}
