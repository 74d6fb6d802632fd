//! Serves `/v1/operator/keyring`, which manages the gossip encryption keys of all members.

use std::collections::BTreeMap;

use axum::http::Method;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_base::acl::{Level, Resource};
use quorate_config::{GossipKey, parse_switch};
use quorate_gossip::{Key, KeyChange, KeyringReport, MemberKeys};
use serde::{Deserialize, Serialize};

use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// The gossip encryption keys in use in a LAN or WAN gossip pool. `keys` and `primary_keys` map
/// each base64-encoded key to a count of members.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct KeyringJson {
    #[serde(rename = "WAN")]
    pub wan: bool,
    pub datacenter: String,
    segment: String,
    /// The members that were skipped, and why.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub messages: BTreeMap<String, String>,
    pub keys: BTreeMap<String, usize>,
    pub primary_keys: BTreeMap<String, usize>,
    pub num_nodes: usize,
}

pub(crate) async fn serve(context: Context, request: ApiRequest) -> HandlerResult {
    let is_local = check_params(&request)?;
    let level = if request.method == Method::GET {
        Level::Read
    } else {
        Level::Write
    };
    context.confirm(Resource::Keyring, level).await?;
    let named = ["dc", "datacenter"].map(|it| request.params.non_empty(it));
    let own = &context.own.datacenter;
    if named
        .into_iter()
        .flatten()
        .any(|it| !it.eq_ignore_ascii_case(own.as_str()))
    {
        return Err(Refusal::bad(format!(
            "This agent manages only the gossip keys of {own}; use an agent of the other datacenter"
        )));
    }
    let change = match request.method {
        Method::POST => KeyChange::Install,
        Method::PUT => KeyChange::Use,
        Method::DELETE => KeyChange::Remove,
        _ => {
            let report = operate(&context, None).await?;
            let wan = (!is_local).then(|| pool(&report.members, true));
            let mut lan = pool(&report.members, false);
            lan.messages = messages(&report);
            lan.num_nodes += report.skipped.len();
            let pools: Vec<_> = wan.into_iter().chain([lan]).collect();
            return Reply::json(&request.params, &pools);
        }
    };
    let key = GossipKey::parse(&request.read_object().await?.text("Key")?);
    let key = key.map_err(|why| Refusal::bad(format!("Key {why}")))?;
    let key = Key::new(key.as_bytes()).map_err(|error| Refusal::decode(&error))?;
    let messages = messages(&operate(&context, Some(change(key))).await?);
    if messages.is_empty() {
        return Ok(Reply::empty());
    }
    let shown = serde_json::json!({ "Messages": messages });
    Reply::json(&request.params, &shown)
}

fn messages(report: &KeyringReport) -> BTreeMap<String, String> {
    let message = |it: &MemberKeys| {
        let error = it.keys.as_ref().err()?;
        Some((it.member.name.to_string(), format!("skipped: {error}")))
    };
    report.skipped.iter().filter_map(message).collect()
}

/// Validates a keyring request's query parameters and returns the value of `?local-only`. Consul's
/// `?relay-factor` is accepted but has no effect, because members answer over TCP.
fn check_params(request: &ApiRequest) -> Result<bool, Refusal> {
    let relay = request.params.non_empty("relay-factor").unwrap_or("0");
    if !matches!(relay.parse(), Ok(0..=5_u8)) {
        let text = "Invalid relay-factor: Relay factor must be in range: [0, 5]";
        return Err(Refusal::bad(text));
    }
    let text = match parse_switch(request.params.non_empty("local-only").unwrap_or("false")) {
        None => "Error parsing local-only: use true or false",
        Some(true) if request.method != Method::GET => {
            "Invalid use of local-only: local-only can only be set for list requests"
        }
        Some(is_local) => return Ok(is_local),
    };
    Err(Refusal::bad(text))
}

/// Applies a key change on all members, or lists their keys if `change` is `None`. The error has
/// one line per member that failed.
async fn operate(context: &Context, change: Option<KeyChange>) -> Result<KeyringReport, Refusal> {
    let report = context.node.keyring(change).await;
    let members = &report.members;
    let Some(first) = members.first() else {
        return Err(Refusal::failed("this agent knows no live members"));
    };
    let line = |it: &MemberKeys| {
        Some(format!(
            "\n\t* {}: {}",
            it.member.name,
            it.keys.as_ref().err()?
        ))
    };
    let lines: Vec<String> = members.iter().filter_map(line).collect();
    if lines.is_empty() {
        return Ok(report);
    }
    let (datacenter, failed) = (&first.member.datacenter, lines.len());
    let all = members.len() + report.skipped.len();
    let summary = format!("{datacenter} (LAN) error: {failed}/{all} nodes reported failure");
    Err(Refusal::failed(summary + &lines.concat()))
}

/// Counts how many members have each gossip key.
///
/// Consul reports keys separately for its LAN and WAN gossip pools, and its clients expect both.
/// Quorate has no WAN pool. If `wan` is set, this imitates that pool by counting only the servers.
fn pool(members: &[MemberKeys], wan: bool) -> KeyringJson {
    let datacenter = members.first().map(|it| it.member.datacenter.to_string());
    let mut pool = KeyringJson {
        wan,
        datacenter: datacenter.unwrap_or_default(),
        ..KeyringJson::default()
    };
    let text = |key: &Key| STANDARD.encode(key.secret());
    let members = members
        .iter()
        .filter(|it| !wan || it.member.server().is_some());
    for keys in members.flat_map(|it| &it.keys) {
        pool.num_nodes += 1;
        *pool.primary_keys.entry(text(keys.own())).or_default() += 1;
        for key in keys.all() {
            *pool.keys.entry(text(key)).or_default() += 1;
        }
    }
    pool
}
