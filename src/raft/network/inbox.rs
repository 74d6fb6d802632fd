//! Passes incoming raft messages to openraft and encodes its responses.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use openraft::alias::InstantOf;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::{AppendEntriesRequest, VoteResponse};
use openraft::type_config::TypeConfigExt as _;
use quorate_base::host::lock;
use quorate_base::types::RaftId;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, sleep_until};

use super::super::config::Timers;
use super::super::disks::Disks;
use super::super::error::HandleError;
use super::super::machine::Machine;
use super::super::snapshot::{self, SnapshotStore};
use super::super::type_config::{LogId, Snapshot, SnapshotData, TypeConfig, Vote, index_and_term};
use super::super::vote_gate::VoteGate;
use super::Connector;
use super::assembly::{Assembly, Progress};
use super::message::{AppendReply, Candidacy, Envelope, Piece, Reply, Request, decode, encode};

/// Handles the incoming messages of one raft node.
pub(crate) struct Inbox {
    own: RaftId,
    raft: openraft::Raft<TypeConfig, Machine>,
    timers: Timers,
    pub(crate) disks: Arc<Disks>,
    snapshots: Arc<SnapshotStore>,
    /// Held during disk writes, so async code must not wait for it. A panic leaves the assembly
    /// empty or intact, so a poisoned lock is safe to use.
    assembly: Arc<Mutex<Assembly>>,
    last_contact: Mutex<Option<Instant>>,
    last_quorum_contact: Mutex<Option<Instant>>,
    /// The last entry that a leader has reported as committed since this node started.
    leader_commit: Mutex<Option<LogId>>,
    /// Whether the most recent leader reported that it cannot reach a quorum.
    leader_lacks_quorum: AtomicBool,
    /// The earliest time at which this node may vote after a restart.
    votes_from: Instant,
    pub(crate) vote_gate: VoteGate,
    /// The newest leader whose message has arrived. Receivers wake only when the term changes.
    newest: watch::Sender<Option<Newest>>,
    /// Whether a leader lacks an entry that this node has committed. It then follows none any more.
    pub(crate) is_contradicted: watch::Sender<bool>,
}

/// A leader whose message has arrived, whether or not openraft has handled it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Newest {
    pub(crate) id: RaftId,
    term: u64,
    /// When the last message arrived; `None` if it said that the leader lacks a quorum.
    pub(crate) heard: Option<Instant>,
}

impl Inbox {
    pub(crate) fn new(
        raft: openraft::Raft<TypeConfig, Machine>,
        connector: &Connector,
        votes_from: Instant,
        vote_gate: VoteGate,
    ) -> Self {
        Self {
            own: connector.local_id,
            raft,
            timers: connector.timers,
            disks: Arc::clone(&connector.disks),
            snapshots: Arc::clone(&connector.snapshots),
            newest: watch::Sender::new(None),
            is_contradicted: watch::Sender::new(false),
            votes_from,
            vote_gate,
            assembly: Arc::default(),
            last_contact: Mutex::new(None),
            last_quorum_contact: Mutex::new(None),
            leader_commit: Mutex::new(None),
            leader_lacks_quorum: AtomicBool::new(false),
        }
    }

    /// The time at which this node last heard from a leader; `None` if it has heard from no leader
    /// since startup.
    pub(crate) fn last_contact(&self) -> Option<Instant> {
        *lock(&self.last_contact)
    }

    /// The time at which this node last heard from a leader that has a quorum or, as leader, from a
    /// quorum.
    pub(crate) fn last_quorum_contact(&self) -> Option<Instant> {
        *lock(&self.last_quorum_contact)
    }

    /// Records a contact for [`Self::last_quorum_contact`].
    pub(crate) fn record_quorum_contact(&self, at: Instant) {
        let mut last = lock(&self.last_quorum_contact);
        *last = Some(at).max(*last);
    }

    /// Returns the earliest time at which this node may vote. A restarted node must wait, because a
    /// leader may still be serving reads under a lease that this node acknowledged before the
    /// restart.
    pub(crate) const fn votes_from(&self) -> Instant {
        self.votes_from
    }

    /// Whether the most recent leader reported that it cannot reach a quorum.
    pub(crate) fn leader_lacks_quorum(&self) -> bool {
        self.leader_lacks_quorum.load(Ordering::Relaxed)
    }

    /// The last entry that a leader has reported as committed since this node started.
    pub(crate) fn leader_commit(&self) -> Option<LogId> {
        *lock(&self.leader_commit)
    }

    /// Whether this node's log ends before [`Self::leader_commit`]. If its disk was reverted, it may
    /// have acknowledged the missing entries, so its log is no measure for a candidate.
    pub(crate) fn lacks_committed_entries(&self) -> bool {
        self.raft.data_metrics().borrow_watched().last_log < self.leader_commit()
    }

    /// Whether a candidate lacks committed entries, and openraft cannot tell that from this node's log.
    fn would_lose_entries(&self, candidacy: Candidacy) -> bool {
        candidacy.last_log_id < self.leader_commit() && self.lacks_committed_entries()
    }

    fn refusal(&self) -> Reply {
        Reply::Vote(VoteResponse::new(Vote::new(0, self.own), None, false))
    }

    /// The leader of a term after `term`, if a slow disk keeps openraft from following it. This
    /// server can forward requests to that leader all the same.
    pub(crate) fn leader_after(&self, term: u64) -> Option<Newest> {
        let newest = (*self.newest.borrow())?;
        (newest.term > term && self.disks.own().slowest() >= self.timers.lease()).then_some(newest)
    }

    /// Watches for the first message of each new leader.
    pub(crate) fn watch_newest(&self) -> watch::Receiver<Option<Newest>> {
        self.newest.subscribe()
    }

    /// Checks that a message decodes and is addressed to this node, without processing it.
    pub(crate) fn inspect(&self, payload: &[u8]) -> Result<(), HandleError> {
        self.open(payload).map(drop)
    }

    /// Decodes a message. Fails if it is addressed to another raft node.
    fn open(&self, payload: &[u8]) -> Result<Envelope, HandleError> {
        let envelope: Envelope = decode(payload).map_err(HandleError::Malformed)?;
        if envelope.target == self.own {
            return Ok(envelope);
        }
        Err(HandleError::NotForUs {
            wanted: envelope.target,
            own: self.own,
        })
    }

    /// Handles one message; see [`Raft::handle`](super::super::Raft::handle).
    pub(crate) async fn handle(&self, payload: Bytes) -> Result<Bytes, HandleError> {
        let envelope = self.open(&payload)?;
        let reply = match envelope.request {
            Request::Append(rpc) => self.handle_append(rpc, false).await?,
            Request::Alone(rpc) => self.handle_append(rpc, true).await?,
            Request::Vote(candidacy) => self.handle_vote(candidacy).await?,
            Request::PreVote(candidacy) => self.handle_pre_vote(candidacy).await?,
            Request::Transfer(rpc) => {
                let answer = self.raft.handle_transfer_leader(rpc).await;
                Reply::Transfer(answer.map_err(|error| HandleError::stopped(&error))?)
            }
            Request::Piece(piece) => self.handle_piece(piece).await?,
            Request::Disks(known) => {
                self.disks.record(known);
                Reply::Disk(self.disks.own())
            }
        };
        encode(&reply).map_err(HandleError::Malformed)
    }

    async fn handle_vote(&self, candidacy: Candidacy) -> Result<Reply, HandleError> {
        if !self.may_vote_for(candidacy).await {
            return Ok(self.refusal());
        }
        let own = if candidacy.leadership_transfer {
            self.raft
                .with_raft_state(|state| *state.vote_ref())
                .await
                .ok()
        } else {
            None
        };
        let answer = self.raft.vote(candidacy.into_request(own)).await;
        answer
            .map(Reply::Vote)
            .map_err(|error| HandleError::stopped(&error))
    }

    async fn handle_pre_vote(&self, candidacy: Candidacy) -> Result<Reply, HandleError> {
        if self.disks.delays_election() {
            return Ok(self.refusal());
        }
        if !self.may_vote_for(candidacy).await {
            return Ok(self.refusal());
        }
        let answer = self.raft.pre_vote(candidacy.into_request(None)).await;
        answer
            .map(Reply::Vote)
            .map_err(|error| HandleError::stopped(&error))
    }

    /// Whether openraft may answer this candidate. Waits until this node may vote at all.
    async fn may_vote_for(&self, candidacy: Candidacy) -> bool {
        self.await_vote(candidacy).await;
        let is_allowed = self.vote_gate.may_vote(self.last_quorum_contact()).await;
        is_allowed && !self.would_lose_entries(candidacy)
    }

    /// Delays a vote request if this node has just restarted. The previous leader may still be
    /// serving reads under its lease, so no new leader may be elected yet.
    ///
    /// Two kinds of request are safe and skip the wait. The first comes from a candidate with an
    /// empty log; such a candidate gets no vote anyway. The second is part of a leadership
    /// transfer, in which the leader has already given up its lease.
    async fn await_vote(&self, candidacy: Candidacy) {
        if candidacy.last_log_id.is_some() && !candidacy.leadership_transfer {
            sleep_until(self.votes_from).await;
        }
    }

    async fn handle_append(
        &self,
        rpc: AppendEntriesRequest<TypeConfig>,
        lacks_quorum: bool,
    ) -> Result<Reply, HandleError> {
        if let Ok(mut assembly) = self.assembly.try_lock() {
            assembly.drop_idle(Instant::now());
        }
        let ids = rpc.entries.iter().map(|entry| entry.log_id);
        self.check_leader(rpc.vote, ids.chain(rpc.prev_log_id))?;
        self.record_newest(rpc.vote, lacks_quorum);
        let is_hung = self.disks.is_hung();
        if is_hung && (!rpc.entries.is_empty() || self.disks.is_saving_vote()) {
            // The leader's attempts would pile up in memory.
            return Err(HandleError::DiskHung);
        }
        let last = rpc.last_log_id();
        let commit = rpc.leader_commit;
        let heartbeat = rpc.entries.is_empty();
        let accepted = self.accepted(rpc.vote, rpc.prev_log_id, TypeConfig::now());
        let answer = tokio::select! {
            biased;
            answer = self.raft.append_entries(rpc) => {
                AppendReply::new(&answer.map_err(|error| HandleError::stopped(&error))?, last)
            }
            Some(()) = accepted, if heartbeat => AppendReply::Success,
        };
        if !matches!(answer, AppendReply::HigherVote(_)) {
            self.record_leader_commit(commit);
            self.heard_leader();
            self.leader_lacks_quorum
                .store(lacks_quorum, Ordering::Relaxed);
            // A server that takes no entries must not report its state as fresh.
            if !lacks_quorum && !is_hung {
                self.record_quorum_contact(Instant::now());
            }
        }
        Ok(Reply::Append(answer))
    }

    /// Fails if a leader with the entries `ids` cannot have this node's committed ones. Raft rules that
    /// out unless a voter has forgotten entries, so openraft would overwrite them or panic.
    fn check_leader(
        &self,
        vote: Vote,
        mut ids: impl Iterator<Item = LogId>,
    ) -> Result<(), HandleError> {
        let committed = self.raft.data_metrics().borrow_watched().local_committed;
        // A late message of a deposed leader may contradict what a later one has committed.
        if committed.is_some_and(|own| ids.any(|theirs| exclude_each_other(own, theirs)))
            && vote.leader_id.term >= self.raft.metrics().borrow_watched().current_term
        {
            self.is_contradicted.send_replace(true);
        }
        if *self.is_contradicted.borrow() {
            let reason = "the leader lacks entries that this server has committed".to_owned();
            return Err(HandleError::Stopped(reason));
        }
        Ok(())
    }

    /// Returns `Some` once openraft has accepted a heartbeat that is passed to it after `arrived`.
    ///
    /// openraft responds only when all earlier entries are synced. But the response promises only
    /// that the lease was renewed, and that the vote and the log up to `prev` are durable.
    async fn accepted(
        &self,
        vote: Vote,
        prev: Option<LogId>,
        arrived: InstantOf<TypeConfig>,
    ) -> Option<()> {
        // On a fast disk, openraft responds first.
        sleep(self.timers.skew()).await;
        let (sender, renewed) = oneshot::channel();
        let asking = self.raft.external_request(move |state| {
            let is_renewed = state.vote_last_modified() >= Some(arrived);
            let _maybe_cancelled = sender.send(is_renewed && *state.vote_ref() == vote);
        });
        Box::pin(asking).await.ok()?;
        let is_renewed = renewed.await.ok()?;
        let synced = self.raft.watch_log_progress().get()?;
        (is_renewed && synced.vote == vote && synced.last_log_id >= prev).then_some(())
    }

    fn record_leader_commit(&self, commit: Option<LogId>) {
        let mut known = lock(&self.leader_commit);
        *known = commit.max(*known);
    }

    fn record_newest(&self, vote: Vote, lacks_quorum: bool) {
        let (id, term) = (vote.leader_id.voted_for, vote.leader_id.term);
        let heard = (!lacks_quorum).then(Instant::now);
        self.newest.send_if_modified(|newest| {
            let known = newest.map(|newest| newest.term);
            if known <= Some(term) {
                *newest = Some(Newest { id, term, heard });
            }
            known < Some(term)
        });
    }

    async fn handle_piece(&self, piece: Piece) -> Result<Reply, HandleError> {
        let (assembly, snapshots) = (Arc::clone(&self.assembly), Arc::clone(&self.snapshots));
        let (transfer, now) = (piece.transfer.clone(), Instant::now());
        self.check_leader(transfer.vote, transfer.last_log_id.into_iter())?;
        let adding = self
            .snapshots
            .work(move || lock(&assembly).add(&piece, now, || snapshots.spool()));
        let file = match adding.await {
            Ok(Progress::Partial(have)) => return Ok(Reply::Have(have)),
            Ok(Progress::Complete(file)) => file,
            Err(error) => return Err(HandleError::Store(error.to_string())),
        };
        let decoding = self
            .snapshots
            .work(move || snapshot::decode(file, Path::new("the snapshot")));
        let (meta, contents) = decoding
            .await
            .map_err(|error| HandleError::Malformed(error.to_string()))?;
        if meta.last_log_id != transfer.last_log_id {
            let reason = "snapshot does not end at the log entry that its sender announced";
            return Err(HandleError::Malformed(reason.to_owned()));
        }
        self.check_leader(transfer.vote, contents.term_starts.iter().copied())?;
        let snapshot = Snapshot {
            meta,
            snapshot: SnapshotData::Memory(contents.into()),
        };
        let installed = self
            .raft
            .install_full_snapshot(transfer.vote, snapshot)
            .await;
        let response = installed.map_err(|error| HandleError::stopped(&error))?;
        self.heard_leader();
        Ok(Reply::Installed(response))
    }

    fn heard_leader(&self) {
        *lock(&self.last_contact) = Some(Instant::now());
    }
}

/// Whether no log can have both entries, because the terms in a log never fall.
fn exclude_each_other(one: LogId, other: LogId) -> bool {
    let (index, term) = index_and_term(&one);
    let (other_index, other_term) = index_and_term(&other);
    (index <= other_index && term > other_term) || (index >= other_index && term < other_term)
}
