//! Commands and states for the tests of any crate.

#![expect(
    clippy::unwrap_used,
    reason = "a test panics after an unexpected result"
)]

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::types::{Check, Health, NodeId, Service, Session, SessionBehavior, SessionId};

use crate::{Autopilot, Command, KvVerb, NodeInfo, NodeRecord, Registration, State, Tables, TxnOp};

pub fn set(key: &str, value: &str, cas: Option<u64>) -> Command {
    Command::KvSet {
        key: key.to_owned(),
        value: Bytes::copy_from_slice(value.as_bytes()),
        flags: 0,
        cas,
    }
}

pub fn delete(key: &str, cas: Option<u64>) -> Command {
    Command::KvDelete {
        key: key.to_owned(),
        cas,
    }
}

pub fn delete_tree(prefix: &str) -> Command {
    Command::KvDeleteTree {
        prefix: prefix.to_owned(),
    }
}

pub fn register(id: u128, name: &str, last_byte: u8) -> Command {
    Command::RegisterNode(NodeRecord {
        id: NodeId::new(id),
        name: name.parse().unwrap(),
        address: [10, 0, 0, last_byte].into(),
        datacenter: "dc1".to_owned(),
        meta: Vec::new(),
    })
}

/// Registers a node without an id, along with its service and checks.
pub fn on_node(node: &str, service: Option<Service>, checks: Vec<Check>) -> Command {
    Command::Register(vec![Registration {
        node: NodeInfo {
            id: None,
            name: node.parse().unwrap(),
            address: "10.0.0.9".to_owned(),
            datacenter: "dc1".to_owned(),
            tagged_addresses: BTreeMap::new(),
            meta: BTreeMap::new(),
            locality: None,
        },
        skip_node_update: true,
        service,
        checks,
    }])
}

pub fn service(id: &str, name: &str) -> Option<Service> {
    Some(Service {
        id: id.to_owned(),
        name: name.to_owned(),
        ..Service::default()
    })
}

pub fn check(id: &str, service_id: &str, status: Health) -> Check {
    Check {
        id: id.to_owned(),
        service_id: service_id.to_owned(),
        status,
        ..Check::default()
    }
}

pub fn session(id: u128, node: &str, checks: &[&str], deletes: bool) -> Command {
    Command::BeginSession(Session {
        id: SessionId::new(id),
        name: String::new(),
        node: node.to_owned(),
        lock_delay: Duration::from_secs(15),
        behavior: if deletes {
            SessionBehavior::Delete
        } else {
            SessionBehavior::Release
        },
        ttl: None,
        ttl_text: String::new(),
        node_checks: checks.iter().map(|id| (*id).to_owned()).collect(),
        service_checks: Vec::new(),
    })
}

pub fn lock(key: &str, session: u128, is_release: bool) -> Command {
    Command::KvLock {
        key: key.to_owned(),
        value: Bytes::from_static(b"locked"),
        flags: 0,
        session: SessionId::new(session),
        is_release,
    }
}

/// The state after the commands, the first of them at index 11.
pub fn after(commands: &[Command]) -> State {
    let mut state = State::default();
    for (index, command) in (11..).zip(commands) {
        state.apply(index, command);
    }
    state
}

/// An operation on a key or a prefix.
pub fn key_op(verb: KvVerb, key: &str) -> TxnOp {
    TxnOp::Kv {
        verb,
        key: key.to_owned(),
        value: Bytes::from_static(b"txn"),
        flags: 0,
        index: 0,
        session: None,
    }
}

/// The parts that serde skips in a `State`, for tests that serialize it as early releases did.
impl State {
    pub const fn tables(&self) -> &Tables {
        &self.tables
    }

    pub fn with_tables(self, tables: Tables) -> Self {
        Self { tables, ..self }
    }

    pub fn with_autopilot(self, autopilot: Autopilot) -> Self {
        Self { autopilot, ..self }
    }
}

/// Reads the keys and the nodes, as in the first layout of a snapshot, so that tests can make samples
/// of a state. All other tables stay empty.
impl<'de> serde::Deserialize<'de> for State {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(serde::Deserialize)]
        struct State {
            kv: crate::Kv,
            nodes: crate::Nodes,
        }
        let State { kv, nodes } = State::deserialize(deserializer)?;
        Ok(Self {
            kv,
            nodes,
            ..Self::default()
        })
    }
}
