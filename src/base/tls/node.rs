//! The certificates that the cluster itself issues to client agents (ADR 30).
//!
//! A node CA is trusted for one thing: to identify a client that connects to the server port. It is
//! in no root store that verifies a server.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PublicKeyData, SanType, SerialNumber, SignatureAlgorithm,
};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::verify::{is_out_of_date, verify_chain};

/// How far a certificate's validity is backdated, to allow for clock skew.
pub(super) const BACKDATED: Duration = Duration::from_mins(5);
/// How long a node CA is valid: ten years, as in Consul.
pub const CA_LIFETIME: Duration = Duration::from_hours(24 * 3_650);

/// How the common name of a node CA begins.
const CA_NAME: &str = "Quorate node CA";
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
    issuer?.starts_with(CA_NAME).then_some(subject?.to_owned())
}

type Der = Vec<u8>;

/// Creates a node CA. Returns its certificate and its key.
pub fn create_ca(now_ms: u64) -> Result<(Der, Der), rcgen::Error> {
    let key = crate::tls::new_key()?;
    let certificate = ca_params(&format!("{CA_NAME} {now_ms}"), now_ms).self_signed(&key)?;
    Ok((certificate.der().to_vec(), key.serialize_der()))
}

/// Whether a CA may sign another one. Those that versions before 0.8 have created may not.
pub fn may_sign_cas(ca: &[u8]) -> bool {
    X509Certificate::from_der(ca).is_ok_and(|(_, parsed)| {
        let constraints = parsed.basic_constraints().ok().flatten();
        constraints.is_some_and(|it| it.value.path_len_constraint.is_none())
    })
}

/// Returns a new certificate for the name and key of `ca`, by which `signer` vouches for it. Both are
/// given as certificate and key, and may be the same.
pub fn sign_ca(
    ca: (&[u8], &[u8]),
    signer: (&[u8], &[u8]),
    now_ms: u64,
) -> Result<Der, rcgen::Error> {
    let parsed = X509Certificate::from_der(ca.0).ok();
    let name = parsed
        .as_ref()
        .and_then(|(_, it)| it.subject().iter_common_name().next()?.as_str().ok());
    let mut params = ca_params(name.ok_or(rcgen::Error::CouldNotParseCertificate)?, now_ms);
    params.use_authority_key_identifier_extension = true;
    let issuer = Issuer::from_ca_cert_der(&signer.0.into(), KeyPair::try_from(signer.1)?)?;
    Ok(params
        .signed_by(&KeyPair::try_from(ca.1)?, &issuer)?
        .der()
        .to_vec())
}

fn ca_params(name: &str, now_ms: u64) -> CertificateParams {
    let mut params = params(name, now_ms, CA_LIFETIME);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

/// The content of a node's certificate. Nothing else in it comes from the node.
#[derive(Debug)]
pub struct NodeCertificate<'a> {
    pub name: &'a str,
    /// An uncompressed point on the curve P-256.
    pub public_key: &'a [u8],
    pub dns_names: &'a [String],
    pub addresses: &'a [IpAddr],
    pub now_ms: u64,
    pub lifetime: Duration,
}

impl NodeCertificate<'_> {
    /// Returns the certificate in DER. It is also valid for the node's HTTPS port on loopback.
    pub fn sign(&self, ca: &[u8], ca_key: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        let mut params = params(self.name, self.now_ms, self.lifetime);
        for name in self
            .dns_names
            .iter()
            .map(String::as_str)
            .chain(["localhost"])
        {
            params
                .subject_alt_names
                .push(SanType::DnsName(name.try_into()?));
        }
        let loopback = [[127, 0, 0, 1].into(), std::net::Ipv6Addr::LOCALHOST.into()];
        let addresses = self.addresses.iter().copied().chain(loopback);
        params
            .subject_alt_names
            .extend(addresses.map(SanType::IpAddress));
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        params.use_authority_key_identifier_extension = true;
        let issuer = Issuer::from_ca_cert_der(&ca.into(), KeyPair::try_from(ca_key)?)?;
        Ok(params.signed_by(self, &issuer)?.der().to_vec())
    }
}

impl PublicKeyData for NodeCertificate<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.public_key
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &rcgen::PKCS_ECDSA_P256_SHA256
    }
}

/// The name, the validity and the serial number of a new certificate.
pub(super) fn params(common_name: &str, now_ms: u64, lifetime: Duration) -> CertificateParams {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ca_of_version_0_7_can_vouch_for_its_successor_once_it_has_a_new_certificate() {
        let now = UnixTime::now();
        let now_ms = now.as_secs() * 1_000;
        let (key, mut params) = (crate::tls::new_key().unwrap(), ca_params("old", now_ms));
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        let (old, key) = (
            params.self_signed(&key).unwrap().der().to_vec(),
            key.serialize_der(),
        );
        let renewed = sign_ca((&old, &key), (&old, &key), now_ms).unwrap();
        assert!(!may_sign_cas(&old) && may_sign_cas(&renewed));

        let (next, next_key) = create_ca(now_ms).unwrap();
        let link = sign_ca((&next, &next_key), (&renewed, &key), now_ms).unwrap();
        let node_key = crate::tls::new_key().unwrap();
        let node = NodeCertificate {
            name: "web",
            public_key: node_key.public_key_raw(),
            dns_names: &[],
            addresses: &[],
            now_ms,
            lifetime: Duration::from_hours(1),
        };
        let mut roots = RootCertStore::empty();
        roots.add(renewed.into()).unwrap();
        let (early, late) = (
            node.sign(&old, &key).unwrap().into(),
            node.sign(&next, &next_key).unwrap().into(),
        );
        verify_chain(&early, &[], &roots, now).unwrap();
        verify_chain(&late, &[], &roots, now).unwrap_err();
        verify_chain(&late, &[link.into()], &roots, now).unwrap();
    }
}
