//! The HTTP client with which the AWS SDK's credential chain queries instance metadata, container
//! endpoints and STS.
//!
//! Requests are not retried here, because the chain has its own retries and timeouts. Loopback and
//! link-local hosts bypass the proxy, because a metadata service responds only to its own machine.
//!
//! The SDK supports only `IMDSv2`, which starts by requesting a session token. That can fail: the
//! response does not reach a container unless the instance's hop limit is 2, and some emulators
//! issue no tokens. Like go-discover, this client then falls back to requests without a token
//! (`IMDSv1`), if the instance allows them.
//!
//! The SDK asks only the service's IPv4 address. If that has no route, this client asks the IPv6 one.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use aws_sdk_ec2::config::{HttpClient, RuntimeComponents};
use aws_smithy_runtime_api::box_error::BoxError;
use aws_smithy_runtime_api::client::http::{
    HttpConnector, HttpConnectorFuture, HttpConnectorSettings, SharedHttpConnector,
};
use aws_smithy_runtime_api::client::orchestrator::{HttpRequest, HttpResponse};
use aws_smithy_runtime_api::client::result::ConnectorError;
use reqwest::Url;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};

use crate::common::machine::{Cloud, is_inside};
use crate::common::options;
use crate::{HttpError, Reply, Request, ResolveError};

use super::transport::{Signed, Transport, to_sdk};

/// Maximum response size. A workload identity token is about 2 KiB.
const BODY_BYTES_MAX: usize = 1 << 20;

/// Request timeout if the SDK's credential chain sets none. A busy STS answers within two seconds.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);

/// The addresses of the instance's metadata service.
const METADATA_V4: &str = "169.254.169.254";
const METADATA_V6: &str = "[fd00:ec2::254]";

/// The path at which the instance's metadata service returns tokens.
const TOKEN_PATH: &str = "/latest/api/token";

/// The header that carries the `IMDSv2` session token.
const TOKEN: &str = "x-aws-ec2-metadata-token";

/// The header with the token's lifetime in seconds.
const TOKEN_TTL: &str = "x-aws-ec2-metadata-token-ttl-seconds";

/// A placeholder `IMDSv2` token, given to the SDK when the metadata service issues none. It is
/// never sent to the service.
const NO_TOKEN: &str = "none";

/// The environment variable that forbids metadata requests without a token (`IMDSv1`).
const ONLY_WITH_TOKEN: &str = "AWS_EC2_METADATA_V1_DISABLED";

/// The HTTP client that the AWS SDK uses to fetch credentials. It does not retry.
#[derive(Debug, Clone)]
pub(super) struct Chain {
    transport: Transport,
    time: Duration,
}

impl Chain {
    pub(super) const fn new(transport: Transport) -> Self {
        Self {
            transport,
            time: DEFAULT_TIMEOUT,
        }
    }

    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, ConnectorError> {
        let mut request = Signed::from_sdk(request).map_err(internal)?;
        let token = request.headers.get(TOKEN);
        if token.is_some_and(|token| token == NO_TOKEN) {
            request.headers.remove(TOKEN);
        }
        let variables = self.transport.lookup().io.environment();
        let is_strict = variables.is_true(ONLY_WITH_TOKEN);
        if request.url.path() != TOKEN_PATH || is_strict {
            let outcome = self.once(request).await;
            let has_timed_out = match &outcome {
                // Treat a 401 as a timeout if this client failed to get an `IMDSv2` token. The
                // metadata service requires a token, so its token response must have been lost.
                Ok(reply) => reply.status == 401 && self.transport.lacks_token(),
                Err(error) => error.is_timeout(),
            };
            if has_timed_out {
                self.transport.note_timeout();
            }
            return to_sdk(outcome?).map_err(internal);
        }
        if !self.transport.lacks_token() {
            match self.once(request).await {
                Ok(reply) if !matches!(reply.status, 403..=405) => {
                    return to_sdk(reply).map_err(internal);
                }
                Err(error) if !error.is_timeout() => return Err(error),
                Ok(_) | Err(_) => self.transport.note_lack_of_token(),
            }
        }
        to_sdk(no_token()).map_err(internal)
    }

    async fn once(&self, request: Signed) -> Result<Reply, ConnectorError> {
        let lookup = self.transport.lookup();
        let mut route = options::route(lookup).await.map_err(internal)?;
        if is_local(&request.url) {
            (route.https_proxy, route.http_proxy) = (None, None);
        }
        let request = Request {
            method: request.method,
            url: request.url,
            headers: request.headers,
            body: request.body,
            body_bytes_max: BODY_BYTES_MAX,
            route: Arc::new(route),
        };
        let sent = async {
            let mut by_ipv6 = request.clone();
            let outcome = lookup.io.http().send(request).await;
            if matches!(outcome, Err(HttpError::Connect { .. }))
                && by_ipv6.url.host_str() == Some(METADATA_V4)
                && is_inside(lookup.io, Cloud::Aws).await
                && by_ipv6.url.set_host(Some(METADATA_V6)).is_ok()
            {
                return lookup.io.http().send(by_ipv6).await.or(outcome);
            }
            outcome
        };
        let time = self.time.min(self.transport.left());
        match tokio::time::timeout(time, sent).await {
            Err(elapsed) => Err(ConnectorError::timeout(elapsed.into())),
            Ok(Err(error)) => Err(failed(error)),
            Ok(Ok(reply)) => Ok(reply),
        }
    }
}

fn internal(error: ResolveError) -> ConnectorError {
    ConnectorError::user(Box::new(error))
}

/// Fakes a successful `IMDSv2` token response, so that the SDK carries on without a real token.
fn no_token() -> Reply {
    let ttl = (
        HeaderName::from_static(TOKEN_TTL),
        HeaderValue::from_static("21600"),
    );
    Reply {
        status: 200,
        headers: HeaderMap::from_iter([ttl]),
        body: NO_TOKEN.as_bytes().to_vec(),
    }
}

fn failed(error: HttpError) -> ConnectorError {
    let is_transient = matches!(
        error,
        HttpError::Connect { .. } | HttpError::Broken { .. } | HttpError::Cut { .. }
    );
    let error = BoxError::from(error);
    if is_transient {
        ConnectorError::io(error)
    } else {
        ConnectorError::user(error)
    }
}

/// Whether the URL's host may be a metadata service: loopback, link-local or in `fd00:ec2::/32`.
fn is_local(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    let host = host.trim_start_matches('[').trim_end_matches(']');
    match host.parse() {
        Ok(IpAddr::V4(ip)) => ip.is_link_local() || ip.is_loopback(),
        // `fd00:ec2::254` is Amazon's metadata service.
        Ok(IpAddr::V6(ip)) => {
            ip.is_unicast_link_local()
                || ip.is_loopback()
                || ip.segments().starts_with(&[0xfd00, 0xec2])
        }
        Err(_name) => false,
    }
}

impl HttpClient for Chain {
    fn http_connector(
        &self,
        settings: &HttpConnectorSettings,
        _components: &RuntimeComponents,
    ) -> SharedHttpConnector {
        let connect = settings.connect_timeout().unwrap_or_default();
        let read = settings.read_timeout().unwrap_or(DEFAULT_TIMEOUT);
        SharedHttpConnector::new(Self {
            time: connect + read,
            ..self.clone()
        })
    }
}

impl HttpConnector for Chain {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        let chain = self.clone();
        HttpConnectorFuture::new(async move { chain.send(request).await })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_metadata_hosts_are_local() {
        let rows = [
            ("http://169.254.169.254/latest/api/token", true),
            ("http://169.254.170.2/v2/credentials", true),
            ("http://[fd00:ec2::254]/latest/api/token", true),
            ("http://127.0.0.1:1338/", true),
            ("https://sts.eu-west-1.amazonaws.com/", false),
            ("http://10.0.0.1/", false),
            ("http://[2001:db8::1]/", false),
        ];
        for (url, wanted) in rows {
            assert_eq!(is_local(&Url::parse(url).unwrap()), wanted, "{url}");
        }
    }
}
