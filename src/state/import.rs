//! Builds a state from the rows of another program's snapshot, keeping their indexes.
//!
//! Rows are stored as they are, without the side effects of commands. The result is meant only for
//! a restore, after which every query reports an index above all imported ones.

use std::sync::Arc;

use quorate_base::acl::Object;
use quorate_base::types::{
    AutopilotConfig, Check, Coordinate, Health, META_ON_CONSUL, Service, Session, SessionId,
};

use super::catalog::lower;
use super::session::locks::Lock;
use super::{Changes, KvEntry, NodeInfo, PreparedQuery, SERF_HEALTH, State};

/// The indexes at which a row was created and last modified.
pub type RowIndexes = (u64, u64);

/// A state that is being imported.
#[derive(Debug, Default)]
pub struct Import {
    state: State,
}

impl Import {
    pub fn key(&mut self, entry: &KvEntry) {
        self.state.kv.insert(entry);
    }

    /// Records who holds the lock of a key, and how often it was acquired.
    pub fn lock(&mut self, key: &str, session: Option<SessionId>, count: u64) {
        if session.is_some() || count > 0 {
            self.state.tables.locks.set(key, Lock { session, count });
        }
    }

    /// Adds a node. Returns `false` if it is there already.
    pub fn node(&mut self, node: &NodeInfo, at: RowIndexes) -> Result<bool, String> {
        if self.state.has_node(node.name.as_str()) {
            return Ok(false);
        }
        if let Some(other) = node.id.and_then(|id| self.state.nodes.name_of(id)) {
            return Err(format!("it has the same id as {:?}", other.as_str()));
        }
        self.state.set_node(at.0, node, &mut Changes::default())?;
        self.state.nodes.touch(at.1, node.name.as_str());
        Ok(true)
    }

    /// Adds a service to a node that was added before.
    pub fn service(&mut self, node: &NodeInfo, service: &Service, at: RowIndexes) {
        let (catalog, node) = (&mut self.state.tables.catalog, lower(node.name.as_str()));
        catalog.set_service(at.1, &node, service, &mut Changes::default());
        catalog.backdate_service(at.0, &node, &service.id);
    }

    /// Adds a check to a node that was added before. Fails if its service is missing.
    pub fn check(&mut self, node: &NodeInfo, check: &Check, at: RowIndexes) -> Result<(), String> {
        let (catalog, node) = (&mut self.state.tables.catalog, lower(node.name.as_str()));
        catalog.set_check(at.1, &node, check, &mut Changes::default())?;
        catalog.backdate_check(at.0, &node, &check.id);
        Ok(())
    }

    /// Adds a session, even if its node is missing: its locks have to stay held. Returns whether the
    /// node is there.
    pub fn session(&mut self, session: &Session, at: RowIndexes) -> bool {
        self.state.tables.sessions.add(at.0, session);
        self.state.has_node(&session.node)
    }

    /// Sets the coordinate of a node. Returns `false` if the node is missing.
    pub fn coordinate(&mut self, node: &str, coordinate: &Coordinate) -> bool {
        let has_node = self.state.has_node(node);
        if has_node {
            self.state.tables.coordinates.set(1, node, coordinate);
        }
        has_node
    }

    pub fn autopilot(&mut self, config: &AutopilotConfig, at: RowIndexes) {
        for index in [at.0, at.1] {
            self.state.autopilot.set(index, config, None);
        }
    }

    pub fn query(&mut self, query: PreparedQuery) {
        self.state.prepared.insert(Arc::new(query));
    }

    pub fn acl(&mut self, object: Object) {
        self.state.acls.insert(object);
    }

    /// Records that ACLs were bootstrapped at `index`, so that nobody can do it again.
    pub fn close_acl_bootstrap(&mut self, index: u64) {
        self.state.acls.close_bootstrap(index);
    }

    /// Marks the live clients, so that the leader waits for them. A server is not marked, because its
    /// `consul` service would lead callers to the old cluster.
    pub fn mark_clients(&mut self) -> Result<(), String> {
        for mut node in self.state.catalog_nodes() {
            let name = node.info.name.as_str();
            if self.state.health(name, SERF_HEALTH) == Some(Health::Passing)
                && self.state.service(name, "consul").is_none()
            {
                let meta = &mut node.info.meta;
                meta.insert(META_ON_CONSUL.to_owned(), "pending".to_owned());
                self.state
                    .set_node(node.modify_index, &node.info, &mut Changes::default())?;
            }
        }
        Ok(())
    }

    /// `last_index` is the highest index that the other program's clients may have seen.
    pub fn finish(mut self, last_index: u64) -> Result<State, String> {
        self.state.kv.raise_index(last_index);
        self.state.check_index()?;
        Ok(self.state)
    }
}
