//! `/v1/agent/`: this agent and its members, joining and leaving.

use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::task::JoinError;

use crate::http::endpoint::Context;
use crate::http::listing;
use crate::http::node::{NodeError, OWN_ADDRESS};
use crate::http::reply::{Refusal, Reply};
use crate::http::request::ApiRequest;
use crate::http::shape::{MemberJson, SelfJson, VersionJson};
use crate::types::{Member, MemberStatus};

/// Describes this agent.
pub(in crate::http) fn own(
    context: Context,
    request: ApiRequest,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let own = context.node.own();
        let members = context.node.members();
        let known = members
            .into_iter()
            .find(|member| member.says.node_id == own.says.node_id);
        let member = known.unwrap_or_else(|| Member {
            says: Arc::new(own.says.clone()),
            status: MemberStatus::Alive,
        });
        let mut shown = SelfJson::new(own, &member);
        shown.coord = super::coordinate::own(&context);
        Reply::json(&request.params, &shown)
    }
    .boxed()
}

/// The version of the program.
pub(in crate::http) fn version(
    context: Context,
    request: ApiRequest,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let version = VersionJson {
            sha: String::new(),
            build_date: String::new(),
            human_version: context.node.own().says.build,
            fips: String::new(),
        };
        Reply::json(&request.params, &version)
    }
    .boxed()
}

/// All members that gossip knows.
pub(in crate::http) fn members(
    context: Context,
    request: ApiRequest,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let members = context.node.members();
        let members = members.iter().map(MemberJson::from).collect();
        let members = listing::apply_filter(&context, &request, members).await?;
        Reply::json(&request.params, &members)
    }
    .boxed()
}

/// Reloads the settings.
pub(in crate::http) fn reload(
    context: Context,
    _request: ApiRequest,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        context.node.reload().await?;
        Ok(Reply::empty())
    }
    .boxed()
}

/// Joins another agent, whose address is given in the URL path.
pub(in crate::http) fn join(
    context: Context,
    request: ApiRequest,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        match context.node.join(&request.rest).await {
            // Consul's clients expect a join to this agent's own address to succeed. `quorate join`
            // passes `?others` to get an error instead.
            Err(NodeError::Failed(text))
                if text.ends_with(OWN_ADDRESS) && !request.params.has("others") =>
            {
                Ok(Reply::empty())
            }
            joined => joined.map(|_reached| Reply::empty()).map_err(Refusal::from),
        }
    }
    .boxed()
}

/// Leaves the cluster. With `?force`, leaves even if the remaining servers would have no quorum.
/// The response body is empty, as in Consul, unless `?stages` requests one line per step. The leave
/// runs in its own task, so that it completes even if the client disconnects.
pub(in crate::http) fn leave(
    context: Context,
    request: ApiRequest,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let force = request.params.has("force");
        let leaving = tokio::spawn(async move { context.node.leave(force).await });
        let stages = finish(leaving.await)?;
        Ok(if request.params.has("stages") {
            Reply::lines(&stages)
        } else {
            Reply::empty()
        })
    }
    .boxed()
}

/// Marks the failed member named in the URL path as left, or forgets it with `?prune`.
pub(in crate::http) fn force_leave(
    context: Context,
    request: ApiRequest,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let prune = request.params.has("prune");
        context.node.force_leave(&request.rest, prune).await?;
        Ok(Reply::empty())
    }
    .boxed()
}

fn finish(
    ended: Result<Result<Vec<String>, NodeError>, JoinError>,
) -> Result<Vec<String>, Refusal> {
    let ended = ended.map_err(|error| Refusal::failed(format!("leaving broke off: {error}")))?;
    Ok(ended?)
}
