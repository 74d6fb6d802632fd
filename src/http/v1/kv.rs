//! `/v1/kv/`: keys and their values.
//!
//! The key is the percent-decoded path after `/v1/kv/`. It may contain any printable character,
//! including repeated slashes.

use axum::http::Method;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::api::node::{Consistency, Found};
use crate::http::json::agent::LockedKvJson;
use crate::http::server::endpoint::Context;
use crate::http::server::reply::{HandlerResult, Refusal, Reply};
use crate::http::server::request::{ApiRequest, BodyLimit, Params};
use crate::state::{Answer, Applied, Command, LockedEntry, Query};
use crate::types::SessionId;

/// Handles GET, PUT and DELETE of a key.
///
/// Each HTTP method has its own boxed future. A single future for all methods would be as large as
/// the largest of the three, and a blocking GET would hold that memory while it waits.
pub(in crate::http) fn serve(
    context: Context,
    request: ApiRequest,
) -> BoxFuture<'static, HandlerResult> {
    if request.method == Method::PUT {
        put(context, request).boxed()
    } else if request.method == Method::DELETE {
        delete(context, request).boxed()
    } else {
        async move { get(&context, &request).await }.boxed()
    }
}

async fn get(context: &Context, request: &ApiRequest) -> HandlerResult {
    let query = query_of(request)?;
    let read = request.params.read(query, request.random)?;
    let consistency = read.consistency;
    let max_stale = request.params.max_stale()?;
    let found = context.read_with_max_stale(read, max_stale).await?;
    let is_root = request.rest.is_empty();
    answer(found, consistency, &request.params, is_root)
}

/// Builds the query for a GET request: key names with `?keys`, all entries under the prefix with
/// `?recurse`, otherwise one key.
fn query_of(request: &ApiRequest) -> Result<Query, Refusal> {
    let key = request.rest.clone();
    if request.params.has("keys") {
        // Consul still accepts the misspelling `seperator` from its early versions.
        let separator = request.params.value("separator");
        let separator = separator.or_else(|| request.params.value("seperator"));
        let separator = separator.filter(|text| !text.is_empty());
        return Ok(Query::KvKeys {
            prefix: key,
            separator: separator.map(str::to_owned),
        });
    }
    if request.params.recurses() {
        return Ok(Query::Tree { prefix: key });
    }
    request.require_rest("key name")?;
    Ok(Query::Key { key })
}

/// Builds the response to a KV read. If no key matches, the response is an empty 404. As in Consul,
/// `/v1/kv/?keys` is an exception and returns an empty list.
fn answer(
    mut found: Found,
    consistency: Consistency,
    params: &Params,
    is_root: bool,
) -> HandlerResult {
    let reply = match &mut found.answer {
        Answer::Locked(entries) if entries.is_empty() => Reply::nothing(),
        Answer::Keys(keys) if keys.is_empty() && !is_root => Reply::nothing(),
        Answer::Locked(entries) if params.has("raw") && !params.recurses() => {
            let value = entries.pop().map(|locked| locked.entry.value);
            Reply::raw(value.unwrap_or_default())
        }
        Answer::Locked(entries) => list(params, entries.drain(..))?,
        Answer::Keys(keys) => Reply::json(params, keys)?,
        _ => return Err(Refusal::mismatch()),
    };
    Ok(reply.with_freshness(&found, consistency))
}

fn list(params: &Params, entries: impl Iterator<Item = LockedEntry>) -> HandlerResult {
    let entries: Vec<LockedKvJson> = entries.map(LockedKvJson::from).collect();
    Reply::json(params, &entries)
}

async fn put(context: Context, request: ApiRequest) -> HandlerResult {
    let key = request.require_rest("key name")?.to_owned();
    let cas = request.params.number("cas")?;
    let flags = request.params.number("flags")?.unwrap_or(0);
    let lock = lock(&request.params)?;
    let params = request.params.clone();
    let limit = BodyLimit::kv_value(context.rules.config.max_value_bytes);
    let value = request.into_bytes(limit).await?;
    let command = match lock {
        Some((session, is_release)) => Command::KvLock {
            key,
            value,
            flags,
            session,
            is_release,
        },
        None => Command::KvSet {
            key,
            value,
            flags,
            cas,
        },
    };
    write(context, command, &params).await
}

/// A lock operation on a key: the session, and `true` to release the lock or `false` to acquire it.
type Lock = (SessionId, bool);

/// Parses `?acquire` or `?release`. These two and `?cas` are mutually exclusive.
fn lock(params: &Params) -> Result<Option<Lock>, Refusal> {
    let conditions = ["cas", "acquire", "release"];
    if conditions.iter().filter(|name| params.has(name)).count() > 1 {
        let text = format!("Conflicting flags: {}", params.sorted());
        return Err(Refusal::bad(text));
    }
    let Some(name) = ["acquire", "release"]
        .into_iter()
        .find(|name| params.has(name))
    else {
        return Ok(None);
    };
    let text = params.value(name).unwrap_or_default();
    let session = text
        .parse()
        .map_err(|_no_id| Refusal::failed(format!("invalid session {text:?}")))?;
    Ok(Some((session, name == "release")))
}

async fn delete(context: Context, request: ApiRequest) -> HandlerResult {
    let is_tree = request.params.recurses();
    if is_tree && request.params.has("cas") {
        let text = format!("Conflicting flags: {}", request.params.sorted());
        return Err(Refusal::bad(text));
    }
    let command = if is_tree {
        Command::KvDeleteTree {
            prefix: request.rest,
        }
    } else {
        Command::KvDelete {
            cas: request.params.number("cas")?,
            key: request.require_rest("key name")?.to_owned(),
        }
    };
    write(context, command, &request.params).await
}

/// Applies the command. Responds with `false` if its CAS or lock condition failed, otherwise
/// `true`.
async fn write(context: Context, command: Command, params: &Params) -> HandlerResult {
    match context.node.apply(command).await? {
        Applied::Refused(text) => Err(Refusal::failed(text)),
        applied => Reply::json(params, &(applied == Applied::Done)),
    }
}
