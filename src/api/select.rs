//! A read as it travels to a server, and its result.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Consistency, NodeError, Selected, Selection};

/// A read, as a server gets it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Select {
    pub selection: Selection,
    pub consistency: Consistency,
    /// If set, the read blocks until the result differs from the one at this index.
    pub min_index: Option<u64>,
    /// The timeout of a blocking read.
    pub wait: Duration,
    /// The index of a result that the sender already has.
    pub known_index: Option<u64>,
}

impl Select {
    /// Whether this is the blocking read that keeps a cached result current. Nobody waits for it, and
    /// the cache can do without.
    pub const fn is_refresh(&self) -> bool {
        self.min_index.is_some() && self.known_index.is_some()
    }
}

/// A result with its index and staleness.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Reading<D = Arc<Selected>> {
    pub data: D,
    /// The raft index of the data; never below 1.
    pub index: u64,
    /// Whether the responding server knows a leader.
    pub known_leader: bool,
    /// Milliseconds since the responding server's last contact with the quorum.
    pub last_contact_ms: u64,
}

impl<D> Reading<D> {
    /// The same index and staleness with other data.
    pub const fn with<T>(&self, data: T) -> Reading<T> {
        Reading {
            data,
            index: self.index,
            known_leader: self.known_leader,
            last_contact_ms: self.last_contact_ms,
        }
    }
}

/// The response to a [`Select`]. It has no data if the sender knows it already: a blocking read
/// timed out, or the index is `known_index`.
pub type Outcome = Result<Reading<Option<Arc<Selected>>>, NodeError>;

/// The error for a result of the wrong kind.
pub(super) fn mismatch() -> NodeError {
    NodeError::Failed("the result does not match the query".to_owned())
}
