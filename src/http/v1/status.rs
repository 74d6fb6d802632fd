//! Serves `/v1/status/`, which reports the raft leader and peers. Any server can answer
//! immediately, because these requests need no quorum.
//!
//! Also serves three probes that Consul lacks: `live`, `ready` and `formed`. They return 200 or
//! 503, with the reason code and a one-line explanation in the body.

use quorate_autojoin::why::Report;

use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Reply};
use crate::server::request::ApiRequest;

/// The leader's address as a JSON string, which is empty if there is no leader.
pub(crate) async fn leader(context: Context, request: ApiRequest) -> HandlerResult {
    let leader = context.node.leader().await?;
    let leader = leader.map_or_else(String::new, |addr| addr.to_string());
    Reply::json(&request.params, &leader)
}

/// Responds with the addresses of the raft peers, or with null if no cluster exists yet.
pub(crate) async fn peers(context: Context, request: ApiRequest) -> HandlerResult {
    let peers = context.node.peers().await?;
    Reply::json(&request.params, &(!peers.is_empty()).then_some(peers))
}

/// Liveness probe: whether the agent's main loop is running. It ignores the state of the cluster,
/// so that a service manager doesn't restart an agent that is merely waiting for its peers.
pub(crate) async fn live(context: Context, _request: ApiRequest) -> HandlerResult {
    Ok(probe(&context, |report| report.is_live).await)
}

/// Whether the agent serves requests. With `?services`, its services must also be in the catalog,
/// and none of its checks may be critical.
pub(crate) async fn ready(context: Context, request: ApiRequest) -> HandlerResult {
    if request.params.has("services")
        && let Some(cause) = context.services().first_unavailable()
    {
        // The agent's log, which the same permission shows, names services and checks too.
        let text = if context.shows_details().await {
            format!("services-unavailable: {cause}\n")
        } else {
            "services-unavailable\n".to_owned()
        };
        return Ok(Reply::probe(false, text));
    }
    Ok(probe(&context, Report::is_ready).await)
}

/// Responds with 200 if the agent belongs to a cluster, and with 503 otherwise. The cluster does
/// not need to have a leader.
pub(crate) async fn formed(context: Context, _request: ApiRequest) -> HandlerResult {
    Ok(probe(&context, |report| report.is_formed).await)
}

/// Probes send no token. So they always get the status and the code, but the line only if allowed.
async fn probe(context: &Context, passes: fn(&Report) -> bool) -> Reply {
    let shows_details = context.shows_details().await;
    let report = context.node.health().why();
    let text = if shows_details {
        report.line()
    } else {
        report.readiness.reason.code().to_owned()
    };
    Reply::probe(passes(&report), format!("{text}\n"))
}
