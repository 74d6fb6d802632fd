//! `/v1/kv/`: keys and their values.
//!
//! The key is the percent-decoded path after `/v1/kv/`. It may contain any printable character,
//! including repeated slashes. A read that finds nothing under such a key tries the cleaned key.

use axum::body::Body;
use axum::http::{HeaderValue, Method};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use quorate_api::keys::KvJson;
use quorate_api::query::{self, Typed};
use quorate_api::{Consistency, Options, ReadResult, Resolution};
use quorate_base::acl::Level;
use quorate_base::types::SessionId;
use quorate_state::{Applied, Command};

use crate::listing;
use crate::server::endpoint::{Context, MAY_HIDE};
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::{ApiRequest, BodyLimit, Params};

/// Handles GET, PUT and DELETE of a key.
///
/// Each HTTP method has its own boxed future. A single future for all methods would be as large as
/// the largest of the three, and a blocking GET would hold that memory while it waits.
pub(crate) fn serve(context: Context, request: ApiRequest) -> BoxFuture<'static, HandlerResult> {
    if request.method == Method::PUT {
        put(context, request).boxed()
    } else if request.method == Method::DELETE {
        delete(context, request).boxed()
    } else if request.params.has("keys") {
        keys(context, request).boxed()
    } else if request.params.has("stream") && !context.reader.caller().has_secret() {
        export_anonymously(context, request).boxed()
    } else if request.params.has("consistent") {
        // The holder of a lock or semaphore watches it with this read, and gives it up after a 429.
        async move { get(&context, &request).await.map_err(Refusal::retryable) }.boxed()
    } else {
        async move { get(&context, &request).await }.boxed()
    }
}

/// Returns one key, or all keys under the prefix with `?recurse`. If there is none, the response is
/// an empty 404.
async fn get(context: &Context, request: &ApiRequest) -> HandlerResult {
    let is_tree = request.params.recurses();
    if !is_tree {
        request.require_rest("key name")?;
    }
    let query = move |key| {
        if is_tree {
            query::tree(key)
        } else {
            query::key(key)
        }
    };
    let options = request.params.options(request.random)?;
    let may_stream = is_tree && options.min_index.is_none() && request.params.has("stream");
    if may_stream && let Some(reply) = Box::pin(stream(context, &request.rest, options)).await? {
        return Ok(reply);
    }
    let found = read(context, request, query, options).await?;
    let reply = match found.value()?.first() {
        None => Reply::nothing().with_filtered(found.is_filtered),
        Some(one) if request.params.has("raw") && !is_tree => Reply::raw(one.entry.value.clone()),
        Some(_) => {
            let reply = listing::reply(context, request, &found, |entries, json| {
                json.list(entries, |entry| KvJson::from(entry.clone()))
            });
            return reply.await;
        }
    };
    Ok(reply.with_freshness(&found.reading, options.consistency))
}

/// A caller without a token is never told that keys were hidden, because it could spell out their names that way.
/// It learns instead whether its rules cover the whole prefix, which reveals nothing about the keys.
async fn export_anonymously(context: Context, request: ApiRequest) -> HandlerResult {
    let rights = context.reader.authorizer(Resolution::Confirmed).await?;
    let prefixes = [Some(request.rest.as_str()), request.cleaned_rest.as_deref()];
    let mut prefixes = prefixes.into_iter().flatten();
    let is_covered = prefixes.all(|prefix| rights.allows_tree(Level::Read, prefix));
    let may_hide = HeaderValue::from_static(if is_covered { "false" } else { "true" });
    let reply = get(&context, &request).await?;
    Ok(reply.with_header(MAY_HIDE, Some(may_hide)))
}

/// Passes on the keys under a prefix as a server writes them; `None` if an ordinary read will do.
async fn stream(
    context: &Context,
    prefix: &str,
    options: Options,
) -> Result<Option<Reply>, Refusal> {
    // A server that is too far behind would have begun its download in vain.
    let consistency = match options.max_stale {
        Some(_) => Consistency::Default,
        None => options.consistency,
    };
    let streamed = context
        .node
        .stream_keys(prefix.to_owned(), consistency)
        .await?;
    Ok(streamed.map(|keys| {
        Reply::stream("application/json", Body::from_stream(keys.source))
            .with_filtered(keys.is_filtered && context.reader.caller().has_secret())
            .with_freshness(&keys.reading, consistency)
    }))
}

/// Lists the names under a prefix; with `?locked`, those of the keys whose lock is held. As in
/// Consul, only `/v1/kv/?keys` returns an empty list instead of 404.
async fn keys(context: Context, request: ApiRequest) -> HandlerResult {
    // Consul still accepts the misspelling `seperator` from its early versions.
    let separator = request.params.value("separator");
    let separator = separator.or_else(|| request.params.value("seperator"));
    let separator = separator.filter(|text| !text.is_empty()).map(str::to_owned);
    let options = request.params.options(request.random)?;
    let is_held_only = request.params.has("locked");
    let query = move |prefix| {
        if is_held_only {
            query::held_keys(prefix)
        } else {
            query::keys(prefix, separator.clone())
        }
    };
    let found = read(&context, &request, query, options).await?;
    let prefix = request.cleaned_rest.as_deref().unwrap_or(&request.rest);
    if found.value()?.is_empty() && !prefix.is_empty() {
        return Ok(Reply::nothing()
            .with_filtered(found.is_filtered)
            .with_freshness(&found.reading, options.consistency));
    }
    listing::reply(&context, &request, &found, |keys, json| json.value(keys)).await
}

/// Reads the key or prefix in the request's path.
async fn read<T: 'static>(
    context: &Context,
    request: &ApiRequest,
    query: impl Fn(String) -> Typed<Vec<T>>,
    options: Options,
) -> Result<ReadResult<Vec<T>>, Refusal> {
    let Some(cleaned) = &request.cleaned_rest else {
        return listing::read_with(context, query(request.rest.clone()), options).await;
    };
    let spellings: [&str; 2] = [&request.rest, cleaned];
    Box::pin(read_either(context, spellings, query, options)).await
}

/// Reads the key as it was sent, or else the cleaned one.
async fn read_either<T: 'static>(
    context: &Context,
    [exact, cleaned]: [&str; 2],
    query: impl Fn(String) -> Typed<Vec<T>>,
    options: Options,
) -> Result<ReadResult<Vec<T>>, Refusal> {
    let read = |key: &str, min_index| {
        let options = Options {
            min_index,
            ..options
        };
        listing::read_with(context, query(key.to_owned()), options)
    };
    // Rules name the cleaned key, so the caller may well lack access to the other.
    let first = context.reader.read(
        query(exact.to_owned()),
        Options {
            min_index: None,
            ..options
        },
    );
    let mut found = match first.await {
        Err(error) if error.is_refusal() => return read(cleaned, options.min_index).await,
        found => found?,
    };
    if options.min_index.is_some() {
        let is_missing = found.value()?.is_empty();
        tokio::select! {
            woken = read(exact, options.min_index) => drop(woken?),
            woken = read(cleaned, options.min_index), if is_missing => drop(woken?),
        }
        found = read(exact, None).await?;
    }
    if !found.value()?.is_empty() {
        return Ok(found);
    }
    let mut other = read(cleaned, None).await?;
    // The next blocking query waits for both keys, so its index must cover both.
    other.reading.index = other.reading.index.max(found.reading.index);
    Ok(other)
}

/// Writes a key. This is no `async fn`, whose future would hold the request twice.
fn put(context: Context, request: ApiRequest) -> impl Future<Output = HandlerResult> {
    let limit = BodyLimit {
        max: context.rules.config.max_value_bytes,
        setting: "kv_max_value_size",
    };
    async move {
        let key = request.require_rest("key name")?.to_owned();
        let cas = request.params.number("cas")?;
        let flags = request.params.number("flags")?.unwrap_or(0);
        let lock = lock(&request.params)?;
        let value = request.read_bytes(limit).await?;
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
        write(context, command, &request.params).await
    }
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
    let (text, is_release) = match (params.value("acquire"), params.value("release")) {
        (Some(text), _) => (text, false),
        (None, Some(text)) => (text, true),
        (None, None) => return Ok(None),
    };
    match text.parse() {
        Ok(session) => Ok(Some((session, is_release))),
        // A malformed id becomes the all-zero id, which holds no lock.
        Err(_no_id) if is_release && !text.is_empty() => Ok(Some((SessionId::default(), true))),
        Err(_no_id) => Err(Refusal::failed(format!("invalid session {text:?}"))),
    }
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
