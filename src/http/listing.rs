//! What the endpoints that read the state share: their parameters, and the response with its headers.

use quorate_api::filter::{self, matching};
use quorate_api::query::Typed;
use quorate_api::{Consistency, Criteria, Options, ROW_BYTES, ReadResult, rehearse};
use quorate_base::acl::{Authorizer, Level, Resource};

use crate::json::{Encoded, Style};
use crate::server::compression;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// Reads `?filter`, `?node-meta` and `?near`.
pub(super) fn criteria(context: &Context, request: &ApiRequest) -> Criteria {
    let near = request.params.non_empty("near");
    let near = near.filter(|_| context.node.coordinate().is_some());
    // This agent has no coordinate in another datacenter, but a node there may have its name.
    let near = near.filter(|near| *near != "_agent" || !context.is_remote());
    let own = context.own.name.as_str();
    Criteria {
        filter: request
            .params
            .value("filter")
            .unwrap_or_default()
            .to_owned(),
        node_meta: request.params.node_meta(),
        near: near.map(|near| if near == "_agent" { own } else { near }.to_owned()),
        ..Criteria::default()
    }
}

/// Runs a query. A blocking query fails as soon as the agent starts to shut down, so that it does
/// not delay the shutdown.
pub(super) fn read_with<T>(
    context: &Context,
    query: Typed<T>,
    options: Options,
) -> impl Future<Output = Result<ReadResult<T>, Refusal>> {
    // This is no `async fn`, whose future would keep room for the query while it waits.
    let (is_blocking, reading) = (
        options.min_index.is_some(),
        context.reader.read(query, options),
    );
    async move {
        if is_blocking {
            Ok(context.unless_stopping(reading).await??)
        } else {
            Ok(reading.await?)
        }
    }
}

/// Runs a query with the request's consistency, blocking and cache parameters.
pub(super) async fn read<T>(
    context: &Context,
    request: &ApiRequest,
    query: Typed<T>,
) -> Result<ReadResult<T>, Refusal> {
    let mut options = request.params.options(request.random)?;
    if request.params.has("cached") {
        if options.consistency == Consistency::Consistent {
            return Err(Refusal::bad(
                "Cannot specify ?cached with ?consistent, conflicting semantics.",
            ));
        }
        options.is_cached = context.rules.config.use_cache;
    }
    read_with(context, query, options).await
}

/// Runs a query like [`read`], and responds with its result like [`reply`].
pub(super) async fn serve<T: 'static>(
    context: &Context,
    request: &ApiRequest,
    query: Typed<T>,
    encode: impl FnOnce(&T, Style) -> Encoded + Send + 'static,
) -> HandlerResult {
    let found = read(context, request, query).await?;
    let reply = reply(context, request, &found, encode).await?;
    Ok(if request.params.has("cached") {
        reply.with_cache(found.cache_age)
    } else {
        reply
    })
}

/// Responds with a result, and the headers for its index and staleness.
///
/// Requests that share the result also share the body. So `encode` must not depend on the request.
pub(super) async fn reply<T: 'static>(
    context: &Context,
    request: &ApiRequest,
    found: &ReadResult<T>,
    encode: impl FnOnce(&T, Style) -> Encoded + Send + 'static,
) -> HandlerResult {
    let (workers, is_pretty) = (&context.reader.workers(), request.params.has("pretty"));
    let style = Style::of(is_pretty).for_size(found.reading.data.size(), workers.memory());
    let encode = move |value: &T| encode(value, style);
    let (mut body, mut is_gzip) = (found.encode(workers, is_pretty, encode).await?, false);
    if request.accepts_gzip && body.len() >= compression::BYTES_MIN {
        let plain = body.clone();
        let compress = move |_: &T| compression::encode(&plain);
        // Without room for a second copy, the response is sent as it is.
        if let Ok(compressed) =
            Box::pin(found.encode(&workers.optional(), is_pretty, compress)).await
        {
            (body, is_gzip) = (compressed, true);
        }
    }
    let reply = Reply::encoded_json(body, is_gzip).with_filtered(found.is_filtered);
    Ok(reply.with_freshness(&found.reading, request.params.consistency()?))
}

/// Drops from a list that this agent keeps itself what the caller may not read. `subject` returns
/// what a rule for an item must name. Returns whether to tell the caller that something is hidden.
pub(super) async fn hide<T>(
    context: &Context,
    items: &mut Vec<T>,
    subject: impl for<'a> Fn(&'a T) -> (Resource, &'a str),
) -> Result<bool, Refusal> {
    let (authorizer, len) = (context.authorizer().await?, items.len());
    let check = |authorizer: &Authorizer, item: &T| {
        let (resource, name) = subject(item);
        authorizer.require(resource, Level::Read, name)
    };
    items.retain(|item| check(&authorizer, item).is_ok());
    rehearse(&authorizer, |authorizer| {
        items.iter().try_for_each(|item| check(authorizer, item))
    });
    Ok(items.len() < len && context.reader.caller().has_secret())
}

/// Applies `?filter` to a list that this agent keeps itself.
pub(super) async fn apply_filter<T: Send + 'static>(
    context: &Context,
    request: &ApiRequest,
    mut items: Vec<T>,
    fields: fn(matching::Condition) -> matching::Compiled<T>,
) -> Result<Vec<T>, Refusal> {
    let Some(text) = request.params.non_empty("filter").map(str::to_owned) else {
        return Ok(items);
    };
    let bytes = filter::cost(&text, items.len()).saturating_mul(ROW_BYTES);
    let work = move || {
        filter::retain(&mut items, &text, fields)?;
        Ok(items)
    };
    Ok(context.reader.workers().run(bytes, work).await?)
}
