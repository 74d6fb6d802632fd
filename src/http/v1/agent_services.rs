//! `/v1/agent/service...`: the services of this agent.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_api::fields;
use quorate_api::filter::fields::service as service_fields;
use quorate_api::filter::matching::text;
use quorate_base::acl::{Authorizer, Level, Resource};
use quorate_base::log::error;
use quorate_base::types::{Datacenter, ErrorKind, Service};
use quorate_config::parse_switch;
use quorate_definitions::ServiceDefinition;
use quorate_services::{Services, ServicesError};
use quorate_state::ServiceEntry;
use quorate_state::limits::Rule;

use crate::json::content_hash::content_hash;
use crate::json::schema::{self, PROXY};
use crate::json::services::AgentServiceJson;
use crate::listing;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::{ApiRequest, Params};

/// All services by id.
pub(crate) async fn services(context: Context, request: ApiRequest) -> HandlerResult {
    let datacenter = context.own.datacenter.clone();
    let mut services: Vec<_> = context.services().services().into_values().collect();
    let is_filtered =
        listing::hide(&context, &mut services, |it| (Resource::Service, &it.name)).await?;
    let entries = services.into_iter().map(|service| {
        let entry = ServiceEntry {
            service,
            create_index: 0,
            modify_index: 0,
        };
        (entry, datacenter.clone())
    });
    let kept = listing::apply_filter(&context, &request, entries.collect(), local_fields).await?;
    let by_id = kept.iter().map(|(entry, _)| {
        let shown = AgentServiceJson::new(&entry.service, datacenter.as_str());
        (&entry.service.id, shown)
    });
    Ok(
        Reply::json(&request.params, &by_id.collect::<BTreeMap<_, _>>())?
            .with_filtered(is_filtered),
    )
}

fields! {
    fn local_fields(it: (ServiceEntry, Datacenter)) {
        "Datacenter" => text(it.1.as_str()),
        _ => service_fields(it.0),
    }
}

/// Returns one service. With `?hash`, blocks until the service's content hash differs from that
/// value.
pub(crate) async fn service(context: Context, request: ApiRequest) -> HandlerResult {
    if let Some(known) = request.params.non_empty("hash") {
        permitted(&context, &request.rest, Level::Read).await?;
        let wait = request.params.wait(request.random)?;
        let services = context.services();
        let mut changes = services.changes();
        let hash = || services.service(&request.rest).as_deref().map(content_hash);
        let other =
            async { while hash().as_deref() == Some(known) && changes.changed().await.is_ok() {} };
        // On timeout, respond with the unchanged service.
        let waiting = tokio::time::timeout(wait, other);
        drop(context.unless_stopping(waiting).await?);
    }
    let found = permitted(&context, &request.rest, Level::Read).await?;
    let unknown = || Refusal::not_found(format!("unknown service ID: {}", request.rest));
    let found = found.ok_or_else(unknown)?;
    let mut shown = AgentServiceJson::new(&found, context.own.datacenter.as_str());
    shown.content_hash = content_hash(&found);
    Ok(Reply::json(&request.params, &shown)?.with_content_hash(&shown.content_hash))
}

/// Registers the service in the body.
pub(crate) async fn register(context: Context, request: ApiRequest) -> HandlerResult {
    let replaces = request.params.value("replace-existing-checks");
    let replaces = replaces.is_some_and(|value| matches!(value, "" | "true"));
    let definition = ServiceDefinition::read_request(request.read_object().await?)?;
    request.report.set_object(&definition.service.id);
    let proxy = serde_json::from_str(&definition.service.proxy).ok();
    schema::parse("Proxy", proxy, PROXY)?;
    if definition.wants_sidecar {
        let text = "Invalid SidecarService: service mesh is not supported; remove this field";
        return Err(Refusal::bad(text));
    }
    let services = context.services();
    let permit = |authorizer: &Authorizer| {
        let (id, mut checks) = (&definition.service.id, definition.checks.iter());
        authorizer.require_service(&definition.service)?;
        services.permit_service_id(id, authorizer)?;
        checks.try_for_each(|check| services.permit_check_id(&check.id, id, authorizer))
    };
    context.enforce(permit).await?;
    let registered = services.register(definition, replaces).await;
    registered.map_err(|error| refuse_registration(&context, error))?;
    Ok(reply_after_sync(&services).await)
}

/// Converts the error of a registration, and counts it for the operator if the agent has no room.
pub(super) fn refuse_registration(context: &Context, error: ServicesError) -> Refusal {
    let refusal = Refusal::from(error);
    if refusal.kind == ErrorKind::QuotaExceeded {
        let workers = context.reader.workers();
        workers.refusals().note(Rule::Memory, &refusal);
    }
    refusal
}

/// Removes the service in the path.
pub(crate) async fn deregister(context: Context, request: ApiRequest) -> HandlerResult {
    let services = context.services();
    permitted(&context, &request.rest, Level::Write).await?;
    services.deregister(&request.rest).await?;
    Ok(reply_after_sync(&services).await)
}

/// Starts or ends the maintenance mode of the service named in the URL path.
pub(crate) async fn maintenance(context: Context, request: ApiRequest) -> HandlerResult {
    let id = request.require_rest("service ID")?;
    permitted(&context, id, Level::Write).await?;
    maintain(&context, Some(id), &request.params).await
}

/// Starts or ends the maintenance mode of the node.
pub(crate) async fn node_maintenance(context: Context, request: ApiRequest) -> HandlerResult {
    maintain(&context, None, &request.params).await
}

async fn maintain(context: &Context, service: Option<&str>, params: &Params) -> HandlerResult {
    let enable = params.value("enable");
    let enable = enable.ok_or_else(|| Refusal::bad("Missing value for enable"))?;
    let is_on = parse_switch(enable)
        .ok_or_else(|| Refusal::bad(format!("Invalid value for enable: {enable:?}")))?;
    let reason = params.value("reason").unwrap_or_default();
    let services = context.services();
    services.maintain(service, is_on, reason).await?;
    // The caller stops the services next, so they must be out of DNS by then.
    services.maintenance_synced(service).await?;
    Ok(Reply::empty())
}

/// Returns this agent's service `id`, if there is one. Fails if the caller lacks `level` for it.
/// An absent service needs only a valid token.
pub(super) async fn permitted(
    context: &Context,
    id: &str,
    level: Level,
) -> Result<Option<Arc<Service>>, Refusal> {
    let service = context.services().service(id);
    let permit = |authorizer: &Authorizer| {
        service.as_ref().map_or(Ok(()), |service| {
            authorizer.require(Resource::Service, level, &service.name)
        })
    };
    context.enforce(permit).await?;
    Ok(service)
}

/// Replies once this agent's services and checks have been written to the catalog. If the write
/// fails, the HTTP client still gets a success response, because the agent retries later.
pub(super) async fn reply_after_sync(services: &Services) -> Reply {
    if let Err(error) = services.synced().await {
        error!(target: "agent.http", %error, "failed to sync changes");
    }
    Reply::empty()
}
