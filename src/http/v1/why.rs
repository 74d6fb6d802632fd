//! Serves endpoints that Consul does not have. `/v1/agent/why` explains why this agent is or is
//! not ready. `/v1/operator/why` collects such an explanation from every server, and
//! `/v1/operator/fleet` sums up the warnings of all agents.

use std::time::Duration;

use quorate_base::acl::{Level, Resource};
use tokio::time::{Instant, timeout};

use crate::json::why::{DetailedWhyJson, ServerWhyJson};
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Reply};
use crate::server::request::ApiRequest;

/// The interval at which a blocking request rereads the agent's readiness report.
///
/// The agent's main loop normally wakes the request when the report changes. A hung loop cannot do
/// that, so the request also polls. The interval equals the time after which the loop counts as
/// hung.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Reports whether the agent is ready and, if not, why. Given the `?hash` of an earlier response,
/// blocks for up to `?wait` until the report changes.
pub(crate) async fn own(context: Context, request: ApiRequest) -> HandlerResult {
    let until = Instant::now() + request.params.wait(request.random)?;
    loop {
        let shows_details = context.shows_details().await;
        let changed = context.node.why_changed();
        let mut shape = DetailedWhyJson::new(context.node.why(), context.node.why_details());
        if !shows_details {
            shape.redact();
        } else if !context.shows_callers().await {
            shape.hide_callers();
        }
        let hash = shape.content_hash();
        let left = until.saturating_duration_since(Instant::now());
        if request.params.non_empty("hash") != Some(&hash) || left.is_zero() {
            return Ok(Reply::json(&request.params, &shape)?.with_content_hash(&hash));
        }
        let _changed_or_not = context
            .unless_stopping(timeout(left.min(POLL_INTERVAL), changed))
            .await?;
    }
}

/// What each server reports about itself.
pub(crate) async fn servers(context: Context, request: ApiRequest) -> HandlerResult {
    context.confirm(Resource::Operator, Level::Read).await?;
    let reports = context.node.servers_why().await.into_iter();
    let reports: Vec<ServerWhyJson> = reports.map(ServerWhyJson::from).collect();
    Reply::json(&request.params, &reports)
}

/// The leader's warnings.
pub(crate) async fn of_leader(context: Context, request: ApiRequest) -> HandlerResult {
    Reply::json(&request.params, &context.reader.leader_warnings().await?)
}

/// The warnings of all agents by cause, or those of `?node`.
pub(crate) async fn of_fleet(context: Context, request: ApiRequest) -> HandlerResult {
    let node = request.params.non_empty("node").map(str::to_owned);
    Reply::json(&request.params, &context.reader.fleet(node).await?)
}
