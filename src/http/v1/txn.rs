//! `/v1/txn`: applies several operations atomically.

use axum::http::StatusCode;
use quorate_api::keys::KvJson;
use quorate_api::{Options, query};
use quorate_base::types::{ErrorKind, Loose, decode, encoded_len, is_blank};
use quorate_state::{Applied, Command, KvVerb, TxnDone, TxnOp, TxnResult, TxnVerb};
use serde::Serialize;
use serde_json::Value;

use crate::json::catalog::{CatalogNodeJson, CheckJson, NodeServiceJson};
use crate::json::catalog_body::{check_of, node_of, service_of, valid_service};
use crate::json::unknown::refuse_all;
use crate::json::{Each, Encoded, Style};
use crate::listing;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::{ApiRequest, BodyLimit, Params, parse_json};

/// Maximum number of operations in one transaction. Consul has the same limit.
const OPS_MAX: usize = 128;

/// Carries out the operations in the body.
pub(crate) async fn serve(context: Context, request: ApiRequest) -> HandlerResult {
    let datacenter = context.datacenter().to_owned();
    let config = &context.rules.config;
    // As in Consul, the size limit for a transaction is never lower than the limit for a single KV
    // value.
    let limit = BodyLimit {
        max: config.max_txn_bytes.max(config.max_value_bytes),
        setting: "txn_max_req_len",
    };
    let value_max = config.max_value_bytes;
    let Value::Array(given) = parse_json(&request.read_bytes(limit).await?)? else {
        return Err(Refusal::bad("Failed to parse body: a list is expected"));
    };
    if given.len() > OPS_MAX {
        return Err(Refusal::too_many(format!(
            "Transaction contains too many operations ({} > {OPS_MAX})",
            given.len()
        )));
    }
    let (mut ops, mut invalid) = (Vec::new(), TxnDone::default());
    for (at, op) in (0..).zip(given) {
        match operation(op, datacenter.as_str()) {
            Ok(op) => ops.push(op),
            // Not 500: a client would repeat the request.
            Err(error) if error.is_failure() => invalid.errors.push((at, error.to_string())),
            Err(error) => return Err(error),
        }
    }
    if !invalid.errors.is_empty() {
        return reply(&context, &request.params, StatusCode::CONFLICT, invalid).await;
    }
    check_values(&ops, value_max)?;
    if !ops.iter().all(TxnOp::is_read) {
        let applied = context.node.apply(Command::Txn(ops)).await?;
        let (status, done) = outcome(&applied)?;
        let reply = reply(&context, &request.params, status, done.clone()).await;
        // Not 429: a client would repeat the writes.
        return reply
            .map_err(|error| Refusal::failed(format!("the transaction ran, but: {error}")));
    }
    let options = Options {
        min_index: None,
        ..request.params.options(0.0)?
    };
    let found = listing::read_with(&context, query::txn(ops), options).await?;
    let (status, done) = outcome(found.value()?)?;
    let reply = reply(&context, &request.params, status, done.clone()).await?;
    Ok(reply.with_freshness(&found.reading, options.consistency))
}

fn outcome(applied: &Applied) -> Result<(StatusCode, &TxnDone), Refusal> {
    match applied {
        Applied::Txn(done) if done.errors.is_empty() => Ok((StatusCode::OK, done)),
        Applied::Txn(done) => Ok((StatusCode::CONFLICT, done)),
        Applied::Refused(text) if ErrorKind::of_message(text) == ErrorKind::ResultsTooLarge => {
            Err(Refusal::too_many(text))
        }
        Applied::Refused(text) => Err(Refusal::failed(text)),
        _ => Err(Refusal::failed("unexpected result of a transaction")),
    }
}

async fn reply(
    context: &Context,
    params: &Params,
    status: StatusCode,
    done: TxnDone,
) -> HandlerResult {
    let (bytes, json) = (encoded_len(&done), Style::of(params.has("pretty")));
    let workers = context.reader.workers();
    let json = json.for_size(bytes, workers.memory());
    let body = workers.encode(bytes, move || encode(&done, json));
    Ok(Reply::encoded_json(body.await?, false).with_status(status))
}

/// Checks each value against the size limit that also applies to a standalone KV write.
fn check_values(ops: &[TxnOp], max: usize) -> Result<(), Refusal> {
    for op in ops {
        if let TxnOp::Kv { key, value, .. } = op
            && value.len() > max
        {
            return Err(Refusal::too_many(format!(
                "Value for key {key:?} is too large ({} > {max} bytes)",
                value.len()
            )));
        }
    }
    Ok(())
}

/// Parses an operation. It replaces what is stored, so any field that is not understood is refused.
fn operation(op: Value, datacenter: &str) -> Result<TxnOp, Refusal> {
    const KINDS: [&str; 5] = ["KV", "Node", "Service", "Check", "Session"];
    let mut op = Loose::new(op)?;
    let mut found = None;
    for kind in KINDS {
        // Go clients send the other kinds as null. A second operation stays, and is refused.
        if found.is_none() || !op.has(kind) {
            found = op.object(kind)?.map(|given| (kind, given)).or(found);
        }
    }
    refuse_all(&op, "")?;
    let empty = || Refusal::bad("Failed to parse body: an operation is empty");
    let (kind, mut given) = found.ok_or_else(empty)?;
    let parsed = match kind {
        "KV" => key_operation(&mut given),
        "Session" => session_operation(&mut given),
        _ => catalog_operation(kind, &mut given, datacenter),
    }?;
    refuse_all(&given, "LockIndex")?;
    Ok(parsed)
}

fn catalog_operation(kind: &str, given: &mut Loose, datacenter: &str) -> Result<TxnOp, Refusal> {
    let verb = verb(&given.text("Verb")?)?;
    let body = &mut given.object(kind)?.unwrap_or_default();
    let index = body.number("ModifyIndex")?.unwrap_or_default();
    match kind {
        "Node" => {
            let node = node_of(body, "Meta", datacenter, verb == TxnVerb::Get)?;
            refuse_all(body, "")?;
            Ok(TxnOp::Node { verb, node, index })
        }
        "Service" => {
            let mut service = service_of(body)?;
            refuse_all(body, "ContentHash")?;
            // Read and delete operations need only the service's id.
            if matches!(verb, TxnVerb::Set | TxnVerb::Cas) {
                service = valid_service(service)?;
            }
            Ok(TxnOp::Service {
                verb,
                node: given.text("Node")?,
                service,
                index,
            })
        }
        _ => {
            let (node, check) = check_of(body)?;
            refuse_all(body, "ServiceName ServiceTags")?;
            Ok(TxnOp::Check {
                verb,
                node,
                check,
                index,
            })
        }
    }
}

fn session_operation(given: &mut Loose) -> Result<TxnOp, Refusal> {
    let verb = given.text("Verb")?;
    if verb != "delete" {
        return Err(unknown_verb(&verb));
    }
    let mut body = given.object("Session")?.unwrap_or_default();
    let id = body.text("ID")?.parse();
    Ok(TxnOp::EndSession(
        id.map_err(|error| Refusal::decode(&error))?,
    ))
}

fn key_operation(kv: &mut Loose) -> Result<TxnOp, Refusal> {
    let verb = match kv.text("Verb")?.as_str() {
        "set" => KvVerb::Set,
        "cas" => KvVerb::Cas,
        "lock" => KvVerb::Lock,
        "unlock" => KvVerb::Unlock,
        "get" => KvVerb::Get,
        "get-or-empty" => KvVerb::GetOrEmpty,
        "get-tree" => KvVerb::GetTree,
        "check-index" => KvVerb::CheckIndex,
        "check-session" => KvVerb::CheckSession,
        "check-not-exists" => KvVerb::CheckNotExists,
        "delete" => KvVerb::Delete,
        "delete-tree" => KvVerb::DeleteTree,
        "delete-cas" => KvVerb::DeleteCas,
        other => return Err(unknown_verb(other)),
    };
    let key = kv.text("Key")?;
    if key.is_empty() && !matches!(verb, KvVerb::GetTree | KvVerb::DeleteTree) {
        return Err(Refusal::bad("Must provide key"));
    }
    let value = decode::base64(&kv.text("Value")?)
        .map_err(|_no_base64| Refusal::decode(&"KV.Value: base64 is expected"))?;
    let session = kv.text("Session")?;
    let session = Some(session).filter(|session| !session.is_empty());
    let session = match session.map(|session| session.parse()).transpose() {
        // A malformed id becomes the all-zero id, which holds no lock.
        Err(_no_id) if verb != KvVerb::Lock => Ok(Some(quorate_base::types::SessionId::default())),
        parsed => parsed,
    };
    Ok(TxnOp::Kv {
        verb,
        key,
        value: value.into(),
        flags: flags(kv)?,
        index: kv.number("Index")?.unwrap_or_default(),
        session: session.map_err(|error| Refusal::failed(format!("invalid session {error}")))?,
    })
}

/// Reads the `Flags` field of a KV operation. Flags can be any `u64`, and [`Loose::number`] doesn't
/// cover that whole range.
fn flags(kv: &mut Loose) -> Result<u64, Refusal> {
    let flags = kv.take("Flags").unwrap_or_else(|| 0.into());
    let wrong = || Refusal::decode(&"KV.Flags: a whole number is expected");
    flags.as_u64().ok_or_else(wrong)
}

fn verb(text: &str) -> Result<TxnVerb, Refusal> {
    match text {
        "get" => Ok(TxnVerb::Get),
        "set" => Ok(TxnVerb::Set),
        "cas" => Ok(TxnVerb::Cas),
        "delete" => Ok(TxnVerb::Delete),
        "delete-cas" => Ok(TxnVerb::DeleteCas),
        other => Err(unknown_verb(other)),
    }
}

fn unknown_verb(verb: &str) -> Refusal {
    Refusal::bad(format!("unknown verb {verb:?}"))
}

/// The response body. Exactly one of the fields is not null.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct DoneJson<'a> {
    results: Option<Each<'a, TxnResult, ResultJson>>,
    errors: Option<Vec<Value>>,
}

#[derive(Serialize)]
enum ResultJson {
    #[serde(rename = "KV")]
    Key(KvJson),
    Node(Value),
    Service(NodeServiceJson),
    Check(CheckJson),
    Unknown,
}

/// Shows the empty maps of a node as null. Go clients compare them with the nil maps that they sent.
fn with_null_maps(node: &CatalogNodeJson) -> Value {
    let mut shown = serde_json::json!(node);
    for field in ["TaggedAddresses", "Meta"] {
        if let Some(map) = shown.get_mut(field).filter(|map| is_blank(map)) {
            *map = Value::Null;
        }
    }
    shown
}

#[deny(clippy::wildcard_enum_match_arm)]
fn encode(done: &TxnDone, json: Style) -> Encoded {
    let result = |result: &TxnResult| match result {
        TxnResult::Key(key) => ResultJson::Key(key.clone().into()),
        TxnResult::Node(node) => ResultJson::Node(with_null_maps(&node.into())),
        TxnResult::Service(service) => ResultJson::Service(service.into()),
        TxnResult::Check(check) => ResultJson::Check(CheckJson::from(check).in_txn()),
        _ => ResultJson::Unknown,
    };
    let error = |(at, text): &(u64, String)| serde_json::json!({"OpIndex": at, "What": text});
    let is_done = done.errors.is_empty();
    json.value(&DoneJson {
        results: is_done.then_some(Each(&done.results, result)),
        errors: (!is_done).then(|| done.errors.iter().map(error).collect()),
    })
}
