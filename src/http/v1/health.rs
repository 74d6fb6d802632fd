//! Serves `/v1/health/`, which reports the status of health checks and service instances.

use std::collections::BTreeSet;

use super::catalog::{has_meta, instances};
use crate::http::json::catalog::{CheckJson, InstanceJson};
use crate::http::listing;
use crate::http::server::endpoint::Context;
use crate::http::server::reply::{HandlerResult, Refusal, Reply};
use crate::http::server::request::ApiRequest;
use crate::state::{Answer, ChecksOf, Query};
use crate::types::Health;

/// Lists a node's health checks, including the checks of its services. The URL path names the node.
pub(in crate::http) async fn node(context: Context, request: ApiRequest) -> HandlerResult {
    let of = ChecksOf::Node(request.rest.clone());
    checks(context, request, of, "node name").await
}

/// Lists the health checks of all instances of the service named in the URL path.
pub(in crate::http) async fn service_checks(
    context: Context,
    request: ApiRequest,
) -> HandlerResult {
    let of = ChecksOf::Service(request.rest.clone());
    checks(context, request, of, "service name").await
}

/// Lists the checks that are in the health state given in the path.
pub(in crate::http) async fn state(context: Context, request: ApiRequest) -> HandlerResult {
    let state: Option<Health> = match request.rest.as_str() {
        "any" | "" => None,
        text => match text.parse() {
            Ok(state) => Some(state),
            // Return an empty list for an unknown health state.
            Err(_no_state) => return Ok(Reply::json::<[u8]>(&request.params, &[])?.with_index(1)),
        },
    };
    checks(context, request, ChecksOf::State(state), "check state").await
}

async fn checks(context: Context, request: ApiRequest, of: ChecksOf, what: &str) -> HandlerResult {
    request.require_rest(what)?;
    let is_of_node = matches!(of, ChecksOf::Node(_));
    let (answer, found) = listing::read(&context, &request, Query::Checks(of)).await?;
    let Answer::Checks(mut checks) = answer else {
        return Err(Refusal::mismatch());
    };
    if !is_of_node && request.params.has("node-meta") {
        let nodes = nodes_with_meta(&context, &request).await?;
        checks.retain(|check| nodes.contains(&check.node));
    }
    let checks = checks.iter().map(CheckJson::from).collect();
    let checks = listing::arrange(&context, &request, checks, |check| &check.node).await?;
    found.reply(&request, &checks)
}

/// The names of the nodes that match `?node-meta`.
async fn nodes_with_meta(
    context: &Context,
    request: &ApiRequest,
) -> Result<BTreeSet<String>, Refusal> {
    let mut read = request.params.read(Query::CatalogNodes, request.random)?;
    read.min_index = None;
    let Answer::CatalogNodes(nodes) = context.node.read(read).await?.answer else {
        return Err(Refusal::mismatch());
    };
    let meta = request.params.node_meta();
    let matching = nodes.iter().filter(|node| has_meta(node, &meta));
    Ok(matching.map(|node| node.info.name.to_string()).collect())
}

/// Lists the instances of a service, each with its node and health checks. With `?passing`, only
/// instances whose checks all pass are listed.
pub(in crate::http) async fn service(context: Context, request: ApiRequest) -> HandlerResult {
    let (query, wanted) = instances(&request)?;
    let passing = match request.params.value("passing") {
        None => false,
        Some("") => true,
        Some(text) => crate::types::parse_switch(text)
            .ok_or_else(|| Refusal::bad("Invalid value for ?passing"))?,
    };
    let shape = |answer| match answer {
        Answer::Instances(instances) => {
            let instances = instances
                .iter()
                .filter(|one| wanted.matches(one))
                .filter(|one| !passing || one.health() == Health::Passing);
            Ok(instances.map(InstanceJson::from).collect())
        }
        _ => Err(Refusal::mismatch()),
    };
    listing::list(context, &request, query, |one| &one.node.node, shape).await
}
