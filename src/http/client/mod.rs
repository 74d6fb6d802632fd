//! The HTTP client that CLI commands use to talk to an agent.
//!
//! The client talks to one agent and sends one request at a time. Its error messages match those of
//! the Consul CLI. It does not read environment variables.

mod acls;
mod cause;
mod liveness;
mod plain;
mod stream;
mod url;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use reqwest::{Method, Response, StatusCode, Url};
use serde::de::DeserializeOwned;

pub use acls::{Seen, noting_acls};
pub use cause::ClientError;
use cause::innermost;
use liveness::Liveness;
pub use plain::plain_http;
use quorate_base::acl::Secret;
use quorate_base::tls;
pub(super) use url::encode_path;

use url::{Target, host_and_port, parse_address};

/// The default address of the agent.
const ADDRESS_DEFAULT: &str = "127.0.0.1:8500";

/// Maximum response size in bytes. Large enough to list every key of a reasonably sized KV store.
const RESPONSE_BYTES_MAX: usize = 256 * 1024 * 1024;

/// The connect timeout. It allows for two lost SYN packets, which are resent after 1 and 3 s.
///
/// Keep this below `Liveness::total`. Otherwise, an unreachable agent would be reported as hung
/// ([`ClientError::Silent`]).
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The overall timeout of a request. It must allow for the slowest request: a graceful leave takes
/// up to 30 s. Separate probes let the client detect a hung agent much sooner.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(2);

/// The address of an agent, and the credentials for it.
#[derive(Debug, Clone, Default)]
pub struct Access {
    /// `host:port`, `http://host:port`, `https://host:port` or `unix:///path`; `None` for
    /// `127.0.0.1:8500`.
    pub address: Option<String>,
    /// Use TLS even if the address doesn't begin with `https://`.
    pub wants_tls: bool,
    /// The trusted CAs and the client certificate.
    pub tls: tls::Caller,
    /// The ACL token, sent as `X-Consul-Token`.
    pub token: Option<Secret>,
    /// HTTP basic auth credentials (`user:password`), for a proxy in front of the agent.
    pub login: Option<Secret>,
}

/// A client for one agent.
#[derive(Debug, Clone)]
pub struct Client {
    http: reqwest::Client,
    base: String,
    socket: Option<Arc<Path>>,
    token: Option<Secret>,
    login: Option<Secret>,
    liveness: Liveness,
}

/// A response with status 200.
#[derive(Debug, Clone)]
pub struct Got {
    url: String,
    body: Bytes,
    index: u64,
}

impl Got {
    /// The `X-Consul-Index` header, for the next blocking query; 0 if the header is missing.
    pub const fn index(&self) -> u64 {
        self.index
    }

    /// Like [`Self::json`], but returns JSON null if the body is empty.
    ///
    /// # Errors
    /// [`ClientError::Shape`] if the body is not the expected JSON.
    pub fn json_or_null(&self) -> Result<serde_json::Value, ClientError> {
        if self.body.is_empty() {
            return Ok(serde_json::Value::Null);
        }
        self.json()
    }

    /// The body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Parses the body as JSON.
    ///
    /// # Errors
    /// [`ClientError::Shape`] if the body is not the expected JSON.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, ClientError> {
        serde_json::from_slice(&self.body).map_err(|error| ClientError::Shape {
            url: self.url.clone(),
            why: error.to_string(),
        })
    }

    /// Turns every status except 200 into an error.
    fn with_status(self, status: StatusCode) -> Result<Self, ClientError> {
        if status == StatusCode::OK {
            return Ok(self);
        }
        Err(status_error(status, &self.body))
    }
}

impl Client {
    /// Creates a client for the agent at an address; see [`Access::address`].
    ///
    /// # Errors
    /// [`ClientError::Input`] for an invalid address.
    pub fn new(address: Option<&str>, token: Option<Secret>) -> Result<Self, ClientError> {
        Self::with(Access {
            address: address.map(ToOwned::to_owned),
            token,
            ..Access::default()
        })
    }

    /// Creates a client.
    ///
    /// # Errors
    /// [`ClientError::Input`] for an invalid address, [`ClientError::Tls`] for a file that cannot
    /// be used.
    pub fn with(access: Access) -> Result<Self, ClientError> {
        let address = access.address.as_deref().unwrap_or(ADDRESS_DEFAULT);
        let Target { base, socket } = parse_address(address, access.wants_tls)?;
        let failed = |why| ClientError::Sent {
            verb: "Get",
            url: base.to_string(),
            why,
        };
        // Load the operating system's CA certificates only if the address uses HTTPS.
        let tls = if base.scheme() == "https" {
            access.tls.config()?
        } else {
            plain_http().map_err(|error| failed(error.to_string()))?
        };
        let mut builder = reqwest::Client::builder()
            .tls_backend_preconfigured(tls)
            .proxy(reqwest::Proxy::custom(quorate_base::host::proxy_for))
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(REQUEST_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none());
        if let Some(path) = &socket {
            builder = builder.unix_socket(path.as_path());
        }
        let http = builder.build();
        let http = http.map_err(|error| failed(innermost(&error, None)))?;
        Ok(Self {
            http,
            base: base.as_str().trim_end_matches('/').to_owned(),
            socket: socket.map(Arc::from),
            token: access.token,
            login: access.login,
            liveness: Liveness::DEFAULT,
        })
    }

    /// Sends a GET request. The path is `endpoint` followed by the percent-encoded `rest`.
    /// Parameters with an empty value are sent without `=`.
    ///
    /// # Errors
    /// See [`ClientError`]. Every status except 200 is an error.
    pub async fn get(
        &self,
        endpoint: &str,
        rest: &str,
        params: &[(&str, &str)],
    ) -> Result<Got, ClientError> {
        self.request(Method::GET, endpoint, rest, params, Bytes::new())
            .await
    }

    /// Like [`Client::get`], but also parses the response as JSON.
    pub async fn get_json<T: DeserializeOwned>(
        &self,
        endpoint: &str,
        params: &[(&str, &str)],
    ) -> Result<T, ClientError> {
        self.get(endpoint, "", params).await?.json()
    }

    /// Like [`Client::get`], but returns `None` for status 404.
    ///
    /// # Errors
    /// See [`ClientError`]. Every status except 200 and 404 is an error.
    pub async fn find(
        &self,
        endpoint: &str,
        rest: &str,
        params: &[(&str, &str)],
    ) -> Result<Option<Got>, ClientError> {
        unless_missing(self.get(endpoint, rest, params).await)
    }

    /// Like [`Client::get`], but a 404 response with an empty body counts as success. That response
    /// still has an `X-Consul-Index` header, so the caller can use a blocking query to wait for the
    /// missing data.
    ///
    /// # Errors
    /// See [`ClientError`]. Every status except 200 and 404 is an error.
    pub async fn wait(
        &self,
        endpoint: &str,
        rest: &str,
        params: &[(&str, &str)],
    ) -> Result<Got, ClientError> {
        let url = self.url(endpoint, rest, params)?;
        let (status, got) = self.exchange(Method::GET, url, Bytes::new()).await?;
        if status == StatusCode::NOT_FOUND && got.body.is_empty() {
            return Ok(got);
        }
        got.with_status(status)
    }

    /// Sends a PUT request with a body.
    ///
    /// # Errors
    /// See [`ClientError`]. Every status except 200 is an error.
    pub async fn put(
        &self,
        endpoint: &str,
        rest: &str,
        params: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Got, ClientError> {
        self.request(Method::PUT, endpoint, rest, params, body)
            .await
    }

    /// Sends a DELETE request.
    ///
    /// # Errors
    /// See [`ClientError`]. Every status except 200 is an error.
    pub async fn delete(
        &self,
        endpoint: &str,
        rest: &str,
        params: &[(&str, &str)],
    ) -> Result<Got, ClientError> {
        self.request(Method::DELETE, endpoint, rest, params, Bytes::new())
            .await
    }

    /// Sends a request with any method and a body. Every status except 200 is an error.
    pub async fn request(
        &self,
        method: Method,
        endpoint: &str,
        rest: &str,
        params: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Got, ClientError> {
        let url = self.url(endpoint, rest, params)?;
        let (status, got) = self.exchange(method, url, body).await?;
        got.with_status(status)
    }

    fn url(&self, endpoint: &str, rest: &str, params: &[(&str, &str)]) -> Result<Url, ClientError> {
        let path = format!("{endpoint}{}", encode_path(rest));
        let wrong = || {
            let why = "its URL would resolve to a different path";
            ClientError::Input(format!("key {rest:?} cannot be sent: {why}"))
        };
        let mut url = Url::parse(&format!("{}{path}", self.base)).map_err(|_not_a_url| wrong())?;
        // The URL parser resolves `.` and `..` segments. The resolved path would name a different
        // KV key, so fail if parsing changed the path.
        if !url.path().ends_with(&path) {
            return Err(wrong());
        }
        for (name, value) in params {
            if value.is_empty() {
                url.query_pairs_mut().append_key_only(name);
            } else {
                url.query_pairs_mut().append_pair(name, value);
            }
        }
        Ok(url)
    }

    async fn exchange(
        &self,
        method: Method,
        url: Url,
        body: Bytes,
    ) -> Result<(StatusCode, Got), ClientError> {
        let (verb, asked) = (verb(&method), url.to_string());
        let answer = self.begin(method, url, body, REQUEST_TIMEOUT).await?;
        let status = answer.status();
        let index = answer.headers().get("x-consul-index");
        let index = index.and_then(|value| value.to_str().ok()?.parse().ok());
        let body = read(answer).await.map_err(|why| ClientError::Sent {
            verb,
            url: asked.clone(),
            why,
        })?;
        let got = Got {
            url: asked,
            body,
            index: index.unwrap_or_default(),
        };
        Ok((status, got))
    }

    /// Sends a request, and returns once the response headers have arrived. The `within` timeout
    /// keeps running while the caller reads the body.
    async fn begin(
        &self,
        method: Method,
        url: Url,
        body: impl Into<reqwest::Body>,
        within: Duration,
    ) -> Result<Response, ClientError> {
        let (verb, asked) = (verb(&method), url.to_string());
        let is_list = method == Method::GET && acls::is_list(&url);
        let request = self.http.request(method, url.clone());
        let mut request = request.timeout(within).body(body);
        if let Some(token) = self.token.as_ref().map(Secret::expose) {
            let why = "the token contains a character that cannot be sent in a header";
            let mut value = reqwest::header::HeaderValue::from_str(token)
                .map_err(|_unprintable| ClientError::Input(why.to_owned()))?;
            value.set_sensitive(true);
            request = request.header("X-Consul-Token", value);
        }
        if let Some(login) = self.login.as_ref().map(Secret::expose) {
            let (user, password) = login.split_once(':').unwrap_or((login, ""));
            request = request.basic_auth(user, Some(password));
        }
        let socket = self.socket.as_deref();
        let begun = self
            .liveness
            .with(request.send(), async || self.ping().await);
        let begun = begun.await.ok_or_else(|| ClientError::Silent {
            verb,
            url: asked.clone(),
            addr: host_and_port(&url),
            seconds: self.liveness.total().as_secs(),
        })?;
        let response = begun.map_err(|error| ClientError::Sent {
            verb,
            url: asked,
            why: innermost(&error, socket),
        })?;
        acls::note_response(&response, self.token.as_ref(), is_list);
        Ok(response)
    }

    /// Requests `/` to check that the agent is not hung. A working agent always answers that path
    /// immediately. Returns on any response or connection error. A hung agent causes neither, so
    /// the caller must supply the timeout.
    async fn ping(&self) {
        drop(self.http.get(format!("{}/", self.base)).send().await);
    }
}

/// Turns a 404 response without a body into `None`.
fn unless_missing<T>(result: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match result {
        Err(ClientError::Status { status: 404, body }) if body.is_empty() => Ok(None),
        result => result.map(Some),
    }
}

fn status_error(status: StatusCode, body: &[u8]) -> ClientError {
    let body = String::from_utf8_lossy(body).trim_end().to_owned();
    acls::note_error(&body);
    let status = status.as_u16();
    ClientError::Status { status, body }
}

/// The HTTP method as Go's error messages spell it, such as `Get`.
const fn verb(method: &Method) -> &'static str {
    match *method {
        Method::PUT => "Put",
        Method::POST => "Post",
        Method::DELETE => "Delete",
        _ => "Get",
    }
}

/// Reads the whole response body, up to the size limit.
async fn read(mut answer: Response) -> Result<Bytes, String> {
    let mut body = BytesMut::new();
    while let Some(chunk) = answer
        .chunk()
        .await
        .map_err(|error| innermost(&error, None))?
    {
        if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
            return Err(format!("response exceeds {RESPONSE_BYTES_MAX} bytes"));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body.freeze())
}

#[cfg(test)]
impl Client {
    /// Overrides the hang detection timeouts.
    pub(super) const fn with_liveness(
        mut self,
        probe_interval: Duration,
        probe_timeout: Duration,
    ) -> Self {
        self.liveness = Liveness {
            probe_interval,
            probe_timeout,
        };
        self
    }
}

/// Returns the URL path that the client would request. Tests use this to check percent-encoding.
#[cfg(test)]
pub(super) fn path_of(endpoint: &str, rest: &str) -> Result<String, ClientError> {
    let url = Client::new(None, None)?.url(endpoint, rest, &[])?;
    Ok(url.path().to_owned())
}
