//! The sessions, indexed by id and by node.

pub(super) mod locking;
pub(super) mod locks;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::state::SessionEntry;
use crate::state::catalog::lower;
use crate::state::key::Key;
use crate::types::{Session, SessionId};

/// The sessions by id.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Sessions {
    #[serde(with = "crate::state::map")]
    rows: OrdMap<SessionId, SessionEntry>,
    #[serde(with = "crate::state::map")]
    by_node: OrdMap<(Key, SessionId), ()>,
    /// Raft index of the last change of any session.
    index: u64,
}

impl Sessions {
    pub(super) fn add(&mut self, index: u64, session: &Session) {
        let entry = SessionEntry {
            session: session.clone(),
            create_index: index,
            modify_index: index,
        };
        self.by_node.insert((lower(&session.node), session.id), ());
        self.rows.insert(session.id, entry);
        self.index = index;
    }

    pub(super) fn remove(&mut self, index: u64, id: SessionId) -> Option<Session> {
        let entry = self.rows.remove(&id)?;
        self.by_node.remove(&(lower(&entry.session.node), id));
        self.index = index;
        Some(entry.session)
    }

    pub(super) fn get(&self, id: SessionId) -> Option<&SessionEntry> {
        self.rows.get(&id)
    }

    /// Every session, sorted by id.
    pub(super) fn all(&self) -> impl Iterator<Item = &SessionEntry> {
        self.rows.values()
    }

    /// The sessions of a node. `node` must be in lower case.
    pub(super) fn of_node(&self, node: &Key) -> Vec<&SessionEntry> {
        let from = (node.clone(), SessionId::new(0));
        let rows = self.by_node.range(from..);
        rows.map(|(at, ())| at)
            .take_while(|(at, _)| at == node)
            .filter_map(|(_, id)| self.rows.get(id))
            .collect()
    }

    pub(super) const fn index(&self) -> u64 {
        self.index
    }
}
