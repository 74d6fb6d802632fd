//! Which release added each request, and what to send to an older server.
//!
//! Whether a command may enter the log depends on the [cluster version](super::cluster_version). The
//! functions here serve agents that send requests. A client has no log, so they go by the versions
//! that servers announce in gossip.

use std::net::SocketAddr;

use quorate_api::Replication;
use quorate_api::enrolment::Operation;
use quorate_base::types::{Announcement, Member};
use quorate_gossip::members::alive_servers;

use super::Request;
pub use quorate_state::releases::{V0_1, V0_2, V0_3, V0_4, V0_5, V0_6, V0_7, V0_8};
use quorate_state::releases::{command_since, query_since};
use quorate_state::{Answer, CatalogNode, Command, LockedEntry, Query, Version};

/// The first version that understands a request. What it carries may need a later one.
pub fn request_since(request: &Request) -> Version {
    if let Request::Enrolment(Operation::CreateGrantingToken { .. }) = request {
        return V0_4;
    }
    match request {
        Request::Select(select) if select.selection.omits_outputs() => V0_6,
        Request::Select(select) => {
            let query = select.selection.plain_query();
            query.map_or(V0_3, query_since).max(V0_3)
        }
        Request::SyncEpoch | Request::CheckStore | Request::Enrolment(Operation::RevokeName(_)) => {
            V0_8
        }
        Request::Report(_) | Request::Fleet(_) => V0_7,
        Request::OwnAddresses(_) | Request::Stopping(_) | Request::Warnings | Request::Audit(_) => {
            V0_6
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

/// Whether servers of every version can apply a command, so that it needs no check.
pub(crate) fn is_universal(command: &Command) -> bool {
    command_since(command) == V0_1
}

/// Rewrites a query into a form that older servers understand. Returns `None` if every
/// live server can answer it, or if the query has no older form.
///
/// The older forms return less data. For example, results show no locks until all servers are
/// upgraded.
pub fn for_older(query: &Query, members: &[Member]) -> Option<Query> {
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

/// Whether a live server that may get a request runs a version before `version`.
///
/// Once there is a cluster, only its servers count. One that the leader has refused as too old is a
/// member in gossip, but announces no cluster.
pub fn has_server_before(version: Version, members: &[Member]) -> bool {
    let has_formed = members.iter().any(|member| member.says.cluster.is_some());
    alive_servers(members)
        .filter(|(member, _)| member.says.cluster.is_some() || !has_formed)
        .any(|(member, _)| !runs(version, &member.says))
}

/// Whether the server with this address is known to run at least `version`.
pub fn server_runs(version: Version, addr: SocketAddr, members: &[Member]) -> bool {
    server_at(addr, members).is_some_and(|says| runs(version, says))
}

/// Whether the server with this address is known to run a version before `version`.
pub fn server_lacks(version: Version, addr: SocketAddr, members: &[Member]) -> bool {
    server_at(addr, members).is_some_and(|says| !runs(version, says))
}

fn server_at(addr: SocketAddr, members: &[Member]) -> Option<&Announcement> {
    let all = members.iter().map(|member| &*member.says);
    let there = all.filter(|says| says.server().is_some_and(|role| role.rpc_addr == addr));
    there.max_by_key(|says| (says.generation, says.version))
}

/// Whether an agent announces at least the version `wanted`.
pub fn runs(wanted: Version, says: &Announcement) -> bool {
    announced(says) >= wanted
}

/// The version of an agent. A build that names none counts as the first release.
pub(super) fn announced(says: &Announcement) -> Version {
    Version::of_build(&says.build).unwrap_or(V0_1)
}

/// Converts an answer from the format of version 0.1 to the current format. Use this for queries
/// that were rewritten by [`for_older`].
pub fn from_older(answer: Answer) -> Answer {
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_base::types::{ClusterId, MemberStatus};

    use super::*;
    use crate::protocol::cluster_version::tests::running;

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
    fn old_server_outside_the_cluster_does_not_count() {
        let server = |number, build, cluster| {
            let mut member = running(number, build, MemberStatus::Alive);
            Arc::make_mut(&mut member.says).cluster = cluster;
            member
        };
        let counts =
            |new, old| has_server_before(V0_5, &[server(1, "0.6.0", new), server(2, "0.4.0", old)]);
        let cluster = Some(ClusterId::new(1));
        assert!(counts(None, None));
        assert!(counts(cluster, cluster));
        assert!(!counts(cluster, None));
    }

    #[test]
    fn no_command_needs_a_later_version_than_this_build() {
        let own = Version::of_build(env!("CARGO_PKG_VERSION")).unwrap();
        for (label, mut command) in quorate_formats::samples::<Command>() {
            if let Command::RaiseVersion(version) = &mut command {
                *version = own;
            }
            assert!(command_since(&command) <= own, "{label}");
        }
    }
}
