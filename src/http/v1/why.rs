//! `/v1/agent/why` and `/v1/operator/why`: why this agent does not serve, and what each server
//! reports. Consul does not have these endpoints.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::time::{Instant, timeout};

use crate::http::ask::Ask;
use crate::http::endpoint::Behind;
use crate::http::reply::{Refusal, Reply};
use crate::http::why_shape::{DetailedWhyJson, ServerWhyJson};

/// How often a blocking request checks the answer when no event reports a change: no event reports
/// that the main loop hangs. Chosen: after this time, the loop counts as hanging.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// Why the agent does not serve, or that it does. With the `?hash` of the previous answer, waits
/// until the answer changes, for at most `?wait`.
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
                .unless_stopping(timeout(left.min(LOOK_EVERY), changed))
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
