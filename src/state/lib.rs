//! The replicated state and its queries. The same log produces the same state on every server.
//!
//! This crate does no I/O or logging, and uses no clock or randomness. Commands have the same
//! effects as in Consul, and queries report indexes in the same way. Consul clients rely on this
//! for locks, watches and compare-and-set loops.
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

pub mod acl;
mod autopilot;
mod catalog;
mod changes;
pub mod codec;
mod command;
mod cost;
mod counted;
pub mod enrolment;
mod events;
mod import;
mod key;
mod kv;
pub mod limits;
pub mod losses;
mod map;
pub mod operator_limits;
pub mod parts;
mod prepared;
mod query;
mod reading;
pub mod releases;
mod removed;
mod restore;
mod session;
mod tables;
pub mod testing;
#[cfg(test)]
mod tests;
mod txn;
mod version;

pub use acl::{AclCommand, AclObjects, AclQuery};
pub use autopilot::{Autopilot, AutopilotEntry};
pub use catalog::register::SERF_HEALTH;
pub use changes::{Changes, Interest, Topic};
pub use command::{Applied, Command, Deregistration, NodeInfo, NodeRecord, Registration};
pub use counted::{memory_of, memory_up_to};
pub use enrolment::EnrolmentCommand;
pub use events::UserEvent;
pub use import::{Import, RowIndexes};
pub use kv::streamed::OnKey;
pub use operator_limits::LimitsCommand;
pub use prepared::{
    PreparedAnswer, PreparedCommand, PreparedFound, PreparedQuery, PreparedRead, PreparedRequest,
    PreparedWrite,
};
pub use query::{
    Answer, CatalogNode, CheckEntry, ChecksOf, Instance, KvEntry, LockedEntry, NodeEntry,
    NodeItems, Query, ServiceEntry, ServiceSummary, SessionEntry, SessionsOf,
};
pub use removed::{Removal, RemovalEntry, Removals};
pub use restore::RestoreStep;
pub use tables::Tables;
pub use txn::{KvVerb, TxnDone, TxnOp, TxnResult, TxnVerb};
pub use version::Version;

use quorate_base::acl::Resource;
use quorate_base::types::RaftId;

use acl::{Acls, View};
use catalog::lower;
use catalog::nodes::Nodes;
use kv::Kv;

/// The replicated state at one raft index.
///
/// Cloning is O(1), because clones share unchanged data. So every reader, snapshot and blocking
/// query holds its own clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct State {
    kv: Kv,
    nodes: Nodes,
    removals: Removals,
    autopilot: Autopilot,
    tables: Tables,
    acls: Acls,
    enrolment: enrolment::Enrolment,
    ca_links: enrolment::CaLinks,
    groups: enrolment::Groups,
    server_chain: enrolment::ServerChain,
    prepared: prepared::Queries,
    limits: operator_limits::Limits,
    version: Option<Version>,
    losses: losses::Losses,
}

impl State {
    /// Applies the command committed at `index`. That index must be higher than the index of every
    /// earlier command. The result is deterministic, so all servers reach the same state.
    pub fn apply(&mut self, index: u64, command: &Command) -> Applied {
        self.apply_noting(index, command, &mut Changes::default())
    }

    /// Like `apply`, but also records in `changes` what the command modified.
    pub fn apply_noting(
        &mut self,
        index: u64,
        command: &Command,
        changes: &mut Changes,
    ) -> Applied {
        let index = self.shifted(index);
        match command {
            Command::KvSet {
                key,
                value,
                flags,
                cas,
            } => return self.set_key(index, (key, (value, *flags)), *cas, changes),
            Command::KvDelete { key, cas } => return self.delete_key(index, key, *cas, changes),
            Command::KvDeleteTree { prefix } => self.delete_tree(index, prefix, changes),
            Command::KvLock {
                key,
                value,
                flags,
                session,
                is_release,
            } => {
                let content = (value, *flags);
                return if *is_release {
                    self.unlock_key(index, (key, content), *session, changes)
                } else {
                    self.lock_key(index, (key, content), *session, changes)
                };
            }
            Command::Txn(ops) => return self.transact(index, ops, true, changes),
            Command::BeginSession(session) => return self.begin_session(index, session, changes),
            Command::EndSession(id) => self.end_session(index, *id, changes),
            Command::RemoveServer(removal) => return self.removals.note(index, removal),
            Command::SetAutopilot { config, cas } => {
                changes.note(Topic::Autopilot);
                return self.autopilot.set(index, config, *cas);
            }
            Command::Restore { id, step } => return self.restore(index, *id, step, changes),
            Command::Acl(change) => return self.acls.apply(index, &change.0, changes),
            Command::Enrolment(it) => return self.apply_enrolment(index, it, changes),
            Command::Prepared(write) => return self.write_prepared(index, &write.0, changes),
            Command::SetLimits(change) => return self.limits.apply(&change.0),
            Command::RaiseVersion(version) => self.version = self.version.max(Some(*version)),
            Command::Losses(change) => self.losses.apply(&change.0),
            Command::FireEvent(event) => {
                self.tables.events.add(index, event);
                changes.note(Topic::Events);
            }
            Command::FireEventKeepingOlder(event) => {
                self.tables.events.add_keeping_older(index, event);
                changes.note(Topic::Events);
            }
            Command::RegisterNode(record) => self.register_node(index, record, changes),
            Command::DeregisterNode { id } => {
                if let Some(name) = self.nodes.name_of(*id) {
                    self.remove_node(index, &name, changes);
                }
            }
            Command::Register(all) => return self.register_all(index, all, changes),
            Command::Deregister(what) => self.deregister(index, what, changes),
            Command::SetCoordinates(all) => {
                for (node, coordinate) in all {
                    if self.has_node(node) {
                        self.tables.coordinates.set(index, node, coordinate);
                        changes.note(Topic::Coordinates);
                    }
                }
            }
        }
        Applied::Done
    }

    /// Like `apply_noting`, for a command whose result no client waits for: on a follower, or when
    /// the log is replayed. Builds no results of transactions.
    pub fn replay(&mut self, index: u64, command: &Command, changes: &mut Changes) {
        match command {
            Command::Txn(ops) => self.transact(self.shifted(index), ops, false, changes),
            _ => self.apply_noting(index, command, changes),
        };
    }

    /// Returns the result that `command` would have now and whether it would change anything, and
    /// discards its writes.
    pub fn dry_run(&self, command: &Command) -> (Applied, bool) {
        let (index, mut changes) = (self.last_index() + 1, Changes::default());
        let applied = self.clone().apply_noting(index, command, &mut changes);
        (applied, changes != Changes::default())
    }

    /// The state that `command` would lead to.
    pub fn after(&self, command: &Command) -> Self {
        let mut after = self.clone();
        after.replay(self.last_index() + 1, command, &mut Changes::default());
        after
    }

    pub const fn acls(&self) -> &Acls {
        &self.acls
    }

    pub const fn limits(&self) -> &operator_limits::Limits {
        &self.limits
    }

    /// The cluster version; `None` until all servers run a release that can record it.
    pub const fn recorded_version(&self) -> Option<Version> {
        self.version
    }

    /// The servers that an operator removed.
    pub const fn removals(&self) -> &Removals {
        &self.removals
    }

    /// Takes these servers off the list of permanently removed servers, so that they may rejoin the
    /// cluster.
    pub fn readmit(&mut self, ids: impl IntoIterator<Item = RaftId>) {
        for id in ids {
            self.removals.forget(id);
        }
    }

    /// Replaces the list of removed servers.
    ///
    /// Snapshots store the list in a separate section.
    #[must_use]
    pub fn with_removals(self, removals: Removals) -> Self {
        Self { removals, ..self }
    }

    /// The settings of autopilot.
    pub const fn autopilot(&self) -> &Autopilot {
        &self.autopilot
    }

    /// Runs a query and returns `(index, answer)`. The raft index acts as the answer's version, so
    /// blocking queries can use it to detect changes.
    pub fn query(&self, query: &Query) -> (u64, Answer) {
        (self.index_of(query), self.answer(query))
    }

    /// Runs a query.
    pub fn answer(&self, query: &Query) -> Answer {
        self.answer_in(query, &View::default())
    }

    /// Runs a query. Lists of keys and of services hold only what `view` shows.
    fn answer_in(&self, query: &Query, view: &View<'_>) -> Answer {
        match query {
            Query::KvGet { key } => Answer::Entry(self.kv.get(key)),
            Query::KvList { prefix } => Answer::Entries(self.kv.entries(prefix, view).collect()),
            Query::KvKeys { prefix, separator } => {
                Answer::Keys(self.kv.keys(prefix, separator.as_deref(), view))
            }
            Query::HeldKeys { prefix } => {
                let held = self.tables.locks.held_below(prefix);
                Answer::Keys(held.filter(|key| view.shows(Resource::Key, key)).collect())
            }
            Query::Nodes => Answer::Nodes(self.nodes.list()),
            Query::Autopilot => Answer::Autopilot(self.autopilot.entry().cloned()),
            Query::Node { name } => {
                Answer::Nodes(self.nodes.get(name).into_iter().cloned().collect())
            }
            Query::Key { key } => {
                let entry = self.kv.get(key).into_iter();
                Answer::Locked(entry.map(|entry| self.locked(entry)).collect())
            }
            Query::Tree { prefix } => Answer::Locked(self.locked_below(prefix, view)),
            Query::CatalogNodes => Answer::CatalogNodes(self.catalog_nodes()),
            Query::Services { node_meta } => Answer::Services(self.services(node_meta, view)),
            Query::Instances { service } => Answer::Instances(self.instances(service.as_deref())),
            Query::NodeItems { node } => Answer::NodeItems(self.node_items(node)),
            Query::Checks(of) => Answer::Checks(self.checks(of)),
            Query::Sessions(of) => Answer::Sessions(self.sessions(of)),
            Query::Coordinates { node } => Answer::Coordinates(self.coordinates(node.as_deref())),
            Query::ServiceNames => Answer::Services(self.services(&[], view)),
            Query::Txn(ops) => Answer::Txn(self.clone().transact(
                self.last_index(),
                ops,
                true,
                &mut Changes::default(),
            )),
            Query::Prepared(read) => Answer::Prepared(PreparedAnswer(self.read_prepared(&read.0))),
            Query::Events => Answer::Events(self.tables.events.latest()),
            Query::EventsNamed(name) => Answer::Events(self.tables.events.named(name)),
            Query::Acl(query) => Answer::Acl(AclObjects(self.acls.look_up(&query.0))),
        }
    }

    /// Returns the raft index that acts as the version of a query's result. Blocking queries wait
    /// for this index to increase.
    ///
    /// The index increases whenever the result changes, but may also increase without a change. It
    /// never decreases. It is at least 1, because clients treat 0 as "do not wait".
    ///
    /// Does not build the result. Costs one lookup, or a scan of the keys under a prefix that is no large folder.
    pub fn index_of(&self, query: &Query) -> u64 {
        let index = match query {
            Query::KvGet { key } | Query::Key { key } => self.kv.index_of_key(key),
            Query::KvList { prefix }
            | Query::KvKeys { prefix, .. }
            | Query::HeldKeys { prefix }
            | Query::Tree { prefix } => self.kv.index_of_prefix(prefix),
            Query::Nodes | Query::Node { .. } | Query::CatalogNodes => self.nodes.index(),
            Query::Autopilot => self.autopilot.index(),
            Query::Services { .. } | Query::Instances { service: None } => {
                let catalog = &self.tables.catalog;
                let parts = [catalog.services_index(), catalog.checks_index()];
                parts.into_iter().fold(self.nodes.index(), u64::max)
            }
            Query::Instances {
                service: Some(name),
            }
            | Query::Checks(ChecksOf::Service(name)) => self.tables.catalog.index_of_service(name),
            Query::NodeItems { node } | Query::Checks(ChecksOf::Node(node)) => {
                let name = self.node_key(node);
                self.tables.catalog.index_of_node(name.as_str())
            }
            Query::Checks(ChecksOf::State(_)) => self.tables.catalog.checks_index(),
            Query::Sessions(_) => self.tables.sessions.index(),
            Query::Coordinates { .. } => self.tables.coordinates.index(),
            Query::ServiceNames => self.tables.catalog.services_index(),
            Query::Txn(_) => self.last_index(),
            Query::Prepared(read) => self.index_of_prepared(&read.0),
            Query::Events | Query::EventsNamed(_) => self.tables.events.index(),
            Query::Acl(_) => self.acls.index(),
        };
        index.max(self.index_floor(query))
    }

    /// Returns the parts of the state that can affect the result of `query`. A blocking query
    /// watches these parts for changes.
    pub fn topics(&self, query: &Query) -> Interest {
        let one = |topic| Interest::Topics(vec![topic]);
        match query {
            Query::KvGet { key } | Query::Key { key } => one(Topic::Key(key.as_str().into())),
            Query::KvList { prefix }
            | Query::KvKeys { prefix, .. }
            | Query::HeldKeys { prefix }
            | Query::Tree { prefix } => Interest::Below(prefix.clone()),
            Query::Nodes | Query::Node { .. } | Query::CatalogNodes => one(Topic::Nodes),
            Query::Autopilot => one(Topic::Autopilot),
            Query::Services { .. } | Query::Instances { service: None } => {
                Interest::Topics(vec![Topic::Nodes, Topic::Services, Topic::Checks])
            }
            Query::Instances {
                service: Some(name),
            }
            | Query::Checks(ChecksOf::Service(name)) => one(Topic::Service(lower(name))),
            Query::NodeItems { node } | Query::Checks(ChecksOf::Node(node)) => {
                let name = self.node_key(node);
                let mut topics = vec![Topic::Node(name.clone())];
                if !self.has_node(name.as_str()) {
                    // `node` may be the id of a node that has not registered yet. A single node can
                    // only be watched by name, and the name is still unknown. So watch all nodes.
                    topics.push(Topic::Nodes);
                }
                Interest::Topics(topics)
            }
            Query::Checks(ChecksOf::State(_)) => one(Topic::Checks),
            Query::Sessions(SessionsOf::Id(id)) => one(Topic::Session(*id)),
            Query::Sessions(_) => one(Topic::Sessions),
            Query::Coordinates { .. } => one(Topic::Coordinates),
            Query::ServiceNames => one(Topic::Services),
            // Transactions do not block.
            Query::Txn(_) => Interest::Topics(Vec::new()),
            Query::Prepared(read) => Interest::Topics(read.0.topics()),
            Query::Events | Query::EventsNamed(_) => one(Topic::Events),
            Query::Acl(query) => Interest::Topics(query.0.topics()),
        }
    }
}
