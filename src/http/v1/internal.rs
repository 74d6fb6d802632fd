//! Serves `/v1/internal/ui/`. Each endpoint returns all the data that one page of Consul's web UI
//! needs.

use serde::Serialize;

use crate::http::json::catalog::{CatalogNodeJson, CheckJson, NodeServiceJson};
use crate::http::listing;
use crate::http::server::endpoint::Context;
use crate::http::server::reply::{HandlerResult, Refusal, Reply};
use crate::http::server::request::ApiRequest;
use crate::state::{Answer, Query, ServiceSummary};
use crate::types::Health;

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
pub(in crate::http) async fn services(context: Context, request: ApiRequest) -> HandlerResult {
    let datacenter = context.own.datacenter.to_string();
    let query = Query::Services {
        node_meta: request.params.node_meta(),
    };
    let shape = |answer| match answer {
        Answer::Services(services) => {
            let services = services.into_iter();
            let shown = services.map(|service| summary(service, datacenter.clone()));
            Ok(shown.collect::<Vec<_>>())
        }
        _ => Err(Refusal::mismatch()),
    };
    listing::answer(context, &request, query, shape).await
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
pub(in crate::http) async fn node(context: Context, request: ApiRequest) -> HandlerResult {
    let query = super::catalog::node_query(&request)?;
    let (answer, found) = listing::read(&context, &request, query).await?;
    match answer {
        Answer::NodeItems(Some(items)) => {
            let shown = NodeJson {
                node: (&items.node).into(),
                services: items.services.iter().map(Into::into).collect(),
                checks: items.checks.iter().map(Into::into).collect(),
            };
            found.reply(&request, &shown)
        }
        Answer::NodeItems(None) => Ok(Reply::nothing()),
        _ => Err(Refusal::mismatch()),
    }
}
