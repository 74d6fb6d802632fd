//! Transactions: atomic batches of operations on keys, nodes, services and checks. The operations
//! and their error messages match Consul's.

use bytes::Bytes;
use quorate_base::types::{Check, ErrorKind, Service, SessionId, encoded_len};
use serde::{Deserialize, Serialize};

use super::catalog::lower;
use super::changes::{Changes, Topic};
use super::key::Key;
use super::session::locking::KeyWrite;
use super::{
    Applied, CatalogNode, CheckEntry, LockedEntry, NodeInfo, ServiceEntry, State, memory_of,
};

/// Maximum size of the results of one transaction, in bytes. They fit into one RPC frame.
const RESULTS_BYTES_MAX: usize = 60 << 20;

/// One operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum TxnOp {
    /// An operation on one key, or on all keys under a prefix.
    Kv {
        /// What to do.
        verb: KvVerb,
        /// The key or prefix.
        key: String,
        /// The new value.
        value: Bytes,
        /// An opaque number that clients store with the value.
        flags: u64,
        /// The expected modify index, for `Cas`, `DeleteCas` and `CheckIndex`.
        index: u64,
        /// The session, for `Lock`, `Unlock` and `CheckSession`.
        session: Option<SessionId>,
    },
    /// An operation on a node.
    Node {
        /// What to do.
        verb: TxnVerb,
        /// The node.
        node: NodeInfo,
        /// The expected modify index, for `Cas` and `DeleteCas`.
        index: u64,
    },
    /// An operation on an instance of a service.
    Service {
        /// What to do.
        verb: TxnVerb,
        /// Name of the instance's node.
        node: String,
        /// The instance.
        service: Service,
        /// The expected modify index, for `Cas` and `DeleteCas`.
        index: u64,
    },
    /// An operation on a check.
    Check {
        /// What to do.
        verb: TxnVerb,
        /// Name of the check's node.
        node: String,
        /// The check.
        check: Check,
        /// The expected modify index, for `Cas` and `DeleteCas`.
        index: u64,
    },
    /// Ends a session.
    EndSession(SessionId),
}

impl TxnOp {
    /// Whether the operation is read-only. Read-only transactions need no raft log entry.
    pub const fn is_read(&self) -> bool {
        match self {
            Self::Kv { verb, .. } => matches!(
                verb,
                KvVerb::Get
                    | KvVerb::GetOrEmpty
                    | KvVerb::GetTree
                    | KvVerb::CheckIndex
                    | KvVerb::CheckSession
                    | KvVerb::CheckNotExists
            ),
            Self::Node { verb, .. } | Self::Service { verb, .. } | Self::Check { verb, .. } => {
                matches!(verb, TxnVerb::Get)
            }
            Self::EndSession(_) => false,
        }
    }
}

/// The type of an operation on a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names are those of Consul's API")]
#[non_exhaustive]
pub enum KvVerb {
    Set,
    Cas,
    Lock,
    Unlock,
    Get,
    GetOrEmpty,
    GetTree,
    CheckIndex,
    CheckSession,
    CheckNotExists,
    Delete,
    DeleteTree,
    DeleteCas,
}

/// The type of an operation on a node, service or check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names are those of Consul's API")]
#[non_exhaustive]
pub enum TxnVerb {
    Get,
    Set,
    Cas,
    Delete,
    DeleteCas,
}

/// The result of a transaction.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnDone {
    /// The results of the operations, in order. Not every operation produces a result. The list is
    /// empty if any operation failed.
    pub results: Vec<TxnResult>,
    /// The zero-based position and error message of each failed operation. If there are any errors,
    /// the transaction was rolled back.
    pub errors: Vec<(u64, String)>,
}

/// The result of one operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum TxnResult {
    /// A key's entry. The value is included only for `Get`, `GetOrEmpty` and `GetTree`.
    Key(LockedEntry),
    /// A node.
    Node(CatalogNode),
    /// An instance of a service.
    Service(ServiceEntry),
    /// A check.
    Check(CheckEntry),
}

type Outcome = Result<Vec<TxnResult>, String>;

/// Collects the results of a transaction, up to a limit in bytes.
struct Results {
    list: Vec<TxnResult>,
    /// The bytes that are left; `None` once results are dropped.
    room: Option<usize>,
}

impl Results {
    /// Takes no more items from `results` than fit.
    fn extend(&mut self, mut results: impl Iterator<Item = TxnResult>) {
        while let Some(room) = self.room
            && let Some(result) = results.next()
        {
            let bytes = match &result {
                TxnResult::Key(_) => encoded_len(&result),
                // Many short tags take far more memory than room in a frame.
                _ => memory_of(&result),
            };
            self.room = room.checked_sub(size_of::<TxnResult>() + bytes);
            self.list.push(result);
        }
    }
}

impl State {
    /// Applies the operations, or none of them if one fails.
    ///
    /// Results that are too large give `Refused`, but do not undo the writes: servers of earlier
    /// versions apply the same log entry without that limit.
    pub(super) fn transact(
        &mut self,
        index: u64,
        ops: &[TxnOp],
        wants_results: bool,
        changes: &mut Changes,
    ) -> Applied {
        let (before, mark) = (self.clone(), changes.mark());
        let mut errors = Vec::new();
        let mut results = Results {
            list: Vec::new(),
            room: wants_results.then_some(RESULTS_BYTES_MAX),
        };
        for (at, op) in (0..).zip(ops) {
            match self.operate(index, op, changes) {
                Ok(found) => results.extend(found.into_iter().chain(self.tree(op))),
                Err(text) => errors.push((at, text)),
            }
        }
        if !errors.is_empty() {
            *self = before;
            changes.roll_back(mark);
            results.list.clear();
        } else if results.room.is_none() {
            return Applied::Refused(ErrorKind::ResultsTooLarge.message(""));
        }
        let results = results.list;
        Applied::Txn(TxnDone { results, errors })
    }

    /// The results of `op` if it is `GetTree`. Each is built only when it is taken.
    fn tree<'a>(&'a self, op: &'a TxnOp) -> impl Iterator<Item = TxnResult> {
        let prefix = match op {
            TxnOp::Kv {
                verb: KvVerb::GetTree,
                key,
                ..
            } => Some(key),
            _ => None,
        };
        let rows = prefix.into_iter().flat_map(|prefix| self.kv.below(prefix));
        rows.map(|row| TxnResult::Key(self.locked(row.entry())))
    }

    fn operate(&mut self, index: u64, op: &TxnOp, changes: &mut Changes) -> Outcome {
        let results = match op {
            TxnOp::Kv { .. } => self.operate_on_key(index, op, changes),
            TxnOp::Node {
                verb,
                node,
                index: cas,
            } => self.operate_on_node(index, *verb, *cas, node, changes),
            TxnOp::Service {
                verb,
                node,
                service,
                index: cas,
            } => self.operate_on_service(index, *verb, *cas, node, service, changes),
            TxnOp::Check {
                verb,
                node,
                check,
                index: cas,
            } => self.operate_on_check(index, *verb, *cas, node, check, changes),
            TxnOp::EndSession(id) => {
                self.end_session(index, *id, changes);
                Ok(Vec::new())
            }
        }?;
        absence(op)
            .filter(|_| results.is_empty())
            .map_or(Ok(results), Err)
    }

    fn operate_on_key(&mut self, index: u64, op: &TxnOp, changes: &mut Changes) -> Outcome {
        let TxnOp::Kv {
            verb,
            key,
            value,
            flags,
            index: cas,
            session,
        } = op
        else {
            return Ok(Vec::new());
        };
        let content = (value, *flags);
        let session = session.ok_or_else(|| "missing session".to_owned());
        let stale = |what: &str| format!("failed to {what} key {key:?}, index is stale");
        match verb {
            KvVerb::Get => return self.read_key(key, false),
            KvVerb::GetOrEmpty => return self.read_key(key, true),
            // See `Self::tree`.
            KvVerb::GetTree => return Ok(Vec::new()),
            KvVerb::CheckIndex | KvVerb::CheckSession | KvVerb::CheckNotExists => {
                self.compare_key(*verb, key, *cas, session.ok())?;
            }
            KvVerb::Set => {
                self.set_key(index, (key, content), None, changes);
            }
            KvVerb::Cas => {
                let applied = self.set_key(index, (key, content), Some(*cas), changes);
                require_applied(&applied, || stale("set"))?;
            }
            KvVerb::Lock => {
                let applied = self.lock_key(index, (key, content), session?, changes);
                require_applied(&applied, || {
                    format!("failed to lock key {key:?}, lock is already held")
                })?;
            }
            KvVerb::Unlock => {
                let applied = self.unlock_key(index, (key, content), session?, changes);
                require_applied(&applied, || {
                    format!(
                        "failed to unlock key {key:?}, lock isn't held, or is held by another session"
                    )
                })?;
            }
            KvVerb::Delete => {
                self.delete_key(index, key, None, changes);
                return Ok(Vec::new());
            }
            KvVerb::DeleteCas => {
                let applied = self.delete_key(index, key, Some(*cas), changes);
                require_applied(&applied, || stale("delete"))?;
                return Ok(Vec::new());
            }
            KvVerb::DeleteTree => {
                self.delete_tree(index, key, changes);
                return Ok(Vec::new());
            }
        }
        Ok(self.without_value(key))
    }

    fn read_key(&self, key: &str, or_empty: bool) -> Outcome {
        let entry = self.kv.get(key);
        match entry {
            Some(entry) => Ok(vec![TxnResult::Key(self.locked(entry))]),
            None if or_empty => {
                let nothing = super::KvEntry {
                    key: key.to_owned(),
                    value: Bytes::new(),
                    flags: 0,
                    create_index: 0,
                    modify_index: 0,
                };
                Ok(vec![TxnResult::Key(self.locked(nothing))])
            }
            None => Err(format!("key {key:?} doesn't exist")),
        }
    }

    /// Builds the result of a write to `key`. The result omits the key's value, because the client
    /// already has that value.
    fn without_value(&self, key: &str) -> Vec<TxnResult> {
        let entry = self.kv.get(key).map(|mut entry| {
            entry.value = Bytes::new();
            TxnResult::Key(self.locked(entry))
        });
        entry.into_iter().collect()
    }

    fn compare_key(
        &self,
        verb: KvVerb,
        key: &str,
        wanted: u64,
        session: Option<SessionId>,
    ) -> Result<(), String> {
        let modified = self.kv.get(key).map(|entry| entry.modify_index);
        let holder = self.tables.locks.get(key).session;
        let shown = |id: Option<SessionId>| id.map_or_else(String::new, |id| id.to_string());
        let missing = |what: &str| format!("failed to check {what}, key {key:?} doesn't exist");
        match (verb, modified) {
            (KvVerb::CheckNotExists, Some(_)) => Err(format!("key {key:?} exists")),
            (KvVerb::CheckIndex, None) => Err(missing("index")),
            (KvVerb::CheckIndex, Some(now)) if now != wanted => Err(format!(
                "failed index check for key {key:?}, current modify index {now} != {wanted}"
            )),
            (KvVerb::CheckSession, None) => Err(missing("session")),
            (KvVerb::CheckSession, Some(_)) if holder != session => Err(format!(
                "failed session check for key {key:?}, current session {:?} != {:?}",
                shown(holder),
                shown(session)
            )),
            _ => Ok(()),
        }
    }

    fn operate_on_node(
        &mut self,
        index: u64,
        verb: TxnVerb,
        cas: u64,
        node: &NodeInfo,
        changes: &mut Changes,
    ) -> Outcome {
        let by_id = node.id.map(|id| self.node_key(&id.to_string()));
        let by_id = by_id.filter(|name| self.has_node(name.as_str()));
        let name = by_id.unwrap_or_else(|| lower(node.name.as_str()));
        let now = self.nodes.get(name.as_str()).map(|old| old.modify_index);
        let shown = node.name.as_str();
        match verb {
            TxnVerb::Get => {}
            TxnVerb::Cas if now.unwrap_or(0) != cas => {
                return Err(format!("failed to set node {shown:?}, index is stale"));
            }
            TxnVerb::Set | TxnVerb::Cas => {
                self.check_not_revoked(node)?;
                self.set_node(index, node, changes)?;
            }
            TxnVerb::DeleteCas if now != Some(cas) => {
                return Err(format!("failed to delete node {shown:?}, index is stale"));
            }
            TxnVerb::Delete | TxnVerb::DeleteCas => {
                self.remove_node(index, &name, changes);
                return Ok(Vec::new());
            }
        }
        let entry = self.nodes.get(lower(shown).as_str());
        let entry = entry.or_else(|| self.nodes.get(name.as_str()));
        let result = entry.map(|entry| TxnResult::Node(self.catalog_node(entry.clone())));
        Ok(result.into_iter().collect())
    }

    fn operate_on_service(
        &mut self,
        index: u64,
        verb: TxnVerb,
        cas: u64,
        node_name: &str,
        service: &Service,
        changes: &mut Changes,
    ) -> Outcome {
        let node = lower(node_name);
        let id = service.id.as_str();
        let old = self.tables.catalog.service(&node, id);
        let now = old.map(|old| old.modify_index);
        let stale = |what: &str| {
            format!("failed to {what} service {id:?} on node {node_name:?}, index is stale")
        };
        match verb {
            TxnVerb::Get => {}
            TxnVerb::Cas if now.unwrap_or(0) != cas => return Err(stale("set")),
            TxnVerb::Set | TxnVerb::Cas => {
                if !self.has_node(node.as_str()) {
                    return Err("Missing node registration".to_owned());
                }
                let catalog = &mut self.tables.catalog;
                catalog.set_service(index, &node, service, changes);
            }
            TxnVerb::DeleteCas if now != Some(cas) => return Err(stale("delete")),
            TxnVerb::Delete | TxnVerb::DeleteCas => {
                self.remove_service(index, &node, id, changes);
                return Ok(Vec::new());
            }
        }
        let entry = self.tables.catalog.service(&node, id).cloned();
        Ok(entry.map(TxnResult::Service).into_iter().collect())
    }

    fn operate_on_check(
        &mut self,
        index: u64,
        verb: TxnVerb,
        cas: u64,
        node_name: &str,
        check: &Check,
        changes: &mut Changes,
    ) -> Outcome {
        let node = lower(node_name);
        let id = check.id.as_str();
        let old = self.tables.catalog.check(&node, id);
        let now = old.map(|old| old.modify_index);
        let stale = |what: &str| {
            format!("failed to {what} check {id:?} on node {node_name:?}, index is stale")
        };
        match verb {
            TxnVerb::Get => {}
            TxnVerb::Cas if now.unwrap_or(0) != cas => return Err(stale("set")),
            TxnVerb::Set | TxnVerb::Cas => self.set_check(index, node_name, check, changes)?,
            TxnVerb::DeleteCas if now != Some(cas) => return Err(stale("delete")),
            TxnVerb::Delete | TxnVerb::DeleteCas => {
                self.remove_check(index, &node, id, changes);
                return Ok(Vec::new());
            }
        }
        let entry = self.tables.catalog.check(&node, id);
        Ok(entry.map(TxnResult::Check).into_iter().collect())
    }

    /// Writes a key without changing its lock.
    pub(super) fn set_key(
        &mut self,
        index: u64,
        (key, content): KeyWrite<'_>,
        cas: Option<u64>,
        changes: &mut Changes,
    ) -> Applied {
        let applied = self.kv.set(index, key, content, cas);
        if self.kv.index() == index {
            changes.note(Topic::Key(Key::from(key)));
        }
        applied
    }
}

/// If `op` gets a node, service or check, returns the error for the case that there is none.
pub(super) fn absence(op: &TxnOp) -> Option<String> {
    let (verb, what) = match op {
        TxnOp::Node { verb, node, .. } => (verb, format!("node {:?}", node.name.as_str())),
        TxnOp::Service {
            verb,
            node,
            service,
            ..
        } => (verb, format!("service {:?} on node {node:?}", service.id)),
        TxnOp::Check {
            verb, node, check, ..
        } => (verb, format!("check {:?} on node {node:?}", check.id)),
        TxnOp::Kv { .. } | TxnOp::EndSession(_) => return None,
    };
    (*verb == TxnVerb::Get).then(|| format!("{what} doesn't exist"))
}

/// Converts the outcome of a write to a `Result`. If the write failed on a condition such as
/// compare-and-set, `mismatch` supplies the error message.
fn require_applied(applied: &Applied, mismatch: impl FnOnce() -> String) -> Result<(), String> {
    match applied {
        Applied::Mismatch => Err(mismatch()),
        Applied::Refused(text) => Err(text.clone()),
        Applied::Done | Applied::Txn(_) => Ok(()),
    }
}
