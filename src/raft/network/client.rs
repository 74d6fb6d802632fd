//! Sends openraft's RPCs to peers through the [`Transport`].

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, Stream};
use openraft::OptionalSend;
use openraft::errors::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{
    RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential,
};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use quorate_base::types::RaftId;
use tokio::time::Instant;

use super::super::config::{Timers, VOTE_DEADLINE};
use super::super::disks::{DiskTimes, Disks};
use super::super::snapshot::SnapshotStore;
use super::super::type_config::{LogId, Peer, Snapshot, SnapshotData, TypeConfig, Vote};
use super::address_book::AddressBook;
use super::link::Link;
use super::message::{AppendReply, Envelope, Reply, Request, decode, encode};
use super::quorum::Quorum;
use super::{Transport, TransportError, commit_notice};

pub(super) type Rpc<T> = Result<T, RPCError<TypeConfig>>;

/// Creates a [`Client`] for each peer.
#[derive(Clone)]
pub(crate) struct Connector {
    pub(crate) local_id: RaftId,
    pub(crate) timers: Timers,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) book: Arc<AddressBook>,
    pub(crate) quorum: Arc<Quorum>,
    pub(crate) snapshots: Arc<SnapshotStore>,
    pub(crate) disks: Arc<Disks>,
    /// Entries before this index are waiting to be purged, and must not be sent.
    pub(crate) kept_from: Arc<AtomicU64>,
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
    pub(crate) fn new(
        local_id: RaftId,
        timers: Timers,
        transport: Arc<dyn Transport>,
        snapshots: Arc<SnapshotStore>,
        disks: Disks,
    ) -> Self {
        Self {
            local_id,
            timers,
            transport,
            book: Arc::default(),
            quorum: Arc::new(Quorum::new(timers)),
            snapshots,
            disks: Arc::new(disks),
            kept_from: Arc::default(),
        }
    }

    pub(crate) fn client(&self, target: RaftId, node: &Peer) -> Client {
        Client {
            shared: self.clone(),
            target,
            peer: node.clone(),
            began: Instant::now(),
            is_for_heartbeats: false,
            link: Link::default(),
        }
    }
}

/// Sends raft RPCs to one peer.
pub(crate) struct Client {
    pub(super) shared: Connector,
    target: RaftId,
    peer: Peer,
    /// The creation time of this client. openraft creates new clients when a node becomes leader,
    /// so this is roughly the start of this node's leadership.
    began: Instant,
    is_for_heartbeats: bool,
    link: Link,
}

impl Client {
    /// Sends a request to a leader whose heartbeats have stopped, to check whether that leader is
    /// gone.
    ///
    /// Returns `true` if the request fails, for example because the connection is refused, or if
    /// the peer replies that it no longer leads. Returns `false` on a timeout, because the leader
    /// may just be slow.
    pub(crate) async fn is_gone(&self, deadline: Duration) -> bool {
        // Probe with a pre-vote request that claims an empty log. No node votes for such a
        // candidate, so the probe has no side effects.
        let probe = VoteRequest::new(Vote::new(0, self.shared.local_id), None);
        let response = self.send(RPCTypes::Vote, Request::PreVote(probe.into()), deadline);
        match response.await {
            Ok(Reply::Vote(VoteResponse { vote, .. })) => {
                !vote.committed || vote.leader_id.voted_for != self.target
            }
            Ok(_) | Err(RPCError::Timeout(_)) => false,
            Err(_) => true,
        }
    }

    /// Tells the peer the `known` times of disks, and returns those of its own disk.
    pub(crate) async fn ask_disk(
        &self,
        known: Vec<(RaftId, DiskTimes)>,
        deadline: Duration,
    ) -> Option<DiskTimes> {
        let response = self.send(RPCTypes::AppendEntries, Request::Disks(known), deadline);
        match response.await {
            Ok(Reply::Disk(times)) => Some(times),
            _ => None,
        }
    }

    /// The time to allow for the peer's disk, which may have to finish a sync before it starts ours.
    fn disk_time(&self) -> Duration {
        self.shared.disks.of(self.target).slowest() * 2
    }

    /// The timeout for a small message that the peer writes to its disk.
    pub(super) fn write_deadline(&self) -> Duration {
        self.shared.timers.append_deadline() + self.disk_time()
    }

    pub(super) async fn send(
        &self,
        kind: RPCTypes,
        request: Request,
        deadline: Duration,
    ) -> Rpc<Reply> {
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
                id: self.shared.local_id,
                target,
                timeout: deadline,
            })),
            // A rejected message would probably be rejected again. Report the peer as unreachable
            // to make openraft back off.
            Err(error) => Err(RPCError::Unreachable(Unreachable::from_string(error))),
        }
    }

    async fn send_append(
        &self,
        rpc: AppendEntriesRequest<TypeConfig>,
        deadline: Duration,
    ) -> Rpc<AppendResult<TypeConfig>> {
        let previous = rpc.prev_log_id;
        let last = rpc.last_log_id();
        let request = if self.shared.quorum.is_lost(self.began) {
            Request::Alone(rpc)
        } else {
            Request::Append(rpc)
        };
        match self
            .send(RPCTypes::AppendEntries, request, deadline)
            .await?
        {
            Reply::Append(AppendReply::Success) => Ok(Ok(last)),
            Reply::Append(AppendReply::PartialSuccess(accepted)) => Ok(Ok(accepted)),
            Reply::Append(AppendReply::HigherVote(vote)) => Ok(Err(AppendError::HigherVote(vote))),
            Reply::Append(AppendReply::Conflict) => {
                let log_id = previous.ok_or_else(unexpected)?;
                self.warn_if_reverted(log_id);
                Ok(Err(AppendError::Conflict { log_id, hint: None }))
            }
            _ => Err(unexpected()),
        }
    }

    fn warn_if_reverted(&self, missing: LogId) {
        if Some(missing) <= self.shared.quorum.acknowledged_by(self.target) {
            quorate_base::log::warn!(target: "agent.server.raft", node = %self.peer.name, addr = %self.peer.rpc_addr,
                "server has lost log entries that it had acknowledged, as after a revert of its disk; \
                 sending them again");
        }
    }

    /// Sends as many of the entries as the link can carry in time.
    async fn send_entries(
        &mut self,
        mut rpc: AppendEntriesRequest<TypeConfig>,
    ) -> Rpc<AppendResult<TypeConfig>> {
        let kept_from = self.shared.kept_from.load(Ordering::Relaxed);
        if rpc
            .entries
            .first()
            .is_some_and(|first| first.log_id.index() < kept_from)
        {
            // After an error, openraft purges the entries and sends the snapshot instead.
            return Err(network_error("the peer is too far behind"));
        }
        let bytes = self.link.fit(&mut rpc.entries);
        let deadline = self.link.deadline(bytes, self.write_deadline());
        let began = Instant::now();
        let sent = self.send_append(rpc, deadline).await;
        let response = sent.inspect_err(|error| {
            if matches!(error, RPCError::Timeout(_)) {
                if self.disk_time() > self.shared.timers.lease() {
                    // The disk is to blame, not the link. The next attempt allows for it.
                    return;
                }
                self.link.timed_out(bytes);
            }
            self.report("failed to replicate log entries", error);
        })?;
        self.link.answered(bytes, began.elapsed(), deadline);
        Ok(response)
    }

    /// Warns that the peer does not catch up, at most once a minute.
    fn report(&mut self, what: &'static str, error: &RPCError<TypeConfig>) {
        let is_timeout = matches!(error, RPCError::Timeout(_));
        let Some(count) = self.link.failed(is_timeout, Instant::now()) else {
            return;
        };
        let error = match error {
            RPCError::Timeout(it) => format!("no response within {:?}", it.timeout),
            other => other.to_string(),
        };
        let (node, addr) = (&self.peer.name, self.peer.rpc_addr);
        quorate_base::log::warn!(target: "agent.server.raft", %node, %addr, %error, count, "{what}");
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
}

impl RaftNetworkV2<TypeConfig> for Client {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Rpc<AppendResult<TypeConfig>> {
        if self.is_for_heartbeats && !self.shared.quorum.may_send_heartbeat(self.began) {
            let reason = "heartbeats are paused because no quorum answers";
            return Err(RPCError::Unreachable(Unreachable::from_string(reason)));
        }
        if rpc.entries.is_empty() {
            self.send_append(rpc, option.hard_ttl()).await
        } else {
            let _timing = quorate_base::telemetry::series::RAFT_APPEND_ENTRIES.time();
            self.send_entries(rpc).await
        }
    }

    fn stream_append<S>(
        &mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'_, Rpc<BoxStream<'_, Rpc<AppendResult<TypeConfig>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        stream_append_sequential(self, Box::pin(commit_notice::merged(input)), option)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        self.request_vote(Request::Vote(rpc.into()), VOTE_DEADLINE)
            .await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        self.request_vote(Request::PreVote(rpc.into()), option.hard_ttl())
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
        let sent = tokio::select! {
            sent = self.send_snapshot(vote, snapshot) => sent,
            closed = pin!(cancel) => return Err(StreamingError::Closed(closed)),
        };
        Ok(sent.inspect_err(|error| self.report("failed to send snapshot", error))?)
    }
}

pub(super) fn network_error(reason: impl ToString) -> RPCError<TypeConfig> {
    RPCError::Network(NetworkError::from_string(reason))
}

pub(super) fn unexpected() -> RPCError<TypeConfig> {
    network_error("peer sent a response of the wrong type")
}
