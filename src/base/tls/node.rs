//! Verifies the certificates that the cluster itself issues to client agents (ADR 30).
//!
//! A node CA is trusted for one thing: to identify a client that connects to the server port. It is
//! in no root store that verifies a server.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use rcgen::{CertificateParams, DistinguishedName, DnType, SerialNumber};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::verify::{is_out_of_date, verify_chain};

/// How far a certificate's validity is backdated, to allow for clock skew.
pub(super) const BACKDATED: Duration = Duration::from_mins(5);

/// How the common name of a node CA begins.
pub const NODE_CA_NAME: &str = "Quorate node CA";
/// The error for a node certificate that does not verify. Nothing else causes it, as there are no
/// revocation lists, and the peer gets the alert for an unknown CA.
const UNKNOWN_NODE: CertificateError = CertificateError::UnknownRevocationStatus;
/// The error for one that is out of date. Only the form with a context comes from elsewhere, and the
/// peer gets the alert for an expired certificate.
const EXPIRED_NODE: CertificateError = CertificateError::NotValidYet;
/// The error for a node that a server without the current state does not know. Nothing else causes
/// it, or its alert `access_denied`.
const NOT_READY: CertificateError = CertificateError::ApplicationVerificationFailure;

/// What a server knows about enrolled nodes.
pub trait Registry: fmt::Debug + Send + Sync {
    /// The certificates of the node CAs that are trusted now, in DER.
    fn cas(&self) -> Vec<Vec<u8>>;

    /// Whether the node `name` has this public key, is not revoked, and has a certificate that is
    /// still valid. The one that it has shown ends at `expires_ms`.
    fn is_enrolled(&self, name: &str, public_key: &[u8], expires_ms: u64) -> bool;

    /// Whether this server has caught up with a leader, so that a node it does not know is unknown.
    fn is_current(&self) -> bool;
}

/// A peer that has shown a node certificate.
#[derive(Debug, Clone)]
pub struct NodePeer {
    registry: Arc<dyn Registry>,
    public_key: Vec<u8>,
    expires_ms: u64,
}

impl NodePeer {
    pub(super) fn new(registry: Arc<dyn Registry>, certificate: &[u8]) -> Self {
        let parsed = X509Certificate::from_der(certificate).ok().map(|(_, it)| {
            let end = u64::try_from(it.validity().not_after.timestamp()).unwrap_or_default();
            let key = it.public_key().subject_public_key.data.to_vec();
            (key, end.saturating_mul(1_000))
        });
        let (public_key, expires_ms) = parsed.unwrap_or_default();
        Self {
            registry,
            public_key,
            expires_ms,
        }
    }

    /// Whether it is, at this moment, the enrolled node `name`.
    pub fn is(&self, name: &str) -> bool {
        self.registry
            .is_enrolled(name, &self.public_key, self.expires_ms)
    }
}

/// Accepts a client certificate from the operator's CA or from a node CA.
#[derive(Debug)]
pub(super) struct OperatorOrNode {
    pub(super) operator: Arc<dyn ClientCertVerifier>,
    pub(super) registry: Arc<dyn Registry>,
}

impl ClientCertVerifier for OperatorOrNode {
    fn root_hint_subjects(&self) -> &[rustls::DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verdict = self
            .operator
            .verify_client_cert(end_entity, intermediates, now);
        verdict.or_else(|error| {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(self.registry.cas().into_iter().map(Into::into));
            let signed = verify_chain(end_entity, &[], &roots, now);
            let is_signed = signed.is_ok();
            match node_name(end_entity) {
                Some(name) if !self.registry.is_current() => {
                    let node = NodePeer::new(Arc::clone(&self.registry), end_entity);
                    let verified =
                        (is_signed && node.is(&name)).then(ClientCertVerified::assertion);
                    verified.ok_or_else(|| NOT_READY.into())
                }
                // A node that is not enrolled is refused with each request, which can say why.
                _ if is_signed => Ok(ClientCertVerified::assertion()),
                Some(_) if signed.as_ref().is_err_and(is_out_of_date) => Err(EXPIRED_NODE.into()),
                Some(_) => Err(UNKNOWN_NODE.into()),
                None => Err(error),
            }
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.operator.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.operator.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.operator.supported_verify_schemes()
    }
}

/// The name in a certificate that claims to be from a node CA.
fn node_name(certificate: &[u8]) -> Option<String> {
    let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
    let [issuer, subject] =
        [parsed.issuer(), parsed.subject()].map(|it| it.iter_common_name().next()?.as_str().ok());
    issuer?
        .starts_with(NODE_CA_NAME)
        .then_some(subject?.to_owned())
}

/// The name, the validity and the serial number of a new certificate.
pub fn certificate_params(common_name: &str, now_ms: u64, lifetime: Duration) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    let now = Duration::from_millis(now_ms);
    params.not_before = (UNIX_EPOCH + now.saturating_sub(BACKDATED)).into();
    params.not_after = (UNIX_EPOCH + now + lifetime).into();
    // The default is derived from the key, which a node keeps when it renews.
    params.serial_number = Some(SerialNumber::from(rand::random::<u64>() >> 1));
    params
}
