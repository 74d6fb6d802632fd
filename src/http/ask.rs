//! A request as the endpoints see it: method, rest of the path, parameters, body.
//!
//! Everything that a client sends is decoded and limited here, by Consul's rules. The random part
//! of a blocking read's wait is an argument, so that parsing can be tested.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::extract::{Query as QueryString, Request};
use axum::http::{Method, Uri, header};
use bytes::{Bytes, BytesMut};
use futures_util::StreamExt;
use serde_json::Value;

use super::Consistency;
use super::node::Read;
use super::reply::Refusal;
use crate::config::HttpConfig;
use crate::state::Query;
use crate::types::Loose;
use crate::types::duration;

/// The default for the longest value of a key, in bytes (`kv_max_value_size`).
pub const VALUE_BYTES_MAX: usize = 512 * 1024;

/// Up to this fraction of the wait is added at random, so that clients which started together do
/// not all return at the same moment (as in Consul).
const JITTER_SHARE: u32 = 16;

/// How long a client may take to send a value. Chosen: enough for half a MiB at 17 KiB/s.
const VALUE_WITHIN: Duration = Duration::from_secs(30);

/// The defaults for parameters that a request omits.
#[derive(Debug, Clone, Copy)]
struct Unsaid {
    /// How long a blocking query waits.
    wait: Duration,
    /// The longest wait of a blocking query, without the random part, also if the request asks for
    /// more.
    wait_max: Duration,
    /// How old an answer may be; `None`: only the leader answers.
    max_stale: Option<Duration>,
}

impl Unsaid {
    /// `path` is the endpoint's: `discovery_max_stale` applies only to answers about nodes and
    /// services.
    fn new(config: &HttpConfig, path: &str) -> Self {
        let is_discovery = path.starts_with("/v1/catalog/") || path.starts_with("/v1/health/");
        let stale = config.discovery_max_stale;
        Self {
            wait: config.default_wait,
            wait_max: config.max_wait,
            max_stale: (is_discovery && !stale.is_zero()).then_some(stale),
        }
    }
}

/// The parameters of the query string, in their order.
#[derive(Debug, Clone)]
pub(super) struct Params {
    pairs: Vec<(String, String)>,
    encoded: String,
    unsaid: Unsaid,
}

impl Params {
    /// Reads the parameters of a request. Invalid escapes are kept as far as possible.
    pub(super) fn new(uri: &Uri) -> Self {
        let pairs = QueryString::<Vec<(String, String)>>::try_from_uri(uri);
        Self {
            pairs: pairs.map(|QueryString(pairs)| pairs).unwrap_or_default(),
            encoded: uri.query().unwrap_or_default().to_owned(),
            unsaid: Unsaid::new(&HttpConfig::default(), ""),
        }
    }

    /// Takes the defaults from the API's settings. `path` is the path of the endpoint.
    pub(super) fn with_defaults(mut self, config: &HttpConfig, path: &str) -> Self {
        self.unsaid = Unsaid::new(config, path);
        self
    }

    /// How old an answer may be if the request does not say.
    fn unsaid_stale(&self) -> Option<Duration> {
        const WORDS: [&str; 5] = ["stale", "consistent", "leader", "cached", "max_stale"];
        let says_it = WORDS.iter().any(|word| self.has(word));
        self.unsaid.max_stale.filter(|_| !says_it)
    }

    /// The first value of a parameter; empty if it has none.
    pub(super) fn value(&self, name: &str) -> Option<&str> {
        let pair = self.pairs.iter().find(|(known, _)| known == name)?;
        Some(&pair.1)
    }

    /// Every value of a parameter, in their order.
    pub(super) fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let under_name = self.pairs.iter().filter(move |(known, _)| known == name);
        under_name.map(|(_, value)| value.as_str())
    }

    /// The conditions on node metadata, given as `node-meta=name:value`.
    pub(super) fn node_meta(&self) -> Vec<(String, String)> {
        let pairs = self.values("node-meta").map(|pair| {
            let (name, value) = pair.split_once(':').unwrap_or((pair, ""));
            (name.to_owned(), value.to_owned())
        });
        pairs.collect()
    }

    /// The first value of a parameter; `None` if it is empty, as in Consul.
    pub(super) fn filled(&self, name: &str) -> Option<&str> {
        self.value(name).filter(|value| !value.is_empty())
    }

    /// Whether the parameter is present, with or without a value.
    pub(super) fn has(&self, name: &str) -> bool {
        self.value(name).is_some()
    }

    /// Whether the request concerns all keys below a prefix. Consul ignores the value of `recurse`:
    /// if a client sends `recurse=false` with a DELETE, Consul deletes every key below the prefix.
    /// Here the value counts.
    pub(super) fn recurses(&self) -> bool {
        let value = self.value("recurse");
        value.is_some_and(|value| !matches!(value, "false" | "0"))
    }

    /// How old the answer to a stale read may be; `None` for any age.
    pub(super) fn max_stale(&self) -> Result<Option<Duration>, Refusal> {
        if let Some(age) = self.unsaid_stale() {
            return Ok(Some(age));
        }
        let text = self.filled("max_stale");
        let age = text.map(|text| {
            duration::parse(text).ok_or_else(|| format!("Invalid max_stale value {text:?}"))
        });
        age.transpose().map_err(Refusal::bad)
    }

    /// The numeric value of a parameter, if it is present.
    pub(super) fn number(&self, name: &str) -> Result<Option<u64>, Refusal> {
        let Some(text) = self.value(name) else {
            return Ok(None);
        };
        let number = parse_u64(text).ok_or_else(|| {
            Refusal::bad(format!("Invalid {name}: {text:?} is not a whole number"))
        })?;
        Ok(Some(number))
    }

    /// All parameters as they were sent, sorted by name, as Consul's error texts quote them.
    pub(super) fn sorted(&self) -> String {
        let mut pairs: Vec<&str> = self.encoded.split('&').collect();
        pairs.sort_unstable();
        pairs.join("&")
    }

    /// The requested consistency.
    pub(super) fn consistency(&self) -> Result<Consistency, Refusal> {
        let allows_age = self.max_stale()?.is_some_and(|age| !age.is_zero());
        match (allows_age || self.has("stale"), self.has("consistent")) {
            (true, true) => Err(Refusal::bad(
                "Cannot specify ?stale with ?consistent, conflicting semantics.",
            )),
            (true, false) => Ok(Consistency::Stale),
            (false, true) => Ok(Consistency::Consistent),
            (false, false) => Ok(Consistency::Default),
        }
    }

    /// How long a blocking read waits at most. `draw` is a random number from 0 up to 1, the
    /// fraction of the longest random part that is added.
    pub(super) fn wait(&self, draw: f64) -> Result<Duration, Refusal> {
        let wait = match self.filled("wait") {
            None => self.unsaid.wait,
            Some(text) => duration::parse(text).ok_or_else(|| Refusal::bad("Invalid wait time"))?,
        };
        let wait = if wait.is_zero() {
            self.unsaid.wait
        } else {
            wait
        };
        let wait = wait.min(self.unsaid.wait_max);
        let jitter = (wait / JITTER_SHARE).mul_f64(draw.clamp(0.0, 1.0));
        Ok(wait.saturating_add(jitter))
    }

    /// Adds the conditions of the request to a query. See [`Self::wait`] for `draw`.
    pub(super) fn read(&self, query: Query, draw: f64) -> Result<Read, Refusal> {
        let consistency = self.consistency()?;
        let wait = self.wait(draw)?;
        let index = match self.filled("index") {
            None => 0,
            Some(text) => parse_u64(text).ok_or_else(|| Refusal::bad("Invalid index"))?,
        };
        Ok(Read {
            query,
            consistency,
            min_index: (index > 0).then_some(index),
            wait,
        })
    }
}

/// Accepts digits only: Rust's parser would also accept a plus sign, and Go's does not.
fn parse_u64(text: &str) -> Option<u64> {
    let is_digits = text.bytes().all(|b| b.is_ascii_digit());
    is_digits.then(|| text.parse().ok()).flatten()
}

/// A request for one endpoint.
#[derive(Debug)]
pub(super) struct Ask {
    /// One of the methods that the endpoint accepts.
    pub(super) method: Method,
    /// The path after the endpoint's own path, decoded; may be empty.
    pub(super) rest: String,
    /// The parameters.
    pub(super) params: Params,
    /// A random number from 0 up to 1.
    pub(super) draw: f64,
    /// A copy of the `Accept` header. Header values point into the connection's read buffer, so
    /// keeping one would make hyper allocate a second buffer of 8 KiB.
    pub(super) accept: Option<Box<str>>,
    /// The mutex makes the request `Sync`, so that it can be borrowed across an `await`. It is
    /// never contended.
    body: Mutex<Body>,
}

impl Ask {
    /// `rest` is the decoded path after the endpoint's own path.
    pub(super) fn new(request: Request, rest: String, params: Params, draw: f64) -> Self {
        let (parts, body) = request.into_parts();
        let accept = parts.headers.get(header::ACCEPT);
        Self {
            method: parts.method,
            rest,
            params,
            draw,
            accept: accept.and_then(|value| value.to_str().ok()).map(Box::from),
            body: Mutex::new(body),
        }
    }

    /// The body, for an endpoint that limits it by itself.
    pub(super) fn into_body(self) -> Body {
        self.body
            .into_inner()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the body as JSON. An empty body is null.
    ///
    /// # Errors
    /// Like [`Self::into_value`], and 400 if it is not JSON.
    pub(super) async fn into_json(self) -> Result<Value, Refusal> {
        parse_json(&self.into_value(Bound::USUAL).await?)
    }

    /// Reads the body as a JSON object. The names of its fields may be written in all ways that
    /// Consul's clients use.
    ///
    /// # Errors
    /// Like [`Self::into_json`], and 400 if it is not an object.
    pub(super) async fn into_object(self) -> Result<Loose, Refusal> {
        let body = self.into_json().await?;
        Ok(Loose::new(body)?)
    }

    /// Reads the body as the value of a key.
    ///
    /// # Errors
    /// Status 413 if it is too long, 400 if it ends early, 408 if it does not arrive within 30
    /// seconds.
    pub(super) async fn into_value(self, bound: Bound) -> Result<Bytes, Refusal> {
        let body = self.into_body();
        if let Some(len) = body.size_hint().exact()
            && usize::try_from(len).map_or(true, |len| len > bound.max)
        {
            return Err(Refusal::too_large(Some(len), bound));
        }
        tokio::time::timeout(VALUE_WITHIN, collect(body, bound))
            .await
            .unwrap_or_else(|_elapsed| Err(Refusal::slow()))
    }
}

/// The most bytes of a body, and the name of the setting with that limit.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bound {
    pub(super) max: usize,
    pub(super) setting: &'static str,
}

impl Bound {
    /// The limit for endpoints without a setting.
    pub(super) const USUAL: Self = Self::of_value(VALUE_BYTES_MAX);

    pub(super) const fn of_value(max: usize) -> Self {
        Self {
            max,
            setting: "kv_max_value_size",
        }
    }
}

/// Parses JSON; an empty body is null.
pub(super) fn parse_json(body: &[u8]) -> Result<Value, Refusal> {
    if body.is_empty() {
        return Ok(Value::Null);
    }
    serde_json::from_slice(body).map_err(|error| Refusal::decode(&error))
}

/// Reads a body whose announced length may be wrong or missing.
async fn collect(body: Body, bound: Bound) -> Result<Bytes, Refusal> {
    let mut chunks = body.into_data_stream();
    let mut value = BytesMut::new();
    while let Some(chunk) = chunks.next().await {
        let chunk =
            chunk.map_err(|error| Refusal::bad(format!("Request body ends early: {error}")))?;
        if value.len() + chunk.len() > bound.max {
            return Err(Refusal::too_large(None, bound));
        }
        value.extend_from_slice(&chunk);
    }
    Ok(value.freeze())
}

/// Decodes a path; `None` if an escape is invalid or the bytes are not UTF-8.
pub(super) fn decode_path(path: &str) -> Option<String> {
    let mut bytes = Vec::with_capacity(path.len());
    let mut rest = path.bytes();
    while let Some(byte) = rest.next() {
        if byte == b'%' {
            let high = char::from(rest.next()?).to_digit(16)?;
            let low = char::from(rest.next()?).to_digit(16)?;
            bytes.push(u8::try_from(high * 16 + low).ok()?);
        } else {
            bytes.push(byte);
        }
    }
    String::from_utf8(bytes).ok()
}

/// Whether every character of a decoded path is printable. Consul answers 400 to others.
pub(super) fn is_printable(path: &str) -> bool {
    path.chars()
        .all(|c| c == ' ' || !(c.is_control() || c.is_whitespace()))
}
