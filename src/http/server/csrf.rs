//! Protection against cross-site request forgery (CSRF).
//!
//! A web page can make the browser send requests to any address that the user's machine can reach,
//! such as an agent on loopback. The page cannot read the response, but a write would still take
//! effect. Browsers send headers that identify a request's origin. Other clients do not, so this
//! protection does not affect them.

use std::net::IpAddr;

use axum::http::uri::Authority;
use axum::http::{HeaderMap, Method, header};
use quorate_api::Resolution;
use quorate_config::HttpConfig;

use crate::server::endpoint::Context;
use crate::server::reply::Refusal;

/// The header in which a browser states whether a request is cross-origin. Browsers send it only to
/// loopback and HTTPS addresses. Web pages cannot forge it.
const SITE: &str = "sec-fetch-site";

/// The built-in web UI sends this header to identify its requests. A cross-origin page cannot send
/// the header, because the browser would require a CORS preflight that the agent does not approve.
const REQUESTED_WITH: &str = "x-requested-with";

/// Rejects cross-origin writes from browsers, unless the configured `response_headers` allow both
/// the origin and the method.
///
/// A different port on the same host counts as a different origin.
///
/// If a proxy rewrites `Host`, even requests from the built-in web UI look cross-origin. Those
/// requests are still accepted, because the UI sends `X-Requested-With`.
pub(crate) fn reject_cross_origin(
    method: &Method,
    headers: &HeaderMap,
    config: &HttpConfig,
) -> Result<(), Refusal> {
    if method.is_safe() {
        return Ok(());
    }
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let is_same_origin = match text(SITE) {
        Some(site) => matches!(site, "same-origin" | "none"),
        None => headers.get(header::ORIGIN).is_none_or(|origin| {
            let host = headers.get(header::HOST);
            headers.contains_key(REQUESTED_WITH)
                || host.is_some_and(|host| matches_host(origin.as_bytes(), host.as_bytes()))
        }),
    };
    let allows = |header: &str, wanted: &str| {
        let configured = config.response_headers.iter();
        let lists = configured.filter(|(name, _)| name.eq_ignore_ascii_case(header));
        let mut allowed = lists.flat_map(|(_, list)| list.split(',')).map(str::trim);
        allowed.any(|allowed| allowed == "*" || allowed.eq_ignore_ascii_case(wanted))
    };
    let is_allowed = |origin| {
        allows("access-control-allow-origin", origin)
            && allows("access-control-allow-methods", method.as_str())
    };
    if is_same_origin || text("origin").is_some_and(is_allowed) {
        return Ok(());
    }
    Err(Refusal::forbidden(
        "Cross-origin write requests are not allowed",
    ))
}

/// The foreign name under which a browser calls this agent, if any. After DNS rebinding, a web page
/// counts as having the agent's origin, and could read and write. `own` is the node's name.
///
/// Browsers name their user's language in every request. Names without a dot cannot be registered.
pub(crate) fn foreign_name(headers: &HeaderMap, own: &str) -> Option<String> {
    let is_browser = headers.contains_key(header::ORIGIN)
        || headers
            .get(header::ACCEPT_LANGUAGE)
            .is_some_and(|language| language != "*");
    // A rebound name has no valid certificate. Unlike the proxy's header, the browser's cannot be forged.
    let is_https = || {
        headers.contains_key(SITE)
            && headers
                .get("x-forwarded-proto")
                .is_some_and(|it| it == "https")
    };
    let host = headers
        .get(header::HOST)
        .filter(|_| is_browser && !is_https())?;
    let host = Authority::try_from(host.as_bytes()).ok()?;
    let name = host.host().trim_end_matches('.').to_ascii_lowercase();
    let is_safe = name
        .rsplit_once('.')
        .is_none_or(|(_, top)| matches!(top, "localhost" | "consul"))
        || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || name.eq_ignore_ascii_case(own);
    (!is_safe).then_some(name)
}

/// Rejects a request under a [`foreign_name`] if any web page could have made it with the same rights.
pub(crate) async fn reject_rebound(context: &Context, name: &str) -> Result<(), Refusal> {
    let allowed = context.node.http().allowed_hosts;
    if allowed.iter().any(|it| it.eq_ignore_ascii_case(name)) {
        return Ok(());
    }
    let rights = context.reader.authorizer(Resolution::Cached).await?;
    let has_own_token = rights.is_enforced() && context.reader.sender().has_secret();
    if has_own_token || !rights.has_any_right() {
        return Ok(());
    }
    Err(Refusal::forbidden(format!(
        "This API needs no token, so a browser may not use it under a foreign host name. Use the \
         agent's IP address, or add {name} to http_config.allowed_hosts and reload the agent."
    )))
}

/// Whether an `Origin` header (`http://name:port`) matches a `Host` header (`name:port`).
fn matches_host(origin: &[u8], host: &[u8]) -> bool {
    let name = origin
        .strip_prefix(b"http://")
        .or_else(|| origin.strip_prefix(b"https://"));
    name.is_some_and(|name| name.eq_ignore_ascii_case(host))
}

#[cfg(test)]
mod tests {
    use quorate_config::testing::defaults;

    use super::*;

    fn is_refused(method: &Method, headers: &[(&'static str, &str)]) -> bool {
        let headers = headers
            .iter()
            .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        reject_cross_origin(method, &headers.collect(), &defaults().http).is_err()
    }

    #[test]
    fn foreign_write_needs_its_origin_and_its_method_allowed() {
        let headers = [(header::ORIGIN, "https://app.test".parse().unwrap())];
        let headers = HeaderMap::from_iter(headers);
        for (origin, methods, is_allowed) in [
            ("*", "GET, PUT", true),
            ("https://app.test", "*", true),
            ("https://app.test.evil", "PUT", false),
            ("*", "GET,DELETE", false),
            ("*", "", false),
        ] {
            let pairs = [("Origin", origin), ("Methods", methods)];
            let pairs = pairs.map(|(name, it)| (format!("Access-Control-Allow-{name}"), it.into()));
            let config = HttpConfig {
                response_headers: pairs.into(),
                ..defaults().http
            };
            let result = reject_cross_origin(&Method::PUT, &headers, &config);
            assert_eq!(result.is_ok(), is_allowed, "{origin} {methods}");
        }
    }

    #[test]
    fn browser_may_use_only_names_that_no_stranger_controls() {
        let is_allowed = |host: &str, other: header::HeaderName| {
            let headers = [(header::HOST, host), (other, "x")];
            let headers = headers.map(|(name, value)| (name, value.parse().unwrap()));
            foreign_name(&HeaderMap::from_iter(headers), "n1.example").is_none()
        };
        let safe = "localhost:8500 127.0.0.1 [::1]:8500 a.localhost consul.service.consul \
                    N1.example.:443";
        for host in safe.split(' ') {
            assert!(is_allowed(host, header::ORIGIN), "{host}");
        }
        for host in [
            "evil.example:8500",
            "127.0.0.1.evil.example",
            "localhost.example",
        ] {
            assert!(!is_allowed(host, header::ORIGIN), "{host}");
            assert!(!is_allowed(host, header::ACCEPT_LANGUAGE), "{host}");
            assert!(is_allowed(host, header::USER_AGENT), "{host}");
        }
    }

    #[test]
    fn only_cross_origin_writes_are_rejected() {
        let host = ("host", "agent.test:8500");
        for (headers, refused) in [
            (vec![host], false),
            (vec![host, ("sec-fetch-site", "same-origin")], false),
            // An address that the user typed.
            (vec![host, ("sec-fetch-site", "none")], false),
            (vec![host, ("sec-fetch-site", "cross-site")], true),
            (vec![host, ("sec-fetch-site", "same-site")], true),
            (
                vec![
                    host,
                    ("sec-fetch-site", "cross-site"),
                    ("x-requested-with", "a"),
                ],
                true,
            ),
            (vec![host, ("origin", "http://agent.test:8500")], false),
            (vec![host, ("origin", "https://AGENT.test:8500")], false),
            (vec![host, ("origin", "http://agent.test")], true),
            (vec![host, ("origin", "http://other.test:8500")], true),
            (vec![host, ("origin", "null")], true),
            (vec![("origin", "http://agent.test:8500")], true),
            // The agent's own page behind a proxy that changes the host.
            (
                vec![
                    host,
                    ("origin", "https://proxy.test"),
                    ("x-requested-with", "quorate"),
                ],
                false,
            ),
        ] {
            for method in [Method::POST, Method::PUT, Method::DELETE] {
                assert_eq!(is_refused(&method, &headers), refused, "{headers:?}");
            }
            assert!(!is_refused(&Method::GET, &headers), "{headers:?}");
        }
    }
}
