//! `/v1/agent/check...` and `/v1/agent/health/`: the checks of this agent, and the health of its
//! services.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use quorate_api::filter::fields;
use quorate_base::acl::{Authorizer, Level, Resource};
use quorate_base::types::{Health, Service};
use quorate_definitions::CheckDefinition;

use super::agent_services::{permitted, refuse_registration, reply_after_sync};
use crate::json::catalog::CheckJson;
use crate::json::services::{AgentServiceJson, AggregatedStatus, ServiceHealthJson};
use crate::listing;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// Lists this agent's checks, keyed by id.
pub(crate) async fn checks(context: Context, request: ApiRequest) -> HandlerResult {
    let mut checks = context.services().checks();
    let is_filtered = listing::hide(&context, &mut checks, |it| match &it.service {
        Some(service) => (Resource::Service, &service.name),
        None => (Resource::Node, &it.node),
    });
    let is_filtered = is_filtered.await?;
    let kept = listing::apply_filter(&context, &request, checks, fields::check).await?;
    let by_id = kept.iter().map(|it| (&it.check.id, CheckJson::from(it)));
    Ok(
        Reply::json(&request.params, &by_id.collect::<BTreeMap<_, _>>())?
            .with_filtered(is_filtered),
    )
}

/// Registers the check in the body.
pub(crate) async fn register(context: Context, request: ApiRequest) -> HandlerResult {
    let check = CheckDefinition::read(request.read_object().await?)?;
    request.report.set_object(&check.id);
    let services = context.services();
    let service = services.service(&check.service_id);
    if service.is_some() || check.service_id.is_empty() {
        let node = context.own.name.as_str();
        context
            .enforce(|authorizer| authorizer.require_check(node, service.as_deref()))
            .await?;
    }
    let permit = |authorizer: &Authorizer| {
        services.permit_check_id(&check.id, &check.service_id, authorizer)
    };
    context.enforce(permit).await?;
    let registered = services.register_check(check).await;
    registered.map_err(|error| refuse_registration(&context, error))?;
    Ok(reply_after_sync(&services).await)
}

/// Removes the check in the path.
pub(crate) async fn deregister(context: Context, request: ApiRequest) -> HandlerResult {
    let services = context.services();
    require_write(&context, &request.rest).await?;
    services.deregister_check(&request.rest).await?;
    Ok(reply_after_sync(&services).await)
}

/// Requires write access to the check that has this id. An absent one needs only a valid token.
async fn require_write(context: &Context, id: &str) -> Result<(), Refusal> {
    let check = context.services().check(id);
    let permit = |authorizer: &Authorizer| {
        check
            .iter()
            .try_for_each(|old| authorizer.require_check(&old.node, old.service.as_deref()))
    };
    context.enforce(permit).await
}

/// Sets a check's status to `passing`. The URL path names the check.
pub(crate) async fn pass(context: Context, request: ApiRequest) -> HandlerResult {
    note(context, request, Health::Passing).await
}

/// Sets a check's status to `warning`. The URL path names the check.
pub(crate) async fn warn(context: Context, request: ApiRequest) -> HandlerResult {
    note(context, request, Health::Warning).await
}

/// Sets a check's status to `critical`. The URL path names the check.
pub(crate) async fn fail(context: Context, request: ApiRequest) -> HandlerResult {
    note(context, request, Health::Critical).await
}

async fn note(context: Context, request: ApiRequest, status: Health) -> HandlerResult {
    let note = request.params.value("note").unwrap_or_default();
    update_ttl(&context, &request, status, note).await
}

/// Sets a check to the health state given in the request body. The URL path names the check.
pub(crate) async fn update(context: Context, request: ApiRequest) -> HandlerResult {
    let mut body = request.read_object().await?;
    let status = body.text("Status")?;
    let status = status
        .parse()
        .map_err(|_other| Refusal::bad(format!("Invalid check status: '{status}'")))?;
    let output = body.text("Output")?;
    update_ttl(&context, &request, status, &output).await
}

/// Sets the status of a TTL check. Some updates, such as a change of status, must reach the
/// cluster's catalog immediately. For those, the reply waits for the catalog write.
async fn update_ttl(
    context: &Context,
    request: &ApiRequest,
    status: Health,
    text: &str,
) -> HandlerResult {
    let (services, id) = (context.services(), &request.rest);
    require_write(context, id).await?;
    let before = services.check(id).map(|entry| entry.check.status);
    let needs_sync = services.update_ttl(id, status, text).await?;
    if before == Some(status) {
        // Heartbeats must not reach the servers.
        request.report.discard();
    } else {
        request.report.add_detail(format!("status={status}"));
    }
    if needs_sync {
        return Ok(reply_after_sync(&services).await);
    }
    Ok(Reply::empty())
}

/// Returns the health of the local service whose id is given in the URL path.
pub(crate) async fn health_by_id(context: Context, request: ApiRequest) -> HandlerResult {
    let id = request.require_rest("serviceID")?;
    let Some(service) = permitted(&context, id, Level::Read).await? else {
        let text = format!("ServiceId {id} not found");
        let nothing = ServiceHealthJson::nothing();
        return answer(&request, &text, StatusCode::NOT_FOUND, &nothing);
    };
    let (aggregated, health) = health(&context, &service);
    answer(&request, aggregated.as_str(), status(aggregated), &health)
}

/// Returns the health of the local instances of the service named in the URL path. The least
/// healthy instance determines the status code.
pub(crate) async fn health_by_name(context: Context, request: ApiRequest) -> HandlerResult {
    let name = request.require_rest("service Name")?;
    context
        .enforce(|authorizer| authorizer.require(Resource::Service, Level::Read, name))
        .await?;
    let named = context.services().services_named(name);
    let all = named.iter().map(|service| health(&context, service));
    let (statuses, all): (Vec<AggregatedStatus>, Vec<_>) = all.unzip();
    if let Some(worst) = statuses.into_iter().max() {
        answer(&request, worst.as_str(), status(worst), &all)
    } else {
        let text = format!("ServiceName {} Not Found", request.rest);
        answer(&request, &text, StatusCode::NOT_FOUND, &all)
    }
}

/// Computes the overall health of `service` from its own checks and the node-level checks. Returns
/// the status and the JSON for the response.
fn health(context: &Context, service: &Service) -> (AggregatedStatus, ServiceHealthJson) {
    let checks = context.services().deciding_checks(&service.id);
    let status = AggregatedStatus::of(&checks);
    let service = AgentServiceJson::new(service, context.own.datacenter.as_str());
    (status, ServiceHealthJson::new(status, service, &checks))
}

/// Maps a service's health to an HTTP status code, so that load balancers can use the endpoint as a
/// health check.
const fn status(aggregated: AggregatedStatus) -> StatusCode {
    match aggregated {
        AggregatedStatus::Health(Health::Passing) => StatusCode::OK,
        AggregatedStatus::Health(Health::Warning) => StatusCode::TOO_MANY_REQUESTS,
        AggregatedStatus::Health(Health::Critical) | AggregatedStatus::Maintenance => {
            StatusCode::SERVICE_UNAVAILABLE
        }
    }
}

/// Builds the response to a service health request. By default, the body is JSON with all details.
/// If the client asked for plain text, the body is just the status, such as `passing`.
fn answer<T: serde::Serialize>(
    request: &ApiRequest,
    aggregated: &str,
    status: StatusCode,
    health: &T,
) -> HandlerResult {
    let accepts = request.accept.as_deref();
    let is_text = accepts.is_some_and(|accepts| accepts.starts_with("text/plain"))
        || request.params.value("format") == Some("text");
    let reply = if is_text {
        Reply::text(aggregated.to_owned())
    } else {
        Reply::json(&request.params, health)?
    };
    Ok(reply.with_status(status).with_reason(aggregated))
}
