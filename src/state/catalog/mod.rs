//! The services and checks of the catalog, and the node details that are not in a
//! [`NodeRecord`](crate::NodeRecord).
//!
//! Nodes, service instances and checks are keyed in lower case, because Consul's lookups are
//! case-insensitive. A check stores only the id of its service. The service's name and tags are
//! looked up on each read, so they are never stale.

pub(super) mod change_indexes;
pub(super) mod coordinates;
mod indexes;
pub(super) mod nodes;
pub(super) mod register;

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use quorate_base::types::{Check, Health, Locality, Service};
use serde::{Deserialize, Serialize};

use crate::catalog::change_indexes::ChangeIndexes;
use crate::changes::{Changes, Topic};
use crate::counted::CountedMap;
use crate::key::Key;
use crate::map::{changed_keys, reindex_on_load};
use crate::{CheckEntry, ServiceEntry};
use indexes::Indexes;

/// Services and checks by node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub(super) struct Catalog {
    /// Maps each lower-case node name to the name as it was registered, such as `web-1` to `Web-1`.
    names: CountedMap<Key, Key>,
    details: CountedMap<Key, NodeDetails>,
    services: CountedMap<(Key, Key), ServiceEntry>,
    /// A secondary index of `services`, used to find a service's instances by its name. All the
    /// data is in the keys, which are `(service name, node, service id)`.
    instances: CountedMap<(Key, Key, Key), ()>,
    checks: CountedMap<(Key, Key), CheckRow>,
    /// Finds the checks of a service instance. Each key is `(node, service id, check id)`.
    /// Node-level checks have an empty service id.
    checks_of: CountedMap<(Key, Key, Key), ()>,
    services_index: u64,
    checks_index: u64,
    by_service: ChangeIndexes,
    by_node: ChangeIndexes,
    #[serde(skip)]
    pub(super) indexes: Indexes,
}

reindex_on_load!(Catalog);

/// Extra attributes of a node, stored separately from its [`NodeRecord`](crate::NodeRecord).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NodeDetails {
    /// The node's host name, if the node was registered with a host name instead of an IP address.
    pub(super) host: Option<String>,
    /// The node's addresses, keyed by a tag such as `lan` or `wan`. If the map is empty, the tagged
    /// addresses are derived from the node's main address.
    pub(super) tagged_addresses: BTreeMap<String, String>,
    pub(super) locality: Option<Locality>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct CheckRow {
    check: Arc<Check>,
    create_index: u64,
    modify_index: u64,
}

impl Catalog {
    pub(crate) const fn bytes(&self) -> usize {
        let rows = self.details.bytes() + self.services.bytes() + self.checks.bytes();
        let lookups = self.names.bytes() + self.instances.bytes() + self.checks_of.bytes();
        rows + lookups + self.by_service.bytes() + self.by_node.bytes() + self.indexes.bytes()
    }

    fn reindexed(mut self) -> Self {
        for entry in self.services.values() {
            self.indexes.replace_service(None, Some(&entry.service));
        }
        for (at, row) in self.checks.iter() {
            self.indexes.replace_check(at, None, Some(row.check.status));
        }
        self
    }

    /// The lower-case names of the nodes whose services or checks differ from `before`.
    pub(super) fn changed_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = &'a Key> {
        let services = changed_keys(&before.services, &self.services);
        let all = services.chain(changed_keys(&before.checks, &self.checks));
        all.map(|(node, _)| node)
    }

    pub(super) fn details(&self, node: &str) -> Option<&NodeDetails> {
        self.details.get(node)
    }

    /// Stores a node's host name, tagged addresses and locality. Returns whether they changed.
    pub(super) fn set_details(&mut self, node: &Key, details: NodeDetails) -> bool {
        let new = Some(details).filter(|it| *it != NodeDetails::default());
        // Even removing an absent key would copy a part of the map.
        if self.details.get(node) == new.as_ref() {
            return false;
        }
        match new {
            Some(new) => self.details.insert(node.clone(), new),
            None => self.details.remove(node),
        };
        true
    }

    /// Wakes the blocking queries that are affected by a change to node `name`. This includes
    /// queries for the node's services and checks, because their results embed node data.
    pub(super) fn node_changed(&mut self, index: u64, name: &str, changes: &mut Changes) {
        let node = &lower(name);
        let old = self.names.insert(node.clone(), Key::from(name));
        if old.is_some_and(|old| old.as_str() != name) {
            self.checks_index = index;
            changes.note(Topic::Checks);
        }
        self.by_node.set(index, node);
        changes.note(Topic::Node(node.clone()));
        self.services_changed(index, node, changes);
    }

    /// Marks every service that has an instance on the node as changed.
    fn services_changed(&mut self, index: u64, node: &Key, changes: &mut Changes) {
        // Once is enough for a command that changes many checks of the node.
        if !changes.note_whole_node(index, node) {
            return;
        }
        let services = self.services_of(node);
        let names: Vec<Key> = services.map(|entry| lower(&entry.service.name)).collect();
        for name in names {
            self.service_changed(index, &name, changes);
        }
    }

    fn service_changed(&mut self, index: u64, name: &Key, changes: &mut Changes) {
        self.by_service.set(index, name);
        changes.note(Topic::Service(name.clone()));
    }

    /// Writes a service instance. Does nothing if it is unchanged.
    pub(super) fn set_service(
        &mut self,
        index: u64,
        node: &Key,
        service: &Service,
        changes: &mut Changes,
    ) {
        let at = (node.clone(), lower(&service.id));
        let old = self.services.get(&at).cloned();
        if old.as_ref().is_some_and(|old| *old.service == *service) {
            return;
        }
        let name = lower(&service.name);
        if let Some(old) = &old {
            let old_name = lower(&old.service.name);
            if old_name != name {
                self.forget_instance(index, &old_name, &at, changes);
            }
        }
        let replaced = old.as_ref().map(|old| &*old.service);
        self.indexes.replace_service(replaced, Some(service));
        let entry = ServiceEntry {
            service: Arc::new(service.clone()),
            create_index: old.as_ref().map_or(index, |old| old.create_index),
            modify_index: index,
        };
        self.instances
            .insert((name.clone(), at.0.clone(), at.1.clone()), ());
        if old.is_some() && self.has_checks(&at) {
            self.checks_index = index;
            changes.note(Topic::Checks);
        }
        self.services.insert(at, entry);
        self.services_index = index;
        self.by_node.set(index, node);
        changes.note(Topic::Services);
        changes.note(Topic::Node(node.clone()));
        self.service_changed(index, &name, changes);
    }

    /// Removes an instance and its checks, if the instance exists. Returns the ids of the removed
    /// checks.
    pub(super) fn remove_service(
        &mut self,
        index: u64,
        node: &Key,
        id: &str,
        changes: &mut Changes,
    ) -> Vec<Key> {
        let at = (node.clone(), lower(id));
        let Some(old) = self.services.remove(&at) else {
            return Vec::new();
        };
        self.indexes.replace_service(Some(&old.service), None);
        let checks = self.check_ids(node, at.1.as_str());
        for check in &checks {
            self.remove_check(index, node, check.as_str(), changes);
        }
        self.forget_instance(index, &lower(&old.service.name), &at, changes);
        self.services_index = index;
        self.by_node.set(index, node);
        changes.note(Topic::Services);
        changes.note(Topic::Node(node.clone()));
        checks
    }

    fn forget_instance(&mut self, index: u64, name: &Key, at: &(Key, Key), changes: &mut Changes) {
        self.instances
            .remove(&(name.clone(), at.0.clone(), at.1.clone()));
        changes.note(Topic::Service(name.clone()));
        if self.instance_keys(name.as_str()).next().is_some() {
            self.by_service.set(index, name);
        } else {
            self.by_service.forget(index, name);
        }
    }

    /// Fails if the check belongs to a service that is not registered.
    fn require_service_of(&self, node: &Key, check: &Check) -> Result<(), String> {
        if check.service_id.is_empty() || self.service(node, &check.service_id).is_some() {
            return Ok(());
        }
        Err("Missing service registration".to_owned())
    }

    /// Writes a check of an existing node. Does nothing if the check is unchanged.
    ///
    /// # Errors
    /// The check belongs to a service that is not registered.
    pub(super) fn set_check(
        &mut self,
        index: u64,
        node: &Key,
        check: &Check,
        changes: &mut Changes,
    ) -> Result<(), String> {
        self.require_service_of(node, check)?;
        let service = lower(&check.service_id);
        let at = (node.clone(), lower(&check.id));
        let old = self.checks.get(&at).cloned();
        if old.as_ref().is_some_and(|old| *old.check == *check) {
            return Ok(());
        }
        if let Some(old) = &old {
            let of = lower(&old.check.service_id);
            if of != service {
                self.check_changed(index, node, &old.check.service_id, changes);
            }
            self.checks_of.remove(&(at.0.clone(), of, at.1.clone()));
        }
        self.checks_of
            .insert((at.0.clone(), service, at.1.clone()), ());
        let row = CheckRow {
            check: Arc::new(check.clone()),
            create_index: old.as_ref().map_or(index, |old| old.create_index),
            modify_index: index,
        };
        let before = old.map(|old| old.check.status);
        self.indexes.replace_check(&at, before, Some(check.status));
        self.checks.insert(at, row);
        self.check_changed(index, node, &check.service_id, changes);
        Ok(())
    }

    /// Removes a check and returns whether it existed.
    pub(super) fn remove_check(
        &mut self,
        index: u64,
        node: &Key,
        id: &str,
        changes: &mut Changes,
    ) -> bool {
        let at = (node.clone(), lower(id));
        let Some(old) = self.checks.remove(&at) else {
            return false;
        };
        self.indexes
            .replace_check(&at, Some(old.check.status), None);
        let of = lower(&old.check.service_id);
        self.checks_of.remove(&(at.0, of, at.1));
        self.check_changed(index, node, &old.check.service_id, changes);
        true
    }

    /// Wakes the blocking queries that are affected by a change to a check. This includes queries
    /// for the check's service. A node-level check affects every service on its node.
    fn check_changed(&mut self, index: u64, node: &Key, service_id: &str, changes: &mut Changes) {
        self.checks_index = index;
        self.by_node.set(index, node);
        changes.note(Topic::Checks);
        changes.note(Topic::Node(node.clone()));
        if service_id.is_empty() {
            self.services_changed(index, node, changes);
        } else if let Some(entry) = self.service(node, service_id) {
            self.service_changed(index, &lower(&entry.service.name), changes);
        }
    }

    /// Removes everything registered on a node. The node itself is in another table.
    pub(super) fn remove_node(&mut self, index: u64, node: &Key, changes: &mut Changes) {
        let services: Vec<String> = self
            .services_of(node)
            .map(|entry| entry.service.id.clone())
            .collect();
        for id in services {
            self.remove_service(index, node, &id, changes);
        }
        for check in self.check_ids(node, "") {
            self.remove_check(index, node, check.as_str(), changes);
        }
        self.details.remove(node);
        self.names.remove(node);
        self.by_node.forget(index, node);
        changes.note(Topic::Node(node.clone()));
    }

    pub(super) fn service(&self, node: &Key, id: &str) -> Option<&ServiceEntry> {
        self.services.get(&(node.clone(), lower(id)))
    }

    /// The services of a node, sorted by id.
    pub(super) fn services_of<'a>(
        &'a self,
        node: &'a Key,
    ) -> impl Iterator<Item = &'a ServiceEntry> {
        rows_of(&self.services, node).map(|(_, entry)| entry)
    }

    /// Every service instance with its lower-case node name, sorted by node and id.
    pub(super) fn services(&self) -> impl Iterator<Item = (&Key, &ServiceEntry)> {
        self.services.iter().map(|((node, _), entry)| (node, entry))
    }

    /// The number of service instances and checks.
    pub(super) fn len(&self) -> usize {
        self.services.len() + self.checks.len()
    }

    /// The node and id of each instance of a service, sorted. `name` must be in lower case.
    pub(super) fn instance_keys<'a>(
        &'a self,
        name: &'a str,
    ) -> impl Iterator<Item = (&'a Key, &'a Key)> {
        let from = (Key::from(name), Key::from(""), Key::from(""));
        let rows = self.instances.range(from..);
        rows.map_while(move |((own, node, id), ())| (own.as_str() == name).then_some((node, id)))
    }

    /// Yields `(service name, node, service id)` for every service instance, in sorted order. All
    /// three are in lower case.
    pub(super) fn all_instance_keys(&self) -> impl Iterator<Item = (&Key, &Key, &Key)> {
        self.instances
            .keys()
            .map(|(service, node, id)| (service, node, id))
    }

    /// The ids of the checks of one instance, or of the node itself if `service_id` is empty.
    pub(super) fn each_check_id<'a>(
        &'a self,
        node: &'a Key,
        service_id: &str,
    ) -> impl Iterator<Item = &'a Key> + use<'a> {
        let service = Key::from(service_id);
        let from = (node.clone(), service.clone(), Key::from(""));
        let rows = self.checks_of.range(from..);
        rows.map_while(move |((at, of, id), ())| (at == node && *of == service).then_some(id))
    }

    fn check_ids(&self, node: &Key, service_id: &str) -> Vec<Key> {
        self.each_check_id(node, service_id).cloned().collect()
    }

    fn has_checks(&self, at: &(Key, Key)) -> bool {
        self.each_check_id(&at.0, at.1.as_str()).next().is_some()
    }

    /// The checks of one service instance, or the node-level checks if `service_id` is empty.
    pub(super) fn checks_of(&self, node: &Key, service_id: &str) -> Vec<CheckEntry> {
        let ids = self.check_ids(node, lower(service_id).as_str());
        ids.iter()
            .filter_map(|id| self.check(node, id.as_str()))
            .collect()
    }

    pub(super) fn check(&self, node: &Key, id: &str) -> Option<CheckEntry> {
        let row = self.checks.get(&(node.clone(), lower(id)))?;
        Some(self.entry(node, row))
    }

    /// The state of a check.
    pub(super) fn health(&self, node: &Key, id: &str) -> Option<Health> {
        let row = self.checks.get(&(node.clone(), lower(id)))?;
        Some(row.check.status)
    }

    /// The ids of a node's checks.
    pub(super) fn check_ids_of_node<'a>(&'a self, node: &'a Key) -> impl Iterator<Item = &'a Key> {
        rows_of(&self.checks, node).map(|(id, _)| id)
    }

    /// The checks of `node`, sorted by id.
    pub(super) fn checks(&self, node: &Key) -> Vec<CheckEntry> {
        let name = self.names.get(node).unwrap_or(node).as_str();
        // Searching the node's few services is several times faster than searching the table.
        let services: Vec<_> = rows_of(&self.services, node).collect();
        let service = |id: &str| {
            let id = || id.bytes().map(|byte| byte.to_ascii_lowercase());
            let at = services.binary_search_by(|(own, _)| own.as_str().bytes().cmp(id()));
            Some(services.get(at.ok()?)?.1)
        };
        let rows = rows_of(&self.checks, node);
        rows.map(|(_, row)| row.entry(name, service)).collect()
    }

    /// The checks of `node` that `keep` accepts. It sees them without their services, because
    /// looking those up takes most of the time.
    pub(super) fn checks_where<'a>(
        &'a self,
        node: &'a Key,
        keep: impl Fn(&CheckEntry) -> bool,
    ) -> impl Iterator<Item = CheckEntry> {
        let name = self.names.get(node).unwrap_or(node).as_str();
        let rows = rows_of(&self.checks, node).map(|(_, row)| row);
        rows.filter(move |row| keep(&row.entry(name, |_| None)))
            .map(|row| self.entry(node, row))
    }

    fn entry(&self, node: &Key, row: &CheckRow) -> CheckEntry {
        let name = self.names.get(node).unwrap_or(node);
        row.entry(name.as_str(), |id| self.service(node, id))
    }

    pub(super) const fn services_index(&self) -> u64 {
        self.services_index
    }

    pub(super) const fn checks_index(&self) -> u64 {
        self.checks_index
    }

    /// Raft index of the last change to a service's instances, their nodes or their checks.
    pub(super) fn index_of_service(&self, name: &str) -> u64 {
        self.by_service.get(lower(name).as_str())
    }

    /// Raft index of the last change to a node, its services or its checks.
    pub(super) fn index_of_node(&self, name: &str) -> u64 {
        self.by_node.get(lower(name).as_str())
    }
}

impl CheckRow {
    /// The row as queries return it. `service` looks up an instance of the same node by id.
    fn entry<'a>(
        &self,
        node: &str,
        service: impl Fn(&str) -> Option<&'a ServiceEntry>,
    ) -> CheckEntry {
        let id = Some(self.check.service_id.as_str()).filter(|id| !id.is_empty());
        CheckEntry {
            node: node.to_owned(),
            check: Arc::clone(&self.check),
            service: id.and_then(service).map(|entry| Arc::clone(&entry.service)),
            create_index: self.create_index,
            modify_index: self.modify_index,
        }
    }
}

/// A node's rows of a table that is keyed by node and id, with their ids.
fn rows_of<'a, V>(
    table: &'a OrdMap<(Key, Key), V>,
    node: &'a Key,
) -> impl Iterator<Item = (&'a Key, &'a V)> {
    let rows = table.range((node.clone(), Key::from(""))..);
    rows.map_while(move |((own, id), row)| (own == node).then_some((id, row)))
}

/// The lookup key for a name: names are case-insensitive.
pub(super) fn lower(name: &str) -> Key {
    if name.bytes().any(|byte| byte.is_ascii_uppercase()) {
        Key::from(name.to_ascii_lowercase().as_str())
    } else {
        Key::from(name)
    }
}
