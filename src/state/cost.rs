//! Estimates the work of a query or a command as the number of rows that it visits.
//!
//! Callers use this to keep large work away from the threads that run raft and gossip. Counting
//! stops at the caller's `limit`, so that the estimate itself stays cheap.

use super::acl::{Lookup, View};
use super::catalog::lower;
use super::{ChecksOf, Command, KvVerb, Query, SessionsOf, State, TxnOp};
use crate::types::Health;

impl State {
    /// The rows that [`Self::query`] visits. Any result of `limit` or more means "at least that".
    pub(crate) fn rows_read(&self, query: &Query, limit: usize) -> usize {
        let catalog = &self.tables.catalog;
        match query {
            Query::KvGet { .. }
            | Query::Key { .. }
            | Query::Autopilot
            | Query::Node { .. }
            | Query::Sessions(SessionsOf::Id(_))
            | Query::Coordinates { node: Some(_) }
            | Query::Events => 1,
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
            | Query::Checks(ChecksOf::Service(name)) => {
                // An instance comes with its node and about two checks.
                let name = lower(name);
                4 * catalog.instance_keys(name.as_str()).take(limit).count()
            }
            Query::NodeItems { node } | Query::Checks(ChecksOf::Node(node)) => {
                let node = self.node_key(node);
                catalog.services_of(&node).take(limit).count()
                    + catalog.check_ids_of_node(&node).take(limit).count()
            }
            Query::Checks(ChecksOf::State(Some(status @ (Health::Warning | Health::Critical)))) => {
                catalog.failing(*status).take(limit).count()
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

    /// The rows that [`Self::service_tags`] visits.
    pub(crate) fn rows_of_service_tags(&self) -> usize {
        self.tables.catalog.tag_count()
    }

    /// Like [`Self::rows_read`], for one caller. A listing of keys skips the folders in which the
    /// caller's rights are the same throughout.
    pub(crate) fn rows_read_for(&self, query: &Query, view: &View<'_>, limit: usize) -> usize {
        let Query::KvKeys { prefix, separator } = query else {
            return self.rows_read(query, limit);
        };
        let visited = self.kv.listing(prefix, separator.as_deref(), view);
        visited.take(limit).count()
    }

    /// How many keys a recursive read copies for one caller; zero for any other query.
    pub(crate) fn keys_copied(&self, query: &Query, view: &View<'_>, limit: usize) -> usize {
        match query {
            Query::Tree { prefix } | Query::KvList { prefix } => {
                self.kv.shown(prefix, view).take(limit).count()
            }
            _ => 0,
        }
    }

    /// Like [`Self::rows_read`], for applying a command.
    pub(crate) fn rows_written(&self, command: &Command, limit: usize) -> usize {
        match command {
            Command::KvDeleteTree { prefix } => self.kv.below(prefix).take(limit).count(),
            Command::Txn(ops) => self.rows_of_txn(ops, limit),
            Command::Register(registrations) => {
                registrations.iter().map(|it| 1 + it.checks.len()).sum()
            }
            Command::Deregister(what) if what.service_id.is_none() && what.check_id.is_none() => {
                let node = what.node.clone();
                self.rows_read(&Query::NodeItems { node }, limit)
            }
            // The last step decodes a whole state.
            Command::Restore { .. } => limit,
            _ => 1,
        }
    }

    fn rows_of_txn(&self, ops: &[TxnOp], limit: usize) -> usize {
        ops.iter().fold(ops.len(), |rows, op| match op {
            TxnOp::Kv {
                verb: KvVerb::GetTree | KvVerb::DeleteTree,
                key,
                ..
            } => rows + self.kv.below(key).take(limit.saturating_sub(rows)).count(),
            _ => rows,
        })
    }
}
