//! HTTP checks: status 2xx is passing, 429 a warning, anything else critical.

use std::time::Duration;

use quorate_base::host::proxy_for;
use quorate_base::types::Health;
use quorate_definitions::HttpProbe;
use reqwest::header::{
    ACCEPT, CONNECTION, CONTENT_LENGTH, HOST, HeaderMap, HeaderName, HeaderValue, USER_AGENT,
};
use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder, Method, Proxy, RequestBuilder, Url};
use tokio::time::{Instant, timeout};

use super::output::Tail;
use super::socket::{HEAD_START, describe_error};
use super::tls::Connector;
use super::{Outcome, address};

/// Maximum number of headers in a response. The library's 100 would fail a healthy service.
const HEADERS_MAX: usize = 1_000;

/// Sends one request, on a new connection.
pub(super) async fn run(
    http: &HttpProbe,
    tls: &Connector,
    time_limit: Duration,
    max: usize,
) -> Outcome {
    let mut outcome = exchange(http, tls, time_limit, max).await;
    if outcome.health != Health::Passing
        && let Some(proxy) = proxy_of(http)
    {
        let address = proxy.authority().rsplit('@').next().unwrap_or_default();
        outcome.output = format!(
            "Through the proxy {address} (see NO_PROXY): {}",
            outcome.output
        );
    }
    outcome
}

/// The proxy of a check's first request. `NO_PROXY` may name its host or its TLS server name.
fn proxy_of(http: &HttpProbe) -> Option<Url> {
    let (mut url, _) = parse_url(&http.url).ok()?;
    if is_renamed(http, &url) && proxy_for(&url).is_some() {
        url.set_host(Some(&http.tls.server_name)).ok()?;
    }
    proxy_for(&url)
}

fn is_renamed(http: &HttpProbe, url: &Url) -> bool {
    !http.tls.server_name.is_empty() && url.scheme() == "https"
}

async fn exchange(http: &HttpProbe, tls: &Connector, time_limit: Duration, max: usize) -> Outcome {
    let method = if http.method.is_empty() {
        "GET"
    } else {
        &http.method
    };
    let shown = shown(&http.url);
    let failed = |error: reqwest::Error| {
        if error.is_timeout() {
            return Outcome::timed_out(time_limit);
        }
        Outcome::critical(format!("{method} {shown:?}: {}", cause(&error)))
    };
    let sending = async {
        let request = request(http, method, tls, time_limit).await;
        request
            .map_err(Outcome::critical)?
            .send()
            .await
            .map_err(failed)
    };
    let started = Instant::now();
    let mut response = match timeout(time_limit, sending).await {
        Ok(Ok(response)) => response,
        Ok(Err(outcome)) => return outcome,
        Err(_elapsed) => return Outcome::timed_out(time_limit),
    };
    let status = response.status();
    let mut body = Tail::new(max);
    let reading = async {
        while let Ok(Some(chunk)) = response.chunk().await {
            body.push(&chunk);
        }
    };
    // The status alone determines health, even if the body breaks off or never ends.
    let _partial = timeout(time_limit.saturating_sub(started.elapsed()), reading).await;
    let health = match status.as_u16() {
        200..=299 => Health::Passing,
        429 => Health::Warning,
        _ => Health::Critical,
    };
    let output = format!("HTTP {method} {shown}: {status} Output: {}", body.text());
    Outcome { health, output }
}

/// A client that writes header names in Go's case, and accepts the malformed headers that Go does.
pub(super) fn client_builder(
    tls: &Connector,
    skips_verify: bool,
    time_limit: Duration,
) -> Result<ClientBuilder, String> {
    let config = tls.config(skips_verify);
    Ok(Client::builder()
        .tls_backend_preconfigured(config.map_err(|error| error.to_string())?)
        // The addresses of a family share this time, so a silent one cannot take it all. Names of
        // cloud services have up to eight, and a short limit must not leave each too little.
        .connect_timeout(time_limit.max(HEAD_START * 8))
        .pool_max_idle_per_host(0)
        .http1_max_headers(HEADERS_MAX)
        .http1_title_case_headers()
        .http1_ignore_invalid_headers_in_responses(true)
        .http1_allow_spaces_after_header_name_in_responses(true)
        .http1_allow_obsolete_multiline_headers_in_responses(true))
}

/// Parses a URL whose host may have any form that [`address`] knows. Also returns that host.
fn parse_url(text: &str) -> Result<(Url, &str), String> {
    let (scheme, rest) = text.split_once("://").unwrap_or(("", text));
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host_and_port = authority.rsplit('@').next().unwrap_or_default();
    let (host, port) = address::split(host_and_port);
    let url = if scheme.is_empty() || authority.is_empty() {
        Url::parse(text)
    } else {
        let name = address::url_host(host);
        let user = authority.strip_suffix(host_and_port).unwrap_or_default();
        let path = rest.strip_prefix(authority).unwrap_or_default();
        Url::parse(&format!("{scheme}://{user}{name}:{port}{path}"))
    };
    Ok((url.map_err(|error| format!("invalid URL: {error}"))?, host))
}

/// Builds the request of an HTTP check. If the check sets a TLS server name, that name replaces the
/// URL's host, and is therefore used for SNI and certificate verification. The connection still
/// goes to the original host's addresses.
async fn request(
    http: &HttpProbe,
    method: &str,
    tls: &Connector,
    time_limit: Duration,
) -> Result<RequestBuilder, String> {
    let wrong = |what: &str| format!("{what} of the check is invalid");
    let (mut url, host) = parse_url(&http.url)?;
    let method = Method::from_bytes(method.as_bytes()).map_err(|_no_token| wrong("the method"))?;
    let mut builder = client_builder(tls, http.tls.skips_verify, time_limit)?;
    if http.keeps_redirects {
        builder = builder.redirect(Policy::none());
    }
    let mut headers = HeaderMap::new();
    headers.insert(USER_AGENT, HeaderValue::from_static("Consul Health Check"));
    headers.insert(ACCEPT, HeaderValue::from_static("text/plain, text/*, */*"));
    // Some servers mark the end of the body only by closing the connection.
    headers.insert(CONNECTION, HeaderValue::from_static("close"));
    let is_renamed = is_renamed(http, &url);
    builder = if is_renamed && proxy_of(http).is_none() {
        builder.no_proxy()
    } else {
        builder.proxy(Proxy::custom(proxy_for))
    };
    if is_renamed || address::is_wildcard(host) {
        let port = url.port_or_known_default().unwrap_or(443);
        let found = address::resolve_host(host, port).await;
        let found = found.map_err(|error| format!("lookup {host}: {}", describe_error(&error)))?;
        let name = if is_renamed {
            let authority = format!("{}:{port}", url.host_str().unwrap_or_default());
            let authority = HeaderValue::from_str(&authority);
            headers.insert(HOST, authority.map_err(|_unprintable| wrong("the host"))?);
            &http.tls.server_name
        } else {
            address::server_name(host)
        };
        builder = builder.resolve_to_addrs(name, &found);
        url.set_host(Some(name))
            .map_err(|_no_name| wrong("the server name"))?;
    }
    let mut configured = HeaderMap::new();
    for (name, value) in &http.headers {
        let name = HeaderName::from_bytes(name.as_bytes()).map_err(|_no_name| wrong("a header"))?;
        let value = HeaderValue::from_str(value).map_err(|_unprintable| wrong("a header"))?;
        configured.append(name, value);
    }
    // A configured header replaces the default header of the same name.
    headers.extend(configured);
    if !http.body.is_empty() || [Method::POST, Method::PUT, Method::PATCH].contains(&method) {
        headers.insert(CONTENT_LENGTH, http.body.len().into());
    }
    let client = builder.build().map_err(|error| cause(&error))?;
    let request = client.request(method, url).headers(headers);
    Ok(request.body(http.body.clone()))
}

/// The URL without its password and its query, which often holds a key. Whoever may read the service
/// can read a check's output.
pub(super) fn shown(url: &str) -> String {
    let (url, query) = url
        .split_once('?')
        .map_or((url, ""), |(url, _)| (url, "?***"));
    match parse_url(url) {
        Ok((mut url, _)) if url.password().is_some() => {
            // `set_password` fails only for URLs that cannot hold a password, and this URL already
            // has one.
            let _masked = url.set_password(Some("***"));
            format!("{url}{query}")
        }
        _ => format!("{url}{query}"),
    }
}

/// The scheme, host and port of a URL. The path of a webhook is its secret.
pub(super) fn origin(url: &str) -> String {
    parse_url(url).map_or_else(
        |_| "***".to_owned(),
        |(url, _)| format!("{}/***", url.origin().ascii_serialization()),
    )
}

/// The output of a check of `url`, without that URL's path and query. They may hold a secret, and an
/// error page may repeat them.
pub(crate) fn without_path(output: &str, url: &str) -> String {
    let Ok((parsed, _)) = parse_url(url) else {
        return output.replace(&shown(url), "***");
    };
    let (path, query) = (parsed.path(), parsed.query().unwrap_or_default());
    if path == "/" && query.is_empty() {
        return output.to_owned();
    }
    let (shown, origin) = (shown(url), origin(url));
    let output = output.replace(&format!("{shown:?}"), &format!("{origin:?}"));
    let hide = |text: &str| {
        let parts = [(query, "***"), (path, "/***")].into_iter();
        let parts = parts.filter(|(part, _)| part.len() > 1);
        parts.fold(text.to_owned(), |text, (part, mask)| {
            text.replace(part, mask)
        })
    };
    match output.split_once(" Output: ") {
        Some((head, body)) => format!("{} Output: {}", head.replace(&shown, &origin), hide(body)),
        None => output.replace(&shown, &origin),
    }
}

/// The innermost error.
pub(super) fn cause(error: &reqwest::Error) -> String {
    let inner = quorate_base::types::root_cause(error);
    match inner.downcast_ref::<std::io::Error>() {
        Some(error) => describe_error(error),
        None => inner.to_string(),
    }
}
