//! Serves `/v1/internal/ui/`. Each endpoint returns all the data that one page of Consul's web UI
//! needs.

use quorate_api::query;
use quorate_base::types::Health;
use quorate_state::ServiceSummary;
use serde::Serialize;

use crate::json::catalog::{CatalogNodeJson, CheckJson, NodeServiceJson};
use crate::listing;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Reply};
use crate::server::request::ApiRequest;

/// A summary of one service for the web UI, including how many of its instances are healthy.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct SummaryJson {
    #[serde(skip_serializing_if = "String::is_empty")]
    kind: String,
    name: String,
    datacenter: String,
    tags: Vec<String>,
    nodes: Vec<String>,
    instance_count: u64,
    /// This field and the next two count service instances by health. An instance's health is that
    /// of its worst check. Consul differs: it counts individual checks here.
    checks_passing: u64,
    checks_warning: u64,
    checks_critical: u64,
}

/// A node with its services and checks.
#[derive(Debug, Serialize)]
struct NodeJson {
    #[serde(flatten)]
    node: CatalogNodeJson,
    #[serde(rename = "Services")]
    services: Vec<NodeServiceJson>,
    #[serde(rename = "Checks")]
    checks: Vec<CheckJson>,
}

/// Lists all services, with counts of their passing, warning and critical instances.
pub(crate) async fn services(context: Context, request: ApiRequest) -> HandlerResult {
    let datacenter = context.datacenter().to_owned();
    let query = query::service_summaries(request.params.node_meta());
    listing::serve(&context, &request, query, move |services, json| {
        let shown = services
            .iter()
            .map(|service| summary(service.clone(), datacenter.clone()));
        json.value(&shown.collect::<Vec<_>>())
    })
    .await
}

fn summary(service: ServiceSummary, datacenter: String) -> SummaryJson {
    let count = |health| service.instances.get(&health).copied().unwrap_or(0);
    SummaryJson {
        instance_count: service.instances.values().sum(),
        checks_passing: count(Health::Passing),
        checks_warning: count(Health::Warning),
        checks_critical: count(Health::Critical),
        kind: service.kind,
        name: service.name,
        datacenter,
        tags: service.tags,
        nodes: service.nodes,
    }
}

/// Returns a node with its services and checks. Responds with 404 if the node does not exist.
pub(crate) async fn node(context: Context, request: ApiRequest) -> HandlerResult {
    let query = query::node(request.require_rest("node name")?.to_owned());
    let found = listing::read(&context, &request, query).await?;
    if found.value()?.is_none() {
        return Ok(Reply::nothing());
    }
    listing::reply(&context, &request, &found, |items, json| {
        json.value(&items.as_ref().map(|items| NodeJson {
            node: (&items.node).into(),
            services: items.services.iter().map(Into::into).collect(),
            checks: items.checks.iter().map(Into::into).collect(),
        }))
    })
    .await
}
