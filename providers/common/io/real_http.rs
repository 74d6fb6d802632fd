//! HTTP over the network, with reqwest and rustls.
//!
//! Requests with the same proxy and TLS settings ([`Route`]) share a connection pool, so a lookup
//! can fetch all its pages over one connection. The client reads no settings from the environment,
//! decompresses no responses, and follows no redirects.

use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::header::{CONTENT_TYPE, HOST};
use reqwest::redirect::Policy;
use reqwest::{Client, Proxy, Response};
use rustls::pki_types::ServerName;
use tokio::time::Instant;

use super::BoxFuture;
use super::http::{Http, HttpError, Reply, Request, Route};
use super::tls::{self, Mode};

/// Maximum number of cached HTTP clients, one per combination of proxy and TLS settings. An agent
/// runs only a handful of different provider queries.
const CLIENTS_MAX: usize = 16;

/// How long an HTTP client is reused before it is rebuilt. Rebuilding reloads the system's root
/// certificates and so picks up newly installed CAs. Five minutes is long enough for one client to
/// fetch every page of a lookup.
const CLIENT_LIFETIME: Duration = Duration::from_mins(5);

/// Timeout for establishing a connection, including the TLS handshake. It is long enough for TCP to
/// retransmit a lost SYN three times.
const CONNECT_MAX: Duration = Duration::from_secs(8);

/// HTTP/1.1 and HTTP/2 over TCP and TLS.
#[derive(Debug, Default)]
pub struct RealHttp {
    clients: Mutex<Vec<Cached>>,
}

/// An HTTP client, and the proxy and TLS settings that it was built with.
#[derive(Debug)]
struct Cached {
    route: Route,
    mode: Mode,
    client: Client,
    since: Instant,
}

impl Http for RealHttp {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Reply, HttpError>> {
        Box::pin(async {
            self.exchange(Mode::for_request(&request, None)?, request)
                .await
        })
    }

    fn send_with_server_name<'a>(
        &'a self,
        request: Request,
        server_name: &'a str,
    ) -> BoxFuture<'a, Result<Reply, HttpError>> {
        Box::pin(async move {
            self.exchange(Mode::for_request(&request, Some(server_name))?, request)
                .await
        })
    }

    fn send_to_socket<'a>(
        &'a self,
        request: Request,
        path: &'a Path,
    ) -> BoxFuture<'a, Result<Reply, HttpError>> {
        Box::pin(self.exchange(Mode::Socket(path.to_owned()), request))
    }
}

impl RealHttp {
    async fn exchange(&self, mode: Mode, request: Request) -> Result<Reply, HttpError> {
        let client = self.client(&request.route, &mode)?;
        let proxy = proxy_for(&request).filter(|_| !matches!(mode, Mode::Socket(_)));
        let through = |cause: String| match &proxy {
            Some(proxy) => format!("through the proxy {proxy}: {cause}"),
            None => cause,
        };
        let is_head = request.method == reqwest::Method::HEAD;
        let call = if let Some((_, name)) = sni_override(&request.route, &mode) {
            let mut url = request.url.clone();
            url.set_host(Some(name))
                .map_err(|error| tls::wrong("the TLS server name", &error))?;
            client
                .request(request.method, url)
                .header(HOST, request.url.authority())
        } else {
            client.request(request.method, request.url)
        };
        let call = call.headers(request.headers).body(request.body);
        match call.send().await {
            Ok(response) if proxy.is_some() && is_refusal_of_proxy(&response) => {
                let cause = format!("it answered with the status {}", response.status().as_u16());
                Err(HttpError::Connect {
                    cause: through(cause),
                })
            }
            Ok(response) => read(response, request.body_bytes_max, is_head).await,
            Err(error) if error.is_connect() || error.is_builder() => Err(HttpError::Connect {
                cause: through(causes(error)),
            }),
            Err(error) => Err(HttpError::Broken {
                cause: through(causes(error)),
            }),
        }
    }

    fn client(&self, route: &Route, mode: &Mode) -> Result<Client, HttpError> {
        // Ignore lock poisoning: a panic cannot leave the client cache inconsistent.
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        clients.retain(|cached| cached.since.elapsed() < CLIENT_LIFETIME);
        if let Some(cached) = clients
            .iter()
            .find(|cached| cached.route == *route && cached.mode == *mode)
        {
            return Ok(cached.client.clone());
        }
        let client = build(route, mode)?;
        if clients.len() >= CLIENTS_MAX {
            clients.remove(0);
        }
        clients.push(Cached {
            route: route.clone(),
            mode: mode.clone(),
            client: client.clone(),
            since: Instant::now(),
        });
        Ok(client)
    }
}

/// Names the proxy that a request takes, without its password, and the settings that can choose it.
fn proxy_for(request: &Request) -> Option<String> {
    let variable = match request.url.scheme() {
        "https" => "HTTPS_PROXY",
        _ => "HTTP_PROXY",
    };
    let proxy = request.route.proxy_for(&request.url)?;
    let address = proxy.authority().rsplit('@').next()?;
    Some(format!(
        "{address} (from {variable}, ALL_PROXY or the key `proxy`)"
    ))
}

/// No cloud's API refuses a call with a web page, so such a refusal says nothing about credentials.
fn is_refusal_of_proxy(response: &Response) -> bool {
    let kind = response.headers().get(CONTENT_TYPE);
    let is_page = kind.is_some_and(|it| it.as_bytes().starts_with(b"text/html"));
    let status = response.status().as_u16();
    status == 407 || is_page && matches!(status, 401 | 403 | 502..=504)
}

/// Prepares to send a TLS server name (SNI) that differs from the URL's host. Returns a resolver
/// for the real host, and the name to send.
///
/// reqwest always takes the SNI from the URL. The caller therefore replaces the URL's host with the
/// TLS server name, and the resolver maps that name to the real host's addresses. Returns `None` if
/// there is a proxy, because a proxy would bypass the resolver.
fn sni_override<'a>(route: &Route, mode: &'a Mode) -> Option<(FixedHost, &'a str)> {
    match mode {
        Mode::Renamed {
            host,
            name: ServerName::DnsName(name),
        } if route.https_proxy.is_none() => {
            Some((FixedHost(host.to_str().into_owned()), name.as_ref()))
        }
        _ => None,
    }
}

/// Resolves every name to the addresses of one host.
struct FixedHost(String);

impl Resolve for FixedHost {
    fn resolve(&self, _name: Name) -> Resolving {
        // reqwest replaces port 0 with the port of the URL.
        let lookup = tokio::net::lookup_host((self.0.clone(), 0));
        Box::pin(async move {
            let addresses: Addrs = Box::new(lookup.await?);
            Ok(addresses)
        })
    }
}

fn build(route: &Route, mode: &Mode) -> Result<Client, HttpError> {
    let mut config = tls::config(route, mode)?;
    let mut builder = Client::builder();
    if let Some((host, _)) = sni_override(route, mode) {
        // Disable HTTP/2 when overriding the TLS server name. The override replaces the URL's host
        // and keeps the real host in the `Host` header. HTTP/2 would ignore that header and send
        // the wrong host.
        config.alpn_protocols.retain(|protocol| protocol != b"h2");
        builder = builder.dns_resolver(host);
    }
    if let Mode::Socket(path) = mode {
        builder = builder.unix_socket(path.as_path());
    }
    builder = builder
        .tls_backend_preconfigured(config)
        .redirect(Policy::none())
        .referer(false)
        .connect_timeout(CONNECT_MAX)
        .user_agent(concat!("quorate-providers/", env!("CARGO_PKG_VERSION")))
        .no_proxy();
    let invalid = |what, error| tls::wrong(what, &causes(error));
    // An invalid proxy must not lead to a direct connection.
    for url in route.https_proxy.iter().chain(&route.http_proxy) {
        Proxy::all(url).map_err(|error| invalid("the proxy", error))?;
    }
    let route = route.clone();
    builder = builder.proxy(Proxy::custom(move |url| route.proxy_for(url)));
    builder.build().map_err(|error| invalid("the route", error))
}

async fn read(mut response: Response, bytes_max: usize, is_head: bool) -> Result<Reply, HttpError> {
    let too_large = || HttpError::TooLarge { bytes_max };
    // Over HTTP/2, the answer to a HEAD announces the length of a body that it does not have.
    let announced = response
        .content_length()
        .filter(|_| !is_head)
        .unwrap_or_default();
    if announced > u64::try_from(bytes_max).unwrap_or(u64::MAX) {
        return Err(too_large());
    }
    let (status, headers) = (response.status().as_u16(), response.headers().clone());
    let mut body = Vec::new();
    let cut = |error| HttpError::Cut {
        cause: causes(error),
    };
    while let Some(chunk) = response.chunk().await.map_err(cut)? {
        if body.len() + chunk.len() > bytes_max {
            return Err(too_large());
        }
        body.extend_from_slice(&chunk);
    }
    Ok(Reply {
        status,
        headers,
        body,
    })
}

/// Formats an error and its causes on one line. Omits the request's URL, which may contain a
/// secret.
fn causes(error: reqwest::Error) -> String {
    crate::error::chain(&error.without_url())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn system_roots_are_cached_for_five_minutes() {
        let (http, route) = (RealHttp::default(), Route::default());
        let built = || {
            http.client(&route, &Mode::Standard).unwrap();
            let clients = http.clients.lock().unwrap();
            assert_eq!(clients.len(), 1);
            clients[0].since
        };
        let first = built();
        tokio::time::advance(Duration::from_mins(4)).await;
        assert_eq!(built(), first);
        tokio::time::advance(Duration::from_mins(1)).await;
        assert_eq!(built(), first + Duration::from_mins(5));
    }
}
