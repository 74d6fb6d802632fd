//! The cluster version, which decides what the leader may write and which servers it adds (ADR 57).
//!
//! Every server applies every log entry, and cannot continue past a command that it does not know.
//! So the leader writes only commands of the cluster version or earlier, and adds no older server.
//! Once all servers announce a later version, the leader records that version in the log. It waits
//! while there are fewer than `bootstrap_expect`, because an old server may be about to return.
//!
//! A cluster may have no record, or an old one, because the data of every release opens.
//! It then counts as [`OLDEST`]. That floor applies only here, because the state machine
//! must apply each entry as every other release does.

use quorate_api::NodeError;
use quorate_base::types::{Announcement, ErrorKind, Member, RaftId};
use quorate_gossip::Gossip;
use quorate_gossip::members::{expected, has_raft_id};
use quorate_raft::{PeerStatus, Raft};
use quorate_state::releases::{NEWEST_IN_LOG, OLDEST, command_since};
use quorate_state::{Command, RestoreStep, State, Version};

use super::upgrade::announced;

/// The version of the cluster that has this state.
pub fn cluster_version(state: &State) -> Version {
    state.recorded_version().unwrap_or(OLDEST).max(OLDEST)
}

/// Checks that every server can apply a command.
///
/// # Errors
/// `TooOld`, with the servers that have to be upgraded first.
pub fn check(command: &Command, raft: &Raft, gossip: &Gossip) -> Result<(), NodeError> {
    let state = raft.shared_state();
    let backup = match command {
        Command::Restore {
            step: RestoreStep::Finish { .. },
            ..
        } => state.upload_since(),
        _ => None,
    };
    let needed = backup.unwrap_or_else(|| command_since(command));
    if needed <= cluster_version(&state) {
        return Ok(());
    }
    let versions = Versions::observe(raft, gossip);
    // A new cluster may restore its backup before it has recorded a version.
    if backup.is_some() && versions.all_run(needed) {
        return Ok(());
    }
    Err(versions.refusal(needed))
}

/// The versions of a cluster and of the servers in its raft configuration.
#[derive(Debug)]
pub struct Versions {
    cluster: Version,
    recorded: Option<Version>,
    /// [`NEWEST_IN_LOG`], except in tests.
    newest: Version,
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
        Self {
            cluster: cluster_version(state),
            recorded: state.recorded_version(),
            newest: NEWEST_IN_LOG,
            is_complete: servers.len() >= expected(members).unwrap_or(0),
            servers,
            is_applied: true,
        }
    }

    /// The version that the leader should record now, if any. A missing or unknown server counts as
    /// [`OLDEST`], because it could not take part with less.
    pub fn to_record(&self) -> Option<Version> {
        let limit = if self.is_complete {
            self.newest
        } else {
            OLDEST
        };
        let versions = self
            .servers
            .iter()
            .map(|server| server.version.unwrap_or(OLDEST));
        let common = versions.min()?.min(limit);
        (common >= OLDEST && Some(common) > self.recorded).then_some(common)
    }

    /// The version that a new server needs. It is above the cluster version if all known servers
    /// are, because the log may then have newer entries than this server has applied. An incomplete
    /// configuration adds no such entries.
    pub fn required(&self) -> Version {
        let known = self.servers.iter().filter_map(|server| server.version);
        let oldest = known.min().filter(|_| self.is_complete || !self.is_applied);
        oldest.unwrap_or(OLDEST).min(self.newest).max(self.cluster)
    }

    fn all_run(&self, needed: Version) -> bool {
        let mut servers = self.servers.iter();
        servers.all(|server| server.version >= Some(needed))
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
        let advice = if !names.is_empty() {
            format!("; upgrade {} first", names.join(", "))
        } else if self.is_complete {
            "; all servers have just been upgraded, so try again".to_owned()
        } else {
            "; start the missing servers first, or lower `bootstrap_expect`".to_owned()
        };
        NodeError::of_kind(ErrorKind::TooOld, &advice)
    }
}

/// The latest gossiped metadata, such as the version, of the server with this raft id.
fn last_announcement(members: &[Member], id: RaftId) -> Option<&Announcement> {
    members
        .iter()
        .filter(|member| has_raft_id(member, id))
        .map(|member| &*member.info)
        .max_by_key(|info| (info.generation, info.version))
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;

    use quorate_base::types::MemberStatus;
    use quorate_base::types::testing::server;
    use quorate_raft::Peer;
    use quorate_state::testing::after;

    use super::*;

    /// A server that runs this version.
    pub(crate) fn running(number: u8, build: &str, status: MemberStatus) -> Member {
        let mut member = server(number, &format!("s{number}"), status);
        Arc::make_mut(&mut member.info).build = build.to_owned();
        member
    }

    fn peer(number: u8) -> PeerStatus {
        let member = server(number, &format!("s{number}"), MemberStatus::Alive);
        let role = member.info.server().unwrap();
        PeerStatus {
            id: role.raft_id,
            peer: Peer {
                node_id: member.info.node_id,
                name: member.info.name.to_string(),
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
        Versions {
            newest: NEXT,
            ..Versions::new(&members, &[peer(1), peer(2), peer(3)], &after(log))
        }
    }

    /// Stands for a release that has added a command.
    const NEXT: Version = Version::new(0, 10);

    #[test]
    fn newest_version_is_that_of_the_last_command_and_not_above_this_build() {
        let commands = quorate_formats::samples::<Command>().into_values();
        let commands = commands.filter(|command| !matches!(command, Command::RaiseVersion(_)));
        let last = commands.map(|command| command_since(&command)).max();
        assert!(last <= Some(NEWEST_IN_LOG));
        assert!(Some(NEWEST_IN_LOG) <= Version::of_build(env!("CARGO_PKG_VERSION")));
    }

    #[test]
    fn release_without_a_new_command_keeps_no_server_out() {
        let upgraded = versions(&["0.11.0"; 3], &[Command::RaiseVersion(NEXT)]);
        assert_eq!((upgraded.to_record(), upgraded.required()), (None, NEXT));
        assert_eq!(versions(&["0.11.0"; 3], &[]).to_record(), Some(NEXT));
    }

    #[test]
    fn cluster_without_a_record_or_with_an_old_one_has_the_oldest_version() {
        for log in [&[][..], &[Command::RaiseVersion(Version::new(0, 6))]] {
            let one_known = versions(&["0.10.0"], log);
            assert_eq!(one_known.cluster, OLDEST);
            assert_eq!(one_known.to_record(), Some(OLDEST));
            let one_too_old = versions(&["0.10.0", "0.10.0", "0.8.0"], log);
            assert_eq!(one_too_old.required(), OLDEST);
            assert_eq!(one_too_old.to_record(), None);
        }
    }

    #[test]
    fn version_is_recorded_once_every_server_is_known_to_run_it() {
        let log = [Command::RaiseVersion(OLDEST)];
        let found = |builds: &[&str]| versions(builds, &log);
        let refusal = |builds: &[&str]| found(builds).refusal(NEXT).to_string();
        assert_eq!(found(&["0.10.0", "0.10.0", "0.9.0"]).to_record(), None);
        assert!(refusal(&["0.10.0", "0.10.0", "0.9.0"]).ends_with("upgrade s3 first"));
        assert_eq!(found(&["0.10.0", "0.10.0"]).to_record(), None);
        assert!(refusal(&["0.10.0", "0.10.0"]).contains("upgrade s3 (or start it"));

        let upgraded = found(&["0.10.0", "0.11.1", "1.0.0-rc1", "0.9.0"]);
        assert_eq!(upgraded.to_record(), Some(NEXT), "the fourth is no peer");
        assert_eq!((upgraded.cluster, upgraded.required()), (OLDEST, NEXT));
    }

    #[test]
    fn last_old_server_can_be_replaced_with_the_old_version() {
        let members = [1, 2].map(|number| running(number, "0.10.0", MemberStatus::Alive));
        let state = after(&[Command::RaiseVersion(OLDEST)]);
        let two_of_three = Versions {
            newest: NEXT,
            ..Versions::new(&members, &[peer(1), peer(2)], &state)
        };
        assert_eq!(two_of_three.to_record(), None);
        assert_eq!(two_of_three.required(), OLDEST);
        let refusal = two_of_three.refusal(NEXT).to_string();
        assert!(refusal.contains("bootstrap_expect"), "{refusal}");
        let lagging = Versions {
            is_applied: false,
            ..two_of_three
        };
        assert_eq!(lagging.required(), NEXT);
    }

    #[test]
    fn recorded_version_holds_whatever_servers_announce() {
        let found = versions(&["0.10.0", "0.9.0"], &[Command::RaiseVersion(NEXT)]);
        assert_eq!((found.cluster, found.required()), (NEXT, NEXT));
    }
}
