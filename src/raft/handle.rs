//! The handle of a raft node: start, bootstrap, writes, reads and incoming messages.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::linearizable_read::Linearizer;
use openraft::{LinearizerOption, ReadPolicy};
use quorate_base::host::{Location, SyncTimes, lock, work_on};
use quorate_base::types::RaftId;
use quorate_state::{Applied, Command, Query, State};
use tokio::sync::{Mutex, mpsc, watch};
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout};

use super::admission::Admission;
use super::compaction::{Compaction, Counts};
use super::config::Timers;
use super::disks::{self, Disks};
use super::error::{HandleError, RaftError, ReadError, WriteError, root_cause};
use super::lease::{Suspends, WallClock};
use super::log::{Backlog, Closed, Failure};
use super::machine::{Machine, Published};
use super::network::{AddressBook, COMMAND_BYTES_MAX, Connector, Inbox, Transport};
use super::pace::Pace;
use super::read_batch::ReadBatches;
use super::status::{Contact, Metrics, Status, StatusWatch};
use super::stores::{open_stores, restore_term};
use super::type_config::{Peer, Proposal, TypeConfig, Written, encoded_len};
use super::view::{self, RaftView};
use super::vote_gate::VoteGate;
use super::watchers::Watch;
use super::{RaftConfig, ServerState, age, lease};

/// How long a leader waits for an entry to commit. This is long enough for five elections, so a
/// timeout suggests that the leader is partitioned from its quorum.
pub(super) const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The consistency that a read requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    /// The leader serves the read without contacting other servers, provided that its lease is
    /// valid. The read is linearizable as long as the servers' clocks run at about the same speed.
    Lease,
    /// Before serving the read, the leader asks a quorum to confirm that it is still the leader.
    /// Only confirmations from after the start of the read count.
    Quorum,
}

/// A handle to a raft node. Clones refer to the same node.
#[derive(Clone)]
pub struct Raft {
    pub(super) inner: Arc<Inner>,
}

pub(super) struct Inner {
    pub(super) raft: openraft::Raft<TypeConfig, Machine>,
    pub(super) metrics: Metrics,
    pub(super) id: RaftId,
    pub(super) timers: Timers,
    pub(super) inbox: Arc<Inbox>,
    /// Signals while this node has no contact with the quorum.
    pub(super) lost: watch::Receiver<()>,
    published: Arc<Published>,
    book: Arc<AddressBook>,
    view: watch::Receiver<RaftView>,
    read_batches: ReadBatches,
    counts: watch::Sender<Counts>,
    pub(super) admission: Admission,
    suspends: Suspends,
    pub(super) snapshot_syncs: SyncTimes,
    /// The lowest term in which this node may serve reads under a leader lease. Starts at 0. When
    /// the node gives up leadership, this becomes the current term plus one.
    revoked: AtomicU64,
    pub(super) stopping: AtomicBool,
    /// Signals that the log has failed and accepts no more writes.
    pub(super) log_failure: Option<Failure>,
    backlog: Backlog,
    /// Becomes true once this node has written a vote to disk since it started.
    voted: watch::Receiver<bool>,
    /// Closes when the state machine is dropped.
    pub(super) machine_ended: Mutex<mpsc::Receiver<()>>,
    /// Closes when the log is dropped.
    pub(super) closed: Mutex<Closed>,
}

impl fmt::Debug for Raft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Raft")
            .field("id", &self.inner.id)
            .finish_non_exhaustive()
    }
}

impl Raft {
    /// Starts a raft node: opens `raft/log` and `raft/snapshots` in `dir`, and restores the state.
    /// Without a directory, both are only in memory. It does not bootstrap or join a cluster.
    ///
    /// # Errors
    /// `Config`, `Log`, `Snapshot`, `Restore`. Nothing runs after an error.
    pub async fn start(
        config: RaftConfig,
        local_id: RaftId,
        dir: Option<Location>,
        transport: Arc<dyn Transport>,
        wall: WallClock,
    ) -> Result<Self, RaftError> {
        let began = Instant::now();
        let settings = Arc::new(config.to_openraft()?);
        let timers = config.timers();
        let on_worker = dir.clone();
        let opened = work_on(dir.as_ref(), move || open_stores(on_worker, local_id)).await;
        let (mut log, closed, snapshots) = opened?;
        restore_term(&mut log, local_id)
            .await
            .map_err(|error| RaftError::restore(&error))?;
        let log_failure = log.failure();
        let backlog = log.backlog();
        let voted = log.voted();
        let snapshots = Arc::new(snapshots);
        let (machine, published, machine_ended) = Machine::new(Arc::clone(&snapshots));
        let disks = Disks::new(local_id, log.sync_times(), log.vote_times());
        let connector = Connector::new(local_id, timers, transport, snapshots, disks);
        let starting = openraft::Raft::new(local_id, settings, connector.clone(), log, machine);
        let raft = Box::pin(starting)
            .await
            .map_err(|fatal| RaftError::restore(&root_cause(&fatal)))?;
        connector.quorum.set_metrics(raft.metrics());
        let votes_from = began + wait_to_vote(&raft, timers).await?;
        let vote_gate = VoteGate::new(config.checks_first_vote);
        let inbox = Arc::new(Inbox::new(raft.clone(), &connector, votes_from, vote_gate));
        let pace = Pace {
            raft: raft.clone(),
            inbox: Arc::clone(&inbox),
            connector: connector.clone(),
            timers,
        };
        tokio::spawn(pace.run());
        let counts = watch::Sender::new(Counts {
            snapshot_threshold: config.snapshot_threshold,
            trailing_logs: config.trailing_logs,
        });
        Compaction::spawn(&raft, &published, &connector, counts.subscribe());
        let status = StatusWatch::new(&raft, Arc::clone(&inbox), timers);
        let inner = Arc::new(Inner {
            view: view::spawn(status, raft.metrics(), raft.server_metrics()),
            lost: age::spawn(raft.metrics(), Arc::clone(&inbox), timers),
            read_batches: ReadBatches::default(),
            counts,
            admission: Admission::default(),
            suspends: Suspends::new(wall),
            snapshot_syncs: connector.snapshots.sync_times.clone(),
            inbox,
            metrics: raft.metrics(),
            raft,
            id: local_id,
            timers,
            published,
            book: Arc::clone(&connector.book),
            revoked: AtomicU64::new(0),
            stopping: AtomicBool::new(false),
            log_failure,
            backlog,
            voted,
            machine_ended: Mutex::new(machine_ended),
            closed: Mutex::new(closed),
        });
        let raft = Self { inner };
        tokio::spawn(disks::run(raft.clone(), connector));
        Ok(raft)
    }

    /// Changes these two settings of [`RaftConfig`], from the next entry on.
    pub fn compact_after(&self, snapshot_threshold: u64, trailing_logs: u64) {
        self.inner.counts.send_replace(Counts {
            snapshot_threshold: snapshot_threshold.max(1),
            trailing_logs,
        });
    }

    /// Whether this node has no log entry and has never voted. Only such a node may take part in
    /// bootstrapping a cluster.
    ///
    /// # Errors
    /// `Stopped`.
    pub async fn is_pristine(&self) -> Result<bool, RaftError> {
        let initialized = self.inner.raft.is_initialized().await;
        initialized
            .map(|was| !was)
            .map_err(|fatal| RaftError::stopped(&fatal))
    }

    /// Waits until this node has written a vote to disk. Votes from before the last restart do not
    /// count. Afterwards, [`Self::is_pristine`] is false. If the node stops before it votes, the
    /// call never returns.
    pub async fn has_spoken(&self) {
        let mut voted = self.inner.voted.clone();
        if voted.wait_for(|voted| *voted).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Creates a cluster of `voters` and starts an election at once. Returns when the first log
    /// entry is on this node's disk.
    ///
    /// Call this only on the one server that the bootstrap protocol selects. Calls with different
    /// sets of voters could create two clusters.
    ///
    /// # Errors
    /// `Initialize` if this node is not pristine or not in the set; `Stopped`.
    pub async fn initialize(&self, voters: BTreeMap<RaftId, Peer>) -> Result<(), RaftError> {
        let initialized = self.inner.raft.initialize(voters).await;
        initialized.map_err(|error| match error {
            openraft::errors::RaftError::APIError(refused) => {
                RaftError::Initialize(refused.to_string())
            }
            openraft::errors::RaftError::Fatal(fatal) => RaftError::stopped(&fatal),
        })
    }

    /// Writes a command to the log, waits until it is committed and applied here, and returns its
    /// result. Works only on the leader. Waits first if too many bytes are being committed.
    ///
    /// # Errors
    /// See [`WriteError`].
    ///
    /// # Cancel safety
    /// The command may still be written after the future is dropped.
    pub async fn write(&self, command: Command) -> Result<Applied, WriteError> {
        Ok(self.write_measuring(command).await?.0)
    }

    /// Like [`Self::write`], and also returns how the state has grown.
    pub async fn write_measuring(&self, command: Command) -> Result<Written, WriteError> {
        let bytes = encoded_len(&command);
        if bytes > COMMAND_BYTES_MAX {
            let max = COMMAND_BYTES_MAX;
            return Err(WriteError::TooLarge { bytes, max });
        }
        let command = Arc::new(command);
        let room = self.inner.admission.enter(bytes).await;
        if !Admission::is_large(bytes) {
            return self.commit(command).await;
        }
        // Keep the room until the entry is committed, even if the caller gives up.
        let raft = self.clone();
        let committing = tokio::spawn(async move {
            let _room = room;
            raft.commit(command).await
        });
        committing.await.unwrap_or(Err(WriteError::Uncertain))
    }

    async fn commit(&self, command: Arc<Command>) -> Result<Written, WriteError> {
        if !self.may_lead() {
            return Err(WriteError::NotLeader);
        }
        self.await_lease().await;
        let applied = super::measure::write(&command);
        let writing = Box::pin(async {
            self.inner.backlog.admit_write().await;
            self.inner.raft.client_write(Proposal(command)).await
        });
        match timeout(COMMIT_TIMEOUT, writing).await {
            Ok(written) => Ok(written.inspect(|_| applied())?.data),
            Err(Elapsed { .. }) => Err(WriteError::Uncertain),
        }
    }

    /// Returns `false` if this node certainly does not lead. openraft would report the same, but its
    /// core task may be waiting for the disk.
    fn may_lead(&self) -> bool {
        self.role() != ServerState::Follower && !self.inner.inbox.disks.is_saving_vote()
    }

    /// Waits until this leader's lease is valid, that is, until a quorum has recently acknowledged
    /// the leader. openraft rejects writes without a valid lease. The wait times out after twice
    /// the lease duration.
    pub(super) async fn await_lease(&self) {
        let lease = self.inner.timers.lease();
        if !lease::is_expired(&self.inner.metrics.borrow_watched(), lease) {
            return;
        }
        let mut metrics = self.inner.metrics.clone();
        let answered = async {
            while lease::is_expired(&metrics.borrow_watched(), lease) {
                if metrics.changed().await.is_err() {
                    return;
                }
            }
        };
        let _either_is_fine = Box::pin(timeout(lease * 2, answered)).await;
    }

    /// Waits until [`Self::state`] contains every write that was acknowledged before this call.
    /// `freshness` selects how leadership is verified. Works only on the leader.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn read_barrier(&self, freshness: Freshness) -> Result<(), ReadError> {
        let timers = self.inner.timers;
        let awake_for = self.inner.suspends.awake_for(timers.skew());
        let lease = timers.read_lease().min(awake_for);
        match freshness {
            Freshness::Lease if self.is_lease_held(lease) => Ok(()),
            // There is no valid lease, for example at the start of a term. Have openraft confirm
            // leadership; its heartbeats renew the lease.
            Freshness::Lease => {
                Box::pin(self.confirm(LinearizerOption::new(Some(lease), true))).await
            }
            Freshness::Quorum => {
                let confirm = || Box::pin(self.confirm(ReadPolicy::ReadIndex.into()));
                Box::pin(self.inner.read_batches.join(confirm)).await
            }
        }
    }

    /// Asks openraft to confirm that this node still leads.
    pub(super) async fn confirm_leadership(
        &self,
        option: LinearizerOption,
    ) -> Result<Linearizer<TypeConfig>, ReadError> {
        if !self.may_lead() {
            return Err(ReadError::NotLeader);
        }
        // On a slow link, confirming leadership can take two round trips. A heartbeat that is
        // already in flight must return before a new heartbeat is sent.
        let max_wait = self.inner.timers.lease() * 2;
        let raft = &self.inner.raft;
        let request = raft.get_read_linearizer(option.with_wait_timeout(max_wait));
        // The core task enforces `max_wait`, unless it is waiting for the disk.
        let Ok(linearizer) = timeout(max_wait * 2, request).await else {
            return Err(ReadError::NoQuorum);
        };
        Ok(linearizer?)
    }

    /// Confirms leadership, then waits until the state machine has applied the committed entries.
    async fn confirm(&self, option: LinearizerOption) -> Result<(), ReadError> {
        let linearizer = self.confirm_leadership(option).await?;
        let max_wait = Some(self.inner.timers.lease() * 2);
        match linearizer.try_await_ready(&self.inner.raft, max_wait).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(ReadError::NoQuorum),
            Err(fatal) => Err(ReadError::Stopped(root_cause(&fatal))),
        }
    }

    fn is_lease_held(&self, lease: Duration) -> bool {
        let revoked = self.inner.revoked.load(Ordering::Acquire).checked_sub(1);
        let metrics = self.inner.metrics.borrow_watched();
        lease::holds(&metrics, revoked, lease)
    }

    /// Disables lease reads for this term, because leadership is about to be transferred.
    pub(super) fn revoke_lease(&self, term: u64) {
        self.inner
            .revoked
            .fetch_max(term.saturating_add(1), Ordering::AcqRel);
    }

    /// This node's current state; O(1).
    pub fn state(&self) -> State {
        self.inner.published.state()
    }

    /// Returns a watch that wakes when a later write may have changed the result of a query.
    pub fn watch(&self, queries: impl IntoIterator<Item = Query>) -> Watch {
        self.inner.published.watch(queries)
    }

    /// Whether the key is still under a lock delay. It cannot be locked for a while after the
    /// session that held its lock has ended.
    pub fn is_lock_delayed(&self, key: &str) -> bool {
        self.inner.published.lock_delays.is_active(key)
    }

    /// How many keys are under a lock delay.
    pub fn lock_delay_count(&self) -> usize {
        self.inner.published.lock_delays.count()
    }

    /// Watches the index of the last entry applied to [`Self::state`]; 0 before the first.
    pub fn applied(&self) -> watch::Receiver<u64> {
        self.inner.published.applied()
    }

    /// Whether a server votes or has voted, as far back as the snapshot that this node started from.
    pub fn has_been_voter(&self, id: RaftId) -> bool {
        lock(&self.inner.published.past_voters).contains(&id)
    }

    /// The highest index that another server, as leader, has reported as committed. Unlike
    /// [`Status::commit`], it may lie beyond this node's log.
    pub fn leader_commit(&self) -> Option<u64> {
        self.inner.inbox.leader_commit().map(|entry| entry.index())
    }

    /// Whether this node has heard from a quorum, or from a leader with one, since it started.
    pub fn has_met_quorum(&self) -> bool {
        self.inner.inbox.last_quorum_contact().is_some()
    }

    /// This node's current raft status.
    pub fn status(&self) -> Status {
        self.watch_status().status()
    }

    /// Returns a watcher for changes of [`Self::status`].
    pub fn watch_status(&self) -> StatusWatch {
        let inbox = Arc::clone(&self.inner.inbox);
        StatusWatch::new(&self.inner.raft, inbox, self.inner.timers)
    }

    /// The current leader and the age of this node's state.
    pub fn contact(&self) -> Contact {
        let metrics = self.inner.metrics.borrow_watched();
        Contact::new(&metrics, &self.inner.inbox, self.inner.timers)
    }

    /// This node's role. Cheaper than [`Self::contact`].
    pub fn role(&self) -> ServerState {
        super::status::state(&self.inner.metrics.borrow_watched(), &self.inner.inbox)
    }

    /// Like [`Self::state`], but cheaper for a reader that changes nothing.
    pub fn shared_state(&self) -> Arc<State> {
        self.inner.published.shared_state()
    }

    /// Watches the leader and the configuration. The receiver wakes only for later changes.
    pub fn view(&self) -> watch::Receiver<RaftView> {
        let mut view = self.inner.view.clone();
        view.mark_unchanged();
        view
    }

    /// Time between two heartbeats of a leader.
    pub fn heartbeat(&self) -> Duration {
        self.inner.timers.heartbeat()
    }

    /// Handles a message that a peer's [`Transport`] sent, and returns the response.
    ///
    /// The caller must first check that the message comes from the right cluster. Handling any
    /// message other than a pre-vote ties this node to the sender's cluster, and makes
    /// [`Self::is_pristine`] false.
    ///
    /// # Errors
    /// See [`HandleError`]. The caller should return the error to the sender.
    ///
    /// # Cancel safety
    /// The message may still take effect after the future is dropped.
    pub async fn handle(&self, payload: Bytes) -> Result<Bytes, HandleError> {
        Box::pin(self.inner.inbox.handle(payload)).await
    }

    /// Checks that a message decodes and is addressed to this raft node, without processing it.
    ///
    /// # Errors
    /// `Malformed`, `NotForUs`.
    pub fn inspect(&self, payload: &[u8]) -> Result<(), HandleError> {
        self.inner.inbox.inspect(payload)
    }

    /// Sends future raft messages for peer `id` to `addr`. Does nothing if the peer is not in the
    /// raft configuration.
    ///
    /// Call this on every server whenever a peer announces its address. Followers need the address
    /// too: if most servers have moved, they must reach each other to elect a leader. The leader
    /// later makes the address permanent with [`Self::update_peer`].
    pub fn learn_address(&self, id: RaftId, addr: SocketAddr) {
        let metrics = self.inner.metrics.borrow_watched();
        if let Some(peer) = metrics.membership_config.get_node(&id) {
            self.inner.book.moved(id, peer.rpc_addr, addr);
        }
    }

    /// Waits until a snapshot holds the last large restore, so that a start need not replay it.
    pub async fn restore_is_stored(&self) {
        let restored = self.inner.published.log_sizes.restored();
        let covered = |status: &Status| status.snapshot.map_or(0, |(index, _)| index + 1);
        let mut watch = self.watch_status();
        // If raft has stopped, there is nothing to wait for.
        drop(watch.wait_for(|status| covered(status) >= restored).await);
    }
}

/// Returns how long this node must refuse to vote after startup. A leader may still hold a read
/// lease from before the restart, and that lease must expire first. Returns zero if this node has
/// no raft state yet or is the only voter.
async fn wait_to_vote(
    raft: &openraft::Raft<TypeConfig, Machine>,
    timers: Timers,
) -> Result<Duration, RaftError> {
    let initialized = raft.is_initialized().await;
    let is_alone = lease::is_only_voter(&raft.metrics().borrow_watched());
    let waits = initialized.map_err(|fatal| RaftError::stopped(&fatal))? && !is_alone;
    Ok(if waits {
        timers.restart()
    } else {
        Duration::ZERO
    })
}
