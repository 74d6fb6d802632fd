//! `/v1/agent/why` and `/v1/operator/why`: why this agent is or is not ready, and what each server
//! reports. Consul does not have these endpoints.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::time::{Instant, timeout};

use crate::http::endpoint::Behind;
use crate::http::reply::{Refusal, Reply};
use crate::http::request::Ask;
use crate::http::why_shape::{DetailedWhyJson, ServerWhyJson};

/// How often a blocking request polls the report. Polling is needed because a hung main loop sends
/// no change notification. The interval equals the time after which the loop is considered hung.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Reports whether the agent is ready and, if not, why. Given the `?hash` of an earlier response,
/// blocks for up to `?wait` until the report changes.
pub(in crate::http) fn own(behind: Behind, ask: Ask) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let until = Instant::now() + ask.params.wait(ask.draw)?;
        loop {
            let changed = behind.node.why_changed();
            let shape = DetailedWhyJson::new(behind.node.why(), behind.node.why_details());
            let hash = shape.content_hash();
            let left = until.saturating_duration_since(Instant::now());
            if ask.params.filled("hash") != Some(&hash) || left.is_zero() {
                return Ok(Reply::json(&ask.params, &shape)?.with_content_hash(&hash));
            }
            let _changed_or_not = behind
                .unless_stopping(timeout(left.min(POLL_INTERVAL), changed))
                .await?;
        }
    }
    .boxed()
}

/// What each server reports about itself.
pub(in crate::http) fn servers(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let words = behind.node.servers_why().await.into_iter();
        let words: Vec<ServerWhyJson> = words.map(ServerWhyJson::from).collect();
        Reply::json(&ask.params, &words)
    }
    .boxed()
}
