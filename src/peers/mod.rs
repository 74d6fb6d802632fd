//! The table of peers: what an agent knows about the server ports of other servers.
//!
//! Gossip says which servers exist. It does not notice a closed server port, and it keeps a hanging
//! process for many seconds. So one task of the agent sends small questions, the probes, and
//! records the results here. Everything else reads the table.
//!
//! Pure: times are durations since the start of the agent, and are passed in.

mod client;
mod server;

use std::mem;
use std::net::SocketAddr;
use std::time::Duration;

use crate::bootstrap::{Contact, Standing};
use crate::types::{ClusterId, Member, MemberStatus, NodeId, RaftId};
use crate::why::Said;

pub use server::{LEADER_SILENT_AFTER, Position, Round, UNCALLED_AFTER, UNPROBED_ROUNDS};

/// How long an answer counts as current for the bootstrap. Chosen: a waiting server then sends one
/// question per server and second, and people see a change at once.
pub const FRESH: Duration = Duration::from_secs(1);

/// One question for one server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Probe {
    /// The server.
    pub to: RaftId,
    /// The address of its server port.
    pub addr: SocketAddr,
    /// What the server is asked.
    pub question: Question,
}

/// What a probe asks. No answer binds the server that gives it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Question {
    /// Do you serve, and if not, why?
    Reason,
    /// Are you blank, promised to a proposal, or in a cluster?
    Standing,
    /// Does your port answer? Followers ask their leader.
    Ping,
    /// Which server leads, if your raft configuration includes this raft id?
    LeaderOf(RaftId),
    /// Did an operator remove this raft id?
    Removal(RaftId),
}

/// The answer to a probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// The answer to [`Question::Reason`].
    Reason(Said),
    /// The answer to [`Question::Standing`].
    Standing(Standing),
    /// The answer to [`Question::LeaderOf`].
    Leader(Option<Leader>),
    /// The answer to the other questions: the table keeps only that the server answered.
    Alive,
}

/// Why a probe has no answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The error on one line.
    pub error: String,
    /// Whether the two agents disagree about TLS.
    pub is_tls: bool,
}

/// A leader, as a raft configuration names it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Leader {
    /// The node name.
    pub name: String,
    /// The address of its server port.
    pub addr: SocketAddr,
    /// Its raft id.
    pub id: RaftId,
}

/// What is known about the other servers.
#[derive(Debug, Clone, Default)]
pub struct Table {
    /// The servers, in the order in which a client uses them.
    rows: Vec<Row>,
    /// This server's position in the latest round.
    position: Position,
    /// Since when the leader has not answered. It is not in a row, because raft may know a leader
    /// that gossip does not.
    leader_silent_since: Option<Duration>,
    /// When the last raft message arrived, whether it was accepted or not.
    raft_called_at: Duration,
    /// Rounds in which this server led and no other server sent it a request.
    unprobed_rounds: u32,
}

/// One server of the member list.
#[derive(Debug, Clone)]
struct Row {
    id: RaftId,
    addr: SocketAddr,
    member: Member,
    history: History,
}

/// The results of the probes of one server, and its calls.
#[derive(Debug, Clone, Default)]
struct History {
    /// When the latest finished probe was sent.
    probed_at: Option<Duration>,
    /// How long the probe took.
    took: Duration,
    /// Why the probe failed, and since when all probes have failed.
    failure: Option<(Failure, Duration)>,
    reason: Option<Said>,
    /// The last standing that the server reported. Silence does not erase it.
    standing: Option<Standing>,
    /// The result of the last `Question::Standing` probe, and its time.
    contact: Option<(Contact, Duration)>,
    /// The leaders that the server named in the last two rounds.
    leaders: [Option<Leader>; 2],
    /// When the server last sent a bootstrap message or, if it has sent none, since when one is
    /// expected.
    called_at: Option<Duration>,
}

impl Row {
    fn cluster(&self) -> Option<ClusterId> {
        self.member.says.cluster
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
    /// Brings the rows in line with gossip. `place(n)` picks the position of a new server in
    /// `0..=n`; a random one spreads clients over the servers.
    pub fn set_members(
        &mut self,
        members: &[Member],
        own: NodeId,
        now: Duration,
        mut place: impl FnMut(usize) -> usize,
    ) {
        let others = members.iter().filter(|member| member.says.node_id != own);
        let servers: Vec<_> = others
            .filter_map(|member| Some((member, member.says.server()?)))
            .collect();
        self.rows
            .retain(|row| servers.iter().any(|(_, role)| role.raft_id == row.id));
        for (member, role) in servers {
            let is_alive = member.status == MemberStatus::Alive;
            // A server that was given a new node id is listed twice until gossip forgets the old one.
            let is_outdated = |row: &Row| {
                row.member.says.node_id != member.says.node_id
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
                // A server that comes back gets its full time to answer.
                (history.failure, history.probed_at) = (None, None);
            }
            // A blank server with `bootstrap_expect` asks all others once a second.
            let should_call = is_alive
                && member.says.cluster.is_none()
                && role.expect.is_some()
                && !role.bootstrap;
            history.called_at = should_call.then(|| history.called_at.unwrap_or(now));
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
        // The timeout of an old probe must not overrule the answer to a newer one.
        if history.probed_at <= Some(sent) {
            let since = history.failure.as_ref().map_or(sent, |(_, since)| *since);
            history.failure = result.as_ref().err().map(|why| (why.clone(), since));
            (history.probed_at, history.took) = (Some(sent), now.saturating_sub(sent));
        }
        match (result, probe.question) {
            (Ok(Answer::Reason(said)), _) => history.reason = Some(said),
            (Ok(Answer::Standing(said)), _) => self.note_standing(probe.to, Some(said), now),
            (Ok(Answer::Leader(leader)), _) => {
                let [_, last] = mem::take(&mut history.leaders);
                history.leaders = [last, leader];
            }
            (Err(_), Question::Standing) => self.note_standing(probe.to, None, now),
            (Err(_), Question::LeaderOf(_)) => history.leaders = [None, None],
            (Ok(Answer::Alive) | Err(_), _) => {}
        }
    }

    /// Records the standing that a server gave in a bootstrap message, or that it did not answer.
    pub fn note_standing(&mut self, server: RaftId, standing: Option<Standing>, now: Duration) {
        if let Some(history) = self.history(server) {
            history.standing = standing.or(history.standing);
            history.contact = Some((standing.map_or(Contact::Silent, |_| Contact::Answered), now));
        }
    }

    /// Whether a server answered the bootstrap's question just now, and its last known standing.
    pub fn standing(&self, server: RaftId, now: Duration) -> (Contact, Option<Standing>) {
        let Some(Row { history, .. }) = self.row(server) else {
            return (Contact::Unasked, None);
        };
        let fresh = history.contact.filter(|(_, at)| now < *at + FRESH);
        (
            fresh.map_or(Contact::Unasked, |(contact, _)| contact),
            history.standing,
        )
    }

    /// Whether the latest probe of a server was sent at `since` or later, and was answered.
    pub fn has_answered(&self, server: RaftId, since: Duration) -> bool {
        self.row(server).is_some_and(|row| {
            row.history.probed_at >= Some(since) && row.history.failure.is_none()
        })
    }

    /// The reason that a server last gave.
    ///
    /// # Errors
    /// Why its latest probe failed, on one line.
    pub fn reason(&self, server: RaftId) -> Result<Said, String> {
        match self.row(server).map(|row| &row.history) {
            Some(History {
                failure: Some((why, _)),
                ..
            }) => Err(why.error.clone()),
            Some(History {
                reason: Some(said), ..
            }) => Ok(said.clone()),
            _ => Err("the server has not answered yet".to_owned()),
        }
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
