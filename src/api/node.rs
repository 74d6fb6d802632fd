//! What HTTP and DNS need from the agent: the trait [`Node`], and the types that it returns.
//!
//! Agents also send many of these types to each other (see `protocol`). The `postcard`
//! encoding identifies fields and variants by position. Never add, remove or reorder fields. Add
//! new enum variants only at the end.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use quorate_autojoin::why::{Report, ServerWord};
use quorate_base::types::{
    Announcement, Coordinate, ErrorKind, ListedWarning, Member, MemberStatus, NodeId, RaftId,
    SessionId,
};
use quorate_config::{HttpConfig, TelemetryConfig, UiConfig};
use quorate_gossip::{KeyChange, KeyringReport};
use quorate_services::Services;
use quorate_state::{Answer, Applied, Command, Query, SessionEntry};
use serde::{Deserialize, Serialize};

use super::audit::AgentChange;
use super::backups;
use super::fleet::FleetOverview;
use super::wan::Wan;
use super::{AccessControl, ApiCaller, Outcome, Reading, Select, Workers, enrolment, limits};

/// Why a request failed. These messages are sent to API clients, so they match Consul's wording
/// wherever Consul has the same error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum NodeError {
    /// No leader was elected or reachable within `rpc_hold_timeout`.
    #[error("No cluster leader")]
    NoLeader,
    /// This agent is a client and knows no server.
    #[error("No known Consul servers")]
    NoServers,
    /// The node or member in the request does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// Any other error. The message explains what failed, where, and what to do.
    #[error("{0}")]
    Failed(String),
}

impl NodeError {
    /// The kind, from which callers choose a status, a retry or advice.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NoLeader => ErrorKind::NoLeader,
            Self::NoServers => ErrorKind::NoServers,
            Self::NotFound(_) => ErrorKind::NotFound,
            Self::Invalid(_) => ErrorKind::Invalid,
            Self::Failed(message) => ErrorKind::of_message(message),
        }
    }

    /// Whether the caller's token is unknown or lacks a permission.
    pub fn is_refusal(&self) -> bool {
        self.kind().is_refusal()
    }

    /// Whether the request exceeds a quota or a rate, which every server would find.
    pub fn exceeds_allowance(&self) -> bool {
        matches!(
            self.kind(),
            ErrorKind::QuotaExceeded | ErrorKind::RateLimited
        )
    }

    /// Whether a rate or a server's load has held the request back, so that it can be repeated.
    pub fn is_limit(&self) -> bool {
        matches!(self.kind(), ErrorKind::RateLimited | ErrorKind::Overloaded)
    }

    /// An error of this kind. `detail` follows the kind's words, and brings its own punctuation.
    pub fn of_kind(kind: ErrorKind, detail: &str) -> Self {
        match kind {
            ErrorKind::NoLeader => Self::NoLeader,
            ErrorKind::NoServers => Self::NoServers,
            ErrorKind::NotFound => Self::NotFound(detail.to_owned()),
            ErrorKind::Invalid => Self::Invalid(detail.to_owned()),
            _ => Self::Failed(kind.message(detail)),
        }
    }
}

/// The consistency of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Consistency {
    /// Read from the leader, under its lease.
    #[default]
    Default,
    /// Read from the leader, after a quorum has confirmed its leadership.
    Consistent,
    /// Read from any server's own copy of the state.
    Stale,
}

impl Consistency {
    /// Its name in a response.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Default => "leader",
            Self::Consistent => "consistent",
            Self::Stale => "stale",
        }
    }
}

/// A query with its consistency and blocking options.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Read {
    /// The query.
    pub query: Query,
    /// The consistency.
    pub consistency: Consistency,
    /// If set, the read blocks until the data's raft index exceeds this value. After `wait`, it
    /// returns anyway.
    pub min_index: Option<u64>,
    /// The timeout of a blocking read. Random jitter has already been added.
    pub wait: Duration,
}

/// The result of a read, with its raft index and staleness.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// The query result.
    pub answer: Answer,
    /// The raft index of the data; never below 1.
    pub index: u64,
    /// Whether the responding server knows a leader.
    pub known_leader: bool,
    /// Milliseconds since the responding server last had contact with the quorum.
    pub last_contact_ms: u64,
}

/// A server in the raft configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftPeer {
    /// Its raft id.
    pub raft_id: RaftId,
    /// Its node name.
    pub name: String,
    /// The address of its raft port.
    pub address: SocketAddr,
    /// Whether it is the leader.
    pub is_leader: bool,
    /// Whether the server is a raft voter rather than a learner.
    pub is_voter: bool,
    /// The last log index that the server is known to have. Only the leader can report this.
    pub last_index: u64,
}

/// The raft configuration, and the index at which it was written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftConfiguration {
    /// The servers, sorted by name.
    pub peers: Vec<RaftPeer>,
    /// Log index of the configuration.
    pub index: u64,
}

/// A server as autopilot sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutopilotServer {
    /// The node id, which Consul shows as the server's id.
    pub node_id: NodeId,
    /// Its node name.
    pub name: String,
    /// The address of its raft port.
    pub address: SocketAddr,
    /// The server's gossip status; `None` if it is not in the member list.
    pub status: Option<MemberStatus>,
    /// The server's Quorate version; empty if the server is not in the gossip member list.
    pub build: String,
    /// Whether it is the leader.
    pub is_leader: bool,
    /// Whether the server is a raft voter rather than a learner.
    pub is_voter: bool,
    /// Whether the server is alive, responds in time and keeps up with the leader's log.
    pub is_healthy: bool,
    /// Time since the server last responded to the leader; `None` if it never has.
    pub last_contact: Option<Duration>,
    /// The current raft term, or 0 if the server has not responded to the leader in this term.
    pub last_term: u64,
    /// The last raft log index that the server is known to have.
    pub last_index: u64,
    /// When `is_healthy` last changed, in milliseconds since the Unix epoch.
    pub stable_since_ms: u64,
}

/// Server health, as the leader knows it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutopilotReport {
    /// The servers, sorted by name. After an election, the list is empty until the new leader has
    /// checked their health.
    pub servers: Vec<AutopilotServer>,
    /// How many more voters can fail without losing quorum.
    pub failure_tolerance: u64,
}

/// Identifies a raft peer in an operator's request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerName {
    /// By its node id or raft id.
    Id(String),
    /// By the address of its raft port.
    Address(String),
}

/// A bootstrap attempt that an operator abandoned: the body of `/v1/operator/bootstrap/abandon`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Abandoned {
    /// The id of the cluster that the abandoned bootstrap attempt would have created.
    pub cluster: String,
    /// The names of the other servers in the abandoned bootstrap attempt. They may still be trying
    /// to complete it.
    pub others: Vec<String>,
    /// Whether this server had already stored raft data during the abandoned bootstrap attempt. If
    /// so, the agent restarts to delete that data.
    pub wipes_raft: bool,
}

/// How up to date a snapshot was when it was taken, and its archive, streamed from the server.
pub type SnapshotDownload = (Reading<()>, Chunks);

/// What a server produces only as fast as it is read.
pub type Chunks = BoxStream<'static, Result<Bytes, NodeError>>;

/// The keys below a prefix at one moment, as a JSON list that comes from `source`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StreamedKeys<S> {
    pub source: S,
    pub reading: Reading<()>,
    /// Whether ACLs hide something.
    pub is_filtered: bool,
}

/// Statistics by section and name, as `quorate info` prints them.
pub type Stats = BTreeMap<String, BTreeMap<String, String>>;

/// What `/v1/agent/self` shows about this agent.
#[derive(Debug, Clone)]
pub struct Own {
    /// What this agent announces by gossip.
    pub info: Announcement,
    /// The agent's configuration settings by name, with secrets redacted.
    pub settings: serde_json::Value,
    /// The configured metadata of the node.
    pub meta: BTreeMap<String, String>,
    /// The statistics that `quorate info` prints.
    pub stats: Stats,
}

/// A result that has to be awaited.
pub type Pending<'a, T> = BoxFuture<'a, Result<T, NodeError>>;

/// The agent, acting for one caller. It forwards any request that needs the leader. If there is no
/// leader, it waits for an election.
pub trait Node: Send + Sync + 'static {
    /// The same agent for another caller.
    fn for_caller(self: Arc<Self>, caller: ApiCaller) -> Arc<dyn Node>;

    fn access(&self) -> &dyn AccessControl;

    fn wan(&self) -> &dyn Wan;

    fn recovery(&self) -> &dyn backups::Recovery;

    fn health(&self) -> &dyn Health;

    /// The threads for large work.
    fn workers(&self) -> &Workers;

    /// Describes this agent.
    fn own(&self) -> Own;

    /// All members known through gossip, including this agent.
    fn members(&self) -> Vec<Member>;

    /// The address of the leader's server port.
    fn leader(&self) -> Pending<'_, Option<SocketAddr>>;

    /// Returns the addresses of the raft voters. The list is empty until the cluster has been
    /// bootstrapped.
    fn peers(&self) -> Pending<'_, Vec<SocketAddr>>;

    /// Joins the cluster through an operator-supplied address. Returns the number of other agents
    /// that were reached.
    fn join<'a>(&'a self, address: &'a str) -> Pending<'a, usize>;

    /// Leaves the cluster, and returns a message for each step taken. The process exits soon
    /// afterwards. Without `force`, fails if the remaining servers would have no quorum.
    fn leave(&self, force: bool) -> Pending<'_, Vec<String>>;

    /// Marks a failed member as left, or forgets it if `prune` is set.
    fn force_leave<'a>(&'a self, name: &'a str, prune: bool) -> Pending<'a, ()>;

    /// Submits a command to the leader. Returns once it is committed and applied.
    fn apply(&self, command: Command) -> Pending<'_, Applied>;

    /// Performs a read for a [`Reader`](crate::Reader), which serves all callers. A blocking read may
    /// fail with `NoLeader` as soon as its server cannot go on.
    fn select<'a>(&'a self, caller: &'a ApiCaller, select: Select) -> BoxFuture<'a, Outcome>;

    /// Whether this agent answers such a read from its own state, so that sharing saves no request.
    fn is_local(&self, consistency: Consistency) -> bool;

    /// Renews a session; `None` if it does not exist.
    fn renew_session(&self, id: SessionId) -> Pending<'_, Option<SessionEntry>>;

    /// Requests a snapshot of the state from a server.
    fn save_snapshot(&self, consistency: Consistency) -> Pending<'_, SnapshotDownload>;

    /// Streams the keys below a prefix from a server; `None` if they are few enough for one read.
    fn stream_keys(
        &self,
        prefix: String,
        consistency: Consistency,
    ) -> Pending<'_, Option<StreamedKeys<Chunks>>>;

    /// Counts the objects in this server's state machine by kind, such as nodes and services.
    /// Returns an empty list on a client agent.
    fn state_counts(&self) -> Vec<(&'static str, usize)>;

    /// The current settings for metrics.
    fn telemetry(&self) -> TelemetryConfig;

    /// Reads the raft configuration from the leader. If `stale` is set, any server may answer.
    fn raft_configuration(&self, stale: bool) -> Pending<'_, RaftConfiguration>;

    /// Server health from the leader.
    fn autopilot(&self) -> Pending<'_, AutopilotReport>;

    /// Requests that the leader remove a server from the raft configuration.
    fn remove_peer(&self, peer: PeerName) -> Pending<'_, ()>;

    /// Transfers leadership to the server with the given node id or raft id. With `None`, picks the
    /// server with the longest log.
    fn transfer_leader(&self, to: Option<String>) -> Pending<'_, ()>;

    /// Reloads the configuration and waits for the result. An error lists every invalid setting.
    fn reload(&self) -> Pending<'_, ()>;

    /// Lists or changes the gossip keys of the members.
    fn keyring(&self, change: Option<KeyChange>) -> BoxFuture<'_, KeyringReport>;

    /// Carries out an operation on enrolment.
    fn enrolment(&self, operation: enrolment::Operation) -> Pending<'_, serde_json::Value>;

    /// Reports the quota and the heaviest callers.
    fn limits(&self) -> Pending<'_, limits::Report>;

    fn leader_warnings(&self) -> Pending<'_, Vec<ListedWarning>>;

    /// Sums up the warnings of all agents, or of one.
    fn fleet(&self, only: Option<String>) -> Pending<'_, FleetOverview>;

    /// Tells a server about a change, for its audit log. The caller has been identified already.
    fn audit(&self, caller: ApiCaller, change: AgentChange) -> Pending<'_, ()>;

    /// Reports the leader's scheduled backups.
    fn backups(&self) -> Pending<'_, backups::Report>;

    /// Adds a backup to this server's store, and returns its URL.
    fn save_backup(&self) -> Pending<'_, String>;

    /// This agent's network coordinate; `None` if coordinates are disabled.
    fn coordinate(&self) -> Option<Coordinate>;

    /// The services and checks of this agent.
    fn services(&self) -> &Services;

    /// Collects every server's readiness report, sorted by name. Servers are queried concurrently,
    /// with a timeout of one second.
    fn servers_why(&self) -> BoxFuture<'_, Vec<ServerWord>>;

    /// The settings of the web page.
    fn ui(&self) -> UiConfig;

    /// The current settings of the API.
    fn http(&self) -> HttpConfig;

    /// The host's clock in milliseconds since 1970.
    fn now_ms(&self) -> u64;

    /// Withdraws this server from a stuck attempt to bootstrap a cluster.
    fn abandon_founding(&self) -> Pending<'_, Abandoned>;
}

/// Whether an agent is ready to serve, and if not, why.
pub trait Health: Send + Sync {
    /// Reports whether this agent is ready to serve, and if not, why. Does not block.
    fn why(&self) -> Report;

    /// Completes when the result of [`Self::why`] may have changed. Fields that merely count elapsed
    /// time do not trigger this.
    fn why_changed(&self) -> BoxFuture<'static, ()>;
}
