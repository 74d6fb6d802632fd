//! Creates and ends sessions, and acquires and releases their locks.

use bytes::Bytes;
use quorate_base::types::{Health, Session, SessionBehavior, SessionId};

use crate::catalog::lower;
use crate::changes::{Changes, Topic};
use crate::key::Key;
use crate::session::locks::Lock;
use crate::{Applied, State};

/// A write to the key-value store, as `(key, (value, flags))`.
pub(crate) type KeyWrite<'a> = (&'a str, (&'a Bytes, u64));

impl State {
    /// Creates a session. A session is tied to a node and to health checks. Creation fails if the
    /// node or a check is not registered, or if a check is critical.
    pub(crate) fn begin_session(
        &mut self,
        index: u64,
        session: &Session,
        changes: &mut Changes,
    ) -> Applied {
        let node = lower(&session.node);
        if !self.has_node(node.as_str()) {
            return Applied::Refused("Missing node registration".to_owned());
        }
        for id in session.node_checks.iter().chain(&session.service_checks) {
            let text = match self.tables.catalog.health(&node, id) {
                None => format!("Missing check '{id}' registration"),
                Some(Health::Critical) => format!("Check '{id}' is in critical state"),
                Some(_) => continue,
            };
            return Applied::Refused(text);
        }
        self.tables.sessions.add(index, session);
        changes.note(Topic::Sessions);
        changes.note(Topic::Session(session.id));
        Applied::Done
    }

    /// Ends a session, if it exists, and releases its locks.
    pub(crate) fn end_session(&mut self, index: u64, id: SessionId, changes: &mut Changes) {
        let Some(session) = self.tables.sessions.remove(index, id) else {
            return;
        };
        changes.note(Topic::Sessions);
        changes.note(Topic::Session(id));
        self.prepared.end_session(index, id, changes);
        for key in self.tables.locks.held_by(id) {
            match session.behavior {
                SessionBehavior::Release => {
                    let count = self.tables.locks.get(key.as_str()).count;
                    let free = Lock {
                        session: None,
                        count,
                    };
                    self.tables.locks.set(key.as_str(), free);
                    self.kv.touch(index, key.as_str());
                    changes.note(Topic::Key(key.clone()));
                }
                SessionBehavior::Delete => {
                    self.delete_key(index, key.as_str(), None, changes);
                }
            }
            if !session.lock_delay.is_zero() {
                changes.lock_delays.push((key, session.lock_delay));
            }
        }
    }

    /// Starts the lock delay of each key whose holder does not hold it in `next`, and cannot know that yet.
    pub(crate) fn delay_locks_lost_in(&self, next: &Self, changes: &mut Changes) {
        for (holder, key) in self.tables.locks.held() {
            if next.tables.locks.get(key.as_str()).session != Some(*holder)
                && let Some(entry) = self.tables.sessions.get(*holder)
            {
                changes
                    .lock_delays
                    .push((key.clone(), entry.session.lock_delay));
            }
        }
    }

    /// Writes a key and locks it for a session. Returns `Mismatch` if another session holds the
    /// lock.
    pub(crate) fn lock_key(
        &mut self,
        index: u64,
        (key, content): KeyWrite<'_>,
        session: SessionId,
        changes: &mut Changes,
    ) -> Applied {
        if self.tables.sessions.get(session).is_none() {
            return Applied::Refused(format!("invalid session \"{session}\""));
        }
        let old = self.tables.locks.get(key);
        let lock = match old.session {
            Some(holder) if holder == session => old,
            Some(_) => return Applied::Mismatch,
            None => Lock {
                session: Some(session),
                count: old.count.saturating_add(1),
            },
        };
        self.write_locked(index, (key, content), old, lock, changes)
    }

    /// Writes a key and releases its lock; `Mismatch` if the session does not hold the lock.
    pub(crate) fn unlock_key(
        &mut self,
        index: u64,
        (key, content): KeyWrite<'_>,
        session: SessionId,
        changes: &mut Changes,
    ) -> Applied {
        let old = self.tables.locks.get(key);
        if old.session != Some(session) {
            return Applied::Mismatch;
        }
        let free = Lock {
            session: None,
            count: old.count,
        };
        self.write_locked(index, (key, content), old, free, changes)
    }

    fn write_locked(
        &mut self,
        index: u64,
        (key, content): KeyWrite<'_>,
        old: Lock,
        lock: Lock,
        changes: &mut Changes,
    ) -> Applied {
        self.kv.set(index, key, content, None);
        if lock != old {
            self.tables.locks.set(key, lock);
            self.kv.touch(index, key);
        }
        if self.kv.index() == index {
            changes.note(Topic::Key(Key::from(key)));
        }
        Applied::Done
    }

    /// Deletes a key and its lock.
    pub(crate) fn delete_key(
        &mut self,
        index: u64,
        key: &str,
        cas: Option<u64>,
        changes: &mut Changes,
    ) -> Applied {
        let before = self.kv.len();
        let applied = self.kv.delete(index, key, cas);
        if self.kv.len() < before {
            self.tables.locks.forget(key);
            changes.note(Topic::Key(Key::from(key)));
        }
        applied
    }

    /// Deletes all keys under a prefix, and their locks.
    pub(crate) fn delete_tree(&mut self, index: u64, prefix: &str, changes: &mut Changes) {
        for key in self.kv.delete_tree(index, prefix) {
            self.tables.locks.forget(key.as_str());
            changes.note(Topic::Key(key));
        }
    }
}
