//! Which peers a server probes once a second, and what their silence means.
//!
//! A leader with a closed port still leads, because it opens the connections to its followers. But
//! followers forward requests to that port. So each follower probes it, and a leader that is not
//! probed hands leadership over.
//!
//! A follower with a closed port hears no leader, but can call the others. So a server without a
//! leader asks them which leader they have, and whether an operator has removed it.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Leader, Probe, Question, Row, Table};
use crate::types::{ClusterId, NodeId, RaftId};

/// How long the leader's port may be silent. Chosen: four probes in a row. Clients too must show
/// the correct reason within ten seconds.
pub const LEADER_SILENT_AFTER: Duration = Duration::from_secs(4);
/// How long an expected call may fail to arrive. Chosen: blank servers call once a second and may
/// wait a second for an answer; a leader calls ten times a second and reconnects within a second.
pub const UNCALLED_AFTER: Duration = Duration::from_secs(3);
/// After this many rounds without a request, a leader hands leadership over. Rounds are counted
/// instead of seconds, because a paused process gets no requests either. Chosen: by then the other
/// servers have reported the reason.
pub const UNPROBED_ROUNDS: u32 = 10;
/// A server that has not answered for this long is not expected to take part in an election.
/// Chosen: two probes in a row, so the silence is known before a missing leader is reported.
const SILENT_AFTER: Duration = Duration::from_secs(2);
/// How long a TLS error keeps a new server out of raft before it is probed again. Chosen: after
/// correcting a file, the operator sees the effect within seconds.
const TLS_RETRY_AFTER: Duration = Duration::from_secs(5);
/// How many servers are probed in one round. Chosen: a cluster has fewer voters.
const PROBED_MAX: usize = 16;

/// A server's position in raft.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Position {
    /// The server hears no leader, or is not in the raft configuration.
    #[default]
    Leaderless,
    /// The server hears this leader.
    Follower(Leader),
    /// The server leads.
    Leader {
        /// The number of voters, including the leader.
        voters: usize,
        /// How many of the other voters answer its heartbeats.
        answering: usize,
    },
}

/// What a server does in one round.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Round {
    /// Send these probes.
    Probe(Vec<Probe>),
    /// Hand leadership over, because no server can connect to this leader.
    HandOver,
}

impl Table {
    /// Begins a round of the server `own`.
    pub fn round(&mut self, own: RaftId, cluster: Option<ClusterId>, position: Position) -> Round {
        if position != self.position {
            self.leader_silent_since = None;
        }
        if position == Position::Leaderless && self.position != position {
            // While there was a leader the others were not probed, so these results are old.
            for Row { history, .. } in &mut self.rows {
                (history.failure, history.probed_at) = (None, None);
                history.leaders = [None, None];
            }
        }
        // With two voters the leader stays: the other voter alone is not a majority.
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

    /// Records that another server's probe or forwarded request has arrived.
    pub const fn note_request(&mut self) {
        self.unprobed_rounds = 0;
    }

    /// Records that a raft message has arrived.
    pub const fn note_raft_message(&mut self, now: Duration) {
        self.raft_called_at = now;
    }

    /// Records that a bootstrap message has arrived.
    pub fn note_bootstrap_message(&mut self, from: NodeId, now: Duration) {
        let mut rows = self.rows.iter_mut();
        if let Some(row) = rows.find(|row| row.member.says.node_id == from) {
            row.history.called_at = row.history.called_at.map(|_| now);
        }
    }

    /// Names of the blank servers that should call this server and do not: this server's port is
    /// closed to them, or its advertised address is wrong.
    pub fn not_calling(&self, now: Duration) -> BTreeSet<String> {
        let is_late = |at: Duration| now >= at + UNCALLED_AFTER;
        let late = self
            .alive()
            .filter(|row| row.history.called_at.is_some_and(is_late));
        late.map(|row| row.member.says.name.to_string()).collect()
    }

    /// The leader, if this server hears it but cannot connect to its port.
    pub fn unreachable_leader(&self, now: Duration) -> Option<&Leader> {
        let Position::Follower(leader) = &self.position else {
            return None;
        };
        (now >= self.leader_silent_since? + LEADER_SILENT_AFTER).then_some(leader)
    }

    /// The leaders of other servers that cannot connect to this server's port. A leader must be
    /// named twice in a row: one that has just added this server has not called it yet.
    pub fn unheard_leaders(&self, now: Duration) -> BTreeSet<Leader> {
        if self.position != Position::Leaderless || now < self.raft_called_at + UNCALLED_AFTER {
            return BTreeSet::new();
        }
        let named = self.alive().map(|row| &row.history.leaders);
        named
            .filter_map(|[before, last]| last.clone().filter(|_| before == last))
            .collect()
    }

    /// Servers that are alive in gossip but do not answer: they hang, or their port is closed.
    pub fn silent(&self, now: Duration) -> BTreeSet<RaftId> {
        let is_silent = |row: &&Row| matches!(row.history.failure, Some((_, since)) if now >= since + SILENT_AFTER);
        self.alive().filter(is_silent).map(|row| row.id).collect()
    }

    /// Whether a probe of this server has just failed because of TLS.
    pub fn fails_tls(&self, server: RaftId, now: Duration) -> bool {
        self.row(server).is_some_and(|Row { history, .. }| {
            let is_recent = history
                .probed_at
                .is_some_and(|at| now < at + TLS_RETRY_AFTER);
            is_recent && history.failure.as_ref().is_some_and(|(why, _)| why.is_tls)
        })
    }
}
