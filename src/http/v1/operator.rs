//! `/v1/operator/`: reads and changes the raft configuration, and abandons a stuck bootstrap.

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::http::endpoint::Behind;
use crate::http::node::PeerName;
use crate::http::operator_shape::{AbandonedJson, SuccessJson};
use crate::http::reply::{Refusal, Reply};
use crate::http::request::Ask;
use crate::http::shape::RaftConfigurationJson;

/// The raft configuration, from the leader or, with `?stale`, from any server.
pub(in crate::http) fn raft_configuration(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let stale = ask.params.has("stale");
        let configuration = behind.node.raft_configuration(stale).await?;
        let shape = RaftConfigurationJson::new(configuration, &behind.node.members());
        Reply::json(&ask.params, &shape)
    }
    .boxed()
}

/// Removes the server in `?id` or `?address` from the raft configuration.
pub(in crate::http) fn remove_peer(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let text = |name: &str| ask.params.filled(name).map(str::to_owned);
        let peer = match (text("id"), text("address")) {
            (Some(id), None) => PeerName::Id(id),
            (None, Some(address)) => PeerName::Address(address),
            (None, None) => {
                return Err(Refusal::bad(
                    "Must specify either ?id with the server's ID or ?address with IP:port of peer \
                     to remove",
                ));
            }
            (Some(_), Some(_)) => {
                return Err(Refusal::bad("Must specify only one of ?id or ?address"));
            }
        };
        behind.node.remove_peer(peer).await?;
        Ok(Reply::empty())
    }
    .boxed()
}

/// Hands leadership to the server in `?id`, or to the one with the longest log.
pub(in crate::http) fn transfer_leader(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let to = ask.params.filled("id").map(str::to_owned);
        behind.node.transfer_leader(to).await?;
        Reply::json(&ask.params, &SuccessJson { success: true })
    }
    .boxed()
}

/// Abandons a bootstrap that this server has promised to take part in and that cannot finish.
pub(in crate::http) fn abandon_founding(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let abandoned = behind.node.abandon_founding().await?;
        Reply::json(&ask.params, &AbandonedJson::from(abandoned))
    }
    .boxed()
}
