//! The TLS configuration: trusted root certificates, and the client certificate.
//!
//! The root certificates come from the system's store and are not compiled in. Operators add their
//! own CA to that store, and system updates remove roots that are no longer trusted.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use super::http::{HttpError, Request, Route};

/// How a connection uses TLS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Mode {
    /// The request uses no TLS. This mode skips the slow step of loading the system's root
    /// certificates.
    Plain,
    /// Like `Plain`, over the Unix socket at this path.
    Socket(PathBuf),
    /// Each certificate must be valid for the host to which the connection is made.
    Standard,
    /// When connecting to `host`, verifies its certificate against `name` instead. A proxy's
    /// certificate is still verified against the proxy's own name.
    Renamed {
        host: ServerName<'static>,
        name: ServerName<'static>,
    },
}

impl Mode {
    pub(super) fn for_request(
        request: &Request,
        server_name: Option<&str>,
    ) -> Result<Self, HttpError> {
        let parse = |what, text: &str| {
            let bare = text.trim_matches(['[', ']']).to_owned();
            ServerName::try_from(bare).map_err(|error| wrong(what, &error))
        };
        Ok(match (request.url.scheme(), server_name) {
            ("https", Some(name)) => Self::Renamed {
                host: parse("the host", request.url.host_str().unwrap_or_default())?,
                name: parse("the TLS server name", name)?,
            },
            // An `http` URL needs no TLS, unless it goes through a proxy. The connection to the
            // proxy may use TLS.
            ("http", _) if request.route.http_proxy.is_none() => Self::Plain,
            _ => Self::Standard,
        })
    }
}

/// The cryptography for TLS. It prefers the post-quantum key exchange `X25519MLKEM768`.
pub fn cryptography() -> CryptoProvider {
    rustls::crypto::aws_lc_rs::default_provider()
}

/// The TLS configuration for a route.
pub(super) fn config(route: &Route, mode: &Mode) -> Result<ClientConfig, HttpError> {
    let cryptography = Arc::new(cryptography());
    let roots = match (route.roots_pem.as_deref(), mode) {
        (None, Mode::Plain | Mode::Socket(_)) => RootCertStore::empty(),
        (pem, _) => roots(pem)?,
    };
    let builder = ClientConfig::builder_with_provider(Arc::clone(&cryptography))
        .with_safe_default_protocol_versions()
        .map_err(|error| wrong("TLS", &error))?;
    let builder = if let Mode::Renamed { host, name } = mode.clone() {
        let inner =
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), cryptography).build();
        let inner = inner.map_err(|error| wrong("TLS", &error))?;
        let verifier = Arc::new(RenamingVerifier { inner, host, name });
        builder
            .dangerous()
            .with_custom_certificate_verifier(verifier)
    } else {
        builder.with_root_certificates(roots)
    };
    let mut config = match &route.identity {
        None => builder.with_no_client_auth(),
        Some(identity) => {
            let chain = certificates("the client certificate", &identity.chain_pem)?;
            let key = PrivateKeyDer::from_pem_slice(&identity.key_pem)
                .map_err(|error| wrong("the client key", &error))?;
            builder
                .with_client_auth_cert(chain, key)
                .map_err(|error| wrong("the client certificate", &error))?
        }
    };
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(config)
}

/// Loads the root certificates from `pem`, or from the system if `pem` is `None`. It is not an
/// error here if the system has none, because a minimal container may use only `http` URLs.
fn roots(pem: Option<&[u8]>) -> Result<RootCertStore, HttpError> {
    let mut roots = RootCertStore::empty();
    match pem {
        Some(pem) => {
            for certificate in certificates("the CA file", pem)? {
                let added = roots.add(certificate);
                added.map_err(|error| wrong("the CA file", &error))?;
            }
        }
        None => {
            // Systems ship a few roots that rustls cannot parse. The others are used.
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
    }
    Ok(roots)
}

fn certificates(what: &'static str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, HttpError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    let all = all.map_err(|error| wrong(what, &error))?;
    if all.is_empty() {
        return Err(wrong(what, &"there is no certificate in it"));
    }
    Ok(all)
}

pub(super) fn wrong(what: &'static str, why: &dyn ToString) -> HttpError {
    let why = why.to_string();
    HttpError::Route { what, why }
}

/// Verifies one host's certificate against a different name; see [`Mode::Renamed`]. All checks are
/// delegated to rustls's standard verifier.
#[derive(Debug)]
struct RenamingVerifier {
    inner: Arc<WebPkiServerVerifier>,
    host: ServerName<'static>,
    name: ServerName<'static>,
}

impl ServerCertVerifier for RenamingVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Self { inner, host, name } = self;
        let name = if server_name == host {
            name
        } else {
            server_name
        };
        inner.verify_server_cert(end_entity, intermediates, name, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}
