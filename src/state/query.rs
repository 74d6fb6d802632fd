//! Queries on the replicated state, and their results.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quorate_base::types::{Check, Coordinate, Health, Service, Session, SessionId};
use serde::{Deserialize, Serialize};

use super::{
    AclObjects, AclQuery, Applied, AutopilotEntry, NodeInfo, NodeRecord, TxnOp, UserEvent,
};

/// A read of the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Query {
    /// One key.
    KvGet {
        /// The key.
        key: String,
    },
    /// Every key that begins with the prefix, with its value.
    KvList {
        /// The prefix; empty means all.
        prefix: String,
    },
    /// The names of the keys that begin with the prefix.
    KvKeys {
        /// The prefix; empty means all.
        prefix: String,
        /// Collapses keys like a directory listing. With prefix `a/` and separator `/`, the keys
        /// `a/b/c` and `a/b/d` yield the single name `a/b/`.
        separator: Option<String>,
    },
    /// The nodes of the catalog.
    Nodes,
    /// The settings of autopilot.
    Autopilot,
    /// One node of the catalog.
    Node {
        /// The node's name, case-insensitive.
        name: String,
    },
    /// One key with its lock.
    Key {
        /// The key.
        key: String,
    },
    /// Every key that begins with the prefix, with its lock.
    Tree {
        /// The prefix; empty means all.
        prefix: String,
    },
    /// The nodes of the catalog, including their tagged addresses and locality.
    CatalogNodes,
    /// Lists every service with its name, its tags and the health of its instances.
    Services {
        /// Include only instances whose node has all of these metadata pairs.
        node_meta: Vec<(String, String)>,
    },
    /// Service instances with their nodes and checks.
    Instances {
        /// The service's name, case-insensitive; `None` for all services.
        service: Option<String>,
    },
    /// One node with its services and checks.
    NodeItems {
        /// The node's name (case-insensitive) or its id.
        node: String,
    },
    /// A selection of health checks.
    Checks(ChecksOf),
    /// A selection of sessions.
    Sessions(SessionsOf),
    /// Network coordinates.
    Coordinates {
        /// The node's name; `None` for all nodes.
        node: Option<String>,
    },
    /// The most recent user events.
    Events,
    /// Lists all services, like `Services` without a filter. The difference is that a blocking
    /// query wakes only when a registration changes, and ignores changes in health.
    ServiceNames,
    /// Evaluates a transaction and discards its writes.
    Txn(Vec<TxnOp>),
    /// ACL objects.
    Acl(AclQuery),
    /// Reads or runs prepared queries.
    Prepared(super::PreparedRequest),
    /// The names of the keys that begin with the prefix, and whose lock a session holds.
    HeldKeys {
        /// The prefix; empty means all.
        prefix: String,
    },
    /// The user events of one name, also those that are too old for `Events`.
    EventsNamed(String),
}

/// Selects the checks that a query returns.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ChecksOf {
    /// The checks of a node and its services.
    Node(String),
    /// The checks of every instance of this service. Node-level checks are excluded.
    Service(String),
    /// The checks in this state; `None` for all checks.
    State(Option<Health>),
}

/// Selects the sessions that a query returns.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SessionsOf {
    /// All sessions.
    All,
    /// The sessions that depend on a node.
    Node(String),
    /// The session with this id.
    Id(SessionId),
}

/// The result of a [`Query`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Answer {
    /// The result of `KvGet`.
    Entry(Option<KvEntry>),
    /// The result of `KvList`, sorted by key.
    Entries(Vec<KvEntry>),
    /// The result of `KvKeys` and `HeldKeys`, sorted.
    Keys(Vec<String>),
    /// The result of `Nodes` (sorted by name) and of `Node` (at most one entry).
    Nodes(Vec<NodeEntry>),
    /// The result of `Autopilot`; `None` until the first leader has written the settings.
    Autopilot(Option<AutopilotEntry>),
    /// The result of `Key` (at most one entry) and of `Tree` (sorted by key). Each entry comes with
    /// the state of its lock. Despite the name, keys that are not locked are included.
    Locked(Vec<LockedEntry>),
    /// The result of `CatalogNodes`, sorted by name.
    CatalogNodes(Vec<CatalogNode>),
    /// The result of `Services` and `ServiceNames`, sorted by name.
    Services(Vec<ServiceSummary>),
    /// The result of `Instances`, sorted by service, node and id.
    Instances(Vec<Instance>),
    /// The result of `NodeItems`; `None` if there is no such node.
    NodeItems(Option<NodeItems>),
    /// The result of `Checks`, sorted by node and id.
    Checks(Vec<CheckEntry>),
    /// The result of `Sessions`, sorted by id.
    Sessions(Vec<SessionEntry>),
    /// The result of `Coordinates`, sorted by node.
    Coordinates(Vec<(String, Coordinate)>),
    /// The result of `Events`. Each event is paired with its raft index, and the oldest comes
    /// first.
    Events(Vec<(u64, UserEvent)>),
    /// The result of `Txn`.
    Txn(Applied),
    /// The result of `Acl`.
    Acl(AclObjects),
    /// The result of `Prepared`.
    Prepared(super::PreparedAnswer),
}

/// A key with its lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockedEntry {
    /// The key's entry.
    pub entry: KvEntry,
    /// How many times the key's lock has been acquired.
    pub lock_index: u64,
    /// The session that holds its lock.
    pub session: Option<SessionId>,
}

/// A node of the catalog, including its tagged addresses and locality.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CatalogNode {
    /// The node.
    pub info: NodeInfo,
    /// Raft index of the registration that created the node.
    pub create_index: u64,
    /// Raft index of the last registration that changed the node.
    pub modify_index: u64,
}

/// A stored service instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceEntry {
    /// The service definition.
    pub service: Arc<Service>,
    /// Raft index of the registration that created the instance.
    pub create_index: u64,
    /// Raft index of the last registration that changed the instance.
    pub modify_index: u64,
}

/// A stored check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckEntry {
    /// Name of the check's node.
    pub node: String,
    /// The check's definition and status.
    pub check: Arc<Check>,
    /// The service that the check belongs to.
    pub service: Option<Arc<Service>>,
    /// Raft index of the registration that created the check.
    pub create_index: u64,
    /// Raft index of the last registration that changed the check.
    pub modify_index: u64,
}

/// A service instance with its node and checks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Instance {
    /// The instance's node.
    pub node: Arc<CatalogNode>,
    /// The instance.
    pub service: ServiceEntry,
    /// The instance's own checks and those of its node.
    pub checks: Vec<CheckEntry>,
}

impl Instance {
    /// Returns the worst status among the instance's checks. An instance without checks is passing.
    pub fn health(&self) -> Health {
        let states = self.checks.iter().map(|entry| entry.check.status);
        states.max().unwrap_or(Health::Passing)
    }
}

/// A summary of all instances of a service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceSummary {
    /// The name.
    pub name: String,
    /// The service kind; empty for an ordinary service.
    pub kind: String,
    /// The union of all instances' tags, sorted.
    pub tags: Vec<String>,
    /// Names of the nodes that run the service, sorted.
    pub nodes: Vec<String>,
    /// The number of instances in each health state.
    pub instances: BTreeMap<Health, u64>,
}

/// A node with its services and checks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeItems {
    /// The node.
    pub node: CatalogNode,
    /// The node's services, sorted by id.
    pub services: Vec<ServiceEntry>,
    /// The checks of the node and of its services, sorted by id.
    pub checks: Vec<CheckEntry>,
}

/// A stored session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionEntry {
    /// The session as it was created.
    pub session: Session,
    /// Raft index at which the session began.
    pub create_index: u64,
    /// Equal to `create_index`, because sessions do not change.
    pub modify_index: u64,
}

/// A stored key and its value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KvEntry {
    /// The key.
    pub key: String,
    /// The value.
    pub value: Bytes,
    /// An opaque number that clients store with the value.
    pub flags: u64,
    /// Raft index of the write that created the key.
    pub create_index: u64,
    /// Raft index of the last write that changed the key.
    pub modify_index: u64,
}

/// A stored node of the catalog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEntry {
    /// The node as it was registered.
    pub record: NodeRecord,
    /// Raft index of the registration that created the node.
    pub create_index: u64,
    /// Raft index of the last registration that changed the node.
    pub modify_index: u64,
}
