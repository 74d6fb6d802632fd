//! Opens an attested document: PKCS #7 signed data (RFC 2315) in the one form that Azure makes.
//!
//! That form has one signer, RSA with SHA-256, and no signed attributes. The fields that name the
//! signer and the algorithms are not read, so a document cannot choose either.

use aws_lc_rs::signature::{RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::CertificateDer;
use x509_parser::asn1_rs::{Any, FromDer as _};
use x509_parser::certificate::X509Certificate;

use crate::login::{Failure, refused};

/// Content, and the certificate whose key has signed it. That certificate is not trusted yet.
pub(super) struct Signed {
    pub(super) content: Vec<u8>,
    pub(super) certificate: CertificateDer<'static>,
}

impl Signed {
    pub(super) fn open(base64: &str) -> Result<Self, Failure> {
        let der = STANDARD.decode(base64).unwrap_or_default();
        let malformed = || refused("the attested document is not PKCS 7 as Azure makes it");
        let [content, certificates, signature] = parts(&der).ok_or_else(malformed)?;
        let (rest, first) =
            X509Certificate::from_der(certificates).map_err(|_invalid| malformed())?;
        let key = &first.public_key().subject_public_key.data;
        UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, key)
            .verify(content, signature)
            .map_err(|_wrong| refused("the attested document is not signed by its certificate"))?;
        let certificate = certificates.strip_suffix(rest).ok_or_else(malformed)?;
        Ok(Self {
            content: content.to_vec(),
            certificate: certificate.to_vec().into(),
        })
    }
}

/// The content, the certificates and the signature.
fn parts(der: &[u8]) -> Option<[&[u8]; 3]> {
    let [content_info] = values(der)?;
    let [_type, explicit] = values(content_info)?;
    let [signed_data] = values(explicit)?;
    let [_version, _digests, inner, certificates, signers] = values(signed_data)?;
    let [_type, explicit] = values(inner)?;
    let [content] = values(explicit)?;
    let [signer] = values(signers)?;
    let [_version, _serial, _digest, _algorithm, signature] = values(signer)?;
    Some([content, certificates, signature])
}

/// Splits `der` into exactly `N` values, and returns each without its tag and length.
fn values<const N: usize>(mut der: &[u8]) -> Option<[&[u8]; N]> {
    let mut values = [der; N];
    for value in &mut values {
        let (rest, any) = Any::from_der(der).ok()?;
        (der, *value) = (rest, any.data);
    }
    der.is_empty().then_some(values)
}
