//! Tracks which session holds each key's lock.

use quorate_base::types::SessionId;
use serde::{Deserialize, Serialize};

use crate::counted::CountedMap;
use crate::key::Key;

/// Tracks which session holds each key's lock. A key has an entry from the first time it is locked
/// until it is deleted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Locks {
    rows: CountedMap<Key, Lock>,
    held: CountedMap<(SessionId, Key), ()>,
}

/// The lock of one key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lock {
    /// The session that holds the lock, if any.
    pub(crate) session: Option<SessionId>,
    /// How many times the lock has been acquired. If this number changes, the client that held the
    /// lock knows that it has lost it.
    pub(crate) count: u64,
}

impl Locks {
    pub(crate) const fn bytes(&self) -> usize {
        self.rows.bytes() + self.held.bytes()
    }

    /// The lock state of a key. A key that was never locked has no session and a count of 0.
    pub(crate) fn get(&self, key: &str) -> Lock {
        self.rows.get(key).copied().unwrap_or_default()
    }

    pub(crate) fn set(&mut self, key: &str, lock: Lock) {
        let key = Key::from(key);
        if let Some(old) = self.get(key.as_str()).session {
            self.held.remove(&(old, key.clone()));
        }
        if let Some(session) = lock.session {
            self.held.insert((session, key.clone()), ());
        }
        self.rows.insert(key, lock);
    }

    /// Drops the lock of a deleted key.
    pub(crate) fn forget(&mut self, key: &str) {
        if let Some(lock) = self.rows.remove(key)
            && let Some(session) = lock.session
        {
            self.held.remove(&(session, Key::from(key)));
        }
    }

    /// The keys that begin with `prefix` and that any session holds, sorted.
    pub(crate) fn held_below(&self, prefix: &str) -> impl Iterator<Item = String> {
        let rows = self.rows.range(Key::from(prefix)..);
        rows.take_while(move |(key, _)| key.as_str().starts_with(prefix))
            .filter(|(_, lock)| lock.session.is_some())
            .map(|(key, _)| key.as_str().to_owned())
    }

    /// All locks that are held.
    pub(crate) fn held(&self) -> impl Iterator<Item = &(SessionId, Key)> {
        self.held.iter().map(|(held, ())| held)
    }

    /// The keys that a session holds.
    pub(crate) fn held_by(&self, session: SessionId) -> Vec<Key> {
        let from = (session, Key::from(""));
        let rows = self.held.range(from..);
        rows.map_while(|((holder, key), ())| (*holder == session).then(|| key.clone()))
            .collect()
    }
}
