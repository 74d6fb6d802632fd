//! Sends every AWS request of a lookup, whether the SDK or this crate built it.
//!
//! The transport owns a clone of the lookup's [`Io`](crate::Io), because the SDK requires a
//! `'static` HTTP client. API calls ([`Transport::calls`]) get this crate's usual retries and
//! limits, so the SDK's retries are disabled. Requests of the SDK's credential chain
//! ([`super::chain`]) are sent once, because the chain has its own delays and limits.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use aws_sdk_ec2::config::{HttpClient, RuntimeComponents};
use aws_smithy_runtime_api::client::http::{
    HttpConnector, HttpConnectorFuture, HttpConnectorSettings, SharedHttpConnector,
};
use aws_smithy_runtime_api::client::orchestrator::{HttpRequest, HttpResponse};
use aws_smithy_runtime_api::client::result::ConnectorError;
use aws_smithy_runtime_api::http::StatusCode;
use aws_smithy_types::body::SdkBody;
use reqwest::header::HeaderMap;
use reqwest::{Method, Url};

use crate::common::provider::OwnedLookup;
use crate::{Kind, Lookup, Reply, ResolveError, Rest, Secret, xml_element};

use super::NAME;
use super::clock::Clock;
use super::failure::{REQUEST_ID_HEADER, judge};

/// Sends the AWS requests of one lookup and enforces its deadline.
#[derive(Debug, Clone)]
pub(super) struct Transport {
    inputs: OwnedLookup,
    /// The deadline for all requests through this transport, as a value of `Clock::elapsed`.
    until: Duration,
    /// Whether a request timed out while the AWS SDK searched for credentials.
    has_timed_out: Arc<AtomicBool>,
    /// Whether the instance's metadata service failed to issue an `IMDSv2` token.
    lacks_token: Arc<AtomicBool>,
    /// The skew-corrected clock used to sign requests.
    clock: Clock,
}

impl Transport {
    pub(super) fn open(lookup: Lookup<'_>) -> Self {
        Self {
            inputs: lookup.into(),
            until: lookup.io.clock().elapsed() + lookup.limits.deadline,
            has_timed_out: Arc::default(),
            lacks_token: Arc::default(),
            clock: Clock::new(lookup.io.clone()),
        }
    }

    pub(super) const fn lookup(&self) -> Lookup<'_> {
        self.inputs.lookup()
    }

    /// The remaining time.
    pub(super) fn left(&self) -> Duration {
        self.until.saturating_sub(self.inputs.io.clock().elapsed())
    }

    /// Records that a request timed out while the AWS SDK searched for credentials.
    pub(super) fn note_timeout(&self) {
        self.has_timed_out.store(true, Ordering::Relaxed);
    }

    /// Returns `true` if a request timed out while the AWS SDK searched for credentials. The SDK
    /// hides such timeouts and reports only that it found no credentials.
    pub(super) fn has_timed_out(&self) -> bool {
        self.has_timed_out.load(Ordering::Relaxed)
    }

    /// Records that the instance's metadata service failed to issue an `IMDSv2` token.
    pub(super) fn note_lack_of_token(&self) {
        self.lacks_token.store(true, Ordering::Relaxed);
    }

    /// Whether the instance's metadata service failed to issue an `IMDSv2` token.
    pub(super) fn lacks_token(&self) -> bool {
        self.lacks_token.load(Ordering::Relaxed)
    }

    /// The skew-corrected clock used to sign requests.
    pub(super) const fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Sends a signed request, and retries once if the rejection revealed clock skew.
    pub(super) async fn retry_on_skew<T, F: Future<Output = Result<T, ResolveError>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T, ResolveError> {
        let before = self.clock.offset();
        match request().await {
            Err(error) if error.kind() == Kind::Credentials && self.clock.offset() != before => {
                request().await
            }
            outcome => outcome,
        }
    }

    /// A copy whose deadline is at most `time` from now.
    pub(super) fn within(&self, time: Duration) -> Self {
        let until = self.until.min(self.inputs.io.clock().elapsed() + time);
        Self {
            until,
            ..self.clone()
        }
    }

    /// A REST client for the server at `base`, without credentials.
    pub(super) async fn rest(&self, base: &str) -> Result<Rest<'_>, ResolveError> {
        let rest = Rest::open(self.lookup(), base).await?.at(base)?;
        Ok(rest.within(self.left()).with_judge(judge))
    }

    /// Returns an HTTP client for the SDK to use for `operation`, such as `DescribeInstances`.
    pub(super) fn calls(&self, operation: &'static str) -> Calls {
        let transport = self.clone();
        Calls {
            transport,
            operation,
        }
    }

    /// Sends a request that is already signed.
    pub(super) async fn send(
        &self,
        operation: &'static str,
        request: Signed,
    ) -> Result<Reply, ResolveError> {
        let base = request.url.origin().ascii_serialization();
        let mut rest = self.rest(&base).await?;
        let token = request.headers.get(TOKEN_HEADER);
        if let Some(token) = token.and_then(|token| token.to_str().ok()) {
            rest = rest.knowing(&Secret::new(token));
        }
        let call = rest.call(request.method, operation, "").ready_made(
            request.url,
            request.headers,
            request.body,
        );
        let reply = call.exchange().await.map_err(|error| {
            let is_silent = error.kind() == Kind::Timeout || error.detail("host").is_some();
            if !is_silent || !base.contains(".amazonaws.") {
                return error;
            }
            error.with_remedy(&format!(
                "Let this machine reach {base}. In a network without IPv4, set `AWS_USE_DUALSTACK_ENDPOINT=true` for the agent."
            ))
        })?;
        if judge(&reply) == Some(Kind::Credentials) {
            self.clock.learn(&reply);
        }
        let id = reply.header(REQUEST_ID_HEADER).map(str::to_owned);
        let id = id.or_else(|| xml_element(&reply.body, "RequestID"));
        call.accept(reply).map_err(|error| match id {
            Some(id) => error.with("request id", &id),
            None => error,
        })
    }
}

/// The header with the session token.
const TOKEN_HEADER: &str = "x-amz-security-token";

/// A request that is already signed.
pub(super) struct Signed {
    pub(super) method: Method,
    pub(super) url: Url,
    pub(super) headers: HeaderMap,
    pub(super) body: Vec<u8>,
}

impl Signed {
    /// Converts a request of the SDK.
    pub(super) fn from_sdk(request: HttpRequest) -> Result<Self, ResolveError> {
        let invalid = |what: &str| {
            ResolveError::new(Kind::Internal, NAME, "build the request").with("cause", what)
        };
        let request = request
            .try_into_http1x()
            .map_err(|error| invalid(&error.to_string()))?;
        let (head, body) = request.into_parts();
        let body = body
            .bytes()
            .ok_or_else(|| invalid("the body is a stream"))?;
        Ok(Self {
            method: head.method,
            url: Url::parse(&head.uri.to_string()).map_err(|error| invalid(&error.to_string()))?,
            headers: head.headers,
            body: body.to_vec(),
        })
    }
}

/// Converts a response for the SDK.
pub(super) fn to_sdk(reply: Reply) -> Result<HttpResponse, ResolveError> {
    let status = StatusCode::try_from(reply.status).map_err(|error| {
        ResolveError::new(Kind::Answer, NAME, "read the reply").with("cause", &error.to_string())
    })?;
    let mut response = HttpResponse::new(status, SdkBody::from(reply.body));
    for (name, value) in &reply.headers {
        if let Ok(text) = value.to_str() {
            let headers = response.headers_mut();
            // Skip a header that the SDK cannot represent; it would not read that header anyway.
            drop(headers.try_append(name.as_str().to_owned(), text.to_owned()));
        }
    }
    Ok(response)
}

/// The HTTP client through which the SDK sends one API operation, such as `DescribeInstances`.
#[derive(Debug, Clone)]
pub(super) struct Calls {
    transport: Transport,
    operation: &'static str,
}

impl HttpClient for Calls {
    fn http_connector(
        &self,
        _settings: &HttpConnectorSettings,
        _components: &RuntimeComponents,
    ) -> SharedHttpConnector {
        SharedHttpConnector::new(self.clone())
    }
}

impl HttpConnector for Calls {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        let (transport, operation) = (self.transport.clone(), self.operation);
        let failed = |error: ResolveError| ConnectorError::other(Box::new(error), None);
        HttpConnectorFuture::new(async move {
            let request = Signed::from_sdk(request).map_err(failed)?;
            let reply = transport.send(operation, request).await;
            reply.and_then(to_sdk).map_err(failed)
        })
    }
}
