//! `/v1/agent/service...`: the services of this agent.

use std::collections::BTreeMap;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tracing::error;

use crate::config::parse_switch;
use crate::definition::ServiceDefinition;
use crate::http::endpoint::Behind;
use crate::http::listing;
use crate::http::reply::{Refusal, Reply};
use crate::http::request::{Ask, Params};
use crate::http::services_shape::AgentServiceJson;
use crate::services::Services;
use crate::state::Query;

/// All services by id.
pub(in crate::http) fn services(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let datacenter = behind.own.datacenter.clone();
        let services = behind.services()?.services();
        let services = services.values();
        let shown = services.map(|service| AgentServiceJson::new(service, datacenter.as_str()));
        let kept = listing::keep(&behind, &ask, shown.collect()).await?;
        let by_id = kept
            .into_iter()
            .map(|service| (service.id.clone(), service));
        Reply::json(&ask.params, &by_id.collect::<BTreeMap<_, _>>())
    }
    .boxed()
}

/// Returns one service. With `?hash`, blocks until the service's content hash differs from that
/// value.
pub(in crate::http) fn service(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let datacenter = behind.own.datacenter.clone();
        let services = behind.services()?;
        let known = ask.params.filled("hash").map(str::to_owned);
        let look = || {
            let service = services.service(&ask.rest)?;
            Some(AgentServiceJson::new(&service, datacenter.as_str()).hashed(&service))
        };
        if let Some(known) = known {
            let wait = ask.params.read(Query::Events, ask.draw)?.wait;
            let mut changes = services.changes();
            let other = async {
                while look().is_some_and(|(_, hash)| hash == known)
                    && changes.changed().await.is_ok()
                {}
            };
            // On timeout, respond with the unchanged service.
            let waiting = tokio::time::timeout(wait, other);
            drop(behind.unless_stopping(waiting).await?);
        }
        let Some((service, hash)) = look() else {
            return Err(Refusal::not_found(format!(
                "unknown service ID: {}",
                ask.rest
            )));
        };
        Ok(Reply::json(&ask.params, &service)?.with_content_hash(&hash))
    }
    .boxed()
}

/// Registers the service in the body.
pub(in crate::http) fn register(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let replaces = ask.params.value("replace-existing-checks");
        let replaces = replaces.is_some_and(|value| matches!(value, "" | "true"));
        let definition = ServiceDefinition::read(ask.into_object().await?)?;
        if definition.wants_sidecar {
            let text = "Invalid SidecarService: there is no service mesh; register without it";
            return Err(Refusal::bad(text));
        }
        let services = behind.services()?;
        services.register(definition, replaces).await?;
        sync(services).await;
        Ok(Reply::empty())
    }
    .boxed()
}

/// Removes the service in the path.
pub(in crate::http) fn deregister(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let services = behind.services()?;
        services.deregister(&ask.rest).await?;
        sync(services).await;
        Ok(Reply::empty())
    }
    .boxed()
}

/// Starts or ends the maintenance mode of the service in the path.
pub(in crate::http) fn maintenance(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        if ask.rest.is_empty() {
            return Err(Refusal::bad("Missing service ID"));
        }
        maintain(&behind, Some(&ask.rest), &ask.params).await
    }
    .boxed()
}

/// Starts or ends the maintenance mode of the node.
pub(in crate::http) fn node_maintenance(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move { maintain(&behind, None, &ask.params).await }.boxed()
}

async fn maintain(
    behind: &Behind,
    service: Option<&str>,
    params: &Params,
) -> Result<Reply, Refusal> {
    let enable = params.value("enable");
    let enable = enable.ok_or_else(|| Refusal::bad("Missing value for enable"))?;
    let is_on = parse_switch(enable)
        .ok_or_else(|| Refusal::bad(format!("Invalid value for enable: {enable:?}")))?;
    let reason = params.value("reason").unwrap_or_default();
    let services = behind.services()?;
    services.maintain(service, is_on, reason).await?;
    sync(services).await;
    Ok(Reply::empty())
}

/// Waits until the change is in the catalogue. An error is not reported to the client, because the
/// agent will retry the write.
pub(super) async fn sync(services: &Services) {
    if let Err(error) = services.synced().await {
        error!(target: "agent.http", %error, "failed to sync changes");
    }
}
