//! Chooses the peers that a server probes once a second, and detects blocked ports from the
//! results.
//!
//! A leader whose server port is blocked stays leader, because it opens the connections to its
//! followers. However, followers need that port to forward requests. Each follower therefore probes
//! the port, and a leader that receives no probes transfers leadership.
//!
//! A follower whose port is blocked receives no heartbeats, but can still connect to other servers.
//! A server without a leader therefore asks them who their leader is, and whether an operator has
//! removed it.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Leader, Probe, Question, Row, Table};
use crate::types::{ClusterId, NodeId, RaftId};

/// How long probes of the leader's port must fail before the port is reported unreachable. This
/// covers four probes. It leaves clients enough time to learn of the problem from this server and
/// to report it within ten seconds of its start.
pub const LEADER_SILENT_AFTER: Duration = Duration::from_secs(4);
/// If expected messages do not arrive for this long, this server considers its own port
/// unreachable. Normal gaps are shorter. A bootstrapping server queries at least every two seconds
/// (one second of interval, one of timeout). A leader sends ten heartbeats a second and reconnects
/// within a second.
pub const UNCALLED_AFTER: Duration = Duration::from_secs(3);
/// A leader assumes that its port is blocked, and transfers leadership, after this many probe
/// rounds without an incoming request. By then the other servers have reported the problem. Rounds
/// are counted instead of seconds, so that time in which the process was suspended does not count.
pub const UNPROBED_ROUNDS: u32 = 10;
/// A server that has not responded for this long (two probes) is assumed unable to vote. This is
/// shorter than the delay before a missing leader is reported, so that the report can name such
/// servers.
const SILENT_AFTER: Duration = Duration::from_secs(2);
/// How long after a TLS error a new server is probed again. Until then it is not added to raft.
/// Short, so that an operator who fixes a TLS file sees the effect within seconds.
const TLS_RETRY_AFTER: Duration = Duration::from_secs(5);
/// Maximum number of servers probed in one round; more than the voters of any realistic cluster.
const PROBED_MAX: usize = 16;

/// A server's current raft role.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Position {
    /// The server has no contact with a leader, or is not in the raft configuration.
    #[default]
    Leaderless,
    /// The server receives heartbeats from this leader.
    Follower(Leader),
    /// The server is the leader.
    Leader {
        /// The number of voters, including the leader.
        voters: usize,
        /// How many of the other voters respond to the leader's heartbeats.
        answering: usize,
    },
}

/// What a server should do in one probe round.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Round {
    /// Send these probes.
    Probe(Vec<Probe>),
    /// Transfer leadership, because no server can connect to this leader.
    HandOver,
}

impl Table {
    /// Starts a probe round for the local server, whose raft id is `own`, and returns what to do.
    pub fn round(&mut self, own: RaftId, cluster: Option<ClusterId>, position: Position) -> Round {
        if position != self.position {
            self.leader_silent_since = None;
        }
        if position == Position::Leaderless && self.position != position {
            // Discard stale results: the other servers were not probed while there was a leader.
            for Row { history, .. } in &mut self.rows {
                (history.failure, history.probed_at) = (None, None);
                history.leaders = [None, None];
            }
        }
        // Transfer leadership only if the other responding voters form a majority by themselves,
        // which is never the case with two voters.
        let is_replaceable =
            matches!(position, Position::Leader { voters, answering } if answering > voters / 2);
        self.unprobed_rounds = if is_replaceable {
            self.unprobed_rounds + 1
        } else {
            0
        };
        self.position = position;
        if self.unprobed_rounds > UNPROBED_ROUNDS {
            self.unprobed_rounds = 0;
            return Round::HandOver;
        }
        Round::Probe(match &self.position {
            Position::Leader { .. } => Vec::new(),
            Position::Follower(leader) => vec![Probe {
                to: leader.id,
                addr: leader.addr,
                question: Question::Ping,
            }],
            Position::Leaderless => {
                let is_ours = |row: &&Row| {
                    row.cluster().is_some() && (cluster.is_none() || row.cluster() == cluster)
                };
                let questions = [
                    Some(Question::LeaderOf(own)),
                    cluster.map(|_| Question::Removal(own)),
                ];
                let rows = self.alive().filter(is_ours).take(PROBED_MAX);
                rows.flat_map(|row| questions.into_iter().flatten().map(|one| row.probe(one)))
                    .collect()
            }
        })
    }

    /// Records that another server's probe or forwarded request has arrived. That proves this
    /// server's port reachable, so it need not transfer leadership.
    pub const fn note_request(&mut self) {
        self.unprobed_rounds = 0;
    }

    /// Records that a raft message has arrived.
    pub const fn note_raft_message(&mut self, now: Duration) {
        self.raft_message_at = now;
    }

    /// Records that a bootstrap message has arrived.
    pub fn note_bootstrap_message(&mut self, from: NodeId, now: Duration) {
        let mut rows = self.rows.iter_mut();
        if let Some(row) = rows.find(|row| row.member.says.node_id == from) {
            row.history.bootstrap_message_at = row.history.bootstrap_message_at.map(|_| now);
        }
    }

    /// Names of the bootstrapping servers whose expected queries are not arriving. Either this
    /// server's port is blocked for them, or its advertised address is wrong.
    pub fn not_calling(&self, now: Duration) -> BTreeSet<String> {
        let is_late = |at: Duration| now >= at + UNCALLED_AFTER;
        let late = self
            .alive()
            .filter(|row| row.history.bootstrap_message_at.is_some_and(is_late));
        late.map(|row| row.member.says.name.to_string()).collect()
    }

    /// The leader, if this server receives its heartbeats but cannot connect to its port.
    pub fn unreachable_leader(&self, now: Duration) -> Option<&Leader> {
        let Position::Follower(leader) = &self.position else {
            return None;
        };
        (now >= self.leader_silent_since? + LEADER_SILENT_AFTER).then_some(leader)
    }

    /// The leaders that other servers report but that cannot connect to this server's port. A
    /// leader must be reported in two consecutive rounds, because a leader that has only just added
    /// this server may not have connected yet.
    pub fn unheard_leaders(&self, now: Duration) -> BTreeSet<Leader> {
        if self.position != Position::Leaderless || now < self.raft_message_at + UNCALLED_AFTER {
            return BTreeSet::new();
        }
        let named = self.alive().map(|row| &row.history.leaders);
        named
            .filter_map(|[before, last]| last.clone().filter(|_| before == last))
            .collect()
    }

    /// Servers that are alive in gossip but do not respond to probes, because they hang or their
    /// port is blocked.
    pub fn silent(&self, now: Duration) -> BTreeSet<RaftId> {
        let is_silent = |row: &&Row| matches!(row.history.failure, Some((_, since)) if now >= since + SILENT_AFTER);
        self.alive().filter(is_silent).map(|row| row.id).collect()
    }

    /// Whether the latest probe of `server` was recent and failed with a TLS error.
    pub fn fails_tls(&self, server: RaftId, now: Duration) -> bool {
        self.row(server).is_some_and(|Row { history, .. }| {
            let is_recent = history
                .probed_at
                .is_some_and(|at| now < at + TLS_RETRY_AFTER);
            is_recent && history.failure.as_ref().is_some_and(|(why, _)| why.is_tls)
        })
    }
}
