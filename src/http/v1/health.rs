//! Serves `/v1/health/`, which reports the status of health checks and service instances.

use quorate_api::{Criteria, query};
use quorate_base::types::Health;
use quorate_state::ChecksOf;

use super::catalog::instance_criteria;
use crate::json::catalog::{CheckJson, InstanceJson};
use crate::listing;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal};
use crate::server::request::ApiRequest;

/// Lists a node's health checks, including the checks of its services. The URL path names the node.
pub(crate) async fn node(context: Context, request: ApiRequest) -> HandlerResult {
    let of = ChecksOf::Node(request.rest.clone());
    checks(context, request, of, "node name").await
}

/// Lists the health checks of all instances of the service named in the URL path.
pub(crate) async fn service_checks(context: Context, request: ApiRequest) -> HandlerResult {
    let of = ChecksOf::Service(request.rest.clone());
    checks(context, request, of, "service name").await
}

/// Lists the checks that are in the health state given in the path.
pub(crate) async fn state(context: Context, request: ApiRequest) -> HandlerResult {
    let state: Option<Health> = match request.rest.as_str() {
        "any" | "" => None,
        text => match Health::stored_for(text) {
            Ok(state) => Some(state),
            Err(_no_state) => return Box::pin(super::mesh::nothing(context, request)).await,
        },
    };
    checks(context, request, ChecksOf::State(state), "check state").await
}

async fn checks(context: Context, request: ApiRequest, of: ChecksOf, what: &str) -> HandlerResult {
    request.require_rest(what)?;
    let mut criteria = listing::criteria(&context, &request);
    // Several states are stored as warnings.
    if of == ChecksOf::State(Some(Health::Warning)) {
        if !criteria.filter.is_empty() {
            criteria.filter = format!("({}) and ", criteria.filter);
        }
        criteria.filter.extend(["Status == ", &request.rest]);
    }
    let query = query::checks(of).with(criteria);
    listing::serve(&context, &request, query, |checks, json| {
        json.list(checks, CheckJson::from)
    })
    .await
}

/// Lists the instances of a service, each with its node and health checks. With `?passing`, only
/// instances whose checks all pass are listed.
pub(crate) async fn service(context: Context, request: ApiRequest) -> HandlerResult {
    let name = request.require_rest("service name")?.to_owned();
    if request.params.non_empty("peer").is_some() {
        return Box::pin(super::mesh::nothing(context, request)).await;
    }
    let is_passing = match request.params.value("passing") {
        None => false,
        Some("") => true,
        Some(text) => quorate_base::types::parse_switch(text)
            .ok_or_else(|| Refusal::bad("Invalid value for ?passing"))?,
    };
    let query = query::instances(name).with(Criteria {
        is_passing,
        ..instance_criteria(&context, &request)
    });
    listing::serve(&context, &request, query, |all, json| {
        json.list(all, InstanceJson::from)
    })
    .await
}
