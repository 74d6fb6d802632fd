//! The rustls configurations for incoming and outgoing connections, built from the configured
//! certificate and key files.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{
    ClientConfig, Error, InconsistentKeys, RootCertStore, ServerConfig, SupportedProtocolVersion,
    version,
};

use super::files::{self, content};
use super::verify::Verifier;
use super::{MinVersion, Settings, TlsError};

const SINCE_12: &[&SupportedProtocolVersion] = &[&version::TLS13, &version::TLS12];
const SINCE_13: &[&SupportedProtocolVersion] = &[&version::TLS13];

/// Certificate chain and key.
type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

/// The TLS configuration for new connections.
#[derive(Default)]
pub(super) struct Material {
    /// The rustls configuration for incoming connections; `None` if this agent cannot accept TLS.
    pub(super) server: Option<Arc<ServerConfig>>,
    /// Whether incoming plaintext connections are rejected.
    pub(super) is_strict: bool,
    /// The rustls configuration for outgoing connections; `None` if they are plaintext.
    pub(super) client: Option<Arc<ClientConfig>>,
    /// The name that a server's certificate must be valid for.
    pub(super) server_name: Option<ServerName<'static>>,
    /// If true, a peer that connects to this agent may act as a Raft server only if the peer's
    /// certificate is valid for `server_name`.
    pub(super) verifies_peer_name: bool,
}

impl Material {
    /// Reads and validates the configured certificates and key.
    pub(super) fn load(settings: &Settings) -> Result<Self, TlsError> {
        let roots = settings.ca_file.as_deref().map(files::roots).transpose()?;
        let own = match (&settings.cert_file, &settings.key_file) {
            (Some(cert), Some(key)) => {
                Some((files::certificates("cert_file", cert)?, files::key(key)?))
            }
            _ => None,
        };
        let loader = Loader {
            settings,
            provider: Arc::new(rustls::crypto::ring::default_provider()),
            roots: roots.map(Arc::new),
        };
        let copy = own
            .as_ref()
            .map(|(chain, key)| (chain.clone(), key.clone_key()));
        let server = own.map(|own| loader.server(own)).transpose()?;
        if settings.verify_incoming && server.is_none() {
            return Err(TlsError::Missing(
                "verify_incoming needs cert_file and key_file",
            ));
        }
        let client = settings
            .verify_outgoing
            .then(|| loader.client(copy))
            .transpose()?;
        let server_name = ServerName::try_from(settings.server_name.clone());
        Ok(Self {
            server: server.map(Arc::new),
            is_strict: settings.verify_incoming,
            client: client.map(Arc::new),
            server_name: server_name.ok(),
            verifies_peer_name: settings.verify_incoming && settings.verify_server_hostname,
        })
    }
}

struct Loader<'a> {
    settings: &'a Settings,
    provider: Arc<CryptoProvider>,
    roots: Option<Arc<RootCertStore>>,
}

impl Loader<'_> {
    const fn versions(&self) -> &'static [&'static SupportedProtocolVersion] {
        match self.settings.min_version {
            MinVersion::V12 => SINCE_12,
            MinVersion::V13 => SINCE_13,
        }
    }

    fn roots(&self, missing: &'static str) -> Result<Arc<RootCertStore>, TlsError> {
        self.roots.clone().ok_or(TlsError::Missing(missing))
    }

    fn server(&self, (chain, key): Identity) -> Result<ServerConfig, TlsError> {
        let builder = ServerConfig::builder_with_provider(Arc::clone(&self.provider))
            .with_protocol_versions(self.versions())
            .map_err(|error| self.identity_error(&error))?;
        let builder = if self.settings.verify_incoming {
            let roots = self.roots("verify_incoming needs ca_file")?;
            let provider = Arc::clone(&self.provider);
            let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider)
                // Do not reveal the list of trusted CAs to unauthenticated peers.
                .clear_root_hint_subjects()
                .build()
                .map_err(|error| self.roots_error(&error.to_string()))?;
            builder.with_client_cert_verifier(verifier)
        } else {
            builder.with_no_client_auth()
        };
        let mut config = builder
            .with_single_cert(chain, key)
            .map_err(|error| self.identity_error(&error))?;
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(config)
    }

    fn client(&self, own: Option<Identity>) -> Result<ClientConfig, TlsError> {
        let roots = self.roots("verify_outgoing needs ca_file")?;
        let builder = ClientConfig::builder_with_provider(Arc::clone(&self.provider))
            .with_protocol_versions(self.versions())
            .map_err(|error| self.identity_error(&error))?;
        let builder = if self.settings.verify_server_hostname {
            builder.with_root_certificates(roots)
        } else {
            builder
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(Verifier::AnyName(roots)))
        };
        let config = match own {
            Some((chain, key)) => builder.with_client_auth_cert(chain, key),
            None => Ok(builder.with_no_client_auth()),
        };
        let mut config = config.map_err(|error| self.identity_error(&error))?;
        config.resumption = Resumption::disabled();
        Ok(config)
    }

    fn identity_error(&self, error: &Error) -> TlsError {
        identity_error(
            error,
            self.settings.cert_file.as_ref(),
            self.settings.key_file.as_ref(),
        )
    }

    fn roots_error(&self, why: &str) -> TlsError {
        let path = self.settings.ca_file.clone().unwrap_or_default();
        content("ca_file", &path, format!("cannot be used: {why}"))
    }
}

/// Converts a rustls error about a certificate or key to an error that names the file at fault.
pub(super) fn identity_error(
    error: &Error,
    cert: Option<&PathBuf>,
    key: Option<&PathBuf>,
) -> TlsError {
    let [cert, key] = [cert, key].map(|path| path.cloned().unwrap_or_default());
    match error {
        Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => content(
            "key_file",
            &key,
            format!(
                "is not the key of the certificate in {}; use a matching certificate and key",
                cert.display()
            ),
        ),
        Error::InvalidCertificate(_) => content(
            "cert_file",
            &cert,
            "has a certificate that cannot be parsed; regenerate it",
        ),
        _may_quote_the_key => content(
            "key_file",
            &key,
            "has an unsupported key type; use ECDSA P-256, P-384, Ed25519 or RSA",
        ),
    }
}
