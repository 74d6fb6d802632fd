//! Chooses which peers a server probes once a second. Uses the probe results to detect blocked
//! ports.
//!
//! A leader whose server port is blocked stays leader, because it opens the connections to its
//! followers. However, followers need that port to forward requests. Each follower therefore probes
//! the port, and a leader that receives no probes transfers leadership.
//!
//! A follower whose port is blocked receives no heartbeats, but can still connect to other servers.
//! A server without a leader therefore asks the others who their leader is, and whether it has
//! itself been removed by an operator.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_base::types::{ClusterId, NodeId, RaftId};

use super::{Leader, Probe, Question, Row, Table};

/// A follower reports the leader's port as unreachable once probes to that port have failed for
/// this long.
///
/// This allows for four probes. The delay is kept short because client agents learn of the outage
/// from the follower. The goal is for clients to report the outage within ten seconds.
pub const LEADER_SILENT_AFTER: Duration = Duration::from_secs(4);
/// A server concludes that its own RPC port is unreachable after this long without the usual
/// messages from its peers.
///
/// The value exceeds the normal gaps between messages. During bootstrap, each peer sends a query at
/// least every two seconds (a 1 s interval plus a 1 s timeout). Later, the leader sends several
/// heartbeats a second, and reconnects within a second.
pub const UNCALLED_AFTER: Duration = Duration::from_secs(3);
/// How many probe rounds (one per second) a leader may go without a request from another server.
/// After that, it transfers leadership.
///
/// Followers ping the leader in every round, so silence suggests that the leader's port is blocked.
/// The leader waits this long so that the followers have time to report the problem. It counts
/// rounds instead of elapsed time, so that time during which its own process was suspended is not
/// mistaken for silence.
pub const UNPROBED_ROUNDS: u32 = 10;
/// A server is assumed unable to vote once probes to it have failed for this long. The period
/// covers two probes. The agent takes longer than this to report a missing leader, so that report
/// can name the unresponsive servers.
const SILENT_AFTER: Duration = Duration::from_secs(2);
/// How long to wait before probing a new server again after a TLS error. The server is not added to
/// raft in the meantime. The delay is short, so that fixing a TLS file takes effect within seconds.
const TLS_RETRY_AFTER: Duration = Duration::from_secs(5);
/// Maximum number of servers to probe at a time. No realistic cluster has this many voters.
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

/// What a server should do when it is time for its periodic probes of other servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Round {
    /// Send these probes.
    Probe(Vec<Probe>),
    /// Transfer leadership, because no server can connect to this leader.
    HandOver,
}

impl Table {
    /// Decides which servers to probe now, or that this server should transfer leadership instead.
    /// `own` is this server's raft id.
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
        // Transfer leadership only if the responsive followers can form a majority without this
        // leader. In a cluster of two voters, they never can.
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

    /// Records that a probe or a forwarded request arrived from another server. If a leader
    /// receives no such requests for a while, it assumes that its RPC port is blocked and transfers
    /// leadership.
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
        if let Some(row) = rows.find(|row| row.member.info.node_id == from) {
            row.history.bootstrap_message_at = row.history.bootstrap_message_at.map(|_| now);
        }
    }

    /// Returns the names of the peers whose periodic bootstrap queries are overdue. Missing queries
    /// suggest that this server has a blocked RPC port or advertises the wrong address.
    pub fn not_calling(&self, now: Duration) -> BTreeSet<String> {
        let is_late = |at: Duration| now >= at + UNCALLED_AFTER;
        let late = self
            .alive()
            .filter(|row| row.history.bootstrap_message_at.is_some_and(is_late));
        late.map(|row| row.member.info.name.to_string()).collect()
    }

    /// Returns the leader if contact works in only one direction: heartbeats arrive here, but this
    /// server cannot reach the leader's RPC port.
    pub fn unreachable_leader(&self, now: Duration) -> Option<&Leader> {
        let Position::Follower(leader) = &self.position else {
            return None;
        };
        (now >= self.leader_silent_since? + LEADER_SILENT_AFTER).then_some(leader)
    }

    /// Returns the leaders that seem unable to reach this server. Other servers report these
    /// leaders when probed, but this server receives no raft messages.
    ///
    /// A leader is included only if the same peer reports it twice in a row. A single report is not
    /// enough, because the leader may have just added this server and not connected yet.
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
