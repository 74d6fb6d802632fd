//! Helpers for endpoints that return lists: `?cached`, `?filter`, `?near` and the index headers.

use std::time::Duration;

use serde::Serialize;

use super::filter::{Filter, FilterError};
use super::server::endpoint::Context;
use super::server::reply::{HandlerResult, Refusal, Reply};
use super::server::request::ApiRequest;
use crate::api::node::{Consistency, Found, Read};
use crate::state::{Answer, Query};
use crate::types::Coordinate;

/// Metadata of a read (index, staleness, cache status), reported in the response headers.
#[derive(Debug)]
pub(super) struct Freshness {
    found: Found,
    consistency: Consistency,
    /// Whether the read was a cache hit, and the entry's age; `None` without `?cached`.
    cached: Option<(bool, Duration)>,
}

impl Freshness {
    /// Builds a JSON reply whose headers report the read's raft index, staleness and cache status.
    pub(super) fn reply<T: Serialize>(self, request: &ApiRequest, body: &T) -> HandlerResult {
        let reply = Reply::json(&request.params, body)?;
        let reply = reply.with_freshness(&self.found, self.consistency);
        Ok(match self.cached {
            Some((is_hit, age)) => reply.with_cache(is_hit, age),
            None => reply,
        })
    }
}

/// Runs a query with the request's consistency, blocking and cache parameters.
pub(super) async fn read(
    context: &Context,
    request: &ApiRequest,
    query: Query,
) -> Result<(Answer, Freshness), Refusal> {
    let read = request.params.read(query, request.random)?;
    let consistency = read.consistency;
    let is_cached = request.params.has("cached");
    if is_cached && consistency == Consistency::Consistent {
        return Err(Refusal::bad(
            "Cannot specify ?cached with ?consistent, conflicting semantics.",
        ));
    }
    let (mut found, cached) =
        if is_cached && context.rules.config.use_cache && read.min_index.is_none() {
            let kept = context.cache.read(&context.node, read.query).await?;
            (kept.found, Some((kept.is_hit, kept.age)))
        } else {
            let max_stale = request.params.max_stale()?;
            (
                context.read_with_max_stale(read, max_stale).await?,
                is_cached.then_some((false, Duration::ZERO)),
            )
        };
    let answer = std::mem::replace(&mut found.answer, Answer::Keys(Vec::new()));
    let freshness = Freshness {
        found,
        consistency,
        cached,
    };
    Ok((answer, freshness))
}

/// Runs a query and builds the reply. `shape` converts the result to its JSON type.
pub(super) async fn answer<T: Serialize>(
    context: Context,
    request: &ApiRequest,
    query: Query,
    shape: impl FnOnce(Answer) -> Result<T, Refusal>,
) -> HandlerResult {
    let (answer, found) = read(&context, request, query).await?;
    found.reply(request, &shape(answer)?)
}

/// Runs a query and replies with a list, filtered by `?filter` and sorted by `?near`.
pub(super) async fn list<T: Serialize>(
    context: Context,
    request: &ApiRequest,
    query: Query,
    node_of: fn(&T) -> &str,
    shape: impl FnOnce(Answer) -> Result<Vec<T>, Refusal>,
) -> HandlerResult {
    let (answer, found) = read(&context, request, query).await?;
    let items = arrange(&context, request, shape(answer)?, node_of).await?;
    found.reply(request, &items)
}

/// Applies `?filter` and `?near` to a list.
pub(super) async fn arrange<T: Serialize>(
    context: &Context,
    request: &ApiRequest,
    items: Vec<T>,
    node_of: fn(&T) -> &str,
) -> Result<Vec<T>, Refusal> {
    let mut items = apply_filter(context, request, items).await?;
    if let Some(near) = request.params.non_empty("near")
        && context.node.coordinate().is_some()
    {
        let own = context.own.name.clone();
        let near = if near == "_agent" { own.as_str() } else { near };
        let coordinates = coordinates(context).await?;
        sort_by_distance(&mut items, near, &coordinates, node_of);
    }
    Ok(items)
}

/// The items that match `?filter`.
pub(super) async fn apply_filter<T: Serialize>(
    context: &Context,
    request: &ApiRequest,
    items: Vec<T>,
) -> Result<Vec<T>, Refusal> {
    let Some(text) = request.params.non_empty("filter") else {
        return Ok(items);
    };
    let _one_at_a_time = context.filtering.lock().await;
    filtered(items, text).await
}

/// Returns the items that match the filter expression `text`. Yields to other tasks after each
/// item.
async fn filtered<T: Serialize>(items: Vec<T>, text: &str) -> Result<Vec<T>, Refusal> {
    let bad = |error: FilterError| {
        Refusal::bad(format!(
            "Failed to create boolean expression evaluator: {error}"
        ))
    };
    let filter = Filter::new(text).map_err(bad)?;
    let mut taken = Vec::new();
    for item in items {
        let shown = serde_json::to_value(&item)
            .map_err(|error| Refusal::failed(format!("cannot serialise the response: {error}")))?;
        if filter.matches(&shown).map_err(bad)? {
            taken.push(item);
        }
        tokio::task::yield_now().await;
    }
    Ok(taken)
}

/// Reads all network coordinates. A stale read is enough, because distances are only estimates.
pub(super) async fn coordinates(context: &Context) -> Result<Vec<(String, Coordinate)>, Refusal> {
    let read = Read {
        query: Query::Coordinates { node: None },
        consistency: Consistency::Stale,
        min_index: None,
        wait: Duration::ZERO,
    };
    match context.node.read(read).await?.answer {
        Answer::Coordinates(coordinates) => Ok(coordinates),
        _ => Err(Refusal::mismatch()),
    }
}

/// Sorts `items` by their estimated round-trip time from the node `near`. Items whose node has no
/// network coordinate come last, in their original order. Does nothing if `near` has no coordinate.
fn sort_by_distance<T>(
    items: &mut [T],
    near: &str,
    coordinates: &[(String, Coordinate)],
    node_of: fn(&T) -> &str,
) {
    let known = coordinates
        .iter()
        .map(|(name, it)| (name.to_ascii_lowercase(), it));
    let known: std::collections::BTreeMap<_, _> = known.collect();
    let find = |node: &str| known.get(&node.to_ascii_lowercase());
    let Some(from) = find(near) else { return };
    items.sort_by_cached_key(|item| {
        let distance = find(node_of(item)).and_then(|to| from.distance(to));
        (distance.is_none(), distance)
    });
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;
    use crate::types::Real;

    #[test]
    fn an_expression_gives_others_a_turn_after_each_item() {
        let items = vec![serde_json::json!({"Name": "s1"}); 4];
        let mut filtering = pin!(filtered(items, "Name matches `^s`"));
        let mut context = Context::from_waker(Waker::noop());
        let turns = std::iter::from_fn(|| Some(filtering.as_mut().poll(&mut context)));
        assert_eq!(turns.take_while(Poll::is_pending).count(), 4);
    }

    #[test]
    fn the_nearest_comes_first_and_the_unknown_last() {
        let at = |name: &str, x: f64| {
            let coordinate = Coordinate {
                vec: vec![Real(x)],
                ..Coordinate::default()
            };
            (name.to_owned(), coordinate)
        };
        let known = [at("here", 0.0), at("far", 0.9), at("close", 0.1)];
        let mut nodes = ["new", "far", "Here", "close"];
        sort_by_distance(&mut nodes, "nobody", &known, |node| node);
        assert_eq!(nodes, ["new", "far", "Here", "close"]);
        sort_by_distance(&mut nodes, "HERE", &known, |node| node);
        assert_eq!(nodes, ["Here", "close", "far", "new"]);
    }
}
