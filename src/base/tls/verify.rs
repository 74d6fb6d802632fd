//! Verifies server certificates in the cases that the default verifier of rustls does not cover.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

/// Selects which server certificates to accept.
#[derive(Debug)]
pub enum Verifier {
    /// Accepts any certificate. Used when the user has turned verification off.
    ///
    /// The handshake's signature is not verified either. It would only prove that the server holds
    /// the key of a certificate that anyone could have made, and verifying it fails for version 1
    /// certificates and for keys that `aws-lc-rs` does not support.
    AnyCertificate,
    /// Accepts any valid certificate signed by one of these CAs, without checking its host name.
    /// This corresponds to Consul's `verify_outgoing` without `verify_server_hostname`.
    AnyName(Arc<RootCertStore>),
    /// Accepts a certificate if a trusted CA signed it, or if it exactly matches an entry of
    /// `listed`. The exact match supports a common setup: the agent has a self-signed certificate,
    /// and clients use that certificate as their CA file.
    SignedOrListed {
        roots: RootCertStore,
        listed: Vec<CertificateDer<'static>>,
        /// The name to verify. Defaults to the host that was connected to.
        name: Option<ServerName<'static>>,
    },
    /// Accepts a certificate for the host name if the server also presents the CA that signed it,
    /// and that CA's certificate has one of these SHA-256 digests; or if one of the roots has signed it.
    /// The successors of such a CA in a secret file count too.
    Pinned(Vec<[u8; 32]>, Option<Arc<RootCertStore>>),
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self {
            Self::AnyCertificate => {}
            Self::AnyName(roots) => verify_chain(end_entity, intermediates, roots, now)?,
            Self::Pinned(pins, roots) => {
                let mut roots = roots
                    .as_deref()
                    .cloned()
                    .unwrap_or_else(RootCertStore::empty);
                let pinned = intermediates
                    .iter()
                    .filter(|ca| pins.contains(&super::sha256(ca)));
                roots.add_parsable_certificates(pinned.cloned());
                super::successors::trust(&mut roots, intermediates);
                verify_chain(end_entity, intermediates, &roots, now)?;
                verify_server_name(&ParsedCertificate::try_from(end_entity)?, server_name)?;
            }
            Self::SignedOrListed {
                roots,
                listed,
                name,
            } => {
                let name = name.as_ref().unwrap_or(server_name);
                let verdict = verify_chain(end_entity, intermediates, roots, now);
                let is_listed = listed.iter().any(|one| one.as_ref() == end_entity.as_ref());
                // The user trusts the exact certificates in `listed`, so they need no valid issuer
                // or CA flag. They must still be within their validity period. `webpki` reports
                // only the first error it finds, but it checks the dates before the issuer and the
                // CA flag. So ignoring those errors cannot hide an expired certificate.
                if !is_listed || verdict.as_ref().is_err_and(is_out_of_date) {
                    verdict?;
                }
                verify_server_name(&ParsedCertificate::try_from(end_entity)?, name)?;
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if matches!(self, Self::AnyCertificate) {
            return Ok(HandshakeSignatureValid::assertion());
        }
        verify_tls12_signature(message, cert, dss, &algorithms())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if matches!(self, Self::AnyCertificate) {
            return Ok(HandshakeSignatureValid::assertion());
        }
        verify_tls13_signature(message, cert, dss, &algorithms())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = algorithms().supported_schemes();
        if matches!(self, Self::AnyCertificate) {
            schemes.push(SignatureScheme::ECDSA_NISTP521_SHA512);
        }
        schemes
    }
}

/// Checks a certificate's signature, validity period and key usage, but not its name.
pub fn verify_chain(
    cert: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    roots: &RootCertStore,
    now: UnixTime,
) -> Result<(), Error> {
    let cert = ParsedCertificate::try_from(cert)?;
    verify_server_cert_signed_by_trust_anchor(&cert, roots, intermediates, now, algorithms().all)
}

fn algorithms() -> WebPkiSupportedAlgorithms {
    crate::tls::cryptography().signature_verification_algorithms
}

pub(super) const fn is_out_of_date(error: &Error) -> bool {
    matches!(
        error,
        Error::InvalidCertificate(
            CertificateError::Expired
                | CertificateError::ExpiredContext { .. }
                | CertificateError::NotValidYet
                | CertificateError::NotValidYetContext { .. }
        )
    )
}
