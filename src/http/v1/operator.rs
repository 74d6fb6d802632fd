//! `/v1/operator/`: reads and changes the raft configuration, and abandons a stuck bootstrap.

use axum::body::Body;
use axum::http::Method;
use quorate_api::backups::{Replaced, Replacement};
use quorate_api::node::PeerName;
use quorate_base::acl::{Level, Resource};

use crate::json::agent::RaftConfigurationJson;
use crate::json::operator::{AbandonedJson, SuccessJson};
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// Returns the leader's raft configuration. With `?stale`, any server may answer.
pub(crate) async fn raft_configuration(context: Context, request: ApiRequest) -> HandlerResult {
    let stale = request.params.has("stale");
    let configuration = context.node.raft_configuration(stale).await?;
    let members = if context.is_remote() {
        let listed = context.node.wan().datacenters().await?.into_iter();
        listed.flat_map(|it| it.servers).collect()
    } else {
        context.node.members()
    };
    let shape = RaftConfigurationJson::new(configuration, &members);
    Reply::json(&request.params, &shape)
}

/// Removes the server in `?id` or `?address` from the raft configuration.
pub(crate) async fn remove_peer(context: Context, request: ApiRequest) -> HandlerResult {
    let text = |name: &str| request.params.non_empty(name).map(str::to_owned);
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
    context.node.remove_peer(peer).await?;
    Ok(Reply::empty())
}

/// Hands leadership to the server in `?id`, or to the one with the longest log.
pub(crate) async fn transfer_leader(context: Context, request: ApiRequest) -> HandlerResult {
    let to = request.params.non_empty("id").map(str::to_owned);
    context.node.transfer_leader(to).await?;
    Reply::json(&request.params, &SuccessJson { success: true })
}

/// Withdraws this server from a stuck attempt to bootstrap a cluster.
pub(crate) async fn abandon_founding(context: Context, request: ApiRequest) -> HandlerResult {
    let abandoned = context.node.abandon_founding().await?;
    Reply::json(&request.params, &AbandonedJson::from(abandoned))
}

/// Names this server's cluster as the successor of the cluster in `?id`. With `?hold-clients`, the
/// clients of that cluster do not follow yet.
pub(crate) async fn replace_cluster(context: Context, request: ApiRequest) -> HandlerResult {
    let old = request
        .params
        .non_empty("id")
        .and_then(|id| id.parse().ok());
    let old = old.ok_or_else(|| {
        Refusal::bad(
            "Must specify ?id with the lost cluster's ID, a UUID that `quorate info -why` shows",
        )
    })?;
    let clients_follow = !request.params.has("hold-clients");
    let backup = request.params.value("backup").map(str::parse).transpose();
    let backup = backup.map_err(|why| Refusal::bad(format!("?backup {why}")))?;
    let is_forced = request.params.has("force");
    let replacement = Replacement {
        old,
        backup,
        clients_follow,
        is_forced,
    };
    if let Some(replaced) = context.node.replace_from_backup(replacement).await? {
        let body = match replaced {
            Replaced::Restores(url) => serde_json::json!({"Success": true, "Backup": url}),
            Replaced::Continues(text) => serde_json::json!({"Success": true, "Message": text}),
        };
        return Reply::json(&request.params, &body);
    }
    context.node.replace_cluster(old, clients_follow).await?;
    Reply::json(&request.params, &SuccessJson { success: true })
}

/// GET lists the backups in this server's store, or with `?url` decrypts one. PUT adds one.
pub(crate) async fn stored_backups(context: Context, request: ApiRequest) -> HandlerResult {
    if request.method == Method::PUT {
        let url = context.node.save_backup().await?;
        return Reply::json(&request.params, &serde_json::json!({"URL": url}));
    }
    let Some(url) = request.params.non_empty("url") else {
        context.confirm(Resource::Operator, Level::Read).await?;
        return Reply::json(&request.params, &context.node.stored_backups().await?);
    };
    // A backup holds all secrets.
    context.confirm(Resource::Acl, Level::Write).await?;
    let chunks = context.node.read_backup(url.to_owned()).await?;
    Ok(Reply::stream(
        "application/x-gzip",
        Body::from_stream(chunks),
    ))
}

/// Reports the leader's scheduled backups.
pub(crate) async fn backups(context: Context, request: ApiRequest) -> HandlerResult {
    Reply::json(&request.params, &context.node.backups().await?)
}
