//! `/v1/operator/`: reads and changes the raft configuration, abandons a stuck bootstrap, recovers a
//! cluster, and lends the store of backups to commands.

use axum::body::Body;
use axum::http::Method;
use quorate_api::backups::{Choice, Purpose, Source};
use quorate_api::node::PeerName;
use quorate_base::acl::{Initiator, Level, Resource};
use quorate_state::losses::Change;

use crate::json::agent::RaftConfigurationJson;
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
    Reply::json(&request.params, &serde_json::json!({"Success": true}))
}

/// Ends the warnings about all losses of writes that the cluster has recorded.
pub(crate) async fn acknowledge_loss(context: Context, request: ApiRequest) -> HandlerResult {
    context.node.apply(Change::Acknowledge.into()).await?;
    Reply::json(&request.params, &true)
}

/// Withdraws this server from a stuck attempt to bootstrap a cluster.
pub(crate) async fn abandon_founding(context: Context, request: ApiRequest) -> HandlerResult {
    Reply::json(&request.params, &context.node.abandon_founding().await?)
}

/// GET plans a recovery. PUT carries out the plan whose digest is in `?apply`, or with `?cancel` drops
/// the plan that was stored while the server was stopped.
pub(crate) async fn recover(context: Context, request: ApiRequest) -> HandlerResult {
    let params = &request.params;
    let source = match params.value("from") {
        None => match params.value("keep").map(str::parse) {
            Some(side) => {
                Source::Side(side.map_err(|_malformed| Refusal::bad("?keep is no cluster id"))?)
            }
            None => Source::Newest,
        },
        Some("own") => Source::Own,
        Some("file") => Source::File,
        Some("empty") => Source::Empty,
        Some(name) => {
            let name = name.parse();
            Source::Backup(name.map_err(|why| Refusal::bad(format!("?from {why}")))?)
        }
    };
    let purpose = match params.value("copy") {
        None => None,
        Some("drill") => Some(Purpose::Drill),
        Some("move") => Some(Purpose::Move),
        Some(_) => return Err(Refusal::bad("?copy must be drill or move")),
    };
    let cluster = params.value("cluster").map(str::parse).transpose();
    let choice = Choice {
        source,
        cluster: cluster.map_err(|_malformed| Refusal::bad("?cluster is no cluster id"))?,
        is_forced: params.has("force"),
        purpose,
    };
    let mut digest = None;
    if request.method == Method::PUT {
        // Who can reach the socket could also rewrite the data directory.
        if !matches!(context.reader.sender().initiator, Initiator::User(_)) {
            return Err(Refusal::forbidden(
                "a recovery is applied only through the server's socket; run the command there as \
                 root, without -http-addr",
            ));
        }
        if params.has("cancel") {
            let was_stored = context.node.recovery().cancel_stored_plan().await?;
            return Reply::json(params, &was_stored);
        }
        digest = Some(params.value("apply").unwrap_or_default().to_owned());
    }
    Reply::json(
        params,
        &context.node.recovery().recover(choice, digest).await?,
    )
}

/// GET lists the backups in this server's store, or with `?url` decrypts one. PUT adds one.
pub(crate) async fn stored_backups(context: Context, request: ApiRequest) -> HandlerResult {
    if request.method == Method::PUT {
        let url = context.node.save_backup().await?;
        return Reply::json(&request.params, &serde_json::json!({"URL": url}));
    }
    let Some(url) = request.params.non_empty("url") else {
        context.confirm(Resource::Operator, Level::Read).await?;
        return Reply::json(
            &request.params,
            &context.node.recovery().stored_backups().await?,
        );
    };
    // A backup holds all secrets.
    context.confirm(Resource::Acl, Level::Write).await?;
    let chunks = context.node.recovery().read_backup(url.to_owned()).await?;
    Ok(Reply::stream(
        "application/x-gzip",
        Body::from_stream(chunks),
    ))
}

/// Reports the leader's scheduled backups.
pub(crate) async fn backups(context: Context, request: ApiRequest) -> HandlerResult {
    Reply::json(&request.params, &context.node.backups().await?)
}
