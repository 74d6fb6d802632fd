//! Knows how slow the disks of this server and of its peers are, and hands leadership over if the
//! leader's disk hangs.
//!
//! Once a second, the leader asks each peer for its [`DiskTimes`], and passes on the answers of the
//! previous round. Without a leader, the voters do so.
//!
//! openraft's core task does nothing else while it saves a vote. So whatever must work on a server
//! with a slow disk asks [`Disks::is_saving_vote`] before it calls openraft.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_base::host::{SyncTimes, every, lock};
use quorate_base::log::{info, warn};
use quorate_base::types::RaftId;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout};

use super::config::Timers;
use super::handle::Raft;
use super::network::Connector;
use super::status::{PeerStatus, ServerState, Status};

/// The interval and the timeout of the requests. A timeout for entries is twice as long, so a
/// disk that turns slow is known by then.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long a peer's times are valid. This allows for one lost request.
const VALID_FOR: Duration = Duration::from_secs(3);

/// How long the syncs of one server's log take.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DiskTimes {
    slowest_ms: u32,
    stalled_ms: u32,
}

impl DiskTimes {
    /// See [`SyncTimes::slowest`].
    pub(super) fn slowest(self) -> Duration {
        Duration::from_millis(self.slowest_ms.into())
    }

    /// If the disk hangs, for how long it has finished no sync.
    pub(super) fn hung_for(self) -> Option<Duration> {
        Some(Duration::from_millis(self.stalled_ms.into())).filter(|it| *it >= SyncTimes::HUNG)
    }
}

/// A peer's times, and when they arrived.
type Reported = (DiskTimes, Instant);

/// The disks of the cluster, as one server knows them.
#[derive(Debug)]
pub(super) struct Disks {
    own: RaftId,
    log: SyncTimes,
    votes: SyncTimes,
    peers: Mutex<BTreeMap<RaftId, Reported>>,
}

impl Disks {
    /// `log` measures all syncs of this server's log, and `votes` those of its votes.
    pub(super) fn new(own: RaftId, log: SyncTimes, votes: SyncTimes) -> Self {
        Self {
            own,
            log,
            votes,
            peers: Mutex::default(),
        }
    }

    /// The times of this server's disk.
    pub(super) fn own(&self) -> DiskTimes {
        let millis = |time: Duration| u32::try_from(time.as_millis()).unwrap_or(u32::MAX);
        DiskTimes {
            slowest_ms: millis(self.log.slowest()),
            stalled_ms: millis(self.log.stalled().unwrap_or_default()),
        }
    }

    /// The times of any server's disk; zero if they are unknown.
    pub(super) fn of(&self, id: RaftId) -> DiskTimes {
        if id == self.own {
            return self.own();
        }
        let known = lock(&self.peers).get(&id).copied();
        let valid = known.filter(|(_, at)| at.elapsed() < VALID_FOR);
        valid.map_or_default(|(times, _)| times)
    }

    /// Records the times of peers.
    pub(super) fn record(&self, times: impl IntoIterator<Item = (RaftId, DiskTimes)>) {
        let (mut peers, now) = (lock(&self.peers), Instant::now());
        peers.retain(|_, (_, at)| now < *at + VALID_FOR);
        peers.extend(times.into_iter().map(|(id, times)| (id, (times, now))));
    }

    /// Whether this server's disk hangs.
    pub(super) fn is_hung(&self) -> bool {
        self.log.stalled() >= Some(SyncTimes::HUNG)
    }

    /// Whether openraft's core task is waiting for the sync of a vote.
    pub(super) fn is_saving_vote(&self) -> bool {
        self.votes.stalled().is_some()
    }

    /// Whether this server's disk hangs, holds up an election, or did so recently. The server
    /// then neither starts nor supports another election, which would undo the first.
    ///
    /// After this server's sync, the other voters may need as long for theirs, and may have to finish
    /// another sync first. Two candidates would otherwise undo each other's elections for ever.
    pub(super) fn delays_election(&self) -> bool {
        let is_recent =
            |(end, took): (Instant, Duration)| end.elapsed() < (took * 2).min(SyncTimes::HUNG);
        self.is_saving_vote() || self.is_hung() || self.votes.last().is_some_and(is_recent)
    }

    /// Returns the voter that should replace this leader because the leader's disk hangs.
    ///
    /// A voter counts if it has stored an entry that the leader has not, and its disk is at least
    /// twice as fast. So leadership stays where it is if all disks are equally slow. Such voters must
    /// be a majority, because the leader cannot save a vote.
    fn successor(&self, status: &Status, timers: Timers) -> Option<RaftId> {
        let hung_for = self.own().hung_for()?;
        let synced = status.peer(status.id)?.matched;
        let is_better = |peer: &&PeerStatus| {
            peer.matched > synced
                && peer.is_responsive(timers)
                && self.of(peer.id).slowest() <= hung_for / 2
        };
        let better = || status.voters().filter(is_better);
        let best = better().min_by_key(|peer| self.of(peer.id).slowest())?;
        (better().count() * 2 > status.voters().count()).then_some(best.id)
    }
}

/// Runs until raft stops.
pub(super) async fn run(raft: Raft, connector: Connector) {
    let mut tick = every(POLL_INTERVAL);
    let (disks, mut answers) = (&connector.disks, Vec::new());
    while raft.role() != ServerState::Shutdown {
        let status = raft.status();
        let votes = status.voters().any(|voter| voter.id == status.id);
        let asks = status.is_leader() || (votes && status.leader.is_none());
        answers.push((status.id, disks.own()));
        let asked = status.peers.iter().filter(|it| asks && it.id != status.id);
        let asked = asked.map(async |peer| {
            let client = connector.client(peer.id, &peer.peer);
            let times = client.ask_disk(answers.clone(), POLL_INTERVAL).await?;
            disks.record([(peer.id, times)]);
            Some((peer.id, times))
        });
        answers = join_all(asked).await.into_iter().flatten().collect();
        Box::pin(raft.hand_over_if_hung()).await;
        tick.tick().await;
    }
}

impl Raft {
    /// The names of the servers whose log syncs have recently taken `at_least` or longer.
    pub fn slow_disks(&self, status: &Status, at_least: Duration) -> Vec<String> {
        let is_slow = |peer: &&PeerStatus| self.inner.inbox.disks.of(peer.id).slowest() >= at_least;
        let slow = status.peers.iter().filter(is_slow);
        slow.map(|peer| peer.peer.name.clone()).collect()
    }

    /// The slowest recent sync of this server's log or of a snapshot.
    pub fn slowest_sync(&self) -> Duration {
        let log = self.inner.inbox.disks.log.slowest();
        log.max(self.inner.snapshot_syncs.slowest())
    }

    /// Whether this server's state stands still, because its disk hangs. A leader goes on applying
    /// what the others have stored.
    pub fn is_frozen(&self) -> bool {
        self.inner.inbox.disks.is_hung() && self.role() != ServerState::Leader
    }

    async fn hand_over_if_hung(&self) {
        let (status, inner) = (self.status(), &self.inner);
        let successor = inner.inbox.disks.successor(&status, inner.timers);
        let Some(to) = successor.filter(|_| status.is_leader()) else {
            return;
        };
        let node = status.peer(to).map(|peer| peer.peer.name.as_str());
        warn!(target: "agent.server.raft", node, seconds = SyncTimes::HUNG.as_secs(),
            "handing leadership over: this server's disk does not finish an fsync");
        // This server will not learn the outcome of any write that is pending at the transfer.
        let _no_writes = timeout(inner.timers.contact_timeout(), inner.admission.close()).await;
        match self.transfer_leader(Some(to)).await {
            Ok(()) => info!(target: "agent.server.raft", "leadership handed over"),
            Err(error) => warn!(target: "agent.server.raft", %error, "cannot hand leadership over"),
        }
    }
}
