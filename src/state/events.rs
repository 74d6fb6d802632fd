//! User events, which are short messages that a user broadcasts to all agents. The servers store
//! the most recent events, and agents fetch them from there.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::state::counted::CountedMap;
use crate::types::EventId;

/// Maximum number of stored events. A Consul agent has the same limit.
const EVENTS_MAX: usize = 256;

/// A message that a user broadcasts to all agents. Each agent uses the `*_filter` fields to decide
/// whether the message is meant for it. Each filter is a regular expression. An empty filter
/// matches everything.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserEvent {
    /// The event's id.
    pub id: EventId,
    /// The event's name.
    pub name: String,
    /// The user's payload.
    pub payload: Bytes,
    /// A regular expression. The event is delivered only to nodes with a matching name.
    pub node_filter: String,
    /// A regular expression. The event is delivered only to nodes that run a service with a
    /// matching name.
    pub service_filter: String,
    /// A regular expression. If set, a service that matches `service_filter` must also have a tag
    /// that matches this expression.
    pub tag_filter: String,
}

/// The most recent events, keyed by raft index.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Events {
    rows: CountedMap<u64, UserEvent>,
}

impl Events {
    pub(in crate::state) const fn bytes(&self) -> usize {
        self.rows.bytes()
    }

    pub(super) fn add(&mut self, index: u64, event: &UserEvent) {
        self.rows.insert(index, event.clone());
        if self.rows.len() > EVENTS_MAX {
            self.rows = self.rows.without_min().1.into();
        }
    }

    /// All stored events with their raft indexes, oldest first.
    pub(super) fn all(&self) -> Vec<(u64, UserEvent)> {
        let rows = self.rows.iter();
        rows.map(|(index, event)| (*index, event.clone())).collect()
    }

    pub(super) fn index(&self) -> u64 {
        self.rows.get_max().map_or(0, |(index, _)| *index)
    }
}
