//! Handler replies, and the mapping from errors to HTTP status codes and messages.
//!
//! Error bodies are plain text and follow Consul's wording. This module does not redact messages,
//! so code that creates an error must leave secrets out.

use std::time::Duration;

use axum::body::Body;
use axum::http::header::{
    AGE, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderName, RETRY_AFTER,
};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::Response;
use bytes::Bytes;
use futures_util::StreamExt as _;
use quorate_api::limits::WARNING_HEADER;
use quorate_api::node::{Consistency, NodeError};
use quorate_api::{ErrorKind, Reading};
use quorate_base::acl::DISABLED;
use quorate_base::types::LooseError;
use quorate_definitions::DefinitionError;
use quorate_services::ServicesError;
use serde::Serialize;

use crate::json::Style;
use crate::server::request::{BodyLimit, Params};

/// The content type of text responses. They may contain user data, so they must not be served as
/// HTML: a browser would run any scripts in that data.
const TEXT: HeaderValue = HeaderValue::from_static("text/plain");
/// The content type that Consul uses for JSON.
const JSON: HeaderValue = HeaderValue::from_static("application/json");

const X_CACHE: HeaderName = HeaderName::from_static("x-cache");
const X_CONSUL_REASON: HeaderName = HeaderName::from_static("x-consul-reason");
const X_CONSUL_INDEX: HeaderName = HeaderName::from_static("x-consul-index");
const X_CONSUL_KNOWN_LEADER: HeaderName = HeaderName::from_static("x-consul-knownleader");
const X_CONSUL_LAST_CONTACT: HeaderName = HeaderName::from_static("x-consul-lastcontact");
const X_CONSUL_CONSISTENCY: HeaderName = HeaderName::from_static("x-consul-effective-consistency");

/// Large enough that an ordinary response needs no reallocation.
const HEADERS_CAPACITY: usize = 12;
/// The headers that the handler of a read sets: the content type, and four for its freshness.
const READ_HEADERS: usize = 5;

pub(crate) type HandlerResult = Result<Reply, Refusal>;

/// An HTTP error response. `text` is the body, and `reason` is the `X-Consul-Reason` header.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub(crate) struct Refusal {
    status: StatusCode,
    text: String,
    reason: Option<&'static str>,
    /// The kind of the agent's error, if this is one.
    pub(crate) kind: ErrorKind,
}

impl Refusal {
    /// 400: the request is invalid.
    pub(crate) fn bad(text: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, text)
    }

    /// 400: the body is invalid.
    pub(crate) fn decode(error: &dyn std::fmt::Display) -> Self {
        Self::bad(format!("Request decode failed: {error}"))
    }

    /// Whether this is a 403 that no token would change.
    pub(crate) fn is_blocked(&self) -> bool {
        self.status == StatusCode::FORBIDDEN && !self.kind.is_refusal()
    }

    /// Prepends `what` to the message.
    pub(crate) fn with_prefix(self, what: &str) -> Self {
        Self {
            text: format!("{what}: {}", self.text),
            ..self
        }
    }

    /// 401: ACLs are switched off.
    pub(crate) fn no_acls() -> Self {
        Self::unauthorized(DISABLED)
    }

    /// 401 with a message.
    pub(crate) fn unauthorized(text: impl Into<String>) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, text)
    }

    /// 413 with a custom message.
    pub(crate) fn too_many(text: impl Into<String>) -> Self {
        Self::new(StatusCode::PAYLOAD_TOO_LARGE, text)
    }

    /// 429 with a custom message.
    pub(crate) fn over_limit(text: impl Into<String>) -> Self {
        Self::new(StatusCode::TOO_MANY_REQUESTS, text)
    }

    /// 400: the request uses a Consul feature that Quorate does not support.
    pub(crate) fn unsupported(name: &str, why: &str) -> Self {
        let text = format!("Unsupported query parameter: {name:?} - {why}");
        Self {
            reason: Some("unsupported-parameter"),
            ..Self::bad(text)
        }
    }

    /// 403: the client is not allowed to make this request.
    pub(crate) fn forbidden(text: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, text)
    }

    /// 404 with a message.
    pub(crate) fn not_found(text: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, text)
    }

    /// 500: the request is valid, but could not be served.
    pub(crate) fn failed(text: impl Into<String>) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, text)
    }

    /// 405. The caller adds the allowed methods.
    pub(crate) fn not_allowed(method: &Method) -> Self {
        let text = format!("method {method} not allowed");
        Self::new(StatusCode::METHOD_NOT_ALLOWED, text)
    }

    /// 408: the body did not arrive in time.
    pub(crate) fn slow() -> Self {
        Self::new(
            StatusCode::REQUEST_TIMEOUT,
            "Timed out reading the request body",
        )
    }

    /// 413: the body is too large. `len` is its `Content-Length`, if known.
    pub(crate) fn too_large(len: Option<u64>, limit: BodyLimit) -> Self {
        let len = len.map_or_else(String::new, |len| format!("({len} bytes)"));
        Self::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!(
                "Request body{len} too large, max size: {} bytes. See the setting limits.{}.",
                limit.max, limit.setting
            ),
        )
    }

    /// 500: the agent is shutting down and no longer serves blocking queries. Consul's Go client
    /// retries after no other status, so a 503 would make programs give up their locks.
    pub(crate) fn stopping() -> Self {
        Self {
            reason: Some("stopping"),
            ..Self::failed("The agent is stopping; retry with another agent")
        }
    }

    /// Whether the status is that of [`Self::failed`].
    pub(crate) fn is_failure(&self) -> bool {
        self.status == StatusCode::INTERNAL_SERVER_ERROR
    }

    /// Gives overload the status 500, which is the only one that Consul's Go client retries.
    pub(crate) fn retryable(mut self) -> Self {
        if self.kind == ErrorKind::Overloaded {
            self.status = StatusCode::INTERNAL_SERVER_ERROR;
        }
        self
    }

    fn new(status: StatusCode, text: impl Into<String>) -> Self {
        Self {
            status,
            text: text.into(),
            reason: None,
            kind: ErrorKind::Other,
        }
    }

    /// The HTTP response.
    pub(crate) fn into_response(self) -> Response {
        let retry_seconds = (self.status == StatusCode::TOO_MANY_REQUESTS).then_some(1_u16);
        Reply::text(self.text)
            .with_status(self.status)
            .with_header(X_CONSUL_REASON, self.reason.map(HeaderValue::from_static))
            .with_header(RETRY_AFTER, retry_seconds.map(HeaderValue::from))
            .into_response()
    }
}

impl From<NodeError> for Refusal {
    /// Maps an agent error to an HTTP error. An invalid request gets status 400, and overload 429. As
    /// in Consul, everything else gets 500, even a request that names an unknown member.
    fn from(error: NodeError) -> Self {
        let kind = error.kind();
        let (status, reason) = match kind {
            ErrorKind::NoLeader => (StatusCode::INTERNAL_SERVER_ERROR, Some("no-leader")),
            ErrorKind::NoServers => (StatusCode::INTERNAL_SERVER_ERROR, Some("no-servers")),
            ErrorKind::Invalid => (StatusCode::BAD_REQUEST, None),
            ErrorKind::Overloaded => (StatusCode::TOO_MANY_REQUESTS, Some("overloaded")),
            ErrorKind::RateLimited => (StatusCode::TOO_MANY_REQUESTS, Some("rate-limited")),
            ErrorKind::QuotaExceeded => (StatusCode::INSUFFICIENT_STORAGE, Some("over-quota")),
            ErrorKind::AclsDisabled => (StatusCode::UNAUTHORIZED, None),
            _ if kind.is_refusal() => (StatusCode::FORBIDDEN, None),
            _ => (StatusCode::INTERNAL_SERVER_ERROR, None),
        };
        Self {
            status,
            text: error.to_string(),
            reason,
            kind,
        }
    }
}

impl From<LooseError> for Refusal {
    fn from(error: LooseError) -> Self {
        Self::decode(&error)
    }
}

impl From<DefinitionError> for Refusal {
    fn from(error: DefinitionError) -> Self {
        match error {
            DefinitionError::Shape(why) => Self::decode(&why),
            DefinitionError::Invalid(text) => Self::bad(text),
        }
    }
}

impl From<ServicesError> for Refusal {
    fn from(error: ServicesError) -> Self {
        match error {
            ServicesError::NotFound(text) => Self::not_found(text),
            ServicesError::Failed(text) => NodeError::Failed(text).into(),
        }
    }
}

/// A successful reply.
#[derive(Debug)]
pub(crate) struct Reply {
    status: StatusCode,
    headers: Vec<(HeaderName, HeaderValue)>,
    body: Bytes,
    /// A streaming body. If set, it is sent instead of `body`.
    stream: Option<Body>,
}

impl Reply {
    /// 200 with an empty body.
    pub(crate) const fn empty() -> Self {
        Self {
            status: StatusCode::OK,
            headers: Vec::new(),
            body: Bytes::new(),
            stream: None,
        }
    }

    /// 404 with an empty body: there is no such object.
    pub(crate) const fn nothing() -> Self {
        Self::empty().with_status(StatusCode::NOT_FOUND)
    }

    fn with_body(content_type: HeaderValue, body: impl Into<Bytes>) -> Self {
        let mut headers = Vec::with_capacity(READ_HEADERS);
        headers.push((CONTENT_TYPE, content_type));
        Self {
            body: body.into(),
            headers,
            ..Self::empty()
        }
    }

    /// 200 with JSON. With `?pretty`, it is indented by four spaces and ends with a newline.
    pub(crate) fn json<T: Serialize + ?Sized>(params: &Params, value: &T) -> Result<Self, Refusal> {
        let body = Style::of(params.has("pretty")).value(value)?;
        Ok(Self::with_body(JSON, body))
    }

    /// 200 with JSON that is already encoded.
    pub(crate) fn encoded_json(body: Bytes, is_gzip: bool) -> Self {
        let encoding = is_gzip.then(|| HeaderValue::from_static("gzip"));
        Self::with_body(JSON, body).with_header(CONTENT_ENCODING, encoding)
    }

    /// 200 with a body that is streamed while it is being produced.
    pub(crate) fn stream(content_type: &'static str, body: Body) -> Self {
        Self {
            stream: Some(body),
            headers: vec![(CONTENT_TYPE, HeaderValue::from_static(content_type))],
            ..Self::empty()
        }
    }

    /// Ends a streamed body before the first chunk at which `may_go_on` is false.
    pub(crate) fn stream_while<F: Future<Output = bool> + Send + 'static>(
        mut self,
        may_go_on: impl Fn() -> F + Send + 'static,
    ) -> Self {
        let chunks = self.stream.map(Body::into_data_stream);
        self.stream = chunks.map(|it| Body::from_stream(it.take_while(move |_| may_go_on())));
        self
    }

    /// Tells the client that ACLs hid something, if they did.
    pub(crate) fn with_filtered(self, is_filtered: bool) -> Self {
        let name = HeaderName::from_static("x-consul-results-filtered-by-acls");
        self.with_header(name, is_filtered.then(|| HeaderValue::from_static("true")))
    }

    /// Adds a header, if it has a value.
    pub(crate) fn with_header(mut self, name: HeaderName, value: Option<HeaderValue>) -> Self {
        self.headers.extend(value.map(|value| (name, value)));
        self
    }

    /// Adds the `X-Consul-Reason` header, which explains the status.
    pub(crate) fn with_reason(self, reason: &str) -> Self {
        self.with_header(X_CONSUL_REASON, reason.parse().ok())
    }

    /// Adds a warning for the operator, if there is one.
    pub(crate) fn with_warning(self, warning: Option<String>) -> Self {
        let value = warning.and_then(|text| HeaderValue::try_from(text).ok());
        self.with_header(HeaderName::from_static(WARNING_HEADER), value)
    }

    /// Changes the status.
    pub(crate) const fn with_status(mut self, status: StatusCode) -> Self {
        self.status = status;
        self
    }

    /// 200 with plain text.
    pub(crate) fn text(text: impl Into<Bytes>) -> Self {
        Self::with_body(TEXT, text)
    }

    /// Builds the response to a health probe, with status 200 if `passes` is true and 503
    /// otherwise. The body is `reason`, which says why the agent is or is not ready.
    pub(crate) fn probe(passes: bool, reason: String) -> Self {
        Self::text(reason).with_status(if passes {
            StatusCode::OK
        } else {
            StatusCode::SERVICE_UNAVAILABLE
        })
    }

    /// 200 in Prometheus' text format.
    pub(crate) fn prometheus(text: String) -> Self {
        let form = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
        Self::with_body(form, text)
    }

    /// 200 with a raw KV value. The headers stop browsers from executing it as HTML or script.
    pub(crate) fn raw(value: Bytes) -> Self {
        let policy = HeaderValue::from_static("sandbox");
        Self::text(value).with_header(CONTENT_SECURITY_POLICY, Some(policy))
    }

    /// Adds the `X-Cache` header. A result from the cache has an `age`, which is added too.
    pub(crate) fn with_cache(self, age: Option<Duration>) -> Self {
        let state = HeaderValue::from_static(if age.is_some() { "HIT" } else { "MISS" });
        self.with_header(X_CACHE, Some(state))
            .with_header(AGE, age.map(|age| age.as_secs().into()))
    }

    /// Sets the `X-Consul-Index` header for a response that has no raft index. For data from raft,
    /// use `with_freshness`.
    pub(crate) fn with_index(self, index: u64) -> Self {
        self.with_header(X_CONSUL_INDEX, Some(index.max(1).into()))
    }

    /// Adds `X-Consul-ContentHash`. A client passes it back as `?hash` to wait for a change.
    pub(crate) fn with_content_hash(self, hash: &str) -> Self {
        let name = HeaderName::from_static("x-consul-contenthash");
        self.with_header(name, hash.parse().ok())
    }

    /// Adds the headers that tell the client how fresh a read is.
    ///
    /// `X-Consul-Index` is never 0. Clients send the value back as `?index` to wait for a change. A
    /// request with `?index=0` returns immediately, so a 0 would make clients busy-loop.
    pub(crate) fn with_freshness<D>(mut self, found: &Reading<D>, asked: Consistency) -> Self {
        let effective = asked.as_str();
        let known = if found.known_leader { "true" } else { "false" };
        self.headers.extend([
            (X_CONSUL_INDEX, found.index.max(1).into()),
            (X_CONSUL_KNOWN_LEADER, HeaderValue::from_static(known)),
            (X_CONSUL_LAST_CONTACT, found.last_contact_ms.into()),
            (X_CONSUL_CONSISTENCY, HeaderValue::from_static(effective)),
        ]);
        self
    }

    /// The HTTP response.
    pub(crate) fn into_response(self) -> Response {
        self.into_response_with(HeaderMap::new())
    }

    /// The HTTP response, with its headers added to `headers`.
    pub(crate) fn into_response_with(self, mut headers: HeaderMap) -> Response {
        headers.reserve(HEADERS_CAPACITY);
        headers.extend(self.headers);
        let mut response = Response::new(self.stream.unwrap_or_else(|| self.body.into()));
        (*response.status_mut(), *response.headers_mut()) = (self.status, headers);
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn index_zero_is_sent_as_one() {
        for (index, shown) in [(0, "1"), (1, "1"), (2, "2")] {
            let found = Reading {
                data: (),
                index,
                known_leader: true,
                last_contact_ms: 0,
            };
            let reply = Reply::empty().with_freshness(&found, Consistency::Default);
            let response = reply.into_response();
            assert_eq!(response.headers()["x-consul-index"], shown);
        }
    }
}
