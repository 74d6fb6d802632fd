//! Calls REST APIs for the providers.
//!
//! [`Rest`] has the address and the credentials of an API; [`Call`] is one call. A call is retried
//! until the lookup's deadline, and follows redirects only to the same host. A response with an
//! unexpected status, content type or structure becomes an error. [`Pages`] detects pagination
//! loops.
//!
//! ```ignore
//! let rest = Rest::open(lookup, "https://api.example.com").await?.with_bearer(&token);
//! let mut pages = Pages::new(&rest, "list servers");
//! let mut call = rest.get("list servers", "v1/servers").query("per_page", "50");
//! loop {
//!     let page: Servers = call.json().await?;
//!     seen.instances.extend(page.servers.into_iter().map(instance));
//!     let Some(next) = page.links.next else { return Ok(()) };
//!     call = pages.follow(&next)?;
//! }
//! ```

mod attempt;
mod call;
mod classify;
mod details;
mod lenient;
mod pages;
mod remedy;

pub(crate) use attempt::doubled;
pub use call::Call;
pub use classify::code;
pub use classify::{Judge, judge_status, xml_element};
pub use details::add_details;
pub use pages::Pages;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Method, Url};

use crate::auth::Signer;
use crate::io::{Identity, Route};
use crate::options;
use crate::provider::Lookup;
use crate::{Kind, ResolveError, Secret};

/// A client for one API: its base URL, proxy and TLS settings, and credentials. `Debug` shows only
/// the host.
#[derive(Clone)]
pub struct Rest<'a> {
    lookup: Lookup<'a>,
    base: Url,
    route: Arc<Route>,
    /// The Unix socket to connect to, in place of the host of `base`.
    socket: Option<PathBuf>,
    /// The name that the server's certificate must have, in place of the host of `base`.
    server_name: Option<String>,
    headers: HeaderMap,
    secrets: Vec<Secret>,
    judge: Judge,
    signer: Option<Arc<dyn Signer>>,
    /// The deadline for this client's calls. It is compared with `Clock::elapsed`.
    until: Duration,
}

impl fmt::Debug for Rest<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Rest({})", self.base.host_str().unwrap_or_default())
    }
}

impl<'a> Rest<'a> {
    /// Creates an API client. Call this once per lookup.
    ///
    /// `endpoint` is the default base URL; the user can override it with `endpoint=`. Proxy and TLS
    /// settings come from the `provider=...` string ([`crate::HTTP_KEYS`]) and the environment.
    ///
    /// # Errors
    /// [`Kind::Credentials`] for a file that cannot be read, [`Kind::Query`] for an invalid
    /// endpoint.
    pub async fn open(lookup: Lookup<'a>, endpoint: &str) -> Result<Self, ResolveError> {
        let address = options::endpoint(lookup, endpoint);
        let socket = options::socket_path(&address).map(Path::to_owned);
        let url = if socket.is_some() {
            "http://localhost"
        } else {
            &address
        };
        Ok(Self {
            lookup,
            base: options::parse_base(lookup, url)?,
            route: Arc::new(options::route(lookup).await?),
            socket,
            server_name: None,
            headers: HeaderMap::new(),
            secrets: Vec::new(),
            judge: judge_status,
            signer: None,
            until: lookup.io.clock().elapsed() + lookup.limits.deadline,
        })
    }

    /// Returns a client for a second server, such as a token service. The new client inherits the
    /// deadline and the proxy and TLS settings, but no credentials. The query's `endpoint=` does
    /// not override `base`.
    ///
    /// # Errors
    /// [`Kind::Query`] if `base` is not a base URL.
    pub fn at(&self, base: &str) -> Result<Self, ResolveError> {
        Ok(Self {
            base: options::parse_base(self.lookup, base)?,
            socket: None,
            server_name: None,
            headers: HeaderMap::new(),
            signer: None,
            ..self.clone()
        })
    }

    /// Like [`Rest::at`], but `endpoint=` or its variable overrides `default`. For APIs whose host
    /// is known only during the lookup.
    #[doc(hidden)]
    pub fn at_endpoint(&self, default: &str) -> Result<Self, ResolveError> {
        self.at(&options::endpoint(self.lookup, default))
    }

    /// Verifies the server's certificate against `name`, if any, instead of the host of the URL.
    #[doc(hidden)]
    #[must_use]
    pub fn with_server_name(mut self, name: Option<String>) -> Self {
        self.server_name = name;
        self
    }

    /// Bypasses any proxy. Use this for metadata services, which only the machine itself can reach.
    #[must_use]
    pub fn direct(mut self) -> Self {
        let route = Arc::make_mut(&mut self.route);
        (route.https_proxy, route.http_proxy) = (None, None);
        self
    }

    /// Trusts only these root certificates (PEM). For vendors whose API has its own CA.
    #[must_use]
    pub fn trusting(mut self, roots_pem: Vec<u8>) -> Self {
        Arc::make_mut(&mut self.route).roots_pem = Some(roots_pem);
        self
    }

    /// Sends this client certificate.
    #[must_use]
    pub fn showing(mut self, identity: Identity) -> Self {
        Arc::make_mut(&mut self.route).identity = Some(identity);
        self
    }

    /// Shortens this client's deadline to at most `time` from now. Use it per zone or region, so
    /// that a single unresponsive zone cannot use up the whole lookup's time.
    #[must_use]
    pub fn within(mut self, time: Duration) -> Self {
        let now = self.lookup.io.clock().elapsed();
        self.until = self.until.min(now.saturating_add(time));
        self
    }

    /// The time until this client's deadline.
    #[doc(hidden)]
    pub fn left(&self) -> Duration {
        self.until.saturating_sub(self.lookup.io.clock().elapsed())
    }

    /// Sets the function that classifies responses, for vendors with their own error codes.
    #[must_use]
    pub const fn with_judge(mut self, judge: Judge) -> Self {
        self.judge = judge;
        self
    }

    /// Sends a token as `Authorization: Bearer`.
    #[must_use]
    pub fn with_bearer(self, token: &Secret) -> Self {
        let value = Secret::new(format!("Bearer {}", token.reveal()));
        self.knowing(token).with_secret(AUTHORIZATION, &value)
    }

    /// Sends user and password as `Authorization: Basic`.
    #[must_use]
    pub fn with_basic(self, user: &str, password: &Secret) -> Self {
        let pair = BASE64_STANDARD.encode(format!("{user}:{}", password.reveal()));
        let value = Secret::new(format!("Basic {pair}"));
        self.knowing(password).with_secret(AUTHORIZATION, &value)
    }

    /// Sends a token in a custom header, such as `x-auth-token`. `name` must be lowercase.
    #[must_use]
    pub fn with_header(self, name: &'static str, token: &Secret) -> Self {
        self.with_secret(HeaderName::from_static(name), token)
    }

    /// Signs each request, with a new signature for each attempt.
    #[must_use]
    #[doc(hidden)]
    pub fn signed_by(mut self, signer: impl Signer + 'static) -> Self {
        self.signer = Some(Arc::new(signer));
        self
    }

    /// Authenticates every request with the bearer token or basic credentials from the
    /// `provider=...` string. Call this if the provider accepts [`crate::LOGIN_KEYS`].
    ///
    /// # Errors
    /// [`Kind::Credentials`] for a file that cannot be read, [`Kind::Query`] for a user without
    /// password or a password without user.
    pub async fn with_login(self) -> Result<Self, ResolveError> {
        let lookup = self.lookup;
        if let Some(token) = lookup.secret("bearer_token").await? {
            return Ok(self.with_bearer(&token));
        }
        match (
            lookup.value("basic_user"),
            lookup.secret("basic_password").await?,
        ) {
            (Some(user), Some(password)) => Ok(self.with_basic(&user, &password)),
            (None, None) => Ok(self),
            _ => Err(self
                .error(Kind::Query, "log in")
                .with("cause", "`basic_user` and `basic_password` go together")),
        }
    }

    fn with_secret(mut self, name: HeaderName, secret: &Secret) -> Self {
        // Omit the header if the token contains invalid characters, such as a line break. The API
        // then responds with 401.
        if let Ok(mut value) = HeaderValue::from_str(secret.reveal()) {
            value.set_sensitive(true);
            self.headers.insert(name, value);
        }
        self.knowing(secret)
    }

    /// Registers a secret to be masked in this client's errors, in case a response echoes it.
    #[must_use]
    pub fn knowing(mut self, secret: &Secret) -> Self {
        if !secret.reveal().is_empty() {
            self.secrets.push(secret.clone());
        }
        self
    }

    /// Starts a GET request. `path` is relative to the base URL; a leading slash is optional.
    /// User-supplied path segments must be escaped with [`escape`].
    pub fn get(&self, operation: &'static str, path: &str) -> Call<'_> {
        self.call(Method::GET, operation, path)
    }

    /// Starts a POST request. The request must be free of side effects, because it may be retried.
    pub fn post(&self, operation: &'static str, path: &str) -> Call<'_> {
        self.call(Method::POST, operation, path)
    }

    /// Starts a request with any method. As with [`Rest::post`], it must be safe to retry.
    pub fn call(&self, method: Method, operation: &'static str, path: &str) -> Call<'_> {
        let url = self
            .base
            .join(&format!("./{}", path.trim_start_matches('/')));
        let url = url.unwrap_or_else(|_no_path| self.base.clone());
        Call::new(self, method, operation, url)
    }

    /// The base URL, without credentials.
    pub const fn base(&self) -> &Url {
        &self.base
    }

    /// The lookup that this client belongs to.
    pub const fn lookup(&self) -> Lookup<'a> {
        self.lookup
    }

    /// Creates an error attributed to the query's provider.
    pub const fn error(&self, kind: Kind, operation: &'static str) -> ResolveError {
        self.lookup.error(kind, operation)
    }

    /// Returns the error for a response that does not have the form of the API.
    #[doc(hidden)]
    pub fn malformed(&self, operation: &'static str, what: &str) -> ResolveError {
        self.error(Kind::Answer, operation).with("reply", what)
    }

    /// Builds the "permission denied" error to report when an unfiltered list of machines is empty.
    /// Some APIs do not report a missing permission. They just omit the machines that the token may
    /// not read.
    #[doc(hidden)]
    pub fn no_visible_machines(&self, operation: &'static str, hint: &str) -> ResolveError {
        let error = self.error(Kind::Denied, operation);
        error
            .with("cause", "the token sees no machine at all")
            .with("hint", hint)
    }

    /// Replaces this client's tokens and passwords with `****` in text received from the API.
    fn scrub(&self, text: &str) -> String {
        let mask = |text: String, secret: &Secret| text.replace(secret.reveal(), "****");
        self.secrets.iter().fold(text.to_owned(), mask)
    }
}

/// Percent-encodes a string for use as one URL path segment.
pub fn escape(segment: &str) -> String {
    // Dots are encoded too, although they are allowed in a path.
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'~');
    utf8_percent_encode(segment, ENCODED).to_string()
}
