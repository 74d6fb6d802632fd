//! `/v1/status/`: the leader and the peers, answered by any server at once, without a quorum.
//!
//! Also serves three probes that Consul lacks: `live`, `ready` and `formed`. They return 200 or
//! 503, with the reason code and a one-line explanation in the body.

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::http::endpoint::Behind;
use crate::http::reply::{Refusal, Reply};
use crate::http::request::Ask;
use crate::why::Report;

/// The leader's address as a JSON string, which is empty if there is no leader.
pub(in crate::http) fn leader(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let leader = behind.node.leader().await?;
        let leader = leader.map_or_else(String::new, |addr| addr.to_string());
        Reply::json(&ask.params, &leader)
    }
    .boxed()
}

/// The peers' addresses; null before there is a cluster.
pub(in crate::http) fn peers(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let peers = behind.node.peers().await?;
        Reply::json(&ask.params, &(!peers.is_empty()).then_some(peers))
    }
    .boxed()
}

/// Liveness probe: whether the agent's main loop is running. It ignores the state of the cluster,
/// so that a service manager doesn't restart an agent that is merely waiting for its peers.
pub(in crate::http) fn live(
    behind: Behind,
    _ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    probe(behind, |report| report.is_live)
}

/// Whether the agent serves requests.
pub(in crate::http) fn ready(
    behind: Behind,
    _ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    probe(behind, Report::is_ready)
}

/// Whether the agent is in a cluster, with or without a leader.
pub(in crate::http) fn formed(
    behind: Behind,
    _ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    probe(behind, |report| report.is_formed)
}

fn probe(behind: Behind, is_so: fn(&Report) -> bool) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let report = behind.node.why();
        Ok(Reply::probe(is_so(&report), format!("{}\n", report.line())))
    }
    .boxed()
}
