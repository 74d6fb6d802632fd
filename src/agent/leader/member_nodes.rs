//! Mirrors the gossip member list into the catalog. The leader writes a `serfHealth` check for
//! each member, and a `consul` service for each server.
//!
//! Sessions and DNS rely on `serfHealth` to tell whether a node is alive. Each agent writes the
//! rest of its catalog entry itself.

use std::time::Duration;

use quorate_base::log::{info, warn};
use quorate_base::types::{Check, Health, Member, MemberStatus, NodeId, ServerRole, Service};
use quorate_raft::Raft;
use quorate_state::{Command, Deregistration, NodeInfo, Registration, SERF_HEALTH, State};
use tokio::time::Instant;

/// Name and id of the service that every server has.
pub(super) const CONSUL: &str = "consul";

/// Retry delay after a failed write to the catalog. Meanwhile a new member cannot have a session,
/// and a failed one stays in DNS.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Keeps the catalog in line with the member list while this server leads.
#[derive(Debug, Default)]
pub(crate) struct MemberNodes {
    failed_at: Option<Instant>,
}

impl MemberNodes {
    /// Updates the catalog for each gossip member whose record is missing or outdated. All
    /// registrations go into a single raft write. A failed member becomes critical only if `is_gone`.
    ///
    /// Returns `false` if the same members have to be swept again.
    pub(crate) async fn sweep(
        &mut self,
        raft: &Raft,
        members: &[Member],
        is_gone: impl FnMut(NodeId) -> bool,
    ) -> bool {
        if self.failed_at.is_some_and(|at| at.elapsed() < RETRY_DELAY) {
            return false;
        }
        let missing = missing(members, &raft.state(), is_gone);
        let removals = former_servers(members, &raft.state());
        let registration = (!missing.is_empty()).then_some(Command::Register(missing));
        for command in registration.into_iter().chain(removals) {
            if let Err(error) = raft.write(command.clone()).await {
                warn!(target: "agent.server", %error, "cannot write members to the catalog, will retry");
                self.failed_at = Some(Instant::now());
                return false;
            }
            if let Command::Register(written) = &command {
                written.iter().for_each(log_registration);
            }
        }
        true
    }
}

fn log_registration(registration: &Registration) {
    let member = &registration.node.name;
    let healths = registration.checks.iter().map(|check| check.status);
    match healths.max() {
        Some(Health::Critical) => {
            info!(target: "agent.server", %member, "member failed, marking health critical");
        }
        Some(_) => info!(target: "agent.server", %member, "member joined, marking health alive"),
        None => {}
    }
}

/// The registrations needed to bring the catalog up to date. A failed member that is not in the
/// catalog is not added; members that left are removed elsewhere.
fn missing(
    members: &[Member],
    state: &State,
    mut is_gone: impl FnMut(NodeId) -> bool,
) -> Vec<Registration> {
    members
        .iter()
        .filter_map(|member| {
            let name = member.info.name.as_str();
            let id = member.info.node_id;
            // The entry may be another node's. A verdict on this member must neither end that
            // node's sessions, nor revive it.
            let holder = state.node_id(name);
            if holder.is_some_and(|it| it != id && it != NodeId::default()) {
                return None;
            }
            if state.has_lost_name(&member.info) {
                return None;
            }
            let health = match member.status {
                MemberStatus::Alive | MemberStatus::Leaving => Health::Passing,
                MemberStatus::Failed if holder.is_some() => Health::Critical,
                MemberStatus::Failed | MemberStatus::Left => return None,
            };
            let checks = if state.health(name, SERF_HEALTH) == Some(health) {
                Vec::new()
            } else {
                vec![check(health)]
            };
            let service = member.info.server().map(service);
            let service = service.filter(|service| {
                let known = state.service(name, CONSUL);
                health == Health::Passing && known.as_deref() != Some(service)
            });
            let is_news = service.is_some() || !checks.is_empty();
            (is_news && (health == Health::Passing || is_gone(id))).then(|| Registration {
                node: node(member),
                skip_node_update: true,
                service,
                checks,
            })
        })
        .collect()
}

/// The commands that take the `consul` service from servers that have returned as clients.
fn former_servers(members: &[Member], state: &State) -> Vec<Command> {
    let former = members.iter().filter(|member| {
        let name = member.info.name.as_str();
        member.status == MemberStatus::Alive
            && member.info.server().is_none()
            && state.node_id(name) == Some(member.info.node_id)
            && is_listed_as_server(state, name)
    });
    let removals = former.map(|member| Deregistration {
        node: member.info.name.to_string(),
        service_id: Some(CONSUL.to_owned()),
        check_id: None,
    });
    removals.map(Command::Deregister).collect()
}

/// Whether a leader has given the node the `consul` service. A client may have its own with this id.
pub(super) fn is_listed_as_server(state: &State, name: &str) -> bool {
    let service = state.service(name, CONSUL);
    service.is_some_and(|service| service.meta.contains_key("serf_protocol_current"))
}

fn check(health: Health) -> Check {
    let output = match health {
        Health::Critical => "Agent not live or unreachable",
        Health::Passing | Health::Warning => "Agent alive and reachable",
    };
    Check {
        id: SERF_HEALTH.to_owned(),
        name: "Serf Health Status".to_owned(),
        status: health,
        output: output.to_owned(),
        ..Check::default()
    }
}

/// The `consul` service of a server, with the metadata that Consul's clients read.
fn service(server: &ServerRole) -> Service {
    let meta = [
        ("raft_version", "3"),
        ("serf_protocol_current", "2"),
        ("serf_protocol_min", "1"),
        ("serf_protocol_max", "5"),
        ("version", quorate_base::types::CONSUL_VERSION),
    ];
    Service {
        id: CONSUL.to_owned(),
        name: CONSUL.to_owned(),
        port: server.rpc_addr.port(),
        meta: meta.map(|(a, b)| (a.to_owned(), b.to_owned())).into(),
        ..Service::default()
    }
}

/// Builds a catalog node from gossip data, for a member that has not registered itself yet.
fn node(member: &Member) -> NodeInfo {
    let info = &member.info;
    NodeInfo {
        id: Some(info.node_id),
        name: info.name.clone(),
        address: info.gossip_addr.ip().to_string(),
        datacenter: info.datacenter.to_string(),
        tagged_addresses: std::collections::BTreeMap::new(),
        meta: std::collections::BTreeMap::new(),
        locality: None,
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::types::testing::{member, server};
    use quorate_base::types::{RaftId, Role};

    use super::*;

    #[test]
    fn members_are_registered_and_updated_on_status_change() {
        let at = |status| {
            [
                server(1, "s1", status),
                member(5, "web", status, Role::Client),
            ]
        };
        let mut state = State::default();
        let missing = |members: &[Member], state: &State| missing(members, state, |_| true);
        assert!(
            missing(&at(MemberStatus::Failed), &state).is_empty(),
            "never seen"
        );
        let first = missing(&at(MemberStatus::Alive), &state);
        let services: Vec<bool> = first.iter().map(|one| one.service.is_some()).collect();
        assert_eq!(services, [true, false]);
        state.apply(2, &Command::Register(first));
        assert!(missing(&at(MemberStatus::Alive), &state).is_empty());
        let failed = missing(&at(MemberStatus::Failed), &state);
        assert_eq!(failed.len(), 2);
        state.apply(3, &Command::Register(failed));
        assert_eq!(state.health("WEB", SERF_HEALTH), Some(Health::Critical));
        assert!(missing(&at(MemberStatus::Left), &state).is_empty());
    }

    #[test]
    fn member_changes_only_its_own_entry_and_fails_only_if_it_is_gone() {
        let web = |n, status| [member(n, "web", status, Role::Client)];
        let mut state = State::default();
        let first = missing(&web(5, MemberStatus::Alive), &state, |_| false);
        state.apply(2, &Command::Register(first));
        for (n, is_gone, expected) in [(5, true, 1), (5, false, 0), (6, true, 0)] {
            let found = missing(&web(n, MemberStatus::Failed), &state, |_| is_gone);
            assert_eq!(found.len(), expected, "{n} {is_gone}");
        }
        let failed = missing(&web(5, MemberStatus::Failed), &state, |_| true);
        state.apply(3, &Command::Register(failed));
        let revived = missing(&web(6, MemberStatus::Alive), &state, |_| false);
        assert!(revived.is_empty());
    }

    #[tokio::test]
    async fn server_that_returns_as_a_client_loses_the_consul_service() {
        use quorate_raft::testing::{Cluster, leader};
        let nodes = Cluster::in_memory().bootstrap(&[RaftId::new(1)]).await;
        let (raft, mut sweeper) = (leader(&nodes).await, MemberNodes::default());
        let client = |n, status| member(n, "s1", status, Role::Client);
        for (member, is_listed) in [
            (server(1, "s1", MemberStatus::Alive), true),
            (client(2, MemberStatus::Alive), true),
            (client(1, MemberStatus::Left), true),
            (client(1, MemberStatus::Alive), false),
        ] {
            assert!(sweeper.sweep(&raft, &[member], |_| false).await);
            assert_eq!(raft.state().service("s1", CONSUL).is_some(), is_listed);
        }
    }
}
