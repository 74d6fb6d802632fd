//! `/v1/status/`: the leader and the peers, answered by any server at once, without a quorum.
//!
//! Also serves three probes that Consul lacks: `live`, `ready` and `formed`. They return 200 or
//! 503, with the reason code and a one-line explanation in the body.

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::http::endpoint::Context;
use crate::http::reply::{Refusal, Reply};
use crate::http::request::ApiRequest;
use crate::why::Report;

/// The leader's address as a JSON string, which is empty if there is no leader.
pub(in crate::http) fn leader(
    context: Context,
    request: ApiRequest,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let leader = context.node.leader().await?;
        let leader = leader.map_or_else(String::new, |addr| addr.to_string());
        Reply::json(&request.params, &leader)
    }
    .boxed()
}

/// The peers' addresses; null before there is a cluster.
pub(in crate::http) fn peers(
    context: Context,
    request: ApiRequest,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let peers = context.node.peers().await?;
        Reply::json(&request.params, &(!peers.is_empty()).then_some(peers))
    }
    .boxed()
}

/// Liveness probe: whether the agent's main loop is running. It ignores the state of the cluster,
/// so that a service manager doesn't restart an agent that is merely waiting for its peers.
pub(in crate::http) fn live(
    context: Context,
    _request: ApiRequest,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    probe(context, |report| report.is_live)
}

/// Whether the agent serves requests.
pub(in crate::http) fn ready(
    context: Context,
    _request: ApiRequest,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    probe(context, Report::is_ready)
}

/// Whether the agent is in a cluster, with or without a leader.
pub(in crate::http) fn formed(
    context: Context,
    _request: ApiRequest,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    probe(context, |report| report.is_formed)
}

fn probe(
    context: Context,
    is_so: fn(&Report) -> bool,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let report = context.node.why();
        Ok(Reply::probe(is_so(&report), format!("{}\n", report.line())))
    }
    .boxed()
}
