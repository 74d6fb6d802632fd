//! `/v1/event/`: short messages to all agents.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, LazyLock, OnceLock};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_api::{Consistency, Options, query};
use quorate_base::acl::Secret;
use quorate_base::types::{EventId, Service};
use quorate_state::{Command, UserEvent};
use regex_lite::{Regex, RegexBuilder};
use serde::Serialize;
use tokio::time::Instant;

use super::catalog::write;
use crate::listing;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// Maximum size of an event's payload in bytes. The limit comes from Consul, which cannot gossip
/// larger events.
const PAYLOAD_BYTES_MAX: usize = 512;

/// Maximum compiled size of an event filter's regular expression.
const PATTERN_BYTES_MAX: usize = 32 * 1024;

/// How far the time is shifted in an event's id, which is a UUID of version 7.
const TIME_SHIFT: u32 = 80;

/// The version bits of such an id. Quorate 0.2 wrote UUIDs of version 4, which have no time.
const VERSION_7: u128 = 0x7 << 76;

/// Separates the events that were fired before this agent started from the later ones. The servers
/// store both, but a handler must not run an old deployment again.
///
/// Events that arrive after the agent's first look at the list are new. Only for those that it
/// finds there does the time in the id decide, so a watch does not depend on synchronised clocks.
/// Events that Quorate 0.2 stored have no time. They stay listed, like all data of a release.
#[derive(Debug)]
pub(crate) struct EventHorizon {
    started_ms: u64,
    /// The raft index of the list at the first look, and the time of that look.
    first_look: OnceLock<(u64, u64)>,
}

impl EventHorizon {
    pub(crate) const fn new(started_ms: u64) -> Self {
        Self {
            started_ms,
            first_look: OnceLock::new(),
        }
    }

    /// `last` is the index of the list, because ACLs may hide its last event.
    fn retain_new(&self, events: &mut Vec<(u64, UserEvent)>, last: u64, now_ms: u64) {
        let &(last, looked_ms) = self.first_look.get_or_init(|| (last, now_ms));
        let running = u128::from(self.started_ms)..=u128::from(looked_ms);
        events.retain(|(index, event)| {
            let id = event.id.bits();
            *index > last || id & VERSION_7 != VERSION_7 || running.contains(&(id >> TIME_SHIFT))
        });
    }
}

/// An event in Consul's format.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct EventJson {
    #[serde(rename = "ID")]
    id: String,
    name: String,
    /// The payload in base64; null if there is none.
    payload: Option<String>,
    node_filter: String,
    service_filter: String,
    tag_filter: String,
    version: u8,
    /// The raft index of the event. Consul puts a Lamport time here; either value gives the order
    /// of events.
    #[serde(rename = "LTime")]
    time: u64,
}

impl EventJson {
    fn new(index: u64, event: &UserEvent) -> Self {
        Self {
            id: event.id.to_string(),
            name: event.name.clone(),
            payload: (!event.payload.is_empty()).then(|| STANDARD.encode(&event.payload)),
            node_filter: event.node_filter.clone(),
            service_filter: event.service_filter.clone(),
            tag_filter: event.tag_filter.clone(),
            version: 1,
            time: index,
        }
    }
}

/// Sends an event.
pub(crate) async fn fire(context: Context, request: ApiRequest) -> HandlerResult {
    request.require_rest("name")?;
    let filter = |name: &str| request.params.value(name).unwrap_or_default().to_owned();
    let time = u128::from(context.node.now_ms()) << TIME_SHIFT;
    let id = EventId::random(time | (rand::random::<u128>() >> (u128::BITS - TIME_SHIFT)));
    let mut event = UserEvent {
        id: EventId::new(id.bits() & !UserEvent::CALLER_BITS | caller_bits(&context) | VERSION_7),
        name: request.rest.clone(),
        payload: bytes::Bytes::new(),
        node_filter: filter("node"),
        service_filter: filter("service"),
        tag_filter: filter("tag"),
    };
    if event.service_filter.is_empty() && !event.tag_filter.is_empty() {
        return Err(Refusal::failed(
            "Cannot provide tag filter without service filter",
        ));
    }
    for name in ["node", "service", "tag"] {
        pattern(&filter(name))
            .map_err(|error| Refusal::failed(format!("Invalid {name} filter: {error}")))?;
    }
    event.payload = request.read_bytes(request.body_limit).await?;
    if event.payload.len() > PAYLOAD_BYTES_MAX {
        let len = event.payload.len();
        return Err(Refusal::too_many(format!(
            "Event payload is too large ({len} > {PAYLOAD_BYTES_MAX} bytes)"
        )));
    }
    write(&context, Command::FireEvent(event.clone())).await?;
    Reply::json(&request.params, &EventJson::new(0, &event))
}

/// Stands for the caller in an event's id. The key is random, so the bits tell nothing of the token.
fn caller_bits(context: &Context) -> u128 {
    static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    let token = context.reader.sender().token.as_ref();
    u128::from(KEY.hash_one(token.map(Secret::expose))) & UserEvent::CALLER_BITS
}

/// Lists the events since this agent started whose filters match it, oldest first.
///
/// Here, `X-Consul-Index` is derived from the id of the newest event, as Consul's clients expect.
/// It is not a raft index. A blocking query returns as soon as the header's value would differ from
/// `?index`.
pub(crate) async fn list(context: Context, request: ApiRequest) -> HandlerResult {
    let asked = request.params.options(request.random)?;
    let known = asked.min_index;
    let name = request.params.non_empty("name");
    let mut read = Options {
        min_index: None,
        ..asked
    };
    if context.events.first_look.get().is_none() && read.consistency == Consistency::Stale {
        // A server that is catching up lacks old events, which would later count as new.
        read.consistency = Consistency::Default;
    }
    let (node, until) = (context.own.name.clone(), Instant::now() + asked.wait);
    loop {
        let waited_at = read.min_index;
        let query = query::events(name.map(str::to_owned));
        let found = listing::read_with(&context, query, read).await?;
        let (mut events, is_filtered) = (found.value()?.clone(), found.is_filtered);
        let found = found.reading;
        let now_ms = context.node.now_ms();
        context.events.retain_new(&mut events, found.index, now_ms);
        let services = context.services().services();
        events.retain(|(_, event)| is_for(event, node.as_str(), &services));
        let index = events.last().map_or(1, |(_, event)| index(event.id));
        let wait = until.saturating_duration_since(Instant::now());
        if wait.is_zero() || waited_at == Some(found.index) || known != Some(index) {
            let events = events.iter();
            let events = events.map(|(index, event)| EventJson::new(*index, event));
            let events: Vec<EventJson> = events.collect();
            return Ok(Reply::json(&request.params, &events)?
                .with_index(index)
                .with_filtered(is_filtered));
        }
        read = Options {
            min_index: Some(found.index),
            wait,
            ..asked
        };
    }
}

/// Whether an event's node, service and tag filters match the given `node` and its `services`.
fn is_for(event: &UserEvent, node: &str, services: &BTreeMap<String, Arc<Service>>) -> bool {
    let filters = [&event.node_filter, &event.service_filter, &event.tag_filter];
    let [Ok(nodes), Ok(names), Ok(tags)] = filters.map(|text| pattern(text)) else {
        return false;
    };
    let is_selected = |service: &Arc<Service>| {
        let has_tag = service.tags.iter().any(|tag| tags.is_match(tag));
        (names.is_match(&service.id) || names.is_match(&service.name))
            && (has_tag || event.tag_filter.is_empty())
    };
    nodes.is_match(node) && (event.service_filter.is_empty() || services.values().any(is_selected))
}

fn pattern(text: &str) -> Result<Regex, regex_lite::Error> {
    RegexBuilder::new(text)
        .size_limit(PATTERN_BYTES_MAX)
        .build()
}

/// Derives an `X-Consul-Index` value from an event id, by combining the id's two 64-bit halves with
/// XOR.
fn index(id: EventId) -> u64 {
    let halves = [id.bits() >> 64, id.bits() & u128::from(u64::MAX)];
    let [high, low] = halves.map(|half| u64::try_from(half).unwrap_or_default());
    (high ^ low).max(1)
}
