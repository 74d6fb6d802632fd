//! JSON types for nodes, services, checks and sessions. Field names, field order and the omission
//! of empty fields match Consul.

use std::collections::BTreeMap;

use quorate_base::types::{Locality, Service, ServiceAddress, ServicePort, Weights};
use quorate_state::{CatalogNode, CheckEntry, Instance, NodeItems, ServiceEntry, SessionEntry};
use serde::Serialize;
use serde_json::{Value, json};

use crate::json::schema::{self, CONNECT, DEFINITION, PROXY, Schema};

/// A node.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct CatalogNodeJson {
    #[serde(rename = "ID")]
    id: String,
    pub(crate) node: String,
    address: String,
    datacenter: String,
    tagged_addresses: BTreeMap<String, String>,
    meta: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    locality: Option<Locality>,
    create_index: u64,
    modify_index: u64,
}

/// A service instance without node fields, for responses that describe the node separately.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct NodeServiceJson {
    #[serde(skip_serializing_if = "String::is_empty")]
    kind: String,
    #[serde(rename = "ID")]
    pub(crate) id: String,
    service: String,
    tags: Vec<String>,
    address: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    tagged_addresses: BTreeMap<String, ServiceAddress>,
    meta: BTreeMap<String, String>,
    port: u16,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ports: Vec<ServicePort>,
    #[serde(skip_serializing_if = "String::is_empty")]
    socket_path: String,
    weights: Weights,
    enable_tag_override: bool,
    proxy: Value,
    connect: Value,
    peer_name: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    locality: Option<Locality>,
    create_index: u64,
    modify_index: u64,
}

/// One object that holds both a service instance and its node.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ServiceNodeJson {
    #[serde(rename = "ID")]
    id: String,
    pub(crate) node: String,
    address: String,
    datacenter: String,
    tagged_addresses: BTreeMap<String, String>,
    node_meta: BTreeMap<String, String>,
    service_kind: String,
    #[serde(rename = "ServiceID")]
    service_id: String,
    service_name: String,
    service_tags: Vec<String>,
    service_address: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    service_tagged_addresses: BTreeMap<String, ServiceAddress>,
    service_weights: Weights,
    service_meta: BTreeMap<String, String>,
    service_port: u16,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    service_ports: Vec<ServicePort>,
    service_socket_path: String,
    service_enable_tag_override: bool,
    service_proxy: Value,
    service_connect: Value,
    service_locality: Option<Locality>,
    create_index: u64,
    modify_index: u64,
}

/// A check.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct CheckJson {
    pub(crate) node: String,
    #[serde(rename = "CheckID")]
    pub(crate) check_id: String,
    name: String,
    status: &'static str,
    notes: String,
    output: String,
    #[serde(rename = "ServiceID")]
    service_id: String,
    service_name: String,
    service_tags: Option<Vec<String>>,
    #[serde(rename = "Type")]
    kind: String,
    interval: String,
    timeout: String,
    exposed_port: u16,
    definition: Value,
    create_index: u64,
    modify_index: u64,
}

/// An instance of a service with its node and checks.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct InstanceJson {
    pub(crate) node: CatalogNodeJson,
    service: NodeServiceJson,
    checks: Vec<CheckJson>,
}

/// A node with its services by id.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct NodeServicesJson<S> {
    pub(crate) node: Option<CatalogNodeJson>,
    pub(crate) services: S,
}

/// A session.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct SessionJson {
    #[serde(rename = "ID")]
    id: String,
    name: String,
    pub(crate) node: String,
    /// The lock delay, in nanoseconds.
    lock_delay: u64,
    behavior: &'static str,
    #[serde(rename = "TTL")]
    ttl: String,
    node_checks: Vec<String>,
    /// The service checks that the session depends on; null if there are none.
    service_checks: Option<Vec<ServiceCheckJson>>,
    create_index: u64,
    modify_index: u64,
}

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "PascalCase")]
struct ServiceCheckJson {
    #[serde(rename = "ID")]
    id: String,
    namespace: &'static str,
}

impl From<&CatalogNode> for CatalogNodeJson {
    fn from(node: &CatalogNode) -> Self {
        let info = node.info.clone();
        Self {
            id: info.id.map_or_else(String::new, |id| id.to_string()),
            node: info.name.to_string(),
            address: info.address,
            datacenter: info.datacenter,
            tagged_addresses: info.tagged_addresses,
            meta: info.meta,
            locality: info.locality,
            create_index: node.create_index,
            modify_index: node.modify_index,
        }
    }
}

impl From<&ServiceEntry> for NodeServiceJson {
    fn from(entry: &ServiceEntry) -> Self {
        let service = Service::clone(&entry.service);
        Self {
            id: service.id,
            service: service.name,
            tags: service.tags,
            address: service.address,
            tagged_addresses: service.tagged_addresses,
            meta: service.meta,
            port: service.port,
            ports: entry.service.ports(),
            socket_path: service.socket_path,
            weights: service.weights,
            enable_tag_override: service.enable_tag_override,
            proxy: proxy(&service.proxy),
            connect: object(&service.connect, CONNECT),
            peer_name: "",
            locality: service.locality,
            kind: service.kind,
            create_index: entry.create_index,
            modify_index: entry.modify_index,
        }
    }
}

impl From<&Instance> for ServiceNodeJson {
    fn from(instance: &Instance) -> Self {
        let node = CatalogNodeJson::from(&*instance.node);
        let service = NodeServiceJson::from(&instance.service);
        Self {
            id: node.id,
            node: node.node,
            address: node.address,
            datacenter: node.datacenter,
            tagged_addresses: node.tagged_addresses,
            node_meta: node.meta,
            service_kind: service.kind,
            service_id: service.id,
            service_name: service.service,
            service_tags: service.tags,
            service_address: service.address,
            service_tagged_addresses: service.tagged_addresses,
            service_weights: service.weights,
            service_meta: service.meta,
            service_port: service.port,
            service_ports: service.ports,
            service_socket_path: service.socket_path,
            service_enable_tag_override: service.enable_tag_override,
            service_proxy: service.proxy,
            service_connect: service.connect,
            service_locality: service.locality,
            create_index: service.create_index,
            modify_index: service.modify_index,
        }
    }
}

impl CheckJson {
    /// Replaces an empty `ServiceTags` list with null, to match the format of transaction results.
    pub(crate) fn in_txn(mut self) -> Self {
        self.service_tags = self.service_tags.filter(|tags| !tags.is_empty());
        self
    }
}

impl From<&CheckEntry> for CheckJson {
    fn from(entry: &CheckEntry) -> Self {
        let check = &entry.check;
        let service = entry.service.as_deref();
        Self {
            node: entry.node.clone(),
            check_id: check.id.clone(),
            name: check.name.clone(),
            status: check.status_name(),
            notes: check.notes.clone(),
            output: check.output.clone(),
            service_id: check.service_id.clone(),
            service_name: service.map_or_else(String::new, |service| service.name.clone()),
            service_tags: Some(service.map_or_else(Vec::new, |service| service.tags.clone())),
            kind: check.kind.clone(),
            interval: check.interval.clone(),
            timeout: check.timeout.clone(),
            exposed_port: check.exposed_port,
            definition: object(&check.definition, DEFINITION),
            create_index: entry.create_index,
            modify_index: entry.modify_index,
        }
    }
}

impl From<&Instance> for InstanceJson {
    fn from(instance: &Instance) -> Self {
        Self {
            node: (&*instance.node).into(),
            service: (&instance.service).into(),
            checks: instance.checks.iter().map(CheckJson::from).collect(),
        }
    }
}

impl From<&NodeItems> for NodeServicesJson<BTreeMap<String, NodeServiceJson>> {
    fn from(items: &NodeItems) -> Self {
        let services = items.services.iter();
        let by_id = services.map(|entry| (entry.service.id.clone(), entry.into()));
        Self {
            node: Some((&items.node).into()),
            services: by_id.collect(),
        }
    }
}

impl From<&SessionEntry> for SessionJson {
    fn from(entry: &SessionEntry) -> Self {
        let session = entry.session.clone();
        let checks = session.service_checks.into_iter();
        let checks = checks.map(|id| ServiceCheckJson { id, namespace: "" });
        let checks: Vec<ServiceCheckJson> = checks.collect();
        Self {
            id: session.id.to_string(),
            name: session.name,
            node: session.node,
            lock_delay: u64::try_from(session.lock_delay.as_nanos()).unwrap_or(u64::MAX),
            behavior: session.behavior.as_str(),
            ttl: session.ttl_text,
            node_checks: session.node_checks,
            service_checks: Some(checks).filter(|checks| !checks.is_empty()),
            create_index: entry.create_index,
            modify_index: entry.modify_index,
        }
    }
}

/// The `Proxy` field of a service. Consul shows three of its fields even if they are empty.
fn proxy(text: &str) -> Value {
    let mut shown = json!({"Mode": "", "MeshGateway": {}, "Expose": {}});
    if let (Value::Object(shown), Some(Value::Object(set))) =
        (&mut shown, schema::show(text, PROXY))
    {
        shown.extend(set);
    }
    shown
}

/// Parses JSON that was stored as text.
fn object(text: &str, schema: Schema) -> Value {
    schema::show(text, schema).unwrap_or_else(|| json!({}))
}
