//! Passes incoming raft messages to openraft and encodes its responses.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, VoteRequest};
use tokio::time::{Instant, sleep_until};

use super::super::error::HandleError;
use super::super::machine::Machine;
use super::super::snapshot::{self, SnapshotStore};
use super::super::type_config::{Snapshot, SnapshotData, TypeConfig};
use super::assembly::{Assembly, Progress};
use super::message::{Envelope, Piece, Reply, Request, decode, encode};
use crate::host::lock;
use crate::types::RaftId;

/// Handles the incoming messages of one raft node.
pub(in crate::raft) struct Inbox {
    own: RaftId,
    raft: openraft::Raft<TypeConfig, Machine>,
    snapshots: Arc<SnapshotStore>,
    /// Held during disk writes, so async code must not wait for it. A panic leaves the assembly
    /// empty or intact, so a poisoned lock is safe to use.
    assembly: Arc<Mutex<Assembly>>,
    last_contact: Mutex<Option<Instant>>,
    last_quorum_contact: Mutex<Option<Instant>>,
    /// Whether the most recent leader reported that it cannot reach a quorum.
    leader_lacks_quorum: AtomicBool,
    /// The earliest time at which this node may vote after a restart.
    votes_from: Instant,
}

impl Inbox {
    pub(in crate::raft) fn new(
        own: RaftId,
        raft: openraft::Raft<TypeConfig, Machine>,
        snapshots: Arc<SnapshotStore>,
        votes_from: Instant,
    ) -> Self {
        Self {
            own,
            raft,
            snapshots,
            votes_from,
            assembly: Arc::default(),
            last_contact: Mutex::new(None),
            last_quorum_contact: Mutex::new(None),
            leader_lacks_quorum: AtomicBool::new(false),
        }
    }

    /// The time at which this node last heard from a leader; `None` if it has heard from no leader
    /// since startup.
    pub(in crate::raft) fn last_contact(&self) -> Option<Instant> {
        *lock(&self.last_contact)
    }

    /// The time at which this node last heard from a leader that has a quorum or, as leader, from a
    /// quorum.
    pub(in crate::raft) fn last_quorum_contact(&self) -> Option<Instant> {
        *lock(&self.last_quorum_contact)
    }

    /// Records a contact for [`Self::last_quorum_contact`].
    pub(in crate::raft) fn record_quorum_contact(&self, at: Instant) {
        let mut last = lock(&self.last_quorum_contact);
        *last = Some(at).max(*last);
    }

    /// Returns the earliest time at which this node may vote. A restarted node must wait, because a
    /// leader may still be serving reads under a lease that this node acknowledged before the
    /// restart.
    pub(in crate::raft) const fn votes_from(&self) -> Instant {
        self.votes_from
    }

    /// Whether the most recent leader reported that it cannot reach a quorum.
    pub(in crate::raft) fn leader_lacks_quorum(&self) -> bool {
        self.leader_lacks_quorum.load(Ordering::Relaxed)
    }

    /// Checks that a message decodes and is addressed to this node, without processing it.
    pub(in crate::raft) fn inspect(&self, payload: &[u8]) -> Result<(), HandleError> {
        self.open(payload).map(drop)
    }

    /// Decodes a message. Fails if it is addressed to another raft node.
    fn open(&self, payload: &[u8]) -> Result<Envelope, HandleError> {
        let envelope: Envelope =
            decode(payload).map_err(|reason| HandleError::Malformed { reason })?;
        if envelope.target == self.own {
            return Ok(envelope);
        }
        Err(HandleError::NotForUs {
            wanted: envelope.target,
            own: self.own,
        })
    }

    /// Handles one message; see [`Raft::handle`](super::super::Raft::handle).
    pub(in crate::raft) async fn handle(&self, payload: Bytes) -> Result<Bytes, HandleError> {
        let malformed = |reason| HandleError::Malformed { reason };
        let envelope = self.open(&payload)?;
        let reply = match envelope.request {
            Request::Append(rpc) => self.handle_append(rpc, false).await?,
            Request::Alone(rpc) => self.handle_append(rpc, true).await?,
            Request::Vote(rpc) => {
                self.await_vote(&rpc).await;
                let answer = self.raft.vote(rpc).await;
                Reply::Vote(answer.map_err(|error| HandleError::stopped(&error))?)
            }
            Request::PreVote(rpc) => {
                self.await_vote(&rpc).await;
                let answer = self.raft.pre_vote(rpc).await;
                Reply::Vote(answer.map_err(|error| HandleError::stopped(&error))?)
            }
            Request::Transfer(rpc) => {
                let answer = self.raft.handle_transfer_leader(rpc).await;
                Reply::Transfer(answer.map_err(|error| HandleError::stopped(&error))?)
            }
            Request::Piece(piece) => self.handle_piece(piece).await?,
        };
        encode(&reply).map_err(malformed)
    }

    /// Delays a vote request if this node has just restarted. The previous leader may still be
    /// serving reads under its lease, so no new leader may be elected yet.
    ///
    /// Two kinds of request are safe and skip the wait. The first comes from a candidate with an
    /// empty log; such a candidate gets no vote anyway. The second is part of a leadership
    /// transfer, in which the leader has already given up its lease.
    async fn await_vote(&self, rpc: &VoteRequest<TypeConfig>) {
        if rpc.last_log_id.is_some() && !rpc.leadership_transfer {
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
        let answer = self.raft.append_entries(rpc).await;
        let answer = answer.map_err(|error| HandleError::stopped(&error))?;
        if !matches!(answer, AppendEntriesResponse::HigherVote(_)) {
            self.heard_leader();
            self.leader_lacks_quorum
                .store(lacks_quorum, Ordering::Relaxed);
            if !lacks_quorum {
                self.record_quorum_contact(Instant::now());
            }
        }
        Ok(Reply::Append(answer))
    }

    async fn handle_piece(&self, piece: Piece) -> Result<Reply, HandleError> {
        let malformed = |reason| HandleError::Malformed { reason };
        let (assembly, snapshots) = (Arc::clone(&self.assembly), Arc::clone(&self.snapshots));
        let (transfer, now) = (piece.transfer.clone(), Instant::now());
        let storage = self.snapshots.storage();
        let adding = storage.work(move || lock(&assembly).add(&piece, now, || snapshots.spool()));
        let file = match adding.await {
            Ok(Progress::Partial(have)) => return Ok(Reply::Have(have)),
            Ok(Progress::Complete(file)) => file,
            Err(error) => {
                let reason = error.to_string();
                return Err(HandleError::Store { reason });
            }
        };
        let decoding = storage.work(move || snapshot::decode(file, Path::new("the snapshot")));
        let (meta, state) = decoding
            .await
            .map_err(|error| malformed(error.to_string()))?;
        if meta.last_log_id != transfer.last_log_id {
            let reason = "snapshot does not end at the log entry that its sender announced";
            return Err(malformed(reason.to_owned()));
        }
        let snapshot = Snapshot {
            meta,
            snapshot: SnapshotData::Memory(state.into()),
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
