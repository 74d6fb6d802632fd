//! User events: short messages to all agents. The most recent are stored so that agents can fetch
//! them.

use bytes::Bytes;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::types::EventId;

/// Events that are kept, as many as a Consul agent remembers.
const EVENTS_MAX: usize = 256;

/// An event as it was fired. The filters are regular expressions or empty; each agent applies them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserEvent {
    /// The event's id.
    pub id: EventId,
    /// The event's name.
    pub name: String,
    /// What the event carries.
    pub payload: Bytes,
    /// Names of the nodes that the event is for.
    pub node_filter: String,
    /// Names of the services whose nodes the event is for.
    pub service_filter: String,
    /// Tags that these services have.
    pub tag_filter: String,
}

/// The last events by raft index.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Events {
    #[serde(with = "super::map")]
    rows: OrdMap<u64, UserEvent>,
}

impl Events {
    pub(super) fn add(&mut self, index: u64, event: &UserEvent) {
        self.rows.insert(index, event.clone());
        if self.rows.len() > EVENTS_MAX {
            self.rows = self.rows.without_min().1;
        }
    }

    /// Index and event, the oldest first.
    pub(super) fn all(&self) -> Vec<(u64, UserEvent)> {
        let rows = self.rows.iter();
        rows.map(|(index, event)| (*index, event.clone())).collect()
    }

    pub(super) fn index(&self) -> u64 {
        self.rows.get_max().map_or(0, |(index, _)| *index)
    }
}
