//! Queries that read more than one table.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use quorate_base::types::{Coordinate, Health, NodeId, Service};

use super::acl::View;
use super::catalog::lower;
use super::key::Key;
use super::{
    CatalogNode, CheckEntry, ChecksOf, Instance, KvEntry, LockedEntry, NodeEntry, NodeInfo,
    NodeItems, NodeRecord, ServiceSummary, SessionEntry, SessionsOf, State,
};

type NodeWithChecks = (Arc<CatalogNode>, Vec<CheckEntry>);

impl State {
    /// The number of keys.
    pub fn key_count(&self) -> usize {
        self.kv.len()
    }

    /// The `count` folders or single keys that take the most memory, each with its number of keys and
    /// their bytes. Visits every key.
    pub fn largest_prefixes(&self, count: usize) -> Vec<(String, usize, usize)> {
        self.kv.largest_prefixes(count)
    }

    /// Whether a node is in the catalog.
    pub fn has_node(&self, name: &str) -> bool {
        self.nodes.get(name).is_some()
    }

    /// The id of the node with this name.
    pub fn node_id(&self, name: &str) -> Option<NodeId> {
        self.nodes.get(name).map(|entry| entry.record.id)
    }

    /// The node with this name.
    pub fn node_record(&self, name: &str) -> Option<&NodeRecord> {
        self.nodes.get(name).map(|entry| &entry.record)
    }

    /// An entry of the metadata of the node with this id, unless it is empty.
    pub fn node_meta(&self, id: NodeId, name: &str) -> Option<&str> {
        let record = self.node_record(self.nodes.name_of(id)?.as_str())?;
        let entry = record
            .meta
            .iter()
            .find(|it| it.0 == name && !it.1.is_empty());
        entry.map(|it| it.1.as_str())
    }

    /// The lower-case name of the node with this id.
    pub fn name_of_node(&self, id: NodeId) -> Option<String> {
        self.nodes.name_of(id).map(|name| name.as_str().to_owned())
    }

    /// Whether any session belongs to this node.
    pub fn has_sessions(&self, node: NodeId) -> bool {
        self.name_of_node(node)
            .is_some_and(|name| !self.tables.sessions.of_node(&lower(&name)).is_empty())
    }

    /// The lower-case names of the nodes whose records, services or checks differ from `before`,
    /// some of them repeatedly. If that is an earlier clone, this takes time only for the changes.
    pub fn nodes_changed_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = &'a str> {
        let items = self.tables.catalog.changed_since(&before.tables.catalog);
        let names = self.nodes.changed_since(&before.nodes).chain(items);
        names.map(Key::as_str)
    }

    /// Returns the health status of `check` on `node`, if that check exists.
    pub fn health(&self, node: &str, check: &str) -> Option<Health> {
        self.tables.catalog.health(&lower(node), check)
    }

    /// Looks up the check with this `id` on `node`.
    pub fn node_check(&self, node: &str, id: &str) -> Option<CheckEntry> {
        self.tables.catalog.check(&lower(node), id)
    }

    /// Looks up the service instance with this `id` on `node`.
    pub fn service(&self, node: &str, id: &str) -> Option<Arc<Service>> {
        let entry = self.tables.catalog.service(&lower(node), id);
        entry.map(|entry| Arc::clone(&entry.service))
    }

    /// The keys below `prefix` that `view` shows, with their locks.
    pub(super) fn locked_below(&self, prefix: &str, view: &View<'_>) -> Vec<LockedEntry> {
        let entries = self.kv.entries(prefix, view);
        entries.map(|entry| self.locked(entry)).collect()
    }

    /// Like [`Self::locked_below`], but one by one.
    pub fn keys_below<'a>(
        &'a self,
        prefix: &'a str,
        view: &'a View<'_>,
    ) -> impl Iterator<Item = LockedEntry> {
        let rows = self.kv.shown(prefix, view);
        rows.map(|row| self.locked(row.entry()))
    }

    pub(super) fn locked(&self, entry: KvEntry) -> LockedEntry {
        let lock = self.tables.locks.get(&entry.key);
        LockedEntry {
            entry,
            lock_index: lock.count,
            session: lock.session,
        }
    }

    /// The network coordinate of `node`, or those of all nodes.
    pub fn coordinates(&self, node: Option<&str>) -> Vec<(String, Coordinate)> {
        self.tables.coordinates.list(node)
    }

    /// Every node, sorted by name.
    pub fn catalog_nodes(&self) -> Vec<CatalogNode> {
        let nodes = self.nodes.list().into_iter();
        nodes.map(|entry| self.catalog_node(entry)).collect()
    }

    pub(super) fn catalog_node(&self, entry: NodeEntry) -> CatalogNode {
        let name = lower(entry.record.name.as_str());
        let mut node = CatalogNode::from(entry);
        // Only the entry of an agent has tagged addresses that nobody registered.
        if !node.info.meta.contains_key("consul-version") {
            node.info.tagged_addresses.clear();
        }
        let Some(details) = self.tables.catalog.details(name.as_str()) else {
            return node;
        };
        if let Some(host) = &details.host {
            node.info.address.clone_from(host);
            node.info.tagged_addresses.clear();
        }
        if !details.tagged_addresses.is_empty() {
            let given = &details.tagged_addresses;
            node.info.tagged_addresses.clone_from(given);
        }
        node.info.locality.clone_from(&details.locality);
        node
    }

    /// The instances of `service`, or of all services if `service` is `None`.
    pub(super) fn instances(&self, service: Option<&str>) -> Vec<Instance> {
        self.instances_where(service, |_| true)
    }

    /// Like [`Self::instances`], but collects nodes and checks only for those that `keep` accepts.
    pub fn instances_where(
        &self,
        service: Option<&str>,
        keep: impl Fn(&Service) -> bool,
    ) -> Vec<Instance> {
        let service = service.map(lower);
        let instance_keys: Vec<(&Key, &Key)> = if let Some(name) = &service {
            self.tables.catalog.instance_keys(name.as_str()).collect()
        } else {
            let all = self.tables.catalog.all_instance_keys();
            all.map(|(_, node, id)| (node, id)).collect()
        };
        let mut nodes: BTreeMap<&Key, NodeWithChecks> = BTreeMap::new();
        let mut instances = Vec::new();
        for (node, id) in instance_keys {
            let catalog = &self.tables.catalog;
            let service = catalog.service(node, id.as_str());
            let Some(service) = service.filter(|entry| keep(&entry.service)) else {
                continue;
            };
            let (shown, node_checks) = match nodes.entry(node) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(place) => {
                    let Some(entry) = self.nodes.get(node.as_str()) else {
                        continue;
                    };
                    let shown = Arc::new(self.catalog_node(entry.clone()));
                    place.insert((shown, catalog.checks_of(node, "")))
                }
            };
            let mut checks = node_checks.clone();
            checks.extend(catalog.checks_of(node, id.as_str()));
            instances.push(Instance {
                node: Arc::clone(shown),
                service: service.clone(),
                checks,
            });
        }
        instances
    }

    /// Like [`Self::instances`], but without checks. All services are sorted by node and id.
    pub fn instances_without_checks(&self, service: Option<&str>) -> Vec<Instance> {
        let (catalog, service) = (&self.tables.catalog, service.map(lower));
        let rows: Vec<_> = if let Some(name) = &service {
            let keys = catalog.instance_keys(name.as_str());
            keys.filter_map(|(node, id)| Some((node, catalog.service(node, id.as_str())?)))
                .collect()
        } else {
            catalog.services().collect()
        };
        let mut instances = Vec::with_capacity(rows.len());
        for of_node in rows.chunk_by(|(one, _), (next, _)| one == next) {
            let entry = of_node
                .first()
                .and_then(|(name, _)| self.nodes.get(name.as_str()));
            let Some(entry) = entry else { continue };
            let node = Arc::new(self.catalog_node(entry.clone()));
            instances.extend(of_node.iter().map(|(_, service)| Instance {
                node: Arc::clone(&node),
                service: (*service).clone(),
                checks: Vec::new(),
            }));
        }
        instances
    }

    /// The name of each service, with the sorted tags of all its instances.
    pub fn service_tags(&self) -> BTreeMap<String, Vec<String>> {
        self.tables.catalog.indexes.tags()
    }

    /// The names of the nodes with this address, sorted.
    pub fn nodes_at(&self, address: IpAddr) -> impl Iterator<Item = &str> {
        let names = self.nodes.at(address).map(|node| node.record.name.as_str());
        // The record of a node that has a host name holds a placeholder address.
        names.filter(|name| {
            let details = self.tables.catalog.details(lower(name).as_str());
            details.is_none_or(|details| details.host.is_none())
        })
    }

    /// The names of the services that have an instance with this address, sorted.
    pub fn services_at(&self, address: IpAddr) -> impl Iterator<Item = &str> {
        self.tables.catalog.indexes.services_at(address)
    }

    /// Summarizes each service, sorted by name. Includes only visible instances whose node has all the
    /// pairs in `node_meta`.
    pub(super) fn services(
        &self,
        node_meta: &[(String, String)],
        view: &View<'_>,
    ) -> Vec<ServiceSummary> {
        let mut summaries: BTreeMap<Key, ServiceSummary> = BTreeMap::new();
        let mut tags: BTreeMap<Key, BTreeSet<String>> = BTreeMap::new();
        let worst = |node: &Key, id: &str| {
            let checks = self.tables.catalog.checks_of(node, id);
            let states = checks.iter().map(|it| it.check.status);
            states.max().unwrap_or(Health::Passing)
        };
        let mut of_nodes: BTreeMap<Key, Health> = BTreeMap::new();
        for instance in self.instances_without_checks(None) {
            let meta = &instance.node.info.meta;
            let has = |(name, value): &(String, String)| meta.get(name) == Some(value);
            if !view.shows_instance(&instance) || !node_meta.iter().all(has) {
                continue;
            }
            let service = &instance.service.service;
            let at = lower(&service.name);
            tags.entry(at.clone())
                .or_default()
                .extend(service.tags.iter().cloned());
            let summary = summaries.entry(at).or_default();
            summary.name.clone_from(&service.name);
            summary.kind.clone_from(&service.kind);
            let node = instance.node.info.name.to_string();
            let key = lower(&node);
            let own = worst(&key, &service.id);
            let of_node = of_nodes.entry(key).or_insert_with_key(|it| worst(it, ""));
            let health = own.max(*of_node);
            if summary.nodes.last() != Some(&node) {
                summary.nodes.push(node);
            }
            let count = summary.instances.entry(health).or_default();
            *count = count.saturating_add(1);
        }
        for (name, summary) in &mut summaries {
            let tags = tags.remove(name).unwrap_or_default();
            summary.tags = tags.into_iter().collect();
        }
        summaries.into_values().collect()
    }

    /// Looks up a node by name or id, and returns it with its services and checks.
    pub(super) fn node_items(&self, name_or_id: &str) -> Option<NodeItems> {
        let name = self.node_key(name_or_id);
        let entry = self.nodes.get(name.as_str())?;
        Some(NodeItems {
            node: self.catalog_node(entry.clone()),
            services: self.tables.catalog.services_of(&name).cloned().collect(),
            checks: self.tables.catalog.checks(&name),
        })
    }

    /// Resolves a node's name or id to its lower-case name.
    pub(super) fn node_key(&self, name_or_id: &str) -> Key {
        let by_id = name_or_id
            .parse()
            .ok()
            .and_then(|id| self.nodes.name_of(id));
        by_id.unwrap_or_else(|| lower(name_or_id))
    }

    pub(super) fn checks(&self, of: &ChecksOf) -> Vec<CheckEntry> {
        let catalog = &self.tables.catalog;
        match of {
            ChecksOf::Node(node) => catalog.checks(&self.node_key(node)),
            ChecksOf::Service(name) => {
                let name = lower(name);
                let instance_keys = catalog.instance_keys(name.as_str());
                instance_keys
                    .flat_map(|(node, id)| catalog.checks_of(node, id.as_str()))
                    .collect()
            }
            ChecksOf::State(Some(status @ (Health::Warning | Health::Critical))) => {
                let failing = catalog.indexes.failing(*status);
                failing
                    .filter_map(|(node, id)| catalog.check(node, id.as_str()))
                    .collect()
            }
            ChecksOf::State(status) => self.checks_where(true, |entry| {
                status.is_none_or(|it| it == entry.check.status)
            }),
        }
    }

    /// All checks that `keep` accepts. It sees their services only if `needs_services`.
    pub fn checks_where(
        &self,
        needs_services: bool,
        keep: impl Fn(&CheckEntry) -> bool,
    ) -> Vec<CheckEntry> {
        let (catalog, nodes) = (&self.tables.catalog, self.nodes.names());
        if needs_services {
            nodes
                .flat_map(|node| catalog.checks(node))
                .filter(keep)
                .collect()
        } else {
            nodes
                .flat_map(|node| catalog.checks_where(node, &keep))
                .collect()
        }
    }

    pub fn sessions(&self, of: &SessionsOf) -> Vec<SessionEntry> {
        let sessions = &self.tables.sessions;
        match of {
            SessionsOf::All => sessions.all().cloned().collect(),
            SessionsOf::Node(node) => {
                let of_node = sessions.of_node(&self.node_key(node));
                of_node.into_iter().cloned().collect()
            }
            SessionsOf::Id(id) => sessions.get(*id).cloned().into_iter().collect(),
        }
    }

    /// Counts keys, nodes, service instances and services. Each count is labelled with its metric
    /// name in Consul. Takes time linear in the number of service instances.
    pub fn counts(&self) -> [(&'static str, usize); 5] {
        let mut names: Vec<_> = self
            .tables
            .catalog
            .all_instance_keys()
            .map(|it| it.0)
            .collect();
        let instances = names.len();
        names.dedup();
        [
            ("enrolled_nodes", self.enrolment.len()),
            ("kv_entries", self.kv.len()),
            ("nodes", self.nodes.len()),
            ("service_instances", instances),
            ("services", names.len()),
        ]
    }
}

impl From<NodeEntry> for CatalogNode {
    /// Fills in the fields that a `NodeEntry` lacks. The locality is left unset. The `lan` and
    /// `wan` addresses default to the node's main address, as in Consul.
    fn from(entry: NodeEntry) -> Self {
        let record = entry.record;
        let names = if record.address.is_ipv4() {
            ["lan", "lan_ipv4", "wan", "wan_ipv4"]
        } else {
            ["lan", "lan_ipv6", "wan", "wan_ipv6"]
        };
        let address = record.address.to_string();
        let tagged_addresses = names.map(|name| (name.to_owned(), address.clone()));
        Self {
            info: NodeInfo {
                id: Some(record.id).filter(|id| *id != NodeId::default()),
                name: record.name,
                address,
                datacenter: record.datacenter,
                tagged_addresses: tagged_addresses.into(),
                meta: record.meta.into_iter().collect(),
                locality: None,
            },
            create_index: entry.create_index,
            modify_index: entry.modify_index,
        }
    }
}
