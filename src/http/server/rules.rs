//! Enforces three kinds of HTTP API settings: blocked paths, the client networks that may write,
//! and extra response headers.

use axum::body::Body;
use axum::http::{HeaderName, HeaderValue, Method, Response};
use quorate_config::HttpConfig;

use crate::server::listener::Origin;
use crate::server::reply::Refusal;

/// The configured HTTP API policy: which paths are blocked, which client networks may write, and
/// which headers are added to responses.
#[derive(Debug)]
pub(crate) struct Rules {
    pub(crate) config: HttpConfig,
    headers: Vec<(HeaderName, HeaderValue)>,
}

impl Rules {
    pub(crate) fn new(config: HttpConfig) -> Self {
        let headers = config.response_headers.iter().filter_map(|(name, value)| {
            let name = HeaderName::from_bytes(name.as_bytes()).ok()?;
            Some((name, HeaderValue::from_str(value).ok()?))
        });
        Self {
            headers: headers.collect(),
            config,
        }
    }

    /// Refuses a blocked path and everything below it.
    pub(crate) fn check_path(&self, path: &str) -> Result<(), Refusal> {
        let mut blocked = self.config.block_endpoints.iter();
        if blocked.any(|begin| path.starts_with(begin.as_str())) {
            let text = "Endpoint is blocked by agent configuration";
            return Err(Refusal::forbidden(text));
        }
        Ok(())
    }

    /// Refuses a write from a client outside the `allow_write_from` networks, if any are set.
    pub(crate) fn check_write(&self, method: &Method, origin: Origin) -> Result<(), Refusal> {
        let networks = &self.config.allow_write_from;
        if networks.is_empty() || method.is_safe() {
            return Ok(());
        }
        // A dual-stack socket reports IPv4 clients as IPv4-mapped IPv6 addresses, so canonicalise
        // the address before matching.
        let is_within = |from| networks.iter().any(|network| network.contains(&from));
        if origin.ip.is_some_and(|from| is_within(from.to_canonical())) {
            Ok(())
        } else {
            Err(Refusal::forbidden("Access is restricted"))
        }
    }

    /// Adds the configured `response_headers`, except those that the response already has.
    pub(crate) fn add_headers(&self, response: &mut Response<Body>) {
        for (name, value) in &self.headers {
            let entry = response.headers_mut().entry(name.clone());
            entry.or_insert_with(|| value.clone());
        }
    }
}
