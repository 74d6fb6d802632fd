//! `/v1/operator/autopilot/`: settings and server health.

use axum::http::{Method, StatusCode};
use quorate_api::query;
use quorate_state::{Applied, Command};

use crate::json::autopilot::{AutopilotConfigJson, AutopilotStateJson, HealthJson};
use crate::listing;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// Returns or changes the settings.
pub(crate) async fn configuration(context: Context, request: ApiRequest) -> HandlerResult {
    if request.method == Method::PUT {
        change(context, request).await
    } else {
        show(context, request).await
    }
}

async fn show(context: Context, request: ApiRequest) -> HandlerResult {
    let options = request.params.options(request.random)?;
    let found = listing::read_with(&context, query::autopilot(), options).await?;
    let Some(entry) = found.value()? else {
        return Err(Refusal::failed("autopilot config not initialized yet"));
    };
    let reply = Reply::json(&request.params, &AutopilotConfigJson::from(entry.clone()))?;
    Ok(reply.with_freshness(&found.reading, options.consistency))
}

async fn change(context: Context, request: ApiRequest) -> HandlerResult {
    let cas = match request.params.value("cas") {
        Some(text) => Some(text.parse().map_err(|error| {
            Refusal::bad(format!("Error parsing cas value: {text:?}: {error}"))
        })?),
        None => None,
    };
    let body = request.read_bytes(request.body_limit).await?;
    let config = AutopilotConfigJson::from_body(&body)
        .map_err(|error| Refusal::bad(format!("Error parsing autopilot config: {error}")))?;
    let command = Command::SetAutopilot {
        config: config.into(),
        cas,
    };
    let applied = context.node.apply(command).await?;
    Reply::json(&request.params, &(applied == Applied::Done))
}

/// Returns the health of all servers. The HTTP status is 200 if all are healthy and otherwise 429,
/// so that a load balancer can act on the status.
pub(crate) async fn health(context: Context, request: ApiRequest) -> HandlerResult {
    let health = HealthJson::from(context.node.autopilot().await?);
    let reply = Reply::json(&request.params, &health)?;
    if health.healthy {
        Ok(reply)
    } else {
        Ok(reply.with_status(StatusCode::TOO_MANY_REQUESTS))
    }
}

/// Returns the health of each server, and identifies the leader and the voters.
pub(crate) async fn state(context: Context, request: ApiRequest) -> HandlerResult {
    let report = context.node.autopilot().await?;
    Reply::json(&request.params, &AutopilotStateJson::from(report))
}
