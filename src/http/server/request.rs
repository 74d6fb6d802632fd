//! Request parsing for the handlers: method, path suffix, query parameters and body.
//!
//! Client input is decoded and size-limited here, following Consul's rules. The random number for a
//! blocking query's jitter is passed in, so that parsing is deterministic in tests.

use std::sync::Mutex;
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::http::request::Parts;
use axum::http::{Method, Uri, header};
use bytes::{Bytes, BytesMut};
use futures_util::StreamExt;
use quorate_api::Options;
use quorate_base::host::lock;
use quorate_base::types::{Loose, decode, duration};
use quorate_config::HttpConfig;
use serde_json::Value;

use crate::Consistency;
use crate::audit::Report;
use crate::server::listener::Origin;
use crate::server::reply::Refusal;

/// A blocking query's timeout is extended by a random amount, so that queries that start together
/// do not all time out together. As in Consul, the extension is at most the timeout divided by this
/// number.
const JITTER_DIVISOR: u32 = 16;

/// The parameters of a URL's query string, in the order that the client sent them.
#[derive(Debug, Clone)]
pub(crate) struct Params {
    pairs: Vec<(String, String)>,
    encoded: String,
    /// How long a blocking query waits without `?wait`.
    default_wait: Duration,
    /// The largest allowed `?wait`. Longer values are clamped to it, and jitter is added
    /// afterwards.
    max_wait: Duration,
    /// If set, any server may answer a read that names no consistency, provided that it has heard
    /// from the leader within this time. It is set only for the catalog and health endpoints.
    discovery_max_stale: Option<Duration>,
}

impl Params {
    /// Parses the query string. Invalid percent-escapes are passed through where possible.
    ///
    /// `config` has the defaults for parameters that the request omits, such as `?wait`. Its
    /// `discovery_max_stale` applies only if `path` is a catalog or health endpoint.
    pub(crate) fn new(uri: &Uri, config: &HttpConfig, path: &str) -> Self {
        let encoded = uri.query().unwrap_or_default();
        let pairs = form_urlencoded::parse(encoded.as_bytes());
        let is_discovery = path.starts_with("/v1/catalog/") || path.starts_with("/v1/health/");
        let stale = config.discovery_max_stale;
        Self {
            pairs: pairs.into_owned().collect(),
            encoded: encoded.to_owned(),
            default_wait: config.default_wait,
            max_wait: config.max_wait,
            discovery_max_stale: (is_discovery && !stale.is_zero()).then_some(stale),
        }
    }

    /// Returns the `discovery_max_stale` setting if it applies to this request. An explicit
    /// consistency parameter, such as `?consistent`, overrides the setting.
    fn default_max_stale(&self) -> Option<Duration> {
        const MODES: [&str; 5] = ["stale", "consistent", "leader", "cached", "max_stale"];
        let is_explicit = MODES.iter().any(|mode| self.has(mode));
        self.discovery_max_stale.filter(|_| !is_explicit)
    }

    /// The first value of a parameter. A parameter without a value, such as `?stale`, yields `""`.
    pub(crate) fn value(&self, name: &str) -> Option<&str> {
        let pair = self.pairs.iter().find(|(known, _)| known == name)?;
        Some(&pair.1)
    }

    /// Returns all values of a repeated query parameter, in the order that they appear in the URL.
    pub(crate) fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let under_name = self.pairs.iter().filter(move |(known, _)| known == name);
        under_name.map(|(_, value)| value.as_str())
    }

    /// Returns the name and value from each `?node-meta=name:value` parameter. These parameters
    /// filter results by node metadata.
    pub(crate) fn node_meta(&self) -> Vec<(String, String)> {
        let pairs = self.values("node-meta").map(|pair| {
            let (name, value) = pair.split_once(':').unwrap_or((pair, ""));
            (name.to_owned(), value.to_owned())
        });
        pairs.collect()
    }

    /// Returns the first value of a parameter. As in Consul, an empty value counts as missing.
    pub(crate) fn non_empty(&self, name: &str) -> Option<&str> {
        self.value(name).filter(|value| !value.is_empty())
    }

    /// Whether the parameter is present, with or without a value.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.value(name).is_some()
    }

    /// Returns whether `?recurse` is set. That parameter extends the request to all keys under a
    /// prefix.
    ///
    /// Unlike Consul, Quorate treats `?recurse=false` and `?recurse=0` as off. Consul ignores the
    /// value, so a DELETE with `?recurse=false` would remove the whole subtree.
    pub(crate) fn recurses(&self) -> bool {
        let value = self.value("recurse");
        value.is_some_and(|value| !matches!(value, "false" | "0"))
    }

    /// Returns the maximum staleness allowed for a stale read. The limit comes from `?max_stale` or
    /// the configured default. `None` means no limit.
    pub(crate) fn max_stale(&self) -> Result<Option<Duration>, Refusal> {
        if let Some(age) = self.default_max_stale() {
            return Ok(Some(age));
        }
        let text = self.non_empty("max_stale");
        let age = text.map(|text| {
            duration::parse(text).ok_or_else(|| format!("Invalid max_stale value {text:?}"))
        });
        age.transpose().map_err(Refusal::bad)
    }

    /// A parameter that is `true` or `false`. Without a value it is on.
    pub(crate) fn flag(&self, name: &str) -> Result<bool, Refusal> {
        match self.value(name) {
            None | Some("false") => Ok(false),
            Some("" | "true") => Ok(true),
            Some(other) => Err(Refusal::bad(format!("Invalid {name} value {other:?}"))),
        }
    }

    /// The numeric value of a parameter, if it is present.
    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>, Refusal> {
        let Some(text) = self.value(name) else {
            return Ok(None);
        };
        let number = parse_u64(text).ok_or_else(|| {
            Refusal::bad(format!("Invalid {name}: {text:?} is not a whole number"))
        })?;
        Ok(Some(number))
    }

    /// Returns the raw query string with its parameters sorted. Consul quotes this form in error
    /// messages.
    pub(crate) fn sorted(&self) -> String {
        let mut pairs: Vec<&str> = self.encoded.split('&').collect();
        pairs.sort_unstable();
        pairs.join("&")
    }

    /// The requested consistency.
    pub(crate) fn consistency(&self) -> Result<Consistency, Refusal> {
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

    /// Returns the timeout of a blocking query: `?wait` plus jitter. `random` selects the amount of
    /// jitter, from none at 0.0 to the maximum at 1.0.
    pub(crate) fn wait(&self, random: f64) -> Result<Duration, Refusal> {
        let wait = match self.non_empty("wait") {
            None => self.default_wait,
            Some(text) => duration::parse(text).ok_or_else(|| Refusal::bad("Invalid wait time"))?,
        };
        let wait = if wait.is_zero() {
            self.default_wait
        } else {
            wait
        };
        let wait = wait.min(self.max_wait);
        let jitter = (wait / JITTER_DIVISOR).mul_f64(random.clamp(0.0, 1.0));
        Ok(wait.saturating_add(jitter))
    }

    /// The request's consistency and blocking parameters. `random` sets the timeout's jitter; see
    /// [`Self::wait`].
    pub(crate) fn options(&self, random: f64) -> Result<Options, Refusal> {
        let consistency = self.consistency()?;
        let wait = self.wait(random)?;
        let index = match self.non_empty("index") {
            None => 0,
            Some(text) => parse_u64(text).ok_or_else(|| Refusal::bad("Invalid index"))?,
        };
        Ok(Options {
            max_stale: self.max_stale()?,
            is_cached: false,
            consistency,
            min_index: (index > 0).then_some(index),
            wait,
        })
    }
}

/// Parses a number as Go does. Rust's parser alone would also accept a leading `+`.
fn parse_u64(text: &str) -> Option<u64> {
    let is_digits = text.bytes().all(|b| b.is_ascii_digit());
    is_digits.then(|| text.parse().ok()).flatten()
}

/// A request for one endpoint.
#[derive(Debug)]
pub(crate) struct ApiRequest {
    /// The HTTP method. The router has already checked that the endpoint accepts it.
    pub(crate) method: Method,
    /// The decoded path after the endpoint's prefix: `a/b` for `/v1/kv/a/b`. May be empty.
    pub(crate) rest: String,
    /// `rest` without surplus slashes and dots, if it has any and that path is not blocked.
    pub(crate) cleaned_rest: Option<Box<str>>,
    /// The query parameters.
    pub(crate) params: Params,
    /// A random number in `0.0..1.0`, used for the jitter of a blocking query.
    pub(crate) random: f64,
    /// The `Accept` header, copied into its own allocation. The original `HeaderValue` points into
    /// hyper's read buffer. Holding on to the original would force hyper to allocate a second 8 KiB
    /// buffer.
    pub(crate) accept: Option<Box<str>>,
    /// Whether the client accepts gzip.
    pub(crate) accepts_gzip: bool,
    pub(crate) origin: Origin,
    /// The limit for a body whose endpoint has none of its own.
    pub(crate) body_limit: BodyLimit,
    body_timeout: Duration,
    /// What the audit log will say about this request.
    pub(crate) report: Report,
    /// The request body. The mutex is never contended. It makes the request `Sync`, so that a handler
    /// can borrow the request across an `await`, and take the body through that borrow.
    body: Mutex<Body>,
}

impl ApiRequest {
    /// Wraps a request for a handler. `rest` is the decoded path after the endpoint's prefix, such
    /// as `a/b` for `/v1/kv/a/b`.
    pub(crate) fn new(
        parts: &Parts,
        body: Body,
        rest: String,
        params: Params,
        origin: Origin,
        config: &HttpConfig,
    ) -> Self {
        let accept = parts.headers.get(header::ACCEPT);
        Self {
            method: parts.method.clone(),
            rest,
            cleaned_rest: None,
            origin,
            body_limit: BodyLimit {
                max: config.max_body_bytes,
                setting: "http_max_request_body_size",
            },
            body_timeout: config.read_timeout,
            report: Report::default(),
            params,
            random: rand::random(),
            accept: accept.and_then(|value| value.to_str().ok()).map(Box::from),
            accepts_gzip: super::compression::accepts_gzip(&parts.headers),
            body: Mutex::new(body),
        }
    }

    /// Returns the part of the path after the endpoint's prefix, such as a service name. If that
    /// part is empty, fails with status 400 and the message `Missing {what}`.
    pub(crate) fn require_rest(&self, what: &str) -> Result<&str, Refusal> {
        if self.rest.is_empty() {
            return Err(Refusal::bad(format!("Missing {what}")));
        }
        Ok(&self.rest)
    }

    /// Takes the raw body, which leaves an empty one. The handler must enforce its own size and time
    /// limits.
    pub(crate) fn take_body(&self) -> Body {
        std::mem::take(&mut *lock(&self.body))
    }

    /// Reads the body as JSON. An empty body is null.
    ///
    /// # Errors
    /// Like [`Self::read_bytes`], and 400 if it is not JSON.
    pub(crate) async fn read_json(&self) -> Result<Value, Refusal> {
        parse_json(&self.read_bytes(self.body_limit).await?)
    }

    /// Reads the body as a JSON object. [`Loose`] accepts the different spellings of field names
    /// that Consul clients use.
    ///
    /// # Errors
    /// Like [`Self::read_json`], and 400 if it is not an object.
    pub(crate) async fn read_object(&self) -> Result<Loose, Refusal> {
        let body = self.read_json().await?;
        Ok(Loose::new(body)?)
    }

    /// Reads the whole body into memory.
    ///
    /// # Errors
    /// Status 413 if the body exceeds the limit, 400 if it is truncated, and 408 if it does not
    /// arrive within `http_config.read_timeout`.
    pub(crate) async fn read_bytes(&self, limit: BodyLimit) -> Result<Bytes, Refusal> {
        let body = self.take_body();
        if let Some(len) = body.size_hint().exact()
            && usize::try_from(len).map_or(true, |len| len > limit.max)
        {
            return Err(Refusal::too_large(Some(len), limit));
        }
        tokio::time::timeout(self.body_timeout, collect(body, limit))
            .await
            .unwrap_or_else(|_elapsed| Err(Refusal::slow()))
    }
}

/// A size limit for request bodies, of `max` bytes. If a body is too large, the error message
/// points the user to the configuration key `setting`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BodyLimit {
    pub(crate) max: usize,
    pub(crate) setting: &'static str,
}

/// Parses JSON; an empty body is null.
pub(crate) fn parse_json(body: &[u8]) -> Result<Value, Refusal> {
    decode::json(body).map_err(|error| Refusal::decode(&error))
}

/// Reads a body into memory, and fails once it exceeds `limit`. This counts the bytes as they
/// arrive, because `Content-Length` may be wrong or missing.
async fn collect(body: Body, limit: BodyLimit) -> Result<Bytes, Refusal> {
    let mut chunks = body.into_data_stream();
    let mut value = BytesMut::new();
    while let Some(chunk) = chunks.next().await {
        let chunk =
            chunk.map_err(|error| Refusal::bad(format!("Failed to read request body: {error}")))?;
        if value.len() + chunk.len() > limit.max {
            return Err(Refusal::too_large(None, limit));
        }
        value.extend_from_slice(&chunk);
    }
    Ok(value.freeze())
}

/// Decodes a path; `None` if an escape is invalid or the bytes are not UTF-8.
pub(crate) fn decode_path(path: &str) -> Option<String> {
    // The library would pass an invalid escape through.
    let is_hex = |digits: &str| digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    let mut escapes = path.split('%').skip(1);
    let is_valid = escapes.all(|rest| rest.get(..2).is_some_and(is_hex));
    let decoded = percent_encoding::percent_decode_str(path).decode_utf8();
    Some(decoded.ok().filter(|_| is_valid)?.into_owned())
}

/// The first character of a decoded path that is not printable. Consul rejects such paths with 400.
pub(crate) fn unprintable(path: &str) -> Option<char> {
    path.chars()
        .find(|c| *c != ' ' && (c.is_control() || c.is_whitespace()))
}
