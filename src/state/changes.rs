//! What a command changed, used to wake blocking queries.
//!
//! The state is divided into topics, such as a single key or a single service. Each blocking query
//! subscribes to the topics that it reads. A write then wakes only the queries that it may affect.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_base::acl::Secret;
use quorate_base::types::SessionId;

use super::key::Key;

/// A part of the state that a blocking query can watch.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Topic {
    /// One key of the key-value store.
    Key(Key),
    /// Any node of the catalog.
    Nodes,
    /// The node with this lower-case name, including its services and checks.
    Node(Key),
    /// Any service.
    Services,
    /// The instances of the service with this lower-case name, including their nodes and checks.
    Service(Key),
    /// Any check.
    Checks,
    /// Any session.
    Sessions,
    /// One session.
    Session(SessionId),
    /// Any network coordinate.
    Coordinates,
    /// The user events.
    Events,
    /// The settings of autopilot.
    Autopilot,
    /// Any ACL object.
    Acls,
    /// The rights of many tokens, or of callers without one.
    Rights,
    /// The token with this secret.
    Token(Secret),
    /// Any prepared query.
    PreparedQueries,
}

/// What a query waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Interest {
    /// A change of one of these topics.
    Topics(Vec<Topic>),
    /// Watches every key that begins with this prefix.
    Below(String),
}

/// What one or more commands changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Changes {
    /// The parts of the state that changed, unordered and possibly with duplicates.
    pub topics: Vec<Topic>,
    /// The keys that were unlocked because their session ended. Each key is paired with its lock
    /// delay. No session may lock the key again during that delay.
    pub lock_delays: Vec<(Key, Duration)>,
    /// Whether the whole state was replaced.
    pub is_restored: bool,
    /// The index of a command, and the nodes all of whose services it has marked as changed.
    whole_nodes: (u64, BTreeSet<Key>),
}

impl Changes {
    pub(super) fn note(&mut self, topic: Topic) {
        self.topics.push(topic);
    }

    /// Notes that the command at `index` marks all services of a node. Returns false if it already has.
    pub(super) fn note_whole_node(&mut self, index: u64, node: &Key) -> bool {
        if self.whole_nodes.0 != index {
            self.whole_nodes = (index, BTreeSet::new());
        }
        self.whole_nodes.1.insert(node.clone())
    }

    /// The current position, for [`Self::roll_back`].
    pub(super) const fn mark(&self) -> (usize, usize) {
        (self.topics.len(), self.lock_delays.len())
    }

    /// Forgets what was noted after [`Self::mark`].
    pub(super) fn roll_back(&mut self, (topics, lock_delays): (usize, usize)) {
        self.topics.truncate(topics);
        self.lock_delays.truncate(lock_delays);
        self.whole_nodes = Default::default();
    }
}
