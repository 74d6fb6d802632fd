//! The commands that change the replicated state, and their results.
//!
//! Commands are stored in the raft log, so add new variants at the end and never change an existing
//! variant.

use std::collections::BTreeMap;
use std::net::IpAddr;

use bytes::Bytes;
use quorate_base::types::{
    AutopilotConfig, Check, Coordinate, Locality, Named, NodeId, NodeName, Service, Session,
    SessionId,
};
use serde::{Deserialize, Serialize};

use super::txn::{KvVerb, TxnDone, TxnOp};
use super::{AclCommand, Removal, RestoreStep, UserEvent};

/// One change of the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Command {
    /// Writes a key.
    KvSet {
        /// The key, without a leading slash.
        key: String,
        /// The new value.
        value: Bytes,
        /// An opaque number that clients store with the value.
        flags: u64,
        /// If set, write only if the key has this modify index. A value of 0 means that the key
        /// must not exist.
        cas: Option<u64>,
    },
    /// Deletes a key.
    KvDelete {
        /// The key.
        key: String,
        /// If set, delete only if the key has this modify index.
        cas: Option<u64>,
    },
    /// Deletes every key that begins with the prefix.
    KvDeleteTree {
        /// The prefix; empty means every key.
        prefix: String,
    },
    /// Writes a node to the catalog, replacing any node with the same name or id.
    RegisterNode(NodeRecord),
    /// Removes the node with this id from the catalog, if there is one.
    DeregisterNode {
        /// The node.
        id: NodeId,
    },
    /// Records that an operator removed a server. Does not change the raft configuration.
    RemoveServer(Removal),
    /// Writes the settings of autopilot.
    SetAutopilot {
        /// The complete settings.
        config: AutopilotConfig,
        /// If set, write only if the settings have this modify index. A value of 0 means that the
        /// settings must not exist yet.
        cas: Option<u64>,
    },
    /// Registers nodes with their services and checks. Each registration succeeds or fails as a
    /// whole. If several fail, only the first error is returned.
    Register(Vec<Registration>),
    /// Removes a node, or one of its services or checks, from the catalog.
    Deregister(Deregistration),
    /// Creates a session.
    BeginSession(Session),
    /// Ends a session and releases its locks.
    EndSession(SessionId),
    /// Writes a key, and acquires or releases its lock for a session.
    KvLock {
        /// The key.
        key: String,
        /// The new value.
        value: Bytes,
        /// An opaque number that clients store with the value.
        flags: u64,
        /// The session.
        session: SessionId,
        /// Release the lock instead of acquiring it.
        is_release: bool,
    },
    /// Applies the operations atomically. If any operation fails, nothing changes.
    Txn(Vec<TxnOp>),
    /// Writes the network coordinates of nodes. Nodes that are not in the catalog are skipped.
    SetCoordinates(Vec<(String, Coordinate)>),
    /// Stores a user event for agents to fetch.
    FireEvent(UserEvent),
    /// One step of restoring the state from a backup. A restore spans several log entries.
    Restore {
        /// A random id that ties together the log entries of one restore.
        id: u64,
        /// What this entry does.
        step: RestoreStep,
    },
    /// Changes ACL objects.
    Acl(AclCommand),
    /// Changes which nodes are enrolled.
    Enrolment(super::EnrolmentCommand),
    /// Creates, replaces or deletes a prepared query.
    Prepared(super::PreparedCommand),
    /// Changes the quota of the state, or the rates of a caller.
    SetLimits(super::LimitsCommand),
    /// Like `FireEvent`, but also keeps older events of the names and callers that have few. The leader
    /// writes this in its place once all servers can apply it.
    FireEventKeepingOlder(UserEvent),
    /// Records that all servers run at least this version. A lower one changes nothing.
    RaiseVersion(super::Version),
    /// Records a loss of writes, or acknowledges those that are recorded.
    Losses(Box<Named<super::losses::Change>>),
}

impl Command {
    /// The keys that this command tries to lock, each with the position of its operation.
    pub fn locks(&self) -> Vec<(u64, &str)> {
        match self {
            Self::KvLock {
                key,
                is_release: false,
                ..
            } => vec![(0, key)],
            Self::Txn(ops) => {
                let locks = (0..).zip(ops).filter_map(|(at, op)| match op {
                    TxnOp::Kv {
                        verb: KvVerb::Lock,
                        key,
                        ..
                    } => Some((at, key.as_str())),
                    _ => None,
                });
                locks.collect()
            }
            _ => Vec::new(),
        }
    }

    /// Enforces the lock delay: after a lock holder's session ends, the key cannot be locked again
    /// for a while. Returns the failure to report if this command tries to lock such a key.
    ///
    /// The leader calls this before it proposes the command. The state machine cannot make the
    /// check, because it must be deterministic and so cannot read a clock.
    pub fn refusal_by_lock_delay(&self, is_delayed: impl Fn(&str) -> bool) -> Option<Applied> {
        let (at, key) = self.locks().into_iter().find(|(_, key)| is_delayed(key))?;
        Some(match self {
            Self::Txn(_) => Applied::Txn(TxnDone {
                results: Vec::new(),
                errors: vec![(at, format!("failed to lock key {key:?} due to lock delay"))],
            }),
            _ => Applied::Mismatch,
        })
    }
}

/// A request to register a node, optionally with a service and checks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    /// The node.
    pub node: NodeInfo,
    /// Do not update the node if it already exists.
    pub skip_node_update: bool,
    /// A service on the node.
    pub service: Option<Service>,
    /// Checks of the node or of its services.
    pub checks: Vec<Check>,
}

/// A node in the catalog. It may be an external machine that runs no agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    /// The node's id, if it has one.
    pub id: Option<NodeId>,
    /// The node's name.
    #[serde(deserialize_with = "NodeName::decode_in_catalog")]
    pub name: NodeName,
    /// IP address or host name.
    pub address: String,
    /// The datacenter.
    pub datacenter: String,
    /// The node's addresses by tag, such as `lan` and `wan`. If the map is empty, queries report
    /// `address` under Consul's default tags.
    pub tagged_addresses: BTreeMap<String, String>,
    /// Node metadata.
    pub meta: BTreeMap<String, String>,
    /// Where the node runs.
    pub locality: Option<Locality>,
}

/// A request to remove a node, a service or a check from the catalog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deregistration {
    /// The node's name, case-insensitive.
    pub node: String,
    /// If set, only this service of the node is removed.
    pub service_id: Option<String>,
    /// If set, only this check of the node is removed.
    pub check_id: Option<String>,
}

/// A node in the catalog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    /// The node.
    pub id: NodeId,
    /// The node's name.
    #[serde(deserialize_with = "NodeName::decode_in_catalog")]
    pub name: NodeName,
    /// The node's IP address.
    pub address: IpAddr,
    /// The datacenter.
    pub datacenter: String,
    /// Node metadata. It holds the pairs that the operator configured, plus the agent's version.
    pub meta: Vec<(String, String)>,
}

/// The result of applying a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Applied {
    /// The command took effect. If it had a condition, such as `cas`, the condition was met.
    Done,
    /// The `cas` condition did not hold, or the lock is not free; nothing changed.
    Mismatch,
    /// The command was refused, for example because its node or session does not exist. Nothing
    /// changed, unless a transaction was refused only for the size of its results. The error message
    /// matches Consul's.
    Refused(String),
    /// The result of a transaction.
    Txn(TxnDone),
}
