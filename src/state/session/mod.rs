//! The sessions, indexed by id, by node and by check.

pub(super) mod locking;
pub(super) mod locks;

use imbl::OrdSet;
use quorate_base::types::{Session, SessionId};
use serde::{Deserialize, Serialize};

use crate::SessionEntry;
use crate::catalog::lower;
use crate::counted::CountedMap;
use crate::key::Key;
use crate::map::reindex_on_load;

/// The sessions by id.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub(super) struct Sessions {
    rows: CountedMap<SessionId, SessionEntry>,
    by_node: CountedMap<(Key, SessionId), ()>,
    /// Raft index of the last change of any session.
    index: u64,
    /// The node, check and id of each check that a session depends on.
    #[serde(skip)]
    by_check: OrdSet<(Key, Key, SessionId)>,
}

reindex_on_load!(Sessions);

impl Sessions {
    pub(super) const fn bytes(&self) -> usize {
        self.rows.bytes() + self.by_node.bytes()
    }

    fn reindexed(mut self) -> Self {
        let sessions = self.rows.values().map(|entry| &entry.session);
        self.by_check = sessions.flat_map(dependencies).collect();
        self
    }

    pub(super) fn add(&mut self, index: u64, session: &Session) {
        self.remove(index, session.id);
        self.by_check.extend(dependencies(session));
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
        for dependency in dependencies(&entry.session) {
            self.by_check.remove(&dependency);
        }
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

    /// The sessions that depend on a check. `node` must be in lower case.
    pub(super) fn depending_on(&self, node: &Key, check: &str) -> Vec<SessionId> {
        let at = |id| (node.clone(), lower(check), SessionId::new(id));
        let rows = self.by_check.range(at(0)..=at(u128::MAX));
        rows.map(|(_, _, id)| *id).collect()
    }

    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(super) const fn index(&self) -> u64 {
        self.index
    }
}

fn dependencies(session: &Session) -> impl Iterator<Item = (Key, Key, SessionId)> {
    let checks = session.node_checks.iter().chain(&session.service_checks);
    checks.map(|check| (lower(&session.node), lower(check), session.id))
}
