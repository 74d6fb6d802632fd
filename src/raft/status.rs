//! Raft's status as plain values.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::errors::Fatal;
use openraft::{Instant, RaftMetrics};
use quorate_base::types::RaftId;
use tokio::sync::watch;

use super::RaftError;
use super::age::age;
use super::config::Timers;
use super::error::root_cause;
use super::machine::Machine;
use super::network::{Inbox, Newest};
use super::type_config::{Peer, TypeConfig, index_and_term};

/// The role of a raft node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerState {
    /// Either the node receives entries without voting, or it has not joined a cluster yet.
    Learner,
    /// The node receives entries and votes.
    Follower,
    /// The node stands for election.
    Candidate,
    /// The node is the leader.
    Leader,
    /// The node was shut down, or failed.
    Shutdown,
}

impl ServerState {
    /// Returns the name that the `info` command prints for this state. A learner is shown as
    /// "Follower", as in Consul.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Learner | Self::Follower => "Follower",
            Self::Candidate => "Candidate",
            Self::Leader => "Leader",
            Self::Shutdown => "Shutdown",
        }
    }
}

/// The status of a raft node at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// The raft node.
    pub id: RaftId,
    /// The node's role.
    pub state: ServerState,
    /// The node's term; 0 until it first votes or hears from a leader.
    pub term: u64,
    /// The leader of the current term, if known. Becomes `None` after a timeout, if this node stops
    /// hearing from the leader or the leader stops hearing from a quorum. The timeout is four times
    /// the leader lease, or 2 s by default.
    pub leader: Option<(RaftId, Peer)>,
    /// Index and term of the node's last log entry, if any. The first index is 0.
    pub last_log: Option<(u64, u64)>,
    /// The highest log index that the node knows to be committed.
    pub commit: Option<u64>,
    /// Index of the last entry applied to the node's state.
    pub applied: Option<u64>,
    /// Index and term of the last entry that the node's snapshot covers.
    pub snapshot: Option<(u64, u64)>,
    /// The raft configuration in effect, committed or not, sorted by raft id.
    pub peers: Vec<PeerStatus>,
    /// The log index of the configuration in `peers`.
    pub membership_index: Option<u64>,
    /// Whether the configuration in `peers` is committed.
    pub is_membership_settled: bool,
    /// Time since the node last heard from a leader that has a quorum or, on the leader, from a
    /// quorum. Zero while a leader's lease is valid; `None` if there was no contact since starting.
    pub last_contact: Option<Duration>,
    /// Why raft has stopped, if it has.
    pub failure: Option<String>,
}

/// A node of the raft configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerStatus {
    /// The raft node.
    pub id: RaftId,
    /// The identity and address of the agent that runs the raft node.
    pub peer: Peer,
    /// Whether the server is a voter rather than a learner.
    pub is_voter: bool,
    /// Index of the last entry replicated to this peer. Known only on the leader.
    pub matched: Option<u64>,
    /// The age of this peer's latest acknowledgement, counted from when the leader sent the
    /// acknowledged message. Only the leader knows this; for the leader itself it is zero.
    ///
    /// A server whose disk hangs still answers heartbeats, but cannot acknowledge an entry or a
    /// vote. Its age is at least the time for which the disk has hung, even if it is the leader.
    pub last_answer: Option<Duration>,
}

impl PeerStatus {
    /// Whether the peer has responded within twice the duration of the leader lease. The factor of
    /// two allows for healthy peers on slow links.
    pub(super) fn is_responsive(&self, timers: Timers) -> bool {
        self.last_answer
            .is_some_and(|ago| ago <= timers.lease() * 2)
    }
}

impl Status {
    /// Whether this node leads.
    pub fn is_leader(&self) -> bool {
        self.state == ServerState::Leader
    }

    /// Looks up a member of the configuration by id.
    pub fn peer(&self, id: RaftId) -> Option<&PeerStatus> {
        self.peers.iter().find(|peer| peer.id == id)
    }

    /// The voters.
    pub fn voters(&self) -> impl Iterator<Item = &PeerStatus> {
        self.peers.iter().filter(|peer| peer.is_voter)
    }

    /// The nodes without a vote.
    pub fn learners(&self) -> impl Iterator<Item = &PeerStatus> {
        self.peers.iter().filter(|peer| !peer.is_voter)
    }
}

/// A receiver of openraft's metrics.
pub(super) type Metrics = openraft::alias::WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>;
/// Watches the openraft metrics that change only with the vote, the leader or the membership.
pub(super) type ServerMetrics =
    openraft::alias::WatchReceiverOf<TypeConfig, openraft::metrics::RaftServerMetrics<TypeConfig>>;
type DataMetrics =
    openraft::alias::WatchReceiverOf<TypeConfig, openraft::metrics::RaftDataMetrics<TypeConfig>>;

/// Watches the status of a raft node.
#[derive(Clone)]
pub struct StatusWatch {
    metrics: Metrics,
    data: DataMetrics,
    inbox: Arc<Inbox>,
    newest: watch::Receiver<Option<Newest>>,
    /// If the leader is silent or lacks a quorum for `contact_timeout`, the status reports that
    /// there is no leader.
    ///
    /// openraft has no such timeout. It reports a dead leader until a new term begins, and without
    /// a quorum no new term can begin.
    timers: Timers,
}

impl std::fmt::Debug for StatusWatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StatusWatch").finish_non_exhaustive()
    }
}

impl StatusWatch {
    pub(super) fn new(
        raft: &openraft::Raft<TypeConfig, Machine>,
        inbox: Arc<Inbox>,
        timers: Timers,
    ) -> Self {
        Self {
            timers,
            metrics: raft.metrics(),
            data: raft.data_metrics(),
            newest: inbox.watch_newest(),
            inbox,
        }
    }

    /// The current status.
    pub fn status(&self) -> Status {
        let last_log = self
            .data
            .borrow_watched()
            .last_log
            .as_ref()
            .map(index_and_term);
        let metrics = self.metrics.borrow_watched();
        let mut status = to_status(&metrics, &self.inbox, self.timers);
        // `last_log` comes from openraft's data metrics, a separate channel from `metrics`.
        status.last_log = last_log;
        status
    }

    /// Waits for the next change. On a leader every heartbeat response counts as a change, so this
    /// returns about a dozen times per second even when idle. Prefer [`Self::wait_for`].
    ///
    /// # Errors
    /// `Stopped` once raft has stopped.
    ///
    /// # Cancel safety
    /// No change is lost.
    pub async fn changed(&mut self) -> Result<(), RaftError> {
        let ended = tokio::select! {
            biased;
            changed = self.metrics.changed() => changed.is_err(),
            Ok(()) = self.newest.changed() => false,
        };
        let failed = self.metrics.borrow_watched().running_state.clone().err();
        match failed {
            Some(fatal) => Err(RaftError::stopped(&fatal)),
            None if ended => Err(RaftError::stopped(&Fatal::Panicked)),
            None => Ok(()),
        }
    }

    /// Waits for a status that satisfies `is_wanted` and returns it.
    ///
    /// # Errors
    /// `Stopped` once raft has stopped.
    ///
    /// # Cancel safety
    /// Dropping the future has no side effects.
    pub async fn wait_for(
        &mut self,
        mut is_wanted: impl FnMut(&Status) -> bool,
    ) -> Result<Status, RaftError> {
        loop {
            let status = self.status();
            if is_wanted(&status) {
                return Ok(status);
            }
            self.changed().await?;
        }
    }
}

/// This node's role and its leader. Every API request needs both, and this struct is cheaper to
/// read than the whole [`Status`].
#[derive(Debug, Clone, Copy)]
pub struct Contact {
    pub state: ServerState,
    /// The address of [`Status::leader`].
    pub leader: Option<SocketAddr>,
    /// See [`Status::last_contact`]. `None` means unknown, not fresh; `Raft::state_age` gives a
    /// value that is safe to compare with a bound.
    pub age: Option<Duration>,
}

impl Contact {
    pub(super) fn new(metrics: &RaftMetrics<TypeConfig>, inbox: &Inbox, timers: Timers) -> Self {
        let (state, membership) = (state(metrics, inbox), &metrics.membership_config);
        let leader = leader(metrics, state, inbox, timers);
        let leader = leader.and_then(|id| Some(membership.get_node(&id)?.rpc_addr));
        let age = age(metrics, inbox, timers);
        Self { state, leader, age }
    }
}

/// The id of [`Status::leader`].
fn leader(
    metrics: &RaftMetrics<TypeConfig>,
    state: ServerState,
    inbox: &Inbox,
    timers: Timers,
) -> Option<RaftId> {
    let is_fresh = |age: Option<Duration>| age.is_some_and(|age| age <= timers.contact_timeout());
    let has_leader = if state == ServerState::Leader {
        let answers = |id: &RaftId| *id == metrics.id || is_fresh(last_answer(metrics, *id));
        // While the voters change, a quorum needs a majority of both the old and the new set.
        let mut configs = metrics.membership_config.get_joint_config().iter();
        configs.all(|voters| voters.iter().filter(|id| answers(id)).count() * 2 > voters.len())
    } else if let Some(newest) = inbox.leader_after(metrics.current_term) {
        return is_fresh(newest.heard.map(|at| at.elapsed())).then_some(newest.id);
    } else {
        is_fresh(inbox.last_contact().map(|at| at.elapsed()))
            && !inbox.leader_lacks_quorum()
            && metrics.current_leader != Some(metrics.id)
    };
    metrics.current_leader.filter(|_| has_leader)
}

fn last_answer(metrics: &RaftMetrics<TypeConfig>, id: RaftId) -> Option<Duration> {
    Some(metrics.heartbeat.as_ref()?.get(&id)?.as_ref()?.elapsed())
}

fn to_status(metrics: &RaftMetrics<TypeConfig>, inbox: &Inbox, timers: Timers) -> Status {
    let (state, membership) = (state(metrics, inbox), &metrics.membership_config);
    let leader = leader(metrics, state, inbox, timers).and_then(|id| {
        let peer = membership.get_node(&id)?;
        Some((id, peer.clone()))
    });
    Status {
        id: metrics.id,
        state,
        term: metrics.current_term,
        leader,
        last_log: None,
        commit: metrics.local_committed.map(|id| id.index()),
        applied: metrics.last_applied.map(|id| id.index()),
        snapshot: metrics.snapshot.as_ref().map(index_and_term),
        peers: peers(metrics, inbox),
        membership_index: membership.log_id().map(|id| id.index()),
        is_membership_settled: metrics.committed_membership_config.log_id() == membership.log_id(),
        last_contact: age(metrics, inbox, timers),
        failure: metrics
            .running_state
            .as_ref()
            .err()
            .map(|fatal| root_cause(fatal)),
    }
}

/// This node's role. openraft shows a new role only after the vote is saved, which may take for
/// ever.
pub(super) fn state(metrics: &RaftMetrics<TypeConfig>, inbox: &Inbox) -> ServerState {
    if metrics.running_state.is_err() {
        return ServerState::Shutdown;
    }
    let is_deposed =
        || inbox.disks.is_saving_vote() || inbox.leader_after(metrics.current_term).is_some();
    match metrics.state {
        openraft::ServerState::Learner => ServerState::Learner,
        openraft::ServerState::Follower => ServerState::Follower,
        openraft::ServerState::Candidate => ServerState::Candidate,
        openraft::ServerState::Leader if is_deposed() => ServerState::Follower,
        openraft::ServerState::Leader => ServerState::Leader,
        openraft::ServerState::Shutdown => ServerState::Shutdown,
    }
}

fn peers(metrics: &RaftMetrics<TypeConfig>, inbox: &Inbox) -> Vec<PeerStatus> {
    let last_answer = |id: RaftId| {
        let own = metrics.heartbeat.as_ref().filter(|_| id == metrics.id);
        let ago = own.map_or_else(|| last_answer(metrics, id), |_| Some(Duration::ZERO))?;
        Some(ago.max(inbox.disks.of(id).hung_for().unwrap_or_default()))
    };
    let configs = metrics.membership_config.get_joint_config();
    let matched = |id: &RaftId| Some(metrics.replication.as_ref()?.get(id)?.as_ref()?.index());
    let peer_status = |(id, peer): (&RaftId, &Peer)| PeerStatus {
        id: *id,
        peer: peer.clone(),
        is_voter: configs.iter().any(|voters| voters.contains(id)),
        matched: matched(id),
        last_answer: last_answer(*id),
    };
    metrics.membership_config.nodes().map(peer_status).collect()
}
