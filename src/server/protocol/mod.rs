//! The protocol between agents on the server port (8300). Messages are encoded with `postcard` and
//! sent in the frames of the `rpc` module.
//!
//! New variants are added at the end, and existing ones never change. A new request also gets a row
//! in [`table`], which says who may send it, and one in [`call`], which ties it to its response.

pub mod call;
pub mod cluster_version;
pub mod generations;
pub mod table;
pub mod transport;
pub mod upgrade;
pub mod wan;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_api::audit::AgentChange;
use quorate_api::fleet::{Fleet, NodeReport};
use quorate_api::node::{
    AutopilotReport, Consistency, Found, NodeError, PeerName, RaftConfiguration, Read, StreamedKeys,
};
use quorate_api::{ApiCaller, Edit, Reading, Replication, ReplicationStatus, Select, Selected};
use quorate_autojoin::bootstrap;
use quorate_autojoin::bootstrap::machines::Addresses;
use quorate_autojoin::why::Readiness;
use quorate_base::acl::{Grant, Initiator, Object};
use quorate_base::types::{
    ClusterId, Named, NodeId, NodeName, RaftId, Reason, SessionId, encode_exact,
};
use quorate_state::acl::{Offer, Piece, Primary, Pull, Question};
use quorate_state::losses::Loss;
use quorate_state::{Applied, Command, RemovalEntry, SessionEntry};
use serde::{Deserialize, Serialize};

use wan::{Greeting, Target, WanRequest};

/// Maximum wait of a blocking read: ten minutes plus up to one sixteenth as jitter.
const WAIT_MAX: Duration = Duration::from_secs(640);

/// The extra time for a chunk from another datacenter: its link may be slow, and a server measures
/// its whole state before the first chunk of a snapshot.
const RELAY_WAIT: Duration = Duration::from_mins(2);
/// The extra time for a failover, enough for two more datacenters that have no leader.
const FAILOVER_WAIT: Duration = Duration::from_secs(6);

/// A node's name and its datacenter are shorter than this.
const ORIGIN_BYTES_MAX: usize = 512;

/// A request to a server.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Request {
    /// A raft message.
    Raft(RaftMessage),
    /// A message of the bootstrap protocol.
    Founding(bootstrap::Message),
    /// A write. Handled only by the leader.
    Write(Command),
    /// A read without filters, as the catalog sync and the coordinates use it.
    Read(Read),
    /// Asks for the leader's address.
    Leader,
    /// Asks for the voters' addresses.
    Peers,
    /// Asks for the raft configuration.
    RaftConfiguration {
        /// Answer from this server's own copy, without asking the leader.
        stale: bool,
    },
    /// An unused variant, like `RemoveServer` but without the `through` field. No release sends it,
    /// but removing it would renumber the following variants on the wire.
    RemovePeer(PeerName),
    /// Hands leadership to the server with this node id or raft id, or to any server.
    TransferLeader(Option<String>),
    /// Permanently removes a server from the raft configuration. Handled only by the leader.
    RemoveServer {
        /// The server to remove.
        peer: PeerName,
        /// The agent that received the operator's command.
        through: NodeName,
    },
    /// Asks whether an operator removed this raft node, according to the receiver's own state.
    Removal(RaftId),
    /// Asks whether the receiver is ready, and if not, why.
    Why,
    /// Asks for server health. Only the leader knows it.
    Autopilot,
    /// Renews a session. Only the leader tracks when sessions expire.
    RenewSession(SessionId),
    /// Takes a snapshot for a backup.
    SaveSnapshot(Consistency),
    /// Requests the next chunk of the snapshot with this id. Must be sent to the server that took
    /// the snapshot.
    SnapshotChunk(u64),
    /// Names the caller of the request that follows in the same frame; see [`encode_request`].
    From(ApiCaller),
    /// A read that the server filters.
    Select(Select),
    /// Requests a part of a [`Payload::Stored`].
    Chunk {
        /// Identifies the payload.
        id: u64,
        /// How many bytes have been received.
        offset: usize,
    },
    /// Asks for the rules of the caller's token, or of the token with this accessor.
    Resolve(Option<String>),
    /// Changes ACL objects. Handled only by the leader.
    Acl(Edit),
    /// Reads or changes join tokens, enrolled nodes and the node CAs.
    Enrolment(quorate_api::enrolment::Operation),
    /// Asks which clusters the receiver's cluster replaces.
    Predecessors,
    /// Asks what time it is.
    Time,
    /// Asks the primary datacenter for its policies, roles and global tokens.
    PullAcls(Pull),
    /// Asks about a secondary datacenter's copy of the ACL objects. Handled only by its leader.
    Replication(Replication),
    /// Asks for the gossip keys. Only a server with a certificate gets them, and a node
    /// whose enrolment has included them.
    GossipKeys,
    /// Names the datacenter of the request that follows in the same frame. A server that cannot
    /// decode this cannot answer for the wrong datacenter.
    To(Box<Target>),
    /// A request that concerns several datacenters.
    Wan(WanRequest),
    /// From a secondary datacenter to the leader of its primary.
    AskPrimary(Box<Question>),
    /// Asks for the quota, the memory and the heaviest callers. Any server answers.
    Limits(quorate_api::limits::Scope),
    /// Asks about the scheduled backups. Handled only by the leader.
    Backups,
    /// Asks another server for its machine, its settings for backups, and what it has seen in the store.
    BackupView,
    /// Asks another server which of these join addresses belong to its machine.
    OwnAddresses(Addresses),
    /// Tells the leader that this server is about to stop. Only a leader with a quorum confirms it.
    Stopping(RaftId),
    /// Asks for the leader's warnings.
    Warnings,
    /// Reports a change that an agent has decided alone, for the audit log.
    Audit(Box<AgentChange>),
    /// Reports an agent's warnings. A follower passes it on to the leader.
    Report(Box<NodeReport>),
    /// Asks the leader for the warnings of all agents, or of the one with this name.
    Fleet(Option<String>),
    /// Asks the leader for a new epoch for the sender's catalog sync, which ends the former one.
    SyncEpoch,
    /// Asks a server to try its store for backups.
    CheckStore,
    /// Asks a server which servers it admits. It names none if it admits all.
    AdmittedServers,
    /// Tells a server to admit these servers.
    AdmitServers(Vec<NodeId>),
    /// Offers the keys of a `Query::Tree` in chunks like a snapshot, if they are many.
    StreamKeys(Read),
    /// Asks a server for its data, so that a recovery can compare the survivors.
    Survivor,
    /// Tells the server with this raft id its part in a recovery.
    SurvivorStep(RaftId, SurvivorStep),
    /// Asks the leader to write a loss of writes to the log.
    RecordLoss(Box<Named<Loss>>),
    /// Asks a server about its cluster, so that the two sides of a split can be compared.
    Summary,
    /// Tells a server that an operator is keeping this cluster, and is giving the server's own up.
    Yield(ClusterId),
}

/// What a recovery asks of a server whose cluster is lost or replaced (ADR 84).
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum SurvivorStep {
    /// Send and accept no raft message, also after a restart.
    Hold,
    /// End the hold.
    Release,
    /// Restart as the only voter of a successor, which also replaces this later cluster.
    Continue(Option<ClusterId>),
    /// Restart as a new server, and keep the data aside.
    GiveUp,
    /// As the leader, go on above the indexes of this many clusters.
    SkipIndexes(u64),
    /// Like `Hold`, and do not join this other side of a split meanwhile. Release 0.9 does not know it.
    HoldAgainst(ClusterId),
    /// Record that the operator has given this other side up. Release 0.9 does not know it.
    RecordGivenUp(ClusterId),
}

/// A server's gossip keys, and what tells how current they are.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct KeyOffer {
    pub cluster: Option<ClusterId>,
    /// How many members the server sees alive, including itself.
    pub alive: usize,
    /// In base64, the primary key first.
    pub keys: Vec<quorate_base::acl::Secret>,
}

/// What time it is at a server, in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Time {
    /// By its own clock.
    pub wall_ms: u64,
    /// By the clocks of most voters, if they agree.
    pub agreed_ms: u64,
}

/// A raft message, and the cluster that it belongs to.
///
/// The cluster id is included here because RPC frames carry it only after the cluster's first
/// commit, and raft exchanges messages before that.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RaftMessage {
    /// The cluster id.
    pub cluster: ClusterId,
    /// Whether the sender knows that the cluster has committed its first entry.
    pub has_committed: bool,
    /// The message, as the module `raft` encoded it.
    pub message: Bytes,
}

/// The response to a raft message. It includes the responder's generation, a number that grows with
/// each start of an agent.
///
/// If a data directory was copied, two processes have the same raft id. The requester must know
/// which one responded.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RaftAnswer {
    /// The generation of the responding process.
    pub generation: u64,
    /// The response, as the module `raft` encoded it.
    pub message: Bytes,
}

impl Request {
    /// Caps the wait time of a blocking read at the API's maximum, since the sender is not trusted
    /// to do so.
    pub fn bounded(mut self) -> Self {
        self.limit_wait(WAIT_MAX);
        self
    }

    /// Limits the time that a read blocks. A retry uses this to wait only for the time that is left.
    pub fn limit_wait(&mut self, max: Duration) {
        if let Self::Read(Read { wait, .. })
        | Self::Select(Select { wait, .. })
        | Self::PullAcls(Pull { wait, .. }) = self
        {
            *wait = max.min(*wait);
        }
    }

    /// Returns whether this request waits for a change and is retried by its sender. Routers do not
    /// retry it, because a server without a leader would keep the request for the whole wait.
    pub const fn is_poll(&self) -> bool {
        match self {
            Self::Select(select) => select.min_index.is_some(),
            Self::PullAcls(pull) => pull.known.is_some(),
            _ => false,
        }
    }

    /// Whether this is a read that waits for a change.
    pub const fn is_blocking_read(&self) -> bool {
        match self {
            Self::Select(select) => select.min_index.is_some(),
            Self::Read(read) => read.min_index.is_some(),
            _ => false,
        }
    }

    /// See [`Select::is_refresh`].
    pub const fn is_refresh(&self) -> bool {
        matches!(self, Self::Select(select) if select.is_refresh())
    }

    /// Whether this is a read that any server may answer.
    pub fn is_stale(&self) -> bool {
        match self {
            Self::Select(select) => select.consistency == Consistency::Stale,
            Self::Read(read) | Self::StreamKeys(read) => read.consistency == Consistency::Stale,
            _ => false,
        }
    }

    /// How long the server may block before it responds; zero except for blocking reads.
    pub const fn wait(&self) -> Duration {
        match self {
            Self::Read(read) if read.min_index.is_some() => read.wait,
            Self::Select(select) if select.min_index.is_some() => select.wait,
            Self::PullAcls(pull) if pull.known.is_some() => pull.wait,
            Self::Wan(WanRequest::Relay(_)) => RELAY_WAIT,
            Self::Wan(WanRequest::Failover(_)) => FAILOVER_WAIT,
            _ => Duration::ZERO,
        }
    }

    /// Whether the response is a chunk from another datacenter.
    pub(crate) const fn is_relay(&self) -> bool {
        matches!(self, Self::Wan(WanRequest::Relay(_)))
    }

    /// Whether the response may be so large that no probe should wait behind it.
    pub const fn is_bulk(&self) -> bool {
        let is_pull = matches!(self, Self::PullAcls(Pull { known: None, .. }));
        is_pull || self.is_relay() || matches!(self, Self::AskPrimary(_))
    }
}

/// A request with its routing information.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Envelope {
    /// Set if the sender believes that the receiver is the leader. The receiver must then not
    /// forward the request.
    pub is_last_hop: bool,
    /// The request itself.
    pub request: Request,
}

/// The response, one variant for each kind of request. Large ones are boxed, because every waiting
/// request keeps room for its response.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Response {
    /// The response to `Raft`.
    Raft(RaftAnswer),
    /// The response to `Founding`.
    Founding(bootstrap::Answer),
    /// The response to `Write`.
    Written(Applied),
    /// The response to `Read`.
    Found(Box<Found>),
    /// The response to `Leader`.
    Leader(Option<SocketAddr>),
    /// The response to `Peers`.
    Peers(Vec<SocketAddr>),
    /// The response to `RaftConfiguration`.
    RaftConfiguration(RaftConfiguration),
    /// The request needs the leader, and this server is not the leader. Nothing was done.
    NotLeader,
    /// The request was refused or failed.
    Failed(NodeError),
    /// The response to `RemovePeer`, `RemoveServer`, `TransferLeader`, `Stopping`, `Audit` and `Report`.
    Changed,
    /// The response to `Removal`: the record of the removal, if the server named in the request was
    /// removed.
    Removal(Option<RemovalEntry>),
    /// The response to `Why`.
    Why(WireReason),
    /// The response to `Autopilot`.
    Autopilot(AutopilotReport),
    /// The response to `RenewSession`; `None` if there is no such session.
    Session(Option<Box<SessionEntry>>),
    /// The response to `SaveSnapshot`. It gives the address of the server to download the snapshot
    /// from, and the download's id.
    Snapshot(SocketAddr, u64, Reading<()>),
    /// The next chunk of a snapshot download. Empty once all chunks have been sent.
    SnapshotChunk(Bytes),
    /// The response to `Select`.
    Selected(Reading<Payload>),
    /// The response to `Chunk`.
    Chunk(Bytes),
    /// The response to `Resolve`.
    Grant(Box<Grant>),
    /// The response to `Acl`.
    Acl(Option<Box<Object>>),
    /// The response to `Enrolment`, in JSON. It may hold a join token.
    Enrolment(quorate_base::acl::Secret),
    /// The response to `Predecessors`.
    Predecessors(bootstrap::Offer),
    /// The response to `Time`.
    Time(Time),
    /// The response to `PullAcls`.
    AclOffer(Box<Offer>),
    /// The response to `Replication`.
    Replication(Box<ReplicationStatus>),
    /// The response to `GossipKeys`.
    GossipKeys(KeyOffer),
    /// The response to `WanRequest::Hello`.
    Greeting(Box<Greeting>),
    /// The response to `WanRequest::List`.
    Datacenters(Vec<quorate_autojoin::peers::datacenters::Listed>),
    /// The response to `WanRequest::Failover`.
    FailedOver(Box<quorate_api::wan::FailedOver>),
    /// The receiver is not the cluster in `To`, or does not deal with the sender's. Nothing was done.
    NotLinked(String),
    /// The response to `Question::Differences`.
    AclPiece(Box<Piece>),
    /// The response to `Question::Inherited`.
    AclInherited(Option<Vec<u64>>),
    /// The response to `Replication::Setting`.
    AclPrimary(Box<Primary>),
    /// The response to `Limits`.
    Limits(Box<quorate_api::limits::Report>),
    /// The response to `Backups`.
    Backups(quorate_api::backups::Report),
    /// The response to `BackupView`.
    BackupView(Box<quorate_api::backups::BackupView>),
    /// The response to `OwnAddresses`.
    OwnAddresses(Addresses),
    /// The response to `Warnings`.
    Warnings(Vec<quorate_base::types::ListedWarning>),
    /// The response to `Fleet`.
    Fleet(Box<Fleet>),
    /// The response to `SyncEpoch`.
    SyncEpoch(u64),
    /// The response to `AdmittedServers`.
    AdmittedServers(Vec<NodeId>),
    /// The response to `StreamKeys`; `None` if the keys are few enough for a `Select`.
    StreamedKeys(Option<Box<OfferedKeys>>),
    /// The response to `Survivor`.
    Survivor(Box<quorate_backup::recovery::Survivor>),
    /// The response to `Summary`.
    Summary(Box<Named<quorate_backup::recovery::Summary>>),
}

impl From<NodeError> for Response {
    fn from(error: NodeError) -> Self {
        Self::Failed(error)
    }
}

/// Keys that a server offers, with its address and the id for `SnapshotChunk`.
pub type OfferedKeys = StreamedKeys<(SocketAddr, u64)>;

/// The result of a `Select`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Payload {
    /// The sender of the request already has it.
    Known,
    /// A small result, encoded.
    Inline(Bytes),
    /// A large result, to be fetched with `Request::Chunk`.
    Stored {
        /// The server that holds it.
        at: SocketAddr,
        /// Identifies it there.
        id: u64,
        /// Its encoded size in bytes.
        len: usize,
    },
    /// A result of this server. It is encoded only if it goes to another agent.
    #[serde(skip)]
    Local(Arc<Selected>),
}

/// The wire format of a readiness status. The reason code is a string, so that newer versions can
/// send codes that this version does not know.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct WireReason {
    /// The reason code.
    pub(crate) code: String,
    /// A one-line explanation for the operator.
    pub(crate) line: String,
    /// The missing servers or sources.
    pub(crate) missing: Vec<String>,
}

impl From<Readiness> for WireReason {
    fn from(readiness: Readiness) -> Self {
        Self {
            code: readiness.reason.code().to_owned(),
            line: readiness.line,
            missing: readiness.missing,
        }
    }
}

impl From<WireReason> for Readiness {
    /// Decodes another agent's readiness status. An unknown reason code becomes `NoLeader`, which
    /// counts as not ready. The explanation text is kept.
    fn from(wire: WireReason) -> Self {
        Self {
            reason: wire.code.parse().unwrap_or(Reason::NoLeader),
            line: wire.line,
            missing: wire.missing,
        }
    }
}

/// The message cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot decode a message on the server port: {0}")]
pub struct WireError(postcard::Error);

/// Encodes a message.
pub fn encode<T: Serialize>(message: &T) -> Result<Bytes, WireError> {
    encode_exact(message).map(Bytes::from).map_err(WireError)
}

/// Encodes a request with its caller.
///
/// A caller with a token is a variant of its own before the request. It is no trailing field,
/// because a server that does not know callers would skip that and run the request unchecked.
pub fn encode_request(
    is_last_hop: bool,
    caller: &ApiCaller,
    request: &Request,
) -> Result<Bytes, WireError> {
    let target = caller.datacenter.as_deref().map(|name| Target {
        datacenter: name.to_owned(),
        clusters: None,
    });
    encode_request_to(target, is_last_hop, caller, request)
}

/// Like [`encode_request`], with this target instead of the caller's datacenter.
pub fn encode_request_to(
    target: Option<Target>,
    is_last_hop: bool,
    caller: &ApiCaller,
    request: &Request,
) -> Result<Bytes, WireError> {
    let rest = (request, Trailer(caller));
    let from = || Request::From(caller.clone());
    // Each tuple begins with the two fields of an `Envelope`.
    match target {
        Some(target) => encode(&(is_last_hop, Request::To(Box::new(target)), from(), rest)),
        None if caller.is_sent() => encode(&(is_last_hop, from(), rest)),
        None => encode(&(is_last_hop, rest)),
    }
}

/// What follows a request: the node that a server forwards it for, its initiator, the epoch of a
/// catalog sync, and whether default deny is forced. A reader skips what it does not know.
struct Trailer<'a>(&'a ApiCaller);

impl Serialize for Trailer<'_> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        /// Invalid UTF-8, because a reader would take an empty string for a node's name.
        const NO_ORIGIN: &[u8] = &[0xff];
        let caller = self.0;
        let origin = caller.origin.as_deref().map_or(NO_ORIGIN, str::as_bytes);
        match (origin, &caller.initiator, caller.sync_epoch) {
            fields if caller.forces_deny => (fields, true).serialize(serializer),
            (NO_ORIGIN, Initiator::Unknown, None) => serializer.serialize_unit(),
            fields => fields.serialize(serializer),
        }
    }
}

/// A request, with its prefixes: the datacenter that it is for, and its caller.
type Decoded = (Option<Target>, ApiCaller, Envelope);

/// Reads what [`encode_request`] wrote.
pub fn decode_request(payload: &[u8]) -> Result<Decoded, WireError> {
    let (mut envelope, mut rest): (Envelope, _) =
        postcard::take_from_bytes(payload).map_err(WireError)?;
    let mut target = None;
    if let Request::To(to) = envelope.request {
        target = Some(*to);
        (envelope.request, rest) = postcard::take_from_bytes(rest).map_err(WireError)?;
    }
    let mut caller = ApiCaller::default();
    if let Request::From(from) = envelope.request {
        caller = from;
        (envelope.request, rest) = postcard::take_from_bytes(rest).map_err(WireError)?;
    }
    if let Ok((origin, rest)) = postcard::take_from_bytes::<&[u8]>(rest) {
        if let Ok((initiator, rest)) = postcard::take_from_bytes(rest) {
            caller.initiator = initiator;
            let (epoch, rest) = postcard::take_from_bytes(rest).unwrap_or_default();
            caller.sync_epoch = epoch;
            caller.forces_deny = decode(rest).unwrap_or_default();
        }
        let origin = str::from_utf8(origin)
            .ok()
            .filter(|origin| origin.len() <= ORIGIN_BYTES_MAX);
        caller.origin = origin.map(Into::into);
    }
    Ok((target, caller, envelope))
}

/// Decodes a message. The RPC layer has already enforced the size limit.
pub fn decode<'a, T: Deserialize<'a>>(payload: &'a [u8]) -> Result<T, WireError> {
    postcard::from_bytes(payload).map_err(WireError)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caller_round_trips_with_request_and_is_hidden_in_debug() {
        let caller = ApiCaller::with_token("s3cret");
        let bytes = encode_request(true, &caller, &Request::Leader).unwrap();
        let (_, decoded, envelope) = decode_request(&bytes).unwrap();
        assert_eq!(decoded, caller);
        assert!(envelope.is_last_hop && matches!(envelope.request, Request::Leader));
        let first: Envelope = decode(&bytes).unwrap();
        assert!(matches!(first.request, Request::From(_)));
        assert!(!format!("{first:?}").contains("s3cret"));
    }

    #[test]
    fn trailer_has_the_bytes_that_the_previous_release_sends() {
        let mut caller = ApiCaller::default().initiated_by(Initiator::CatalogSync);
        caller.sync_epoch = Some(7);
        let initiator = encode(&Initiator::CatalogSync).unwrap();
        for (origin, written) in [(None, &b"\x01\xff"[..]), (Some("n1"), b"\x02n1")] {
            caller.origin = origin.map(Into::into);
            let bytes = encode_request(true, &caller, &Request::Leader).unwrap();
            assert_eq!(decode_request(&bytes).unwrap().1, caller);
            let (_, trailer) = postcard::take_from_bytes::<Envelope>(&bytes).unwrap();
            assert_eq!(trailer, [written, &initiator, &[1, 7]].concat());
        }
    }

    #[test]
    fn datacenter_comes_first_so_that_no_server_can_overlook_it() {
        let caller = ApiCaller::with_token("t");
        let remote = caller.clone().in_datacenter("dc2");
        let bytes = encode_request(false, &remote, &Request::Leader).unwrap();
        let first: Envelope = decode(&bytes).unwrap();
        assert!(matches!(first.request, Request::To(_)));
        let (target, decoded, envelope) = decode_request(&bytes).unwrap();
        assert_eq!((&*target.unwrap().datacenter, decoded), ("dc2", caller));
        assert!(matches!(envelope.request, Request::Leader));
    }

    #[test]
    fn bytes_of_requests_and_responses_are_pinned() {
        quorate_formats::pin::<Envelope>("server-request");
        quorate_formats::pin::<Response>("server-response");
        quorate_formats::pin::<quorate_api::Data>("selected");
        quorate_formats::pin::<Initiator>("initiator");
        quorate_formats::pin::<Command>("command");
        quorate_formats::pin::<quorate_base::types::Health>("health");
        quorate_formats::pin::<SocketAddr>("socket-address");
        quorate_formats::pin::<std::net::IpAddr>("ip-address");
    }
}
