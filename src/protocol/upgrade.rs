//! Version checks for rolling upgrades, when some servers may not understand new commands yet.
//!
//! Each command and each query has a minimum version. Every server in the raft configuration
//! applies every log entry, and cannot continue past a command that it does not know. So the leader
//! writes a command only if all servers are new enough for it.
//!
//! Servers announce their version by gossip. A failed server is judged by the version that it last
//! announced, because it will come back and read the log. Gossip may not know a server at all, for
//! example if it was down while the others restarted. Such a server is judged by the state: if the
//! state holds a session, then every server must be able to read sessions already.

use std::net::SocketAddr;

use super::Request;
use crate::api::Replication;
use crate::api::enrolment::Operation;
use crate::gossip::members::{alive_servers, has_raft_id};
use crate::http::NodeError;
use crate::raft::PeerStatus;
use crate::state::acl::Change;
use crate::state::codec::Section;
use crate::state::enrolment;
use crate::state::{
    Answer, CatalogNode, Command, LockedEntry, NodeInfo, Query, RestoreStep, State, TxnOp,
};
use crate::types::{Announcement, ErrorKind, Member, MemberStatus, NodeName, RaftId};

/// A major and a minor version.
pub(crate) type Version = (u64, u64);

/// Keys, nodes and autopilot.
const V0_1: Version = (0, 1);
/// Adds services, checks, sessions, transactions, coordinates, events and backups.
pub(crate) const V0_2: Version = (0, 2);
/// Adds reads that the server filters, and ACLs.
pub(crate) const V0_3: Version = (0, 3);
/// Adds requests between datacenters, and what enrolment grants.
pub(crate) const V0_4: Version = (0, 4);
/// Adds passes for enrolled nodes, gossip keys for clients, and replication of differences.
pub(crate) const V0_5: Version = (0, 5);

/// The first version that understands a request. What it carries may need a later one.
pub(crate) fn request_since(request: &Request) -> Version {
    if let Request::Enrolment(Operation::CreateGrantingToken { .. }) = request {
        return V0_4;
    }
    match request {
        Request::Select(it)
            if matches!(it.selection.plain_query(), Some(Query::EventsNamed(_))) =>
        {
            V0_5
        }
        Request::AskPrimary(_)
        | Request::Limits(_)
        | Request::Backups
        | Request::BackupView
        | Request::Write(Command::SetLimits(_))
        | Request::Replication(Replication::Setting)
        | Request::Enrolment(
            Operation::GettingKeys(_)
            | Operation::Status
            | Operation::Stage
            | Operation::Digests
            | Operation::Verify { .. }
            | Operation::Relay(_)
            | Operation::ForgetGone
            | Operation::FreeName(_),
        ) => V0_5,
        Request::Raft(_)
        | Request::Founding(_)
        | Request::Write(_)
        | Request::Read(_)
        | Request::Leader
        | Request::Peers
        | Request::RaftConfiguration { .. }
        | Request::RemovePeer(_)
        | Request::TransferLeader(_)
        | Request::RemoveServer { .. }
        | Request::Removal(_)
        | Request::Why
        | Request::Autopilot => V0_1,
        Request::RenewSession(_) | Request::SaveSnapshot(_) | Request::SnapshotChunk(_) => V0_2,
        Request::From(_)
        | Request::Select(_)
        | Request::Chunk { .. }
        | Request::Resolve(_)
        | Request::Acl(_)
        | Request::Enrolment(_)
        | Request::Predecessors => V0_3,
        Request::PullAcls(_)
        | Request::Replication(_)
        | Request::Time
        | Request::GossipKeys
        | Request::To(_)
        | Request::Wan(_) => V0_4,
    }
}

/// The first version that can apply a command.
const fn command_since(command: &Command) -> Version {
    match command {
        Command::Acl(change) if matches!(*change.0, Change::DeleteLocalMethod(_)) => V0_5,
        Command::Acl(change) if matches!(*change.0, Change::Replicate(_)) => V0_4,
        Command::Acl(change) if matches!(*change.0, Change::SetPrimary(_)) => V0_5,
        Command::Enrolment(it) if matches!(*it.change, enrolment::Change::ReplaceWithId(..)) => {
            V0_5
        }
        Command::SetLimits(_)
        | Command::FireEventKeepingOlder(_)
        | Command::Restore {
            step: RestoreStep::Finish { .. },
            ..
        } => V0_5,
        Command::Enrolment(it)
            if matches!(
                *it.change,
                enrolment::Change::Replace(_) | enrolment::Change::AddGrantingToken(..)
            ) =>
        {
            V0_4
        }
        Command::Restore {
            step: RestoreStep::Append(_),
            ..
        }
        | Command::Enrolment(_)
        | Command::Acl(_)
        | Command::Prepared(_) => V0_3,
        Command::KvSet { .. }
        | Command::KvDelete { .. }
        | Command::KvDeleteTree { .. }
        | Command::RegisterNode(_)
        | Command::DeregisterNode { .. }
        | Command::RemoveServer(_)
        | Command::SetAutopilot { .. } => V0_1,
        Command::Register(_)
        | Command::Deregister(_)
        | Command::BeginSession(_)
        | Command::EndSession(_)
        | Command::KvLock { .. }
        | Command::Txn(_)
        | Command::SetCoordinates(_)
        | Command::FireEvent(_)
        | Command::Restore { .. } => V0_2,
    }
}

/// The first version that can answer a query.
const fn query_since(query: &Query) -> Version {
    match query {
        Query::KvGet { .. }
        | Query::KvList { .. }
        | Query::KvKeys { .. }
        | Query::Nodes
        | Query::Autopilot
        | Query::Node { .. } => V0_1,
        Query::Key { .. }
        | Query::Tree { .. }
        | Query::CatalogNodes
        | Query::Services { .. }
        | Query::Instances { .. }
        | Query::NodeItems { .. }
        | Query::Checks(_)
        | Query::Sessions(_)
        | Query::Coordinates { .. }
        | Query::Events
        | Query::ServiceNames
        | Query::Txn(_) => V0_2,
        Query::Acl(_) | Query::Prepared(_) => V0_3,
        Query::HeldKeys { .. } | Query::EventsNamed(_) => V0_5,
    }
}

/// Whether servers of every version can apply a command, so that [`check`] is not needed.
pub(crate) fn is_universal(command: &Command) -> bool {
    command_since(command) == V0_1
}

/// Whether all raft peers run at least `version`.
pub(crate) fn all_run(
    version: Version,
    members: &[Member],
    peers: &[PeerStatus],
    state: &State,
) -> bool {
    outdated(version, members, peers, state).is_empty()
}

/// Checks that all raft peers can apply a command.
///
/// # Errors
/// `Failed`, with the servers that have to be upgraded first.
pub(crate) fn check(
    command: &Command,
    members: &[Member],
    peers: &[PeerStatus],
    state: &State,
) -> Result<(), NodeError> {
    let mut names = outdated(command_since(command), members, peers, state);
    if has_new_kind_of_name(command) {
        // Older clients could not decode a list of nodes either.
        let present = members.iter().filter(|it| it.status != MemberStatus::Left);
        let old = present.filter(|member| !runs(V0_3, &member.says));
        names = outdated(V0_3, members, peers, state);
        names.extend(old.map(|member| member.says.name.to_string()));
        names.sort_unstable();
        names.dedup();
    }
    let names = names.join(", ");
    if names.is_empty() {
        return Ok(());
    }
    Err(ErrorKind::TooOld.error(&format!("; upgrade {names} first")))
}

/// Whether a command has a node name with a space or a slash, which version 0.2 cannot decode. Only
/// then does [`check`] look at clients.
pub(crate) fn has_new_kind_of_name(command: &Command) -> bool {
    let is_new = |node: &NodeInfo| node.name.as_str().parse::<NodeName>().is_err();
    match command {
        Command::Register(all) => all.iter().any(|one| is_new(&one.node)),
        Command::Txn(ops) => ops
            .iter()
            .any(|op| matches!(op, TxnOp::Node { node, .. } if is_new(node))),
        _ => false,
    }
}

/// Rewrites a query into a form that older servers understand. Returns `None` if every
/// live server can answer it, or if the query has no older form.
///
/// The older forms return less data. For example, results show no locks until all servers are
/// upgraded.
pub(crate) fn for_older(query: &Query, members: &[Member]) -> Option<Query> {
    if !has_server_before(query_since(query), members) {
        return None;
    }
    match query {
        Query::Key { key } => Some(Query::KvGet { key: key.clone() }),
        Query::Tree { prefix } => Some(Query::KvList {
            prefix: prefix.clone(),
        }),
        Query::CatalogNodes => Some(Query::Nodes),
        Query::EventsNamed(_) => Some(Query::Events),
        _ => None,
    }
}

/// Whether a live server runs a version before `version`.
pub(crate) fn has_server_before(version: Version, members: &[Member]) -> bool {
    alive_servers(members).any(|(member, _)| !runs(version, &member.says))
}

/// Whether the server with this address is known to run at least `version`.
pub(crate) fn server_runs(version: Version, addr: SocketAddr, members: &[Member]) -> bool {
    server_at(addr, members).is_some_and(|says| runs(version, says))
}

/// Whether the server with this address is known to run a version before `version`.
pub(crate) fn server_lacks(version: Version, addr: SocketAddr, members: &[Member]) -> bool {
    server_at(addr, members).is_some_and(|says| !runs(version, says))
}

fn server_at(addr: SocketAddr, members: &[Member]) -> Option<&Announcement> {
    let all = members.iter().map(|member| &*member.says);
    let there = all.filter(|says| says.server().is_some_and(|role| role.rpc_addr == addr));
    there.max_by_key(|says| (says.generation, says.version))
}

/// Whether an agent announces at least the version `wanted`.
pub(crate) fn runs(wanted: Version, says: &Announcement) -> bool {
    version(&says.build).is_some_and(|version| version >= wanted)
}

/// Converts an answer from the format of version 0.1 to the current format. Use this for queries
/// that were rewritten by [`for_older`].
pub(crate) fn from_older(answer: Answer) -> Answer {
    let free = |entry| LockedEntry {
        entry,
        lock_index: 0,
        session: None,
    };
    match answer {
        Answer::Entry(entry) => Answer::Locked(entry.map(free).into_iter().collect()),
        Answer::Entries(entries) => Answer::Locked(entries.into_iter().map(free).collect()),
        Answer::Nodes(nodes) => {
            Answer::CatalogNodes(nodes.into_iter().map(CatalogNode::from).collect())
        }
        other => other,
    }
}

/// Names the raft peers that may run a version before `version`.
fn outdated(
    version: Version,
    members: &[Member],
    peers: &[PeerStatus],
    state: &State,
) -> Vec<String> {
    let describe = |peer: &PeerStatus| {
        let name = &peer.peer.name;
        match last_announcement(members, peer.id) {
            Some(says) => (!runs(version, says)).then(|| name.clone()),
            None => (state_since(state) < version)
                .then(|| format!("{name} (or start it: its version is unknown)")),
        }
    };
    peers.iter().filter_map(describe).collect()
}

/// The first version that can hold this state.
fn state_since(state: &State) -> Version {
    use Section::{AclSource, Acls, Catalog, Enrolment, GivenCas, Granted, Prepared, Sessions};
    let uses = |sections: &[Section]| sections.iter().any(|section| section.is_used(state));
    if uses(&[Section::AclLineage, Section::Limits, Section::EnrolledIds]) {
        V0_5
    } else if uses(&[AclSource, GivenCas, Granted]) {
        V0_4
    } else if uses(&[Acls, Enrolment, Prepared]) {
        V0_3
    } else if uses(&[Catalog, Sessions]) {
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

/// Major and minor version of a build such as `0.2.0-rc1`.
fn version(build: &str) -> Option<Version> {
    let mut parts = build.split('.');
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::http::fake::server;
    use crate::raft::Peer;

    /// A server that runs this version.
    fn running(number: u8, build: &str, status: MemberStatus) -> Member {
        let mut member = server(number, &format!("s{number}"), status);
        Arc::make_mut(&mut member.says).build = build.to_owned();
        member
    }

    fn all_run(version: Version, members: &[Member], peers: &[PeerStatus]) -> bool {
        super::all_run(version, members, peers, &State::default())
    }

    fn check(command: &Command, members: &[Member], peers: &[PeerStatus]) -> Result<(), NodeError> {
        super::check(command, members, peers, &State::default())
    }

    fn end_session() -> Command {
        Command::EndSession(crate::types::SessionId::new(1))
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

    #[test]
    fn new_commands_wait_for_the_last_server_of_the_configuration() {
        let peers = [peer(1), peer(2), peer(3)];
        let with_third = |build: &str, status| {
            let first = running(1, "0.2.0", MemberStatus::Alive);
            let second = running(2, "1.0.0-rc1", MemberStatus::Alive);
            [first, second, running(3, build, status)]
        };
        let (alive, failed) = (MemberStatus::Alive, MemberStatus::Failed);
        assert!(all_run(V0_2, &with_third("0.2.0", alive), &peers));
        assert!(all_run(V0_2, &with_third("0.10.1", failed), &peers));
        for build in ["0.1.0", "0.1.9-dev+a1", "unknown", ""] {
            for status in [alive, failed] {
                let members = with_third(build, status);
                let refused = check(&end_session(), &members, &peers)
                    .unwrap_err()
                    .to_string();
                assert!(refused.ends_with("upgrade s3 first"), "{refused}");
                assert!(all_run(V0_2, &members, &peers[..2]), "s3 is no peer");
            }
        }
    }

    #[test]
    fn upgrade_from_0_2_keeps_its_commands_and_queries() {
        let alive = MemberStatus::Alive;
        let members = [running(1, "0.3.0", alive), running(2, "0.2.0", alive)];
        assert_eq!(check(&end_session(), &members, &[peer(1), peer(2)]), Ok(()));
        assert_eq!(for_older(&Query::CatalogNodes, &members), None);
        let step = RestoreStep::Append(bytes::Bytes::new());
        check(&Command::Restore { id: 1, step }, &members, &[peer(2)]).unwrap_err();
        assert!(has_server_before(V0_3, &members));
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
        check(&register("db"), &members, &[peer(1)]).unwrap();
        check(&register("my db"), &members[..1], &[peer(1)]).unwrap();
        let refused = check(&register("my db"), &members, &[peer(1)]).unwrap_err();
        assert!(refused.to_string().ends_with("upgrade s2 first"));
    }

    #[test]
    fn unknown_server_is_as_new_as_the_state_requires() {
        use crate::state::tests::{after, on_node, service};
        let members = [running(1, "0.4.0", MemberStatus::Alive)];
        let peers = [peer(1), peer(2)];
        let refused = check(&end_session(), &members, &peers).unwrap_err();
        assert!(refused.to_string().contains("version is unknown"));
        let state = after(&[on_node("a", service("web", "web"), Vec::new())]);
        super::check(&end_session(), &members, &peers, &state).unwrap();
        assert!(!super::all_run(V0_3, &members, &peers, &state));
    }

    #[test]
    fn query_is_downgraded_for_old_server() {
        let alive = MemberStatus::Alive;
        let new = running(1, "0.2.0", alive);
        let query = Query::Key { key: "a".into() };
        assert_eq!(for_older(&query, std::slice::from_ref(&new)), None);
        assert!(!has_server_before(
            V0_2,
            &[running(2, "0.1.0", MemberStatus::Failed)]
        ));
        let mixed = [new, running(2, "0.1.0", alive)];
        assert!(has_server_before(V0_2, &mixed));
        assert_eq!(
            for_older(&query, &mixed),
            Some(Query::KvGet { key: "a".into() })
        );
        assert_eq!(for_older(&Query::Events, &mixed), None);
        let named = Query::EventsNamed("a".into());
        assert_eq!(for_older(&named, &mixed), Some(Query::Events));
        assert_eq!(from_older(Answer::Entry(None)), Answer::Locked(Vec::new()));
    }

    #[test]
    fn package_version_is_at_least_newest_command_version() {
        let own = version(env!("CARGO_PKG_VERSION")).unwrap();
        assert!(own >= V0_3, "{own:?}");
    }
}
