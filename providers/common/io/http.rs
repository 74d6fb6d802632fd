//! Sends one HTTP request and reads one response.
//!
//! This module does not follow redirects or repeat requests. [`crate::Rest`] does both, and more.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use reqwest::header::{HeaderMap, HeaderValue};
use reqwest::{Method, Url};
use serde_json::Value;

use super::BoxFuture;
use crate::Secret;

/// Sends requests.
pub trait Http: fmt::Debug + Send + Sync {
    /// Sends a request and reads the whole response. Fails as soon as the response body exceeds
    /// `request.body_bytes_max`. Dropping the future closes the connection.
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Reply, HttpError>>;

    /// Like [`Http::send`], but the server's certificate must be valid for `server_name` instead of
    /// the host of the URL. The default implementation returns an error and sends nothing.
    #[expect(unused_variables, reason = "the names document the method")]
    fn send_with_server_name<'a>(
        &'a self,
        request: Request,
        server_name: &'a str,
    ) -> BoxFuture<'a, Result<Reply, HttpError>> {
        let why = "this HTTP client does not support it".to_owned();
        let what = "the TLS server name";
        Box::pin(std::future::ready(Err(HttpError::Route { what, why })))
    }

    /// Like [`Http::send`], but connects to the Unix socket at `path` instead of the host of the
    /// URL. The default implementation returns an error and sends nothing.
    #[expect(unused_variables, reason = "the names document the method")]
    fn send_to_socket<'a>(
        &'a self,
        request: Request,
        path: &'a Path,
    ) -> BoxFuture<'a, Result<Reply, HttpError>> {
        let why = "this HTTP client does not support it".to_owned();
        let what = "a Unix socket";
        Box::pin(std::future::ready(Err(HttpError::Route { what, why })))
    }
}

/// A request. `Debug` does not show headers, body or query string.
#[derive(Clone)]
pub struct Request {
    /// The method.
    pub method: Method,
    /// The URL, without user and password.
    pub url: Url,
    /// The headers, including credentials.
    pub headers: HeaderMap,
    /// The body; empty if there is none.
    pub body: Vec<u8>,
    /// Maximum size of the response body, in bytes.
    pub body_bytes_max: usize,
    /// Proxy and certificates.
    pub route: Arc<Route>,
}

impl Request {
    /// Sets a header, unless the value has characters that a header cannot hold.
    #[doc(hidden)]
    pub fn set_header(&mut self, name: &'static str, value: &str) {
        if let Ok(value) = HeaderValue::from_str(value) {
            self.headers.insert(name, value);
        }
    }
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (host, path) = (self.url.host_str().unwrap_or_default(), self.url.path());
        write!(f, "Request({} {host}{path})", self.method)
    }
}

/// How to reach a server: proxies and certificates. `Debug` shows none of it.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Route {
    /// The proxy for `https` URLs.
    pub https_proxy: Option<String>,
    /// The proxy for `http` URLs.
    pub http_proxy: Option<String>,
    /// Hosts, domains and address ranges that are reached without a proxy, separated by commas.
    pub no_proxy: String,
    /// The trusted root certificates as PEM; `None` for those of the system.
    pub roots_pem: Option<Vec<u8>>,
    /// The client certificate.
    pub identity: Option<Identity>,
}

/// A client certificate with its key.
#[derive(Clone, PartialEq, Eq)]
pub struct Identity {
    /// The certificate chain, as PEM.
    pub chain_pem: Vec<u8>,
    /// The key, as PEM.
    pub key_pem: Vec<u8>,
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("****")
    }
}

impl fmt::Debug for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Route").finish_non_exhaustive()
    }
}

/// A complete response.
#[derive(Clone)]
pub struct Reply {
    /// The status.
    pub status: u16,
    /// The headers.
    pub headers: HeaderMap,
    /// The body.
    pub body: Vec<u8>,
}

impl Reply {
    /// The text of a header; `None` if it is absent or not text.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Returns the string that a JSON pointer, such as `/error/code`, selects in the body.
    #[doc(hidden)]
    pub fn field(&self, pointer: &str) -> Option<String> {
        let body: Value = serde_json::from_slice(&self.body).ok()?;
        body.pointer(pointer)?.as_str().map(str::to_owned)
    }

    /// Returns the token in the response to a login.
    #[doc(hidden)]
    pub fn access_token(&self) -> Option<Secret> {
        let token = self.field("/access_token")?;
        (!token.is_empty()).then(|| Secret::new(token))
    }
}

impl fmt::Debug for Reply {
    /// Shows only the status and body size, because a response may contain a token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Reply({}, {} bytes)", self.status, self.body.len())
    }
}

/// An HTTP request failed without a response. The error omits the URL, which may contain a secret.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum HttpError {
    /// A certificate, key or proxy cannot be used.
    #[error("{what} cannot be used: {why}")]
    Route {
        /// Which one, such as `the proxy`.
        what: &'static str,
        /// What is wrong with it.
        why: String,
    },
    /// No connection was established: refused, unreachable, unknown host, or a TLS error.
    #[error("connecting: {cause}")]
    Connect {
        /// The underlying error.
        cause: String,
    },
    /// The connection broke before the response began.
    #[error("the connection broke: {cause}")]
    Broken {
        /// The underlying error.
        cause: String,
    },
    /// The connection broke within the response.
    #[error("the response was cut short: {cause}")]
    Cut {
        /// The underlying error.
        cause: String,
    },
    /// The response body exceeds the size limit set in the request.
    #[error("the reply has more than {bytes_max} bytes")]
    TooLarge {
        /// The limit.
        bytes_max: usize,
    },
    /// HTTP is disabled in this [`Io`](crate::Io).
    #[error("HTTP is disabled for this lookup")]
    Shut,
}

/// HTTP that is disabled.
#[derive(Debug)]
pub(super) struct Shut;

impl Http for Shut {
    fn send(&self, _request: Request) -> BoxFuture<'_, Result<Reply, HttpError>> {
        Box::pin(std::future::ready(Err(HttpError::Shut)))
    }
}
