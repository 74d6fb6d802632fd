//! `/v1/secure-join/*`: groups, join tokens and enrolled nodes. Also the node CAs.

use std::time::Duration;

use axum::http::Method;
use futures_util::future::BoxFuture;
use quorate_api::enrolment::Operation;
use quorate_base::acl::NodeRights;
use quorate_base::types::{Loose, LooseError};
use serde_json::Value;

use crate::server::endpoint::Context;
use crate::server::endpoints::Handler;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// How long a join token is valid by default: enough to boot a machine.
const TOKEN_TTL: Duration = Duration::from_mins(15);
/// How often a blocking query for the CAs looks for a rotation.
const ROOTS_INTERVAL: Duration = Duration::from_secs(30);

async fn run(context: &Context, request: &ApiRequest, operation: Operation) -> HandlerResult {
    Reply::json(&request.params, &context.node.enrolment(operation).await?)
}

/// An operation that needs nothing from the request is its own handler.
impl Handler for Operation {
    fn call(&self, context: Context, request: ApiRequest) -> BoxFuture<'static, HandlerResult> {
        let operation = self.clone();
        Box::pin(async move { run(&context, &request, operation).await })
    }
}

/// Lists the node CAs. Clients of Consul's service mesh do not start until there is one.
pub(crate) async fn roots(context: Context, request: ApiRequest) -> HandlerResult {
    let known = request.params.number("index")?;
    let deadline = tokio::time::Instant::now() + request.params.wait(request.random)?;
    loop {
        let shown = context.node.enrolment(Operation::Roots).await?;
        let index = shown
            .pointer("/Roots/0/ModifyIndex")
            .and_then(Value::as_u64);
        let (index, now) = (index.unwrap_or(1), tokio::time::Instant::now());
        if known != Some(index) || now >= deadline {
            return Ok(Reply::json(&request.params, &shown)?.with_index(index));
        }
        let pause = tokio::time::sleep_until(deadline.min(now + ROOTS_INTERVAL));
        context.unless_stopping(pause).await?;
    }
}

/// Changes a group, or deletes it. Only the leader can check a change.
pub(crate) async fn group(context: Context, request: ApiRequest) -> HandlerResult {
    let name = request.require_rest("group name")?.to_owned();
    if request.method == Method::DELETE {
        return run(&context, &request, Operation::DeleteGroup(name)).await;
    }
    let edit = request.read_json().await?.to_string();
    let operation = Operation::Admit(name, edit.as_str().into());
    run(&context, &request, operation).await
}

pub(crate) async fn revoke(context: Context, request: ApiRequest) -> HandlerResult {
    let name = request.require_rest("node name")?.to_owned();
    let free_name = request.params.flag("free-name")?;
    let free_machine = request.params.flag("free-machine")?;
    let operation = match (free_name, free_machine, request.params.flag("force")?) {
        (false, false, false) => Operation::Revoke(name),
        (true, false, false) => Operation::FreeName(name),
        (false, true, false) => Operation::FreeMachine(name),
        (false, false, true) => Operation::RevokeName(name),
        _ => {
            return Err(Refusal::bad(
                "give only one of free-name, free-machine and force",
            ));
        }
    };
    run(&context, &request, operation).await
}

pub(crate) async fn forget(context: Context, request: ApiRequest) -> HandlerResult {
    let name = request.require_rest("node name")?.to_owned();
    run(&context, &request, Operation::Forget(name)).await
}

pub(crate) async fn delete_token(context: Context, request: ApiRequest) -> HandlerResult {
    let id = request.require_rest("token ID")?.to_owned();
    run(&context, &request, Operation::DeleteToken(id)).await
}

/// Lists the join tokens, or creates one.
pub(crate) async fn tokens(context: Context, request: ApiRequest) -> HandlerResult {
    if request.method == Method::GET {
        return run(&context, &request, Operation::Tokens).await;
    }
    let mut body = request.read_object().await?;
    let has_both = body.has("Node") && body.has("NodePrefix");
    let rights = NodeRights::take_from(&mut body).map_err(Refusal::bad)?;
    let operation = new_token(&mut body, rights).map_err(|error| Refusal::decode(&error))?;
    // A misspelt limit would make a token that admits more than was meant.
    if has_both || body.left().next().is_some() {
        return Err(Refusal::bad(
            "the fields are TTL, Uses, Services, Policies, DNS, and either Node or NodePrefix",
        ));
    }
    run(&context, &request, operation).await
}

fn new_token(body: &mut Loose, rights: NodeRights) -> Result<Operation, LooseError> {
    let (name, prefix) = (body.text("Node")?, body.text("NodePrefix")?);
    let ttl = body.duration("TTL")?.unwrap_or(TOKEN_TTL);
    let (uses, is_prefix) = (body.number("Uses")?.unwrap_or(1), name.is_empty());
    let name = if is_prefix { prefix } else { name };
    Ok(Operation::CreateGrantingToken {
        ttl,
        uses,
        name,
        is_prefix,
        rights,
    })
}
