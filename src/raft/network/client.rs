//! Sends openraft's RPCs to peers through the [`Transport`].

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::OptionalSend;
use openraft::error::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use tokio::time::Instant;

use super::super::config::Timers;
use super::super::snapshot;
use super::super::type_config::{Peer, Snapshot, TypeConfig, Vote};
use super::address_book::AddressBook;
use super::message::{Envelope, Piece, Reply, Request, Transfer, decode, encode};
use super::quorum::Quorum;
use super::{Transport, TransportError};
use crate::host::Storage;
use crate::state::State;
use crate::types::RaftId;

/// Maximum number of snapshot bytes in one message. Small enough to arrive between two heartbeats
/// on a slow link (70 Mbit/s), and large enough that round trips add little time.
const PIECE_BYTES: usize = 1024 * 1024;

/// Timeout for sending one piece of a snapshot. For the last piece, this includes the time the peer
/// needs to decode, write and install the snapshot.
const PIECE_DEADLINE: Duration = Duration::from_secs(30);

type Rpc<T> = Result<T, RPCError<TypeConfig>>;

/// Creates a [`Client`] for each peer.
#[derive(Clone)]
pub(in crate::raft) struct Connector {
    pub(in crate::raft) own: RaftId,
    pub(in crate::raft) timers: Timers,
    pub(in crate::raft) transport: Arc<dyn Transport>,
    pub(in crate::raft) book: Arc<AddressBook>,
    pub(in crate::raft) quorum: Arc<Quorum>,
    /// Used only to encode snapshots on a blocking thread.
    pub(in crate::raft) storage: Storage,
}

impl RaftNetworkFactory<TypeConfig> for Connector {
    type Network = Client;

    async fn new_client(&mut self, target: RaftId, node: &Peer) -> Client {
        self.client(target, node)
    }

    async fn new_heartbeat_client(&mut self, target: RaftId, node: &Peer) -> Client {
        Client {
            is_for_heartbeats: true,
            ..self.client(target, node)
        }
    }
}

impl Connector {
    pub(in crate::raft) fn client(&self, target: RaftId, node: &Peer) -> Client {
        Client {
            shared: self.clone(),
            target,
            peer: node.clone(),
            began: Instant::now(),
            is_for_heartbeats: false,
        }
    }
}

/// Sends raft RPCs to one peer.
pub(in crate::raft) struct Client {
    shared: Connector,
    target: RaftId,
    peer: Peer,
    /// The creation time of this client. openraft creates new clients when a node becomes leader,
    /// so this is roughly the start of this node's leadership.
    began: Instant,
    is_for_heartbeats: bool,
}

impl Client {
    /// Sends a request to a leader whose heartbeats have stopped, to check whether that leader is
    /// gone.
    ///
    /// Returns `true` if the request fails, for example because the connection is refused, or if
    /// the peer replies that it no longer leads. Returns `false` on a timeout, because the leader
    /// may just be slow.
    pub(in crate::raft) async fn is_gone(&self, deadline: Duration) -> bool {
        // Probe with a pre-vote request that claims an empty log. No node votes for such a
        // candidate, so the probe has no side effects.
        let probe = VoteRequest::new(Vote::new(0, self.shared.own), None);
        let response = self.send(RPCTypes::Vote, Request::PreVote(probe), deadline);
        match response.await {
            Ok(Reply::Vote(VoteResponse { vote, .. })) => {
                !vote.committed || vote.leader_id.voted_for != self.target
            }
            Ok(_) | Err(RPCError::Timeout(_)) => false,
            Err(_) => true,
        }
    }

    async fn send(&self, kind: RPCTypes, request: Request, deadline: Duration) -> Rpc<Reply> {
        let target = self.target;
        let payload = encode(&Envelope { target, request }).map_err(network_error)?;
        let moved = self
            .shared
            .book
            .redirect(target, self.peer.rpc_addr)
            .map(|rpc_addr| Peer {
                rpc_addr,
                ..self.peer.clone()
            });
        let to = moved.as_ref().unwrap_or(&self.peer);
        match self
            .shared
            .transport
            .call(to, target, payload, deadline)
            .await
        {
            Ok(answer) => decode(&answer).map_err(network_error),
            Err(TransportError::TimedOut) => Err(RPCError::Timeout(Timeout {
                action: kind,
                id: self.shared.own,
                target,
                timeout: deadline,
            })),
            // A rejected message would probably be rejected again. Report the peer as unreachable
            // to make openraft back off.
            Err(error) => Err(RPCError::Unreachable(Unreachable::from_string(error))),
        }
    }

    async fn request_vote(
        &self,
        request: Request,
        deadline: Duration,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        match self.send(RPCTypes::Vote, request, deadline).await? {
            Reply::Vote(response) => Ok(response),
            _ => Err(unexpected()),
        }
    }

    /// Sends a snapshot in pieces. Each response says how many bytes the peer has, and the next
    /// piece starts there. One response that shows no progress is tolerated; a second fails the
    /// transfer.
    async fn send_pieces(
        &self,
        transfer: Transfer,
        bytes: Bytes,
    ) -> Rpc<SnapshotResponse<TypeConfig>> {
        let mut offset = 0_usize;
        let mut restarted = false;
        loop {
            let end = offset.saturating_add(PIECE_BYTES).min(bytes.len());
            let piece = Piece {
                transfer: transfer.clone(),
                offset: u64::try_from(offset).unwrap_or(u64::MAX),
                bytes: bytes.slice(offset..end),
            };
            let request = Request::Piece(piece);
            let reply = self
                .send(RPCTypes::InstallSnapshot, request, PIECE_DEADLINE)
                .await?;
            let have = match reply {
                Reply::Installed(response) => return Ok(response),
                Reply::Have(have) => usize::try_from(have).unwrap_or(usize::MAX),
                _ => return Err(unexpected()),
            };
            if have <= offset {
                if restarted {
                    return Err(network_error("snapshot transfer is making no progress"));
                }
                restarted = true;
            }
            if have >= bytes.len() {
                return Err(unexpected());
            }
            offset = have;
        }
    }
}

impl RaftNetworkV2<TypeConfig> for Client {
    type SnapshotData = State;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Rpc<AppendEntriesResponse<TypeConfig>> {
        if self.is_for_heartbeats && !self.shared.quorum.may_send_heartbeat(self.began) {
            let reason = "heartbeats are paused because no quorum answers";
            return Err(RPCError::Unreachable(Unreachable::from_string(reason)));
        }
        let deadline = if rpc.entries.is_empty() {
            option.hard_ttl()
        } else {
            self.shared.timers.append_deadline()
        };
        let request = if self.shared.quorum.is_lost(self.began) {
            Request::Alone(rpc)
        } else {
            Request::Append(rpc)
        };
        match self
            .send(RPCTypes::AppendEntries, request, deadline)
            .await?
        {
            Reply::Append(response) => Ok(response),
            _ => Err(unexpected()),
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        self.request_vote(Request::Vote(rpc), option.hard_ttl())
            .await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        self.request_vote(Request::PreVote(rpc), option.hard_ttl())
            .await
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Rpc<TransferLeaderResponse<TypeConfig>> {
        let request = Request::Transfer(rpc);
        match self
            .send(RPCTypes::TransferLeader, request, option.hard_ttl())
            .await?
        {
            Reply::Transfer(response) => Ok(response),
            _ => Err(unexpected()),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let last_log_id = snapshot.meta.last_log_id;
        let encoding = self
            .shared
            .storage
            .work(move || snapshot::encode(&snapshot.meta, &snapshot.snapshot));
        let bytes = Bytes::from(encoding.await.map_err(network_error)?);
        let transfer = Transfer {
            vote,
            last_log_id,
            total: u64::try_from(bytes.len()).unwrap_or(u64::MAX),
        };
        tokio::select! {
            sent = self.send_pieces(transfer, bytes) => Ok(sent?),
            closed = pin!(cancel) => Err(StreamingError::Closed(closed)),
        }
    }
}

fn network_error(reason: impl ToString) -> RPCError<TypeConfig> {
    RPCError::Network(NetworkError::from_string(reason))
}

fn unexpected() -> RPCError<TypeConfig> {
    network_error("peer sent a response of the wrong type")
}
