//! Estimates the work of a query or a command as the number of rows that it visits.
//!
//! Callers use this to keep large work away from the threads that run raft and gossip. Counting
//! stops at the caller's `limit`, so that the estimate itself stays cheap.

use quorate_base::types::{Check, Health};

use super::acl::{Lookup, View};
use super::catalog::lower;
use super::key::Key;
use super::{ChecksOf, Command, KvVerb, Query, Registration, SessionsOf, State, TxnOp, TxnVerb};

/// The checks of a service's first instances are counted, so that a service with few instances and
/// many checks does not look small. Counting those of all would cost too much.
const INSTANCES_COUNTED: usize = 64;

impl State {
    /// The rows that [`Self::query`] visits. Any result of `limit` or more means "at least that".
    pub fn rows_read(&self, query: &Query, limit: usize) -> usize {
        let catalog = &self.tables.catalog;
        match query {
            Query::KvGet { .. }
            | Query::Key { .. }
            | Query::Autopilot
            | Query::Node { .. }
            | Query::Sessions(SessionsOf::Id(_))
            | Query::Coordinates { node: Some(_) }
            | Query::Events
            | Query::EventsNamed(_) => 1,
            Query::KvList { prefix }
            | Query::KvKeys { prefix, .. }
            | Query::HeldKeys { prefix }
            | Query::Tree { prefix } => self.kv.below(prefix).take(limit).count(),
            Query::Nodes | Query::CatalogNodes | Query::Coordinates { node: None } => {
                self.nodes.len()
            }
            Query::Instances {
                service: Some(name),
            }
            | Query::Checks(ChecksOf::Service(name)) => self.rows_of_service(name, limit),
            Query::NodeItems { node } | Query::Checks(ChecksOf::Node(node)) => {
                let node = self.node_key(node);
                catalog.services_of(&node).take(limit).count()
                    + catalog.check_ids_of_node(&node).take(limit).count()
            }
            Query::Checks(ChecksOf::State(Some(status @ (Health::Warning | Health::Critical)))) => {
                catalog.indexes.failing(*status).take(limit).count()
            }
            Query::Checks(ChecksOf::State(_))
            | Query::Services { .. }
            | Query::ServiceNames
            | Query::Instances { service: None } => catalog.len() + self.nodes.len(),
            Query::Sessions(_) => self.tables.sessions.len(),
            Query::Prepared(read) => self.rows_of_prepared(&read.0, limit),
            Query::Txn(ops) => self.rows_of_txn(ops, limit),
            Query::Acl(query) if matches!(*query.0, Lookup::List(..)) => self.acls.len(),
            Query::Acl(_) => 4,
        }
    }

    /// Whether the catalog already has the node and the service of a registration, unchanged.
    pub(crate) fn has_node_and_service(&self, entry: &Registration) -> bool {
        let node = entry.node.name.as_str();
        let has_service = entry.service.as_ref().is_none_or(|service| {
            let stored = self.tables.catalog.service(&lower(node), &service.id);
            stored.is_some_and(|stored| *stored.service == *service)
        });
        has_service
            && self.has_node(node)
            && (entry.skip_node_update || !self.changes_node(&entry.node))
    }

    fn rows_of_service(&self, name: &str, limit: usize) -> usize {
        let (catalog, name) = (&self.tables.catalog, lower(name));
        let mut rows = 0;
        for (at, (node, id)) in catalog.instance_keys(name.as_str()).enumerate() {
            if rows >= limit {
                break;
            }
            let count = |id| catalog.each_check_id(node, id).take(limit).count();
            let checks = (at < INSTANCES_COUNTED).then(|| count("") + count(id.as_str()));
            // An instance comes with its node, and usually with two checks.
            rows += 2 + checks.unwrap_or_default().max(2);
        }
        rows
    }

    /// The rows that [`Self::service_tags`] visits.
    pub fn rows_of_service_tags(&self) -> usize {
        self.tables.catalog.indexes.tag_count()
    }

    /// Like [`Self::rows_read`], for one caller. A listing of keys skips the folders in which the
    /// caller's rights are the same throughout.
    pub fn rows_read_for(&self, query: &Query, view: &View<'_>, limit: usize) -> usize {
        let Query::KvKeys { prefix, separator } = query else {
            return self.rows_read(query, limit);
        };
        let visited = self.kv.listing(prefix, separator.as_deref(), view);
        visited.take(limit).count()
    }

    /// The rows of a result that can make it larger than the state: keys, which the state stores
    /// more compactly, and the checks of a node, which each further instance there repeats.
    pub fn rows_copied(&self, query: &Query, view: &View<'_>, limit: usize) -> usize {
        let catalog = &self.tables.catalog;
        match query {
            Query::Instances {
                service: Some(name),
            } => self.checks_repeated(catalog.instance_keys(lower(name).as_str())),
            Query::Instances { service: None } => self.checks_repeated(catalog.services()),
            Query::Prepared(read) => self
                .query_behind(&read.0)
                .map_or(0, |query| self.rows_copied(&query, view, limit)),
            Query::Tree { prefix } | Query::KvList { prefix } => {
                self.kv.shown(prefix, view).take(limit).count()
            }
            _ => 0,
        }
    }

    /// How many checks of nodes these instances repeat. They are sorted by their node.
    fn checks_repeated<'a, T>(&self, instances: impl Iterator<Item = (&'a Key, T)>) -> usize {
        let (mut sum, mut last, mut checks) = (0_usize, None, None);
        for (node, _) in instances {
            if last.replace(node) == Some(node) {
                let count = || self.tables.catalog.each_check_id(node, "").count();
                sum = sum.saturating_add(*checks.get_or_insert_with(count));
            } else {
                checks = None;
            }
        }
        sum
    }

    /// Like [`Self::rows_read`], for applying a command.
    pub fn rows_written(&self, command: &Command, limit: usize) -> usize {
        match command {
            Command::KvDeleteTree { prefix } => self.kv.below(prefix).take(limit).count(),
            Command::Txn(ops) => self.rows_of_txn(ops, limit),
            Command::Register(registrations) => {
                let rows = registrations.iter();
                rows.map(|it| self.rows_of_registration(it, limit)).sum()
            }
            Command::Deregister(what) if what.service_id.is_none() && what.check_id.is_none() => {
                self.rows_of_node(&what.node, limit)
            }
            Command::EndSession(id) => 1 + self.tables.locks.held_by(*id).len(),
            // The last step decodes a whole state.
            Command::Restore { .. } => limit,
            _ => 1,
        }
    }

    fn rows_of_registration(&self, it: &Registration, limit: usize) -> usize {
        let (node, rows) = (it.node.name.as_str(), 1 + it.checks.len());
        let changes_check = |check| self.changes_check_of_node(node, check);
        if it.checks.iter().any(changes_check)
            || (!it.skip_node_update && self.changes_node(&it.node))
        {
            return rows + self.rows_of_node(node, limit);
        }
        rows
    }

    /// A change of a node, or of one of its own checks, is a change of each of its services.
    fn rows_of_node(&self, node: &str, limit: usize) -> usize {
        let node = node.to_owned();
        self.rows_read(&Query::NodeItems { node }, limit)
    }

    fn changes_check_of_node(&self, node: &str, check: &Check) -> bool {
        let stored = || self.node_check(node, &check.id);
        check.service_id.is_empty() && stored().is_none_or(|old| *old.check != *check)
    }

    fn rows_of_txn(&self, ops: &[TxnOp], limit: usize) -> usize {
        use TxnVerb::{Cas, Delete, DeleteCas, Set};
        ops.iter().fold(ops.len(), |rows, op| {
            let left = limit.saturating_sub(rows);
            rows + match op {
                TxnOp::Kv {
                    verb: KvVerb::GetTree | KvVerb::DeleteTree,
                    key,
                    ..
                } => self.kv.below(key).take(left).count(),
                TxnOp::Node { verb, node, .. }
                    if matches!(verb, Delete | DeleteCas)
                        || (matches!(verb, Set | Cas) && self.changes_node(node)) =>
                {
                    self.rows_of_node(node.name.as_str(), left)
                }
                TxnOp::Check {
                    verb: Set | Cas | Delete | DeleteCas,
                    node,
                    check,
                    ..
                } if self.changes_check_of_node(node, check) => self.rows_of_node(node, left),
                TxnOp::Service {
                    verb: Delete | DeleteCas,
                    node,
                    service,
                    ..
                } => {
                    let (catalog, node, id) =
                        (&self.tables.catalog, lower(node), lower(&service.id));
                    catalog.each_check_id(&node, id.as_str()).take(left).count()
                }
                TxnOp::EndSession(id) if left > 0 => self.tables.locks.held_by(*id).len(),
                _ => 0,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Changes;
    use crate::testing::{after, check, on_node, service};

    #[test]
    fn change_of_a_nodes_checks_visits_its_services_once() {
        let instance = |n: usize| on_node("a", service(&n.to_string(), &format!("s{n}")), vec![]);
        let mut state = after(&(0..100).map(instance).collect::<Vec<_>>());
        assert_eq!(state.rows_written(&instance(100), 1_000), 1);
        let checks = (0..10).map(|n| check(&n.to_string(), "", Health::Warning));
        let (command, mut changes) = (on_node("a", None, checks.collect()), Changes::default());
        assert_eq!(state.rows_written(&command, 1_000), 111);
        state.apply_noting(500, &command, &mut changes);
        assert!((100..200).contains(&changes.topics.len()));
        assert_eq!(state.rows_written(&command, 1_000), 11);
    }
}
