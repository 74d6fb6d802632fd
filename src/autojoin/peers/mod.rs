//! The table of peers: what an agent has learned by probing the RPC ports of other servers.
//!
//! Gossip lists the servers, but it does not detect a blocked server port, and it takes many
//! seconds to detect a hung process. One task in the agent therefore sends small probe requests and
//! records the results here. The rest of the agent reads the table.
//!
//! This module does no I/O and reads no clock. Times are passed in as durations since the agent
//! started.

mod client;
pub mod datacenters;
mod progress;
mod server;
mod writes;

use std::mem;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::types::{ClusterId, Member, MemberStatus, NodeId, RaftId};

use crate::bootstrap::{BootstrapState, Contact};
use crate::why::Readiness;

pub use server::{LEADER_SILENT_AFTER, Position, Round, UNCALLED_AFTER, UNPROBED_ROUNDS};
pub use writes::WriteTimeouts;

/// How long a server caches the bootstrap state that a peer reported. The time is short so that
/// operators see changes promptly. As a result, each peer is probed once a second until the cluster
/// is bootstrapped.
pub const FRESH: Duration = Duration::from_secs(1);

/// A probe request to send to one server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Probe {
    /// The server.
    pub to: RaftId,
    /// The address of the target's server port.
    pub addr: SocketAddr,
    /// The kind of probe.
    pub question: Question,
}

/// The kinds of probe. All are read-only queries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Question {
    /// Requests the server's readiness status and, if it is not ready, the reason.
    Reason,
    /// Requests the server's bootstrap state, a [`BootstrapState`].
    Standing,
    /// Checks that the server port responds. Followers send this probe to their leader.
    Ping,
    /// Asks a server who its leader is, passing the sender's raft id. The server names its leader
    /// only if the sender's id is in the server's own raft configuration.
    LeaderOf(RaftId),
    /// Checks whether an operator has removed the server with this raft id.
    Removal(RaftId),
}

/// The response to a probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// The response to [`Question::Reason`].
    Reason(Readiness),
    /// The response to [`Question::Standing`].
    Standing(BootstrapState),
    /// The response to [`Question::LeaderOf`].
    Leader(Option<Leader>),
    /// The server responded, and the content of its response does not need to be stored.
    Alive,
}

/// Why a probe failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// A single-line error message.
    pub error: String,
    /// Whether the probe failed because the TLS settings of this agent and the server do not match.
    pub is_tls: bool,
}

/// A leader's entry in the raft configuration.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Leader {
    /// The node name.
    pub name: String,
    /// The address of the leader's server port.
    pub addr: SocketAddr,
    /// The leader's raft id.
    pub id: RaftId,
}

/// What is known about the other servers.
#[derive(Debug, Clone, Default)]
pub struct Table {
    /// One row per server. A client agent keeps its preferred servers at the front.
    rows: Vec<Row>,
    /// The raft role that this server had when it last decided which servers to probe.
    position: Position,
    /// The time at which the leader stopped responding to pings. This is not stored in `rows`,
    /// because `rows` comes from gossip, and gossip may not know the leader.
    leader_silent_since: Option<Duration>,
    /// The arrival time of the last raft message, whether or not the message was accepted.
    raft_message_at: Duration,
    /// Counts how long this leader has gone without a request from another server, in probe rounds
    /// (one per second). A high count suggests that the leader's port is blocked.
    unprobed_rounds: u32,
    progress: progress::Progress,
}

/// One server of the member list.
#[derive(Debug, Clone)]
struct Row {
    id: RaftId,
    addr: SocketAddr,
    member: Member,
    history: History,
}

/// The results of probing one server, and the time at which that server last contacted this agent.
#[derive(Debug, Clone, Default)]
struct History {
    /// When the latest finished probe was sent.
    probed_at: Option<Duration>,
    /// How long the probe took.
    took: Duration,
    /// The cause of the latest probe failure, and the start time of the current run of failures.
    failure: Option<(Failure, Duration)>,
    reason: Option<Readiness>,
    /// The last bootstrap state that the server reported. Kept even if later probes fail.
    standing: Option<BootstrapState>,
    /// Whether the server answered the latest query for its bootstrap state, and when that outcome
    /// was recorded.
    contact: Option<(Contact, Duration)>,
    /// The server's last two answers to the question of who its leader is, oldest first.
    leaders: [Option<Leader>; 2],
    /// The arrival time of this peer's last bootstrap message. A long gap suggests that this
    /// agent's own port is blocked.
    ///
    /// Before the first message, this holds the time at which this agent began to expect one. It is
    /// `None` if no bootstrap messages are expected from the peer.
    bootstrap_message_at: Option<Duration>,
}

impl Row {
    fn cluster(&self) -> Option<ClusterId> {
        self.member.info.cluster
    }

    const fn probe(&self, question: Question) -> Probe {
        Probe {
            to: self.id,
            addr: self.addr,
            question,
        }
    }
}

impl Table {
    /// Updates the list of servers to match the gossip members.
    ///
    /// A new server is inserted at index `place(n)`, which must be in `0..=n`. Client agents prefer
    /// the front of the list, so a random index spreads the clients over the servers.
    pub fn set_members(
        &mut self,
        members: &[Member],
        own: NodeId,
        now: Duration,
        mut place: impl FnMut(usize) -> usize,
    ) {
        let others = members.iter().filter(|member| member.info.node_id != own);
        let servers: Vec<_> = others
            .filter_map(|member| Some((member, member.info.server()?)))
            .collect();
        self.rows
            .retain(|row| servers.iter().any(|(_, role)| role.raft_id == row.id));
        for (member, role) in servers {
            let is_alive = member.status == MemberStatus::Alive;
            // After a server's node id changes, gossip still lists the old node id as a dead member
            // for a while. The old and new members share a raft id, and therefore a row. Do not let
            // the dead member overwrite that row.
            let is_outdated = |row: &Row| {
                row.member.info.node_id != member.info.node_id
                    && !is_alive
                    && members.contains(&row.member)
            };
            if self.row(role.raft_id).is_some_and(is_outdated) {
                continue;
            }
            let (at, mut history) = match self.rows.iter().position(|row| row.id == role.raft_id) {
                Some(at) => (at, self.rows.remove(at).history),
                None => (place(self.rows.len()), History::default()),
            };
            if !is_alive {
                // Forget the failed probes of a server that is no longer alive. If the server
                // returns, those old failures must not mark it as unresponsive.
                (history.failure, history.probed_at) = (None, None);
            }
            // If the peer has `bootstrap_expect` set and no cluster yet, it should query us once a
            // second. Track those queries: if none arrive, our port is probably blocked.
            let should_call = is_alive
                && member.info.cluster.is_none()
                && role.expect.is_some()
                && !role.bootstrap;
            history.bootstrap_message_at =
                should_call.then(|| history.bootstrap_message_at.unwrap_or(now));
            let row = Row {
                id: role.raft_id,
                addr: role.rpc_addr,
                member: member.clone(),
                history,
            };
            self.rows.insert(at.min(self.rows.len()), row);
        }
    }

    /// Records the result of a probe that was sent at `sent`.
    pub fn record(
        &mut self,
        probe: Probe,
        result: Result<Answer, Failure>,
        sent: Duration,
        now: Duration,
    ) {
        if probe.question == Question::Ping {
            let since = self.leader_silent_since.unwrap_or(sent);
            self.leader_silent_since = result.is_err().then_some(since);
        }
        let Some(history) = self.history(probe.to) else {
            return;
        };
        // The timeout of an older probe must not overwrite the result of a newer probe.
        if history.probed_at <= Some(sent) {
            let since = history.failure.as_ref().map_or(sent, |(_, since)| *since);
            history.failure = result.as_ref().err().map(|why| (why.clone(), since));
            (history.probed_at, history.took) = (Some(sent), now.saturating_sub(sent));
        }
        match (result, probe.question) {
            (Ok(Answer::Reason(readiness)), _) => history.reason = Some(readiness),
            (Ok(Answer::Standing(state)), _) => self.note_standing(probe.to, Some(state), now),
            (Ok(Answer::Leader(leader)), _) => {
                let [_, last] = mem::take(&mut history.leaders);
                history.leaders = [last, leader];
            }
            (Err(_), Question::Standing) => self.note_standing(probe.to, None, now),
            (Err(_), Question::LeaderOf(_)) => history.leaders = [None, None],
            (Ok(Answer::Alive) | Err(_), _) => {}
        }
    }

    /// Records the bootstrap state that a server reported. `None` means that it did not respond.
    pub fn note_standing(
        &mut self,
        server: RaftId,
        standing: Option<BootstrapState>,
        now: Duration,
    ) {
        if let Some(history) = self.history(server) {
            history.standing = standing.or(history.standing);
            history.contact = Some((standing.map_or(Contact::Silent, |_| Contact::Answered), now));
        }
    }

    /// Returns a pair: whether `server` answered the latest request for its bootstrap state, and
    /// the last state that the server reported. The `Contact` reverts to `Contact::Unasked` once it
    /// is older than [`FRESH`].
    pub fn standing(&self, server: RaftId, now: Duration) -> (Contact, Option<BootstrapState>) {
        let Some(Row { history, .. }) = self.row(server) else {
            return (Contact::Unasked, None);
        };
        let fresh = history.contact.filter(|(_, at)| now < *at + FRESH);
        (
            fresh.map_or(Contact::Unasked, |(contact, _)| contact),
            history.standing,
        )
    }

    /// Whether the latest probe to `server` was both sent no earlier than `since` and answered.
    pub fn has_answered(&self, server: RaftId, since: Duration) -> bool {
        self.row(server).is_some_and(|row| {
            row.history.probed_at >= Some(since) && row.history.failure.is_none()
        })
    }

    /// The readiness status that a server last reported.
    ///
    /// # Errors
    /// A single-line message if the latest probe failed, or if the server has not responded yet.
    pub fn reason(&self, server: RaftId) -> Result<Readiness, String> {
        if let Some(error) = self.failure(server) {
            return Err(error);
        }
        let reported = self.row(server).and_then(|row| row.history.reason.clone());
        reported.ok_or_else(|| "the server has not answered yet".to_owned())
    }

    /// The error of the latest probe of `server`, if it failed.
    pub fn failure(&self, server: RaftId) -> Option<String> {
        let (failure, _) = self.row(server)?.history.failure.as_ref()?;
        Some(failure.error.clone())
    }

    fn alive(&self) -> impl Iterator<Item = &Row> {
        let rows = self.rows.iter();
        rows.filter(|row| row.member.status == MemberStatus::Alive)
    }

    fn row(&self, server: RaftId) -> Option<&Row> {
        self.rows.iter().find(|row| row.id == server)
    }

    fn history(&mut self, server: RaftId) -> Option<&mut History> {
        let row = self.rows.iter_mut().find(|row| row.id == server)?;
        Some(&mut row.history)
    }
}
