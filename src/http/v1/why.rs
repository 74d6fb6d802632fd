//! Serves endpoints that Consul does not have. `/v1/agent/why` explains why this agent is or is
//! not ready. `/v1/operator/why` collects such an explanation from every server, and
//! `/v1/operator/fleet` sums up the warnings of all agents.

use quorate_api::warnings::LIVE_WITHIN;
use quorate_base::acl::{Level, Resource};
use quorate_base::types::{ListedWarning, WarningCode};
use tokio::time::{Instant, timeout};

use crate::json::why::{ServerWhyJson, WhyJson};
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Reply};
use crate::server::request::ApiRequest;

/// Reports whether the agent is ready and, if not, why. Given the `?hash` of an earlier response,
/// blocks for up to `?wait` until the report changes.
pub(crate) async fn own(context: Context, request: ApiRequest) -> HandlerResult {
    let until = Instant::now() + request.params.wait(request.random)?;
    loop {
        let shows_details = context.shows_details().await;
        let changed = context.node.health().why_changed();
        let mut report = context.node.health().why();
        // This warning names tokens, nodes and keys, which the caller may not all read.
        if let Some(warning) = report.warnings.get_mut(&WarningCode::StateFilledBy)
            && shows_details
            && !context.shows_callers().await
        {
            ListedWarning::CALLERS_HIDDEN.clone_into(&mut warning.line);
        }
        let mut shape = WhyJson::new(report);
        if !shows_details {
            shape.redact();
        }
        let hash = shape.content_hash();
        let left = until.saturating_duration_since(Instant::now());
        if request.params.non_empty("hash") != Some(&hash) || left.is_zero() {
            return Ok(Reply::json(&request.params, &shape)?.with_content_hash(&hash));
        }
        // A readiness loop that hangs wakes nobody, so the request also polls.
        let _changed_or_not = context
            .unless_stopping(timeout(left.min(LIVE_WITHIN), changed))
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
    Reply::json(&request.params, &context.node.leader_warnings().await?)
}

/// The warnings of all agents by cause, or those of `?node`.
pub(crate) async fn of_fleet(context: Context, request: ApiRequest) -> HandlerResult {
    let node = request.params.non_empty("node").map(str::to_owned);
    Reply::json(&request.params, &context.node.fleet(node).await?)
}
