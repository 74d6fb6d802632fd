//! The cluster version, which decides what the leader may write and which servers it adds (ADR 57).
//!
//! Every server applies every log entry, and cannot continue past a command that it does not know.
//! So the leader writes only commands of the cluster version or earlier, and adds no older server.
//! Once all servers announce a later version, the leader records that version in the log. It waits
//! while there are fewer than `bootstrap_expect`, because an old server may be about to return.
//!
//! Releases before 0.6 cannot read that record. Until the last of them is upgraded, the version is
//! inferred from what the servers announce and from what the state already holds.

use quorate_api::NodeError;
use quorate_base::types::{Announcement, ErrorKind, Member, MemberStatus, NodeName, RaftId};
use quorate_gossip::Gossip;
use quorate_gossip::members::{expected, has_raft_id};
use quorate_raft::{PeerStatus, Raft};
use quorate_state::codec::Section;
use quorate_state::releases::command_since;
use quorate_state::{Command, NodeInfo, State, TxnOp, Version};

use super::upgrade::{V0_1, V0_2, V0_3, V0_4, V0_5, V0_6, announced, runs};

/// The version of this server's cluster.
pub fn cluster_version(raft: &Raft, gossip: &Gossip) -> Version {
    let recorded = raft.shared_state().recorded_version();
    recorded.unwrap_or_else(|| Versions::observe(raft, gossip).cluster)
}

/// Checks that every agent that will see a command can read it.
///
/// # Errors
/// `TooOld`, with the agents that have to be upgraded first.
pub(crate) fn check(command: &Command, raft: &Raft, gossip: &Gossip) -> Result<(), NodeError> {
    let mut needed = command_since(command);
    if has_new_kind_of_name(command) {
        needed = needed.max(V0_3);
        check_members(V0_3, &gossip.members())?;
    }
    if needed <= cluster_version(raft, gossip) {
        return Ok(());
    }
    Err(Versions::observe(raft, gossip).refusal(needed))
}

/// The versions of a cluster and of the servers in its raft configuration.
#[derive(Debug)]
pub struct Versions {
    cluster: Version,
    recorded: Option<Version>,
    servers: Vec<Server>,
    /// Whether there are at least `bootstrap_expect` servers.
    is_complete: bool,
    /// Whether the state has reached the entry of this configuration, and so every earlier record.
    is_applied: bool,
}

#[derive(Debug)]
struct Server {
    name: String,
    /// A failed server keeps the version that it last announced, because it may come back and read
    /// the log. `None` if gossip does not know the server, as after a restart of all others.
    version: Option<Version>,
}

impl Versions {
    pub fn observe(raft: &Raft, gossip: &Gossip) -> Self {
        let status = raft.status();
        Self {
            is_applied: status.applied >= status.membership_index,
            ..Self::new(&gossip.servers(), &status.peers, &raft.shared_state())
        }
    }

    fn new(members: &[Member], peers: &[PeerStatus], state: &State) -> Self {
        let server = |entry: &PeerStatus| Server {
            name: entry.peer.name.clone(),
            version: last_announcement(members, entry.id).map(announced),
        };
        let servers: Vec<Server> = peers.iter().map(server).collect();
        let recorded = state.recorded_version();
        let is_complete = servers.len() >= expected(members).unwrap_or(0);
        // A missing server may run the last release that records no version.
        let common = if is_complete {
            lowest(&servers)
        } else {
            lowest(&servers).min(V0_5)
        };
        let inferred = || common.max(state_since(state));
        Self {
            cluster: recorded.unwrap_or_else(inferred),
            recorded,
            servers,
            is_complete,
            is_applied: true,
        }
    }

    /// The version that the leader should record now, if any.
    pub fn to_record(&self) -> Option<Version> {
        let lowest = lowest(&self.servers);
        (self.is_complete && lowest >= V0_6 && Some(lowest) > self.recorded).then_some(lowest)
    }

    /// The version that a new server needs. It is above the cluster version if all known servers
    /// are, because the log may then have newer entries than this server has applied. An incomplete
    /// configuration adds no such entries.
    pub fn required(&self) -> Version {
        let known = self.servers.iter().filter_map(|server| server.version);
        let mut oldest = known.min().unwrap_or(V0_1);
        if !self.is_complete && self.is_applied {
            oldest = oldest.min(V0_5);
        }
        oldest.max(self.cluster)
    }

    /// The error for a command that needs a higher cluster version.
    fn refusal(&self, needed: Version) -> NodeError {
        let describe = |server: &Server| match server.version {
            Some(version) => (version < needed).then(|| server.name.clone()),
            None => Some(format!(
                "{} (or start it: its version is unknown)",
                server.name
            )),
        };
        let names: Vec<String> = self.servers.iter().filter_map(describe).collect();
        if names.is_empty() && !self.is_complete {
            return NodeError::of_kind(
                ErrorKind::TooOld,
                "; start the missing servers first, or lower `bootstrap_expect`",
            );
        }
        if names.is_empty() {
            return NodeError::of_kind(
                ErrorKind::TooOld,
                "; all servers have just been upgraded, so try again",
            );
        }
        upgrade_first(&names)
    }
}

/// The version that all of these servers certainly run.
fn lowest(servers: &[Server]) -> Version {
    let versions = servers.iter().map(|server| server.version.unwrap_or(V0_1));
    versions.min().unwrap_or(V0_1)
}

/// Checks that all members, clients too, run at least `version`.
fn check_members(version: Version, members: &[Member]) -> Result<(), NodeError> {
    let older: Vec<String> = members
        .iter()
        .filter(|member| member.status != MemberStatus::Left && !runs(version, &member.says))
        .map(|member| member.says.name.to_string())
        .collect();
    if older.is_empty() {
        return Ok(());
    }
    Err(upgrade_first(&older))
}

fn upgrade_first(names: &[String]) -> NodeError {
    NodeError::of_kind(
        ErrorKind::TooOld,
        &format!("; upgrade {} first", names.join(", ")),
    )
}

/// Whether a command has a node name with a space or a slash. Version 0.2 cannot decode such a name,
/// not even on a client that lists the nodes.
fn has_new_kind_of_name(command: &Command) -> bool {
    let is_new = |node: &NodeInfo| node.name.as_str().parse::<NodeName>().is_err();
    match command {
        Command::Register(all) => all.iter().any(|registration| is_new(&registration.node)),
        Command::Txn(ops) => ops
            .iter()
            .any(|op| matches!(op, TxnOp::Node { node, .. } if is_new(node))),
        _ => false,
    }
}

/// The first version that can hold this state. Later releases record their version, so this table
/// does not grow.
fn state_since(state: &State) -> Version {
    use Section::{AclSource, Acls, Enrolment, GivenCas, Granted, Prepared, Sessions};
    let uses = |sections: &[Section]| sections.iter().any(|section| section.is_used(state));
    if uses(&[Section::AclLineage, Section::Limits, Section::EnrolledIds]) {
        V0_5
    } else if uses(&[AclSource, GivenCas, Granted]) {
        V0_4
    } else if uses(&[Acls, Enrolment, Prepared]) {
        V0_3
    } else if uses(&[Sessions]) || state.has_services_or_checks() {
        // The section `Catalog` proves nothing: it also indexes the nodes that 0.1 has registered.
        V0_2
    } else {
        V0_1
    }
}

/// The latest gossiped metadata, such as the version, of the server with this raft id.
fn last_announcement(members: &[Member], id: RaftId) -> Option<&Announcement> {
    members
        .iter()
        .filter(|member| has_raft_id(member, id))
        .map(|member| &*member.says)
        .max_by_key(|says| (says.generation, says.version))
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;

    use quorate_base::types::testing::server;
    use quorate_raft::Peer;
    use quorate_state::testing::{after, on_node, service};

    use super::*;

    /// A server that runs this version.
    pub(crate) fn running(number: u8, build: &str, status: MemberStatus) -> Member {
        let mut member = server(number, &format!("s{number}"), status);
        Arc::make_mut(&mut member.says).build = build.to_owned();
        member
    }

    fn peer(number: u8) -> PeerStatus {
        let member = server(number, &format!("s{number}"), MemberStatus::Alive);
        let role = member.says.server().unwrap();
        PeerStatus {
            id: role.raft_id,
            peer: Peer {
                node_id: member.says.node_id,
                name: member.says.name.to_string(),
                rpc_addr: role.rpc_addr,
            },
            is_voter: true,
            matched: None,
            last_answer: None,
        }
    }

    /// Three raft peers, of which gossip knows the first ones, with these builds.
    fn versions(builds: &[&str], log: &[Command]) -> Versions {
        let member = |(number, build): (u8, &&str)| running(number, build, MemberStatus::Alive);
        let members: Vec<Member> = (1..).zip(builds).map(member).collect();
        Versions::new(&members, &[peer(1), peer(2), peer(3)], &after(log))
    }

    #[test]
    fn version_is_recorded_once_every_server_is_known_to_run_it() {
        let recorded = [Command::RaiseVersion(V0_6)];
        assert_eq!(
            versions(&["0.6.0", "0.6.0", "0.5.0"], &[]).to_record(),
            None
        );
        assert_eq!(versions(&["0.6.0", "0.6.0"], &[]).to_record(), None);
        assert_eq!(
            versions(&["0.6.0", "0.10.1", "1.0.0-rc1"], &[]).to_record(),
            Some(V0_6)
        );
        assert_eq!(versions(&["0.6.0"; 3], &recorded).to_record(), None);

        let upgraded = versions(&["0.7.0"; 3], &recorded);
        assert_eq!(upgraded.to_record(), Some(Version::new(0, 7)));
        assert_eq!(upgraded.required(), Version::new(0, 7));
        assert_eq!(upgraded.cluster, V0_6);
    }

    #[test]
    fn last_old_server_can_be_replaced_with_the_old_version() {
        let members = [1, 2].map(|number| running(number, "0.7.0", MemberStatus::Alive));
        for (log, old) in [(&[Command::RaiseVersion(V0_6)][..], V0_6), (&[], V0_5)] {
            let two_of_three = Versions::new(&members, &[peer(1), peer(2)], &after(log));
            assert_eq!(two_of_three.to_record(), None);
            assert_eq!(two_of_three.required(), old);
            assert_eq!(two_of_three.cluster, old);
            let refusal = two_of_three.refusal(Version::new(0, 7)).to_string();
            assert!(refusal.contains("bootstrap_expect"), "{refusal}");
            let lagging = Versions {
                is_applied: false,
                ..two_of_three
            };
            assert_eq!(lagging.required(), Version::new(0, 7));
        }
    }

    #[test]
    fn recorded_version_holds_whatever_servers_announce() {
        let found = versions(&["0.6.0", "0.4.0"], &[Command::RaiseVersion(V0_6)]);
        assert_eq!(found.cluster, V0_6);
        assert_eq!(found.required(), V0_6);
    }

    #[test]
    fn cluster_without_a_record_has_the_version_of_its_oldest_server() {
        let found = versions(&["0.6.0", "0.5.0", "0.6.0", "0.4.0"], &[]);
        assert_eq!(found.cluster, V0_5, "the fourth server is no raft peer");
        assert_eq!(found.required(), V0_5);
        for build in ["0.1.0", "0.1.9-dev+a1", "unknown", ""] {
            let members = [
                running(1, "0.6.0", MemberStatus::Alive),
                running(2, build, MemberStatus::Failed),
            ];
            let found = Versions::new(&members, &[peer(1), peer(2)], &State::default());
            assert_eq!(found.cluster, V0_1);
            assert!(
                found
                    .refusal(V0_2)
                    .to_string()
                    .ends_with("upgrade s2 first")
            );
        }
    }

    #[test]
    fn nodes_alone_need_no_later_version() {
        let log = [on_node("a", None, Vec::new())];
        assert_eq!(versions(&["0.6.0", "0.1.0"], &log).cluster, V0_1);
    }

    #[test]
    fn unknown_server_is_as_new_as_the_state_requires() {
        let found = versions(&["0.6.0", "0.5.0"], &[]);
        assert_eq!(found.cluster, V0_1);
        assert_eq!(found.required(), V0_5);
        assert!(
            found
                .refusal(V0_2)
                .to_string()
                .contains("upgrade s3 (or start it")
        );
        let log = [on_node("a", service("web", "web"), Vec::new())];
        assert_eq!(versions(&["0.6.0", "0.5.0"], &log).cluster, V0_2);
    }

    #[test]
    fn node_name_with_a_space_waits_for_every_member() {
        let register = |name| {
            let json = serde_json::json!({"Register": [{
                "node": {"name": name, "address": "", "datacenter": "", "tagged_addresses": {}, "meta": {}},
                "skip_node_update": false,
                "checks": [],
            }]});
            serde_json::from_value(json).unwrap()
        };
        let new = running(1, "0.3.0", MemberStatus::Alive);
        let members = [new, running(2, "0.2.0", MemberStatus::Alive)];
        assert!(!has_new_kind_of_name(&register("db")));
        assert!(has_new_kind_of_name(&register("my db")));
        check_members(V0_3, &members[..1]).unwrap();
        let refused = check_members(V0_3, &members).unwrap_err();
        assert!(refused.to_string().ends_with("upgrade s2 first"));
    }
}
