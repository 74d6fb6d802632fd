//! Serves the agent's metrics (`/v1/agent/metrics`) and its live log (`/v1/agent/monitor`).

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use futures_util::{Stream, StreamExt, stream};
use quorate_base::telemetry::series::until_next_interval;
use quorate_base::telemetry::{Format, Monitor};

use crate::metrics::Metrics;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// Returns the metrics as JSON by default. Uses Prometheus' text format if the client asks for it,
/// with `?format=prometheus` or the `Accept` header.
pub(crate) async fn metrics(context: Context, request: ApiRequest) -> HandlerResult {
    let metrics = Metrics::of(&*context.node);
    let accept = request.accept.as_deref();
    let is_scraper = accept.is_some_and(|types| {
        types.contains("application/openmetrics-text") || types.contains("version=0.0.4")
    });
    if is_scraper || request.params.value("format") == Some("prometheus") {
        return Ok(Reply::prometheus(metrics.prometheus()));
    }
    Reply::json(&request.params, &metrics.json(context.node.now_ms()))
}

/// Streams the metrics as JSON lines: one immediately, then one per aggregation interval.
pub(crate) async fn metrics_stream(context: Context, _request: ApiRequest) -> HandlerResult {
    let start = (std::sync::Arc::clone(&context.node), Duration::ZERO);
    let lines = stream::unfold(start, |(node, pause)| async move {
        tokio::time::sleep(pause).await;
        let line = format!("{}\n", Metrics::of(&*node).json(node.now_ms()));
        Some((line, (node, until_next_interval())))
    });
    Ok(Reply::stream("application/json", endless(context, lines)))
}

/// Streams new log lines at `?loglevel`, formatted as JSON if `?logjson` is set.
pub(crate) async fn monitor(context: Context, request: ApiRequest) -> HandlerResult {
    let level = request.params.non_empty("loglevel").unwrap_or("info");
    let unknown = |_error| Refusal::bad(format!("Unknown log level: {level}"));
    let format = if request.params.has("logjson") {
        Format::Json
    } else {
        Format::Text
    };
    let monitor = Monitor::open(level.parse().map_err(unknown)?, format)
        .map_err(|error| Refusal::failed(format!("cannot follow the log: {error}")))?;
    let lines = stream::unfold(monitor, |mut monitor| async move {
        Some((monitor.next().await?, monitor))
    });
    Ok(Reply::stream("text/plain", endless(context, lines)))
}

/// Streams `lines` as a response body. The stream ends when the agent shuts down, so that a
/// connected client cannot delay the shutdown.
fn endless(context: Context, lines: impl Stream<Item = String> + Send + 'static) -> Body {
    let stopped = async move { context.unless_stopping(std::future::pending::<()>()).await };
    Body::from_stream(lines.take_until(stopped).map(Ok::<_, Infallible>))
}
