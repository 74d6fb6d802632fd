//! HTTP checks: status 2xx is passing, 429 a warning, anything else critical.

use std::error::Error;
use std::net::IpAddr;

use reqwest::header::{ACCEPT, HOST, HeaderMap, HeaderName, HeaderValue, USER_AGENT};
use reqwest::redirect::Policy;
use reqwest::{Client, Method, RequestBuilder, Url};
use tokio::net::lookup_host;

use super::Outcome;
use super::output::Tail;
use super::socket::describe_error;
use super::tls::Connector;
use crate::definition::HttpProbe;
use crate::types::Health;

/// Sends one request, on a new connection.
pub(super) async fn run(http: &HttpProbe, tls: &Connector, max: usize) -> Outcome {
    ask(http, tls, max).await.unwrap_or_else(Outcome::critical)
}

async fn ask(http: &HttpProbe, tls: &Connector, max: usize) -> Result<Outcome, String> {
    let method = if http.method.is_empty() {
        "GET"
    } else {
        &http.method
    };
    let shown = shown(&http.url);
    let failed = |error: reqwest::Error| format!("{method} {shown:?}: {}", cause(&error));
    let request = request(http, method, tls).await?;
    let mut answer = request.send().await.map_err(failed)?;
    let status = answer.status();
    let mut body = Tail::new(max);
    // If reading the body fails, keep the partial output. The status code alone determines health.
    while let Ok(Some(chunk)) = answer.chunk().await {
        body.push(&chunk);
    }
    let health = match status.as_u16() {
        200..=299 => Health::Passing,
        429 => Health::Warning,
        _ => Health::Critical,
    };
    let output = format!("HTTP {method} {shown}: {status} Output: {}", body.text());
    Ok(Outcome { health, output })
}

/// Builds the request of an HTTP check. If the check sets a TLS server name, that name replaces the
/// URL's host, and is therefore used for SNI and certificate verification. The connection still
/// goes to the original host's addresses.
async fn request(
    http: &HttpProbe,
    method: &str,
    tls: &Connector,
) -> Result<RequestBuilder, String> {
    let wrong = |what: &str| format!("{what} of the check is invalid");
    let mut url = Url::parse(&http.url).map_err(|error| format!("invalid URL: {error}"))?;
    let method = Method::from_bytes(method.as_bytes()).map_err(|_no_token| wrong("the method"))?;
    let config = tls.config(http.tls.skips_verify);
    let mut builder = Client::builder()
        .tls_backend_preconfigured(config.map_err(|error| error.to_string())?)
        .pool_max_idle_per_host(0);
    if http.keeps_redirects {
        builder = builder.redirect(Policy::none());
    }
    let host = url.host_str().unwrap_or_default().to_owned();
    // As in Consul, requests to the local machine don't go through a proxy.
    if is_loopback(&host) {
        builder = builder.no_proxy();
    }
    let mut headers = HeaderMap::new();
    headers.insert(USER_AGENT, HeaderValue::from_static("Consul Health Check"));
    headers.insert(ACCEPT, HeaderValue::from_static("text/plain, text/*, */*"));
    let name = &http.tls.server_name;
    if !name.is_empty() && url.scheme() == "https" {
        let port = url.port_or_known_default().unwrap_or(443);
        let bare = host.trim_start_matches('[').trim_end_matches(']');
        let found = lookup_host((bare, port)).await;
        let found = found.map_err(|error| format!("lookup {host}: {}", describe_error(&error)))?;
        builder = builder.resolve_to_addrs(name, &found.collect::<Vec<_>>());
        let authority = HeaderValue::from_str(&format!("{host}:{port}"));
        headers.insert(HOST, authority.map_err(|_unprintable| wrong("the host"))?);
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
    let client = builder.build().map_err(|error| cause(&error))?;
    let request = client.request(method, url).headers(headers);
    Ok(request.body(http.body.clone()))
}

fn is_loopback(host: &str) -> bool {
    let ip: Result<IpAddr, _> = host.trim_matches(['[', ']']).parse();
    host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback())
}

/// The URL without its password.
fn shown(url: &str) -> String {
    match Url::parse(url) {
        Ok(mut url) if url.password().is_some() => {
            // `set_password` fails only for URLs that cannot hold a password, and this URL already
            // has one.
            let _masked = url.set_password(Some("***"));
            url.to_string()
        }
        _ => url.to_owned(),
    }
}

/// The innermost error.
fn cause(error: &reqwest::Error) -> String {
    let mut inner: &dyn Error = error;
    while let Some(source) = inner.source() {
        inner = source;
    }
    match inner.downcast_ref::<std::io::Error>() {
        Some(error) => describe_error(error),
        None => inner.to_string(),
    }
}
