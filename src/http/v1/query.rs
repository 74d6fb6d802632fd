//! `/v1/query`: manages and runs prepared queries.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::http::Method;
use quorate_api::{Consistency, NodeError, Options, ReadResult, Reading, query};
use quorate_base::types::{Datacenter, SessionId, encoded_len};
use quorate_state::{
    Command, PreparedAnswer, PreparedCommand, PreparedFound, PreparedQuery, PreparedRead,
    PreparedWrite,
};
use rand::seq::SliceRandom as _;
use serde_json::{Value, json};

use super::catalog::write;
use crate::json::Style;
use crate::json::catalog::InstanceJson;
use crate::json::unknown::refuse_mistakes;
use crate::listing;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// GET lists the queries, POST creates one.
pub(crate) async fn all(context: Context, request: ApiRequest) -> HandlerResult {
    if request.method == Method::GET {
        let list = query::prepared(PreparedRead::List);
        return listing::serve(&context, &request, list, |answer, json| {
            json.list(&content(answer)?.queries, |query| to_json(query))
        })
        .await;
    }
    let mut query = definition(&request).await?;
    if !query.id.is_empty() {
        let text = "ID must be empty when creating a new prepared query";
        return Err(Refusal::failed(text));
    }
    query.id = SessionId::random(rand::random()).to_string();
    let reply = Reply::json(&request.params, &json!({"ID": query.id}));
    change(&context, PreparedWrite::Create(Arc::new(query))).await?;
    reply
}

/// Reads, replaces or deletes a query by its id, or runs or explains it by its id or name.
pub(crate) async fn one(context: Context, request: ApiRequest) -> HandlerResult {
    let id = request.require_rest("query ID")?.to_owned();
    match (&request.method, id.rsplit_once('/')) {
        (&Method::GET, Some((name, "execute"))) => execute(&context, &request, name).await,
        (&Method::GET, Some((name, "explain"))) => {
            let found = read_now(&context, &request, PreparedRead::Explain(name.into())).await?;
            let consistency = request.params.consistency()?;
            let shown = body(
                &found.reading,
                consistency,
                [("Query", to_json(first(&found)?))],
            );
            let reply = Reply::json(&request.params, &shown)?;
            Ok(reply.with_freshness(&found.reading, consistency))
        }
        (&Method::GET, _) => {
            let query = query::prepared(PreparedRead::Get(id));
            let found = listing::read(&context, &request, query).await?;
            let reply = Reply::json(&request.params, &[to_json(first(&found)?)])?;
            Ok(reply.with_freshness(&found.reading, request.params.consistency()?))
        }
        (_, Some((_, "execute" | "explain"))) => Err(Refusal::not_allowed(&request.method)),
        (&Method::DELETE, _) => change(&context, PreparedWrite::Delete(id)).await,
        _ => {
            let mut query = definition(&request).await?;
            query.id = id.to_ascii_lowercase();
            change(&context, PreparedWrite::Update(Arc::new(query))).await
        }
    }
}

/// An empty list or map is `null`, so that a Go client reads back what it sent.
fn to_json(query: &PreparedQuery) -> Value {
    fn empty_to_null(value: &mut Value) {
        match value {
            Value::Array(list) if list.is_empty() => *value = Value::Null,
            Value::Object(map) if map.is_empty() => *value = Value::Null,
            Value::Object(map) => map.values_mut().for_each(empty_to_null),
            _ => {}
        }
    }
    let mut shown = json!(query);
    empty_to_null(&mut shown);
    shown
}

async fn definition(request: &ApiRequest) -> Result<PreparedQuery, Refusal> {
    let mut body = request.read_object().await?;
    let mut service = body.object("Service")?.unwrap_or_default();
    let query = PreparedQuery::parse_parts(&mut body, &mut service)?;
    // An ignored filter would send traffic to instances that it was meant to leave out.
    refuse_mistakes(
        &body,
        "Tags OnlyPassing NodeMeta ServiceMeta Near Failover \
         IgnoreCheckIDs Connect Peer TTL Type Regexp RemoveEmptyTags",
    )?;
    refuse_mistakes(
        &service,
        "Meta Passing Filter NearestN Datacenters Targets DNS TTL Template Session Token",
    )?;
    let invalid = |why| Refusal::failed(format!("Invalid prepared query: {why}"));
    query.validate().map_err(invalid)?;
    Ok(query)
}

async fn change(context: &Context, change: PreparedWrite) -> HandlerResult {
    write(context, Command::Prepared(PreparedCommand(change))).await?;
    Ok(Reply::empty())
}

async fn execute(context: &Context, request: &ApiRequest, name: &str) -> HandlerResult {
    let params = &request.params;
    let limit = params.number("limit")?.filter(|limit| *limit > 0);
    let limit = limit.and_then(|limit| usize::try_from(limit).ok());
    let read = PreparedRead::Execute {
        name: name.to_owned(),
        near: params.non_empty("near").map(str::to_owned),
        // A node of another datacenter may have this agent's name.
        agent: if context.is_remote() {
            String::new()
        } else {
            context.own.name.to_string()
        },
    };
    let found = read_now(context, request, read).await?;
    let (query, consistency) = (first(&found)?, params.consistency()?);
    let elsewhere = context.reader.fail_over(name, &found, consistency);
    let mut elsewhere = Box::pin(elsewhere).await.transpose()?.unwrap_or_default();
    let datacenter = elsewhere.datacenter.as_ref().map(Datacenter::as_str);
    let fields = [
        ("Service", json!(query.service.service)),
        ("DNS", json!(query.dns)),
        (
            "Datacenter",
            json!(datacenter.unwrap_or_else(|| context.datacenter())),
        ),
        ("Failovers", json!(elsewhere.count)),
    ];
    let mut shown = body(&found.reading, consistency, fields);
    let is_told = context.reader.caller().has_secret();
    let is_filtered = found.is_filtered || (is_told && elsewhere.is_filtered);
    shown.insert("ResultsFilteredByACLs", json!(is_filtered));
    let (reading, age) = (found.reading.clone(), found.cache_age);
    let age = age.filter(|_| elsewhere.count == 0);
    let count = content(found.value()?)?.instances.len().max(1);
    let shown_count = limit.map_or(count, |limit| limit.min(count));
    let size = reading.data.size() / count * shown_count + encoded_len(&elsewhere);
    let style = Style::of(params.has("pretty"));
    // Each response has its own order, so it cannot be shared.
    let encode = move || {
        let instances = content(found.value()?)?.ordered(|all| all.shuffle(&mut rand::rng()));
        elsewhere.instances.shuffle(&mut rand::rng());
        let instances = instances.into_iter().chain(&elsewhere.instances);
        let instances = instances.take(limit.unwrap_or(usize::MAX));
        let instances: Vec<_> = instances.map(InstanceJson::from).collect();
        shown.insert("Nodes", json!(instances));
        style.value(&shown)
    };
    let body = context.reader.workers().encode(size, encode).await?;
    let reply = Reply::encoded_json(body, false).with_freshness(&reading, consistency);
    let reply = reply.with_filtered(is_filtered);
    Ok(if params.has("cached") {
        reply.with_cache(age)
    } else {
        reply
    })
}

/// Adds what Consul has both in the headers and in the body. These reads do not block, so their
/// index is always 1.
fn body<const N: usize>(
    reading: &Reading,
    consistency: Consistency,
    fields: [(&'static str, Value); N],
) -> BTreeMap<&'static str, Value> {
    let mut body = BTreeMap::from(fields);
    body.extend([
        ("Index", json!(1)),
        ("KnownLeader", json!(reading.known_leader)),
        ("ConsistencyLevel", json!(consistency.as_str())),
    ]);
    body
}

/// Reads without blocking, whatever `?index` says.
async fn read_now(
    context: &Context,
    request: &ApiRequest,
    read: PreparedRead,
) -> Result<ReadResult<PreparedAnswer>, Refusal> {
    let options = Options {
        min_index: None,
        is_cached: request.params.has("cached") && context.rules.config.use_cache,
        ..request.params.options(request.random)?
    };
    listing::read_with(context, query::prepared(read), options).await
}

fn content(answer: &PreparedAnswer) -> Result<&PreparedFound, NodeError> {
    let found = answer.0.as_ref();
    found.map_err(|text| NodeError::Failed(text.clone()))
}

fn first(found: &ReadResult<PreparedAnswer>) -> Result<&Arc<PreparedQuery>, Refusal> {
    let first = content(found.value()?)?.queries.first();
    first.ok_or_else(|| Refusal::not_found("Query not found"))
}
