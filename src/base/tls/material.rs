//! The rustls configurations for incoming and outgoing connections, built from the configured
//! certificate and key files.

use std::any::Any;
use std::path::PathBuf;
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{
    ClientConfig, Error, InconsistentKeys, RootCertStore, ServerConfig, SupportedProtocolVersion,
    version,
};

use super::files::{self, content};
use super::node::{OperatorOrNode, Registry};
use super::verify::{Verifier, verify_chain};
use super::{Expiry, MinVersion, Settings, TlsError};

const SINCE_12: &[&SupportedProtocolVersion] = &[&version::TLS13, &version::TLS12];
const SINCE_13: &[&SupportedProtocolVersion] = &[&version::TLS13];

/// Certificate chain and key.
type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

/// Maximum number of the operator's CAs that a joiner gets.
const SERVER_CAS_MAX: usize = 8;

/// The settings, and the content of the files that they name.
#[derive(Default)]
pub(super) struct Files {
    settings: Settings,
    cas: Vec<CertificateDer<'static>>,
    own: Option<Identity>,
    /// Whether a certificate may be missing, because the cluster is going to issue one.
    awaits_certificate: bool,
}

/// What the cluster has issued to this client, in DER. The files of the settings take precedence.
#[derive(Clone)]
pub struct Issued {
    pub certificate: Vec<u8>,
    /// In PKCS 8.
    pub key: Vec<u8>,
    pub server_cas: Vec<Vec<u8>>,
}

/// The secret file with which a server has signed its own certificate. [`Tls`](super::Tls) keeps the
/// two together, so that they change in one step, but knows nothing else about the file.
pub trait Signer: Any + Send + Sync {
    /// The digest of the CA that has replaced a stolen one, once that one is no longer trusted.
    fn theft_ended_by(&self) -> Option<[u8; 32]>;
}

/// What a [`Material`] is built from. A reload replaces only `files`.
#[derive(Clone, Default)]
pub(super) struct Inputs {
    pub(super) files: Arc<Files>,
    pub(super) issued: Option<Issued>,
    /// What a server has made from the secret file. Its CAs count beside those of the settings.
    pub(super) signed: Option<Issued>,
    pub(super) signed_ms: u64,
    /// That file.
    pub(super) signer: Option<Arc<dyn Signer>>,
    /// The CAs that an enrolled client has learnt from its servers. They count beside `ca_file`.
    pub(super) learnt_cas: Vec<Vec<u8>>,
    /// The certificates by which earlier CAs vouch for the one that has signed `issued` or `signed`.
    pub(super) ca_links: Vec<Vec<u8>>,
    /// The same for the CAs of the secret file, as far back as the cluster has recorded them.
    pub(super) server_chain: Vec<Vec<u8>>,
    /// Set on a server that admits nodes.
    pub(super) registry: Option<Arc<dyn Registry>>,
}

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
    /// The operator's CAs.
    pub(super) roots: Option<Arc<RootCertStore>>,
    /// Verifies that a client's certificate is from one of them; `None` without `verify_incoming`.
    pub(super) operator: Option<Arc<dyn ClientCertVerifier>>,
    /// The configuration for enrolments, which have no client certificate.
    pub(super) enrolment: Option<Arc<ServerConfig>>,
    /// The operator's CAs for a joiner, starting with the one that signed this server.
    pub(super) server_cas: Vec<CertificateDer<'static>>,
    pub(super) registry: Option<Arc<dyn Registry>>,
    pub(super) signer: Option<Arc<dyn Signer>>,
    /// The digest of the CA that has replaced a stolen one.
    pub(super) theft_ended_by: Option<[u8; 32]>,
    pub(super) expiry: Option<Expiry>,
    pub(super) ca_expiry: Option<Expiry>,
}

impl Files {
    /// Reads the configured certificates and key.
    pub(super) fn read(settings: &Settings, awaits_certificate: bool) -> Result<Self, TlsError> {
        let cas = settings
            .ca_file
            .as_deref()
            .map(files::trusted)
            .transpose()?;
        let own = match (&settings.cert_file, &settings.key_file) {
            (Some(cert), Some(key)) => {
                Some((files::certificates("cert_file", cert)?, files::key(key)?))
            }
            _ => None,
        };
        Ok(Self {
            settings: settings.clone(),
            cas: cas.unwrap_or_default(),
            own,
            awaits_certificate,
        })
    }
}

impl Inputs {
    fn own(&self) -> Option<Identity> {
        let configured = self.files.own.as_ref();
        let configured = configured.map(|(chain, key)| (chain.clone(), key.clone_key()));
        configured.or_else(|| {
            let Issued {
                certificate, key, ..
            } = self.issued.as_ref().or(self.signed.as_ref())?.clone();
            Some((
                vec![certificate.into()],
                PrivatePkcs8KeyDer::from(key).into(),
            ))
        })
    }

    /// Like [`Self::own`], with the certificates by which earlier CAs vouch for the one that has signed it.
    fn shown(&self) -> Option<Identity> {
        let (mut chain, key) = self.own()?;
        if self.files.own.is_none() {
            chain.extend(self.ca_links.iter().cloned().map(Into::into));
        }
        Some((chain, key))
    }

    /// Only a joiner can be more rotations behind than the secret file remembers.
    fn shown_to_joiners(&self) -> Option<Identity> {
        let (mut chain, key) = self.shown()?;
        for recorded in self.server_chain.iter().cloned().map(Into::into) {
            if !chain.contains(&recorded) {
                chain.push(recorded);
            }
        }
        Some((chain, key))
    }

    fn cas(&self) -> Vec<CertificateDer<'static>> {
        let more = match &self.issued {
            Some(issued) if self.files.cas.is_empty() => &issued.server_cas,
            _ => &self.learnt_cas,
        };
        let more = more.iter().cloned().map(Into::into);
        self.files.cas.iter().cloned().chain(more).collect()
    }

    /// Whether this is a client whose certificate comes from its enrolment.
    pub(super) fn is_enrolled(&self) -> bool {
        !self.learnt_cas.is_empty() && self.files.own.is_none()
    }
}

impl Material {
    /// Validates the certificates and the key.
    pub(super) fn build(inputs: &Inputs) -> Result<Self, TlsError> {
        let mut settings = inputs.files.settings.clone();
        // An enrolled node has verified the servers once, and goes on doing so.
        let mut cas = inputs.cas();
        if let Some(signed) = &inputs.signed {
            cas.extend(signed.server_cas.iter().cloned().map(Into::into));
            // Also after a reload of settings that no longer name the secret file.
            settings.verify_incoming = true;
            settings.verify_outgoing = true;
            settings.verify_server_hostname = true;
        }
        let is_enrolled = inputs.issued.is_some() && !cas.is_empty();
        settings.verify_outgoing |= is_enrolled;
        settings.verify_server_hostname |= is_enrolled;
        let roots = files::root_store(&cas, &settings.ca_file.clone().unwrap_or_default())?;
        let loader = Loader {
            settings: &settings,
            provider: Arc::new(crate::tls::cryptography()),
            roots: (!cas.is_empty()).then(|| Arc::new(roots)),
        };
        let is_mutual = settings.verify_incoming && inputs.own().is_some();
        let operator = is_mutual.then(|| loader.operator()).transpose()?;
        let verifier = match (operator.clone(), inputs.registry.clone()) {
            (Some(operator), Some(registry)) => Arc::new(OperatorOrNode { operator, registry }),
            (Some(operator), None) => operator,
            (None, _) => WebPkiClientVerifier::no_client_auth(),
        };
        let server = inputs
            .shown()
            .map(|own| loader.server(own, verifier, loader.versions()));
        let server = server.transpose()?;
        if settings.verify_incoming && server.is_none() && !inputs.files.awaits_certificate {
            return Err(TlsError::Missing(
                "verify_incoming needs cert_file and key_file",
            ));
        }
        let client = settings
            .verify_outgoing
            .then(|| loader.client(inputs.shown()));
        let admitting = inputs.own().filter(|_| inputs.registry.is_some());
        let server_cas = admitting
            .as_ref()
            .map(|(chain, _)| signer_first(cas, chain));
        let server_cas = server_cas.unwrap_or_default();
        let shown = admitting.and_then(|_| inputs.shown_to_joiners());
        let enrolment = shown.map(|own| loader.enrolment(own, server_cas.first()));
        let expiry = |(chain, _): Identity| Expiry::of(&chain, settings.cert_file.as_deref());
        let ca_expiries = [
            Expiry::of_cas(&inputs.files.cas, &settings),
            inputs.signed.as_ref().and_then(Expiry::of_secret_file),
        ];
        let signer = inputs.signer.as_ref();
        Ok(Self {
            signer: signer.cloned(),
            theft_ended_by: signer.and_then(|signer| signer.theft_ended_by()),
            expiry: inputs.own().and_then(expiry),
            ca_expiry: ca_expiries.into_iter().flatten().min(),
            server: server.map(Arc::new),
            is_strict: settings.verify_incoming,
            client: client.transpose()?.map(Arc::new),
            server_name: ServerName::try_from(settings.server_name.clone()).ok(),
            verifies_peer_name: settings.verify_incoming && settings.verify_server_hostname,
            roots: loader.roots.clone(),
            operator,
            enrolment: enrolment.transpose()?.map(Arc::new),
            server_cas,
            registry: inputs.registry.clone(),
        })
    }
}

/// Moves the CA that signed `chain` to the front. Returns no CA if none did.
fn signer_first(
    mut cas: Vec<CertificateDer<'static>>,
    chain: &[CertificateDer<'static>],
) -> Vec<CertificateDer<'static>> {
    let has_signed = |ca: &CertificateDer<'static>| {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates([ca.clone()]);
        let verify = |(leaf, rest)| verify_chain(leaf, rest, &roots, UnixTime::now()).is_ok();
        chain.split_first().is_some_and(verify)
    };
    let Some(at) = cas.iter().position(has_signed) else {
        return Vec::new();
    };
    cas.swap(0, at);
    cas.truncate(SERVER_CAS_MAX);
    cas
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

    fn operator(&self) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
        let roots = self.roots("verify_incoming needs ca_file")?;
        WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(&self.provider))
            // Do not reveal the list of trusted CAs to unauthenticated peers.
            .clear_root_hint_subjects()
            .build()
            .map_err(|error| self.roots_error(&error.to_string()))
    }

    /// The chain ends with the CA, which a joiner with only its pin needs.
    fn enrolment(
        &self,
        (mut chain, key): Identity,
        ca: Option<&CertificateDer<'static>>,
    ) -> Result<ServerConfig, TlsError> {
        chain.extend(ca.cloned());
        let anyone = WebPkiClientVerifier::no_client_auth();
        let mut config = self.server((chain, key), anyone, SINCE_13)?;
        config.alpn_protocols = vec![super::enrolment::PROTOCOL.to_vec()];
        Ok(config)
    }

    fn server(
        &self,
        (chain, key): Identity,
        verifier: Arc<dyn ClientCertVerifier>,
        versions: &[&'static SupportedProtocolVersion],
    ) -> Result<ServerConfig, TlsError> {
        let mut config = ServerConfig::builder_with_provider(Arc::clone(&self.provider))
            .with_protocol_versions(versions)
            .map_err(|error| self.identity_error(&error))?
            .with_client_cert_verifier(verifier)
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
