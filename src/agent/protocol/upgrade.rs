//! Version checks for rolling upgrades, when some servers may not understand new commands yet.
//!
//! Every server in the raft configuration applies every log entry, and cannot continue past a
//! command that it does not know. So the leader writes a new kind of command only if all servers
//! are new enough.
//!
//! Servers announce their version by gossip. A failed server is judged by the version that it last
//! announced, because it will come back and read the log. A server that gossip has never seen is
//! treated as too old.

use crate::agent::common::members::{alive_servers, has_raft_id};
use crate::http::NodeError;
use crate::raft::PeerStatus;
use crate::state::{Answer, CatalogNode, Command, LockedEntry, Query};
use crate::types::{Announcement, Member, RaftId};

/// The oldest (major, minor) version that can read every current command. When adding the first new
/// command after a release, raise both this value and the version in `Cargo.toml`.
const READS_ALL_SINCE: (u64, u64) = (0, 2);

/// Prefix of the error message returned when a server is too old.
pub(crate) const TOO_OLD: &str = "servers of an earlier version cannot read this yet";

/// Returns whether all raft peers are new enough to decode every command that this build can write.
pub(crate) fn all_read_format(members: &[Member], peers: &[PeerStatus]) -> bool {
    outdated(members, peers).is_empty()
}

/// Like [`all_read_format`], but returns an error that names the outdated servers.
///
/// # Errors
/// `Failed`, with the servers that have to be upgraded first.
pub(crate) fn check(members: &[Member], peers: &[PeerStatus]) -> Result<(), NodeError> {
    if all_read_format(members, peers) {
        return Ok(());
    }
    let names = outdated(members, peers).join(", ");
    Err(NodeError::Failed(format!(
        "{TOO_OLD}; upgrade {names} first"
    )))
}

/// Whether this command was added after version 0.1.
pub(crate) const fn is_new(command: &Command) -> bool {
    // These are the commands that version 0.1 understands. Do not add newer commands here.
    !matches!(
        command,
        Command::KvSet { .. }
            | Command::KvDelete { .. }
            | Command::KvDeleteTree { .. }
            | Command::RegisterNode(_)
            | Command::DeregisterNode { .. }
            | Command::RemoveServer(_)
            | Command::SetAutopilot { .. }
    )
}

/// Rewrites a query into a form that servers running Quorate 0.1 understand. Returns `None` if no
/// live server runs 0.1, or if the query has no older form.
///
/// The older forms return less data. For example, results show no locks until all servers are
/// upgraded.
pub(crate) fn for_older(query: &Query, members: &[Member]) -> Option<Query> {
    if !has_older(members) {
        return None;
    }
    match query {
        Query::Key { key } => Some(Query::KvGet { key: key.clone() }),
        Query::Tree { prefix } => Some(Query::KvList {
            prefix: prefix.clone(),
        }),
        Query::CatalogNodes => Some(Query::Nodes),
        _ => None,
    }
}

/// Whether a live server runs version 0.1.
pub(crate) fn has_older(members: &[Member]) -> bool {
    alive_servers(members).any(|(member, _)| !reads_all(&member.says))
}

/// Returns whether an agent is new enough to decode every raft command that this build can write.
/// `says` is that agent's gossip announcement.
fn reads_all(says: &Announcement) -> bool {
    version(&says.build).is_some_and(|version| version >= READS_ALL_SINCE)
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

/// Returns the names of the raft peers whose version is unknown or too old to read all current
/// commands.
fn outdated<'a>(members: &[Member], peers: &'a [PeerStatus]) -> Vec<&'a str> {
    let is_current = |id| last_announcement(members, id).is_some_and(reads_all);
    let outdated = peers.iter().filter(|peer| !is_current(peer.id));
    outdated.map(|peer| peer.peer.name.as_str()).collect()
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
fn version(build: &str) -> Option<(u64, u64)> {
    let mut parts = build.split('.');
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::http::fake::server;
    use crate::raft::Peer;
    use crate::types::MemberStatus;

    /// A server that runs this version.
    fn running(number: u8, build: &str, status: MemberStatus) -> Member {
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

    #[test]
    fn new_commands_wait_for_the_last_server_of_the_configuration() {
        let peers = [peer(1), peer(2), peer(3)];
        let with_third = |build: &str, status| {
            let first = running(1, "0.2.0", MemberStatus::Alive);
            let second = running(2, "1.0.0-rc1", MemberStatus::Alive);
            [first, second, running(3, build, status)]
        };
        let (alive, failed) = (MemberStatus::Alive, MemberStatus::Failed);
        assert!(all_read_format(&with_third("0.2.0", alive), &peers));
        assert!(all_read_format(&with_third("0.10.1", failed), &peers));
        for build in ["0.1.0", "0.1.9-dev+a1", "unknown", ""] {
            for status in [alive, failed] {
                let members = with_third(build, status);
                let refused = check(&members, &peers).unwrap_err().to_string();
                assert!(refused.ends_with("upgrade s3 first"), "{refused}");
                assert!(all_read_format(&members, &peers[..2]), "s3 is no peer");
            }
        }
    }

    #[test]
    fn a_server_that_gossip_does_not_know_may_be_of_any_version() {
        let members = [running(1, "0.2.0", MemberStatus::Alive)];
        assert!(!all_read_format(&members, &[peer(1), peer(2)]));
    }

    #[test]
    fn a_question_is_put_in_old_words_while_a_server_is_old() {
        let alive = MemberStatus::Alive;
        let new = running(1, "0.2.0", alive);
        let query = Query::Key { key: "a".into() };
        assert_eq!(for_older(&query, std::slice::from_ref(&new)), None);
        assert!(!has_older(&[running(2, "0.1.0", MemberStatus::Failed)]));
        let mixed = [new, running(2, "0.1.0", alive)];
        assert!(has_older(&mixed));
        assert_eq!(
            for_older(&query, &mixed),
            Some(Query::KvGet { key: "a".into() })
        );
        assert_eq!(for_older(&Query::Events, &mixed), None);
        assert_eq!(from_older(Answer::Entry(None)), Answer::Locked(Vec::new()));
    }

    #[test]
    fn this_program_reads_its_own_commands() {
        let own = version(env!("CARGO_PKG_VERSION")).unwrap();
        assert!(own >= READS_ALL_SINCE, "{own:?}");
    }
}
