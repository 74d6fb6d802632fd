//! JSON types for an agent's local services and checks. Field names, field order and the omission
//! of empty fields match Consul.

use std::collections::BTreeMap;

use quorate_base::types::{
    Health, Locality, NODE_MAINTENANCE, SERVICE_MAINTENANCE, Service, ServiceAddress, ServicePort,
    Weights,
};
use quorate_state::CheckEntry;
use serde::Serialize;
use serde_json::Value;

use crate::json::catalog::CheckJson;
use crate::json::schema::{self, CONNECT, PROXY};

/// A service.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct AgentServiceJson {
    #[serde(skip_serializing_if = "String::is_empty")]
    kind: String,
    #[serde(rename = "ID")]
    pub(crate) id: String,
    service: String,
    tags: Vec<String>,
    meta: BTreeMap<String, String>,
    port: u16,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ports: Vec<ServicePort>,
    address: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    socket_path: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    tagged_addresses: BTreeMap<String, ServiceAddress>,
    weights: Weights,
    enable_tag_override: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) content_hash: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    proxy: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    connect: Option<Value>,
    datacenter: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    locality: Option<Locality>,
}

impl AgentServiceJson {
    pub(crate) fn new(service: &Service, datacenter: &str) -> Self {
        Self {
            kind: service.kind.clone(),
            id: service.id.clone(),
            service: service.name.clone(),
            tags: service.tags.clone(),
            meta: service.meta.clone(),
            port: service.port,
            ports: service.ports(),
            address: service.address.clone(),
            socket_path: service.socket_path.clone(),
            tagged_addresses: service.tagged_addresses.clone(),
            weights: service.weights,
            enable_tag_override: service.enable_tag_override,
            content_hash: String::new(),
            proxy: schema::show(&service.proxy, PROXY),
            connect: schema::show(&service.connect, CONNECT),
            datacenter: datacenter.to_owned(),
            locality: service.locality.clone(),
        }
    }
}

/// A service with its checks and their aggregated status.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ServiceHealthJson {
    aggregated_status: &'static str,
    service: Option<AgentServiceJson>,
    checks: Option<Vec<CheckJson>>,
}

impl ServiceHealthJson {
    pub(crate) fn new(
        status: AggregatedStatus,
        service: AgentServiceJson,
        checks: &[CheckEntry],
    ) -> Self {
        Self {
            aggregated_status: status.as_str(),
            service: Some(service),
            checks: Some(checks.iter().map(CheckJson::from).collect()),
        }
    }

    /// The response for a service that does not exist.
    pub(crate) const fn nothing() -> Self {
        Self {
            aggregated_status: Health::Critical.as_str(),
            service: None,
            checks: None,
        }
    }
}

/// The overall health of a service, ordered from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AggregatedStatus {
    /// The worst state of its checks.
    Health(Health),
    /// The service or its node is in maintenance mode.
    Maintenance,
}

impl AggregatedStatus {
    /// Aggregates the checks of a service and its node; the worst status wins.
    pub(crate) fn of(checks: &[CheckEntry]) -> Self {
        let statuses = checks.iter().map(|entry| {
            let id = &entry.check.id;
            if id == NODE_MAINTENANCE || id.starts_with(SERVICE_MAINTENANCE) {
                Self::Maintenance
            } else {
                Self::Health(entry.check.status)
            }
        });
        statuses.max().unwrap_or(Self::Health(Health::Passing))
    }

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Health(health) => health.as_str(),
            Self::Maintenance => "maintenance",
        }
    }
}
