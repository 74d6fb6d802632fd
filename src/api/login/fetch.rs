//! Sends the requests of the verifiers: limited in time, size and pace, and without redirects.

use std::error::Error;
use std::fmt::Display;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::host::lock;
use reqwest::redirect::Policy;
use reqwest::{Client, Request, StatusCode, Url};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};
use serde_json::Value;
use tokio::sync::OnceCell;

use super::Failure;
use super::outages::Outages;

/// How long one request may take. A login makes at most two.
const TIMEOUT: Duration = Duration::from_secs(4);
/// Maximum size of a response, in bytes. Large key sets have about 30 KiB.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// An HTTP client that is built on first use.
pub(super) struct Fetcher {
    /// `None` stands for the roots of the operating system.
    roots: Option<RootCertStore>,
    client: OnceCell<Client>,
    outages: Mutex<Outages>,
}

/// Parses the URL in the setting `name`. The error omits the text, which may hold a password.
pub(super) fn url(name: &str, text: &str) -> Result<Url, String> {
    let url = Url::parse(text).ok();
    url.filter(|url| matches!(url.scheme(), "http" | "https"))
        .ok_or_else(|| format!("{name} must be an http or https URL"))
}

impl Fetcher {
    /// Trusts the certificates in `pem`, or those of the operating system if it is empty.
    pub(super) fn new(pem: &str) -> Result<Self, String> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem.as_bytes()).flatten());
        if roots.is_empty() && !pem.is_empty() {
            return Err("the CA certificate is not a certificate in PEM format".into());
        }
        Ok(Self {
            roots: Some(roots).filter(|roots| !roots.is_empty()),
            client: OnceCell::new(),
            outages: Mutex::default(),
        })
    }

    /// The CAs that this client trusts.
    pub(super) async fn roots(&self) -> RootCertStore {
        let mut roots = self.roots.clone().unwrap_or_else(RootCertStore::empty);
        if roots.is_empty() {
            let system = tokio::task::spawn_blocking(rustls_native_certs::load_native_certs).await;
            roots.add_parsable_certificates(system.map_or_default(|loaded| loaded.certs));
        }
        roots
    }

    async fn build(&self) -> Result<Client, Box<dyn Error + Send + Sync>> {
        let roots = self.roots().await;
        let cryptography = Arc::new(quorate_base::tls::cryptography());
        let tls = ClientConfig::builder_with_provider(cryptography)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let builder = Client::builder()
            .tls_backend_preconfigured(tls)
            .redirect(Policy::none())
            .proxy(reqwest::Proxy::custom(quorate_base::host::proxy_for))
            .timeout(TIMEOUT);
        Ok(builder.build()?)
    }

    /// Sends a request unless its host has an outage, and lets `read` judge the status and the body.
    pub(super) async fn send<T>(
        &self,
        request: Request,
        read: impl FnOnce(StatusCode, Vec<u8>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let url = request.url().clone();
        let origin = url.origin().ascii_serialization();
        lock(&self.outages).take_turn(&origin)?;
        let result = match self.exchange(request).await {
            Ok((status @ StatusCode::TOO_MANY_REQUESTS, _)) => {
                Err(throttled(&url, format_args!("status {status}")))
            }
            Ok((status, body)) => read(status, body),
            Err(failure) => Err(failure),
        };
        lock(&self.outages).note(origin, result.as_ref().err());
        result
    }

    async fn exchange(&self, request: Request) -> Result<(StatusCode, Vec<u8>), Failure> {
        let url = request.url().clone();
        let failed = |error: &(dyn Error + 'static)| {
            unavailable(&url, quorate_base::types::root_cause(error))
        };
        let without_url = |error: reqwest::Error| failed(&error.without_url());
        let client = self.client.get_or_try_init(|| self.build()).await;
        let client = client.map_err(|error| failed(&*error))?;
        let mut response = client.execute(request).await.map_err(without_url)?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(without_url)? {
            if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
                return Err(unavailable(&url, "the response is larger than 1 MiB"));
            }
            body.extend_from_slice(&chunk);
        }
        Ok((response.status(), body))
    }

    /// Returns the JSON of a successful response.
    pub(super) async fn json(&self, request: Request) -> Result<Value, Failure> {
        let url = request.url().clone();
        let read = |status: StatusCode, body: Vec<u8>| {
            if !status.is_success() {
                return Err(unavailable(&url, format_args!("status {status}")));
            }
            serde_json::from_slice(&body).map_err(|_quotes_it| unavailable(&url, "invalid JSON"))
        };
        self.send(request, read).await
    }
}

pub(super) fn unavailable(url: &Url, reason: impl Display) -> Failure {
    Failure::Unavailable(describe(url, reason))
}

pub(super) fn throttled(url: &Url, reason: impl Display) -> Failure {
    Failure::Throttled(describe(url, reason))
}

/// Names only the origin: other parts of a URL may be secret.
fn describe(url: &Url, reason: impl Display) -> String {
    let origin = url.origin().ascii_serialization();
    format!("verify the identity at {origin}: {reason}")
}
