//! Instance principal authentication: exchanges the instance's certificate for a token.
//!
//! This follows Oracle's client for Go (`common/auth/federation_client.go`, accessed in 2026), with
//! one difference: that client creates a new key for each session, while this module uses the
//! certificate's own key. Oracle replaces the certificate several times a day.

use aws_lc_rs::digest;
use aws_lc_rs::signature::KeyPair as _;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use data_encoding::HEXLOWER;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde::Deserialize;
use serde_json::json;

use super::sign::{self, Rsa};
use crate::common::machine::Metadata;
use crate::{ResolveError, Rest};

const LOG_IN: &str = "log in as the instance";

/// The prefix of the tenancy (Oracle account) id in the subject of an instance's certificate.
const TENANT: &[u8] = b"opc-tenant:";

/// The DER-encoded RSA algorithm identifier of a `SubjectPublicKeyInfo` (RFC 8017, appendix A.1).
const RSA: &[u8] = &[
    0x30, 0x0d, 0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x01, 0x05, 0x00,
];

#[derive(Deserialize)]
struct Issued {
    token: String,
}

/// Logs in to Oracle Cloud as this machine, by exchanging the machine's certificate for a token.
/// `server` is the region's authentication service.
pub(super) async fn log_in(
    server: &Rest<'_>,
    metadata: &Metadata<'_>,
) -> Result<Rsa, ResolveError> {
    let invalid = |what: &str| server.malformed(LOG_IN, what);
    let read = async |name: &str| {
        let found = metadata
            .bytes(&format!("opc/v2/identity/{name}.pem"))
            .await?;
        found.ok_or_else(|| invalid("the instance has no certificate"))
    };
    let (leaf, pem) = (read("cert").await?, read("key").await?);
    let key = |pem: &[u8]| sign::key(pem).ok_or_else(|| invalid("no RSA key"));
    let certificate = CertificateDer::from_pem_slice(&leaf);
    let certificate = certificate.map_err(|_no_pem| invalid("no certificate"))?;
    let tenancy =
        tenancy(&certificate).ok_or_else(|| invalid("a certificate without a tenancy"))?;
    let id = format!("{tenancy}/fed-x509/{}", fingerprint(&certificate));
    let instance_key = key(&pem)?;
    let intermediate = CertificateDer::from_pem_slice(&read("intermediate").await?);
    let intermediate = intermediate.map_err(|_no_pem| invalid("no intermediate certificate"))?;
    let body = json!({
        "certificate": BASE64_STANDARD.encode(&certificate),
        "intermediateCertificates": [BASE64_STANDARD.encode(&intermediate)],
        "publicKey": BASE64_STANDARD.encode(public_key(instance_key.public_key().as_ref())),
    });
    let signing = server.clone().signed_by(Rsa {
        id,
        key: instance_key,
    });
    let issued: Issued = signing.post(LOG_IN, "v1/x509").body(&body)?.json().await?;
    Ok(Rsa {
        id: format!("ST${}", issued.token),
        key: key(&pem)?,
    })
}

/// Extracts the tenancy (Oracle account) id from a DER certificate by searching for the prefix
/// [`TENANT`]. The prefix and the id form one DER string, so the preceding byte gives their total
/// length.
fn tenancy(certificate: &[u8]) -> Option<String> {
    let mut windows = certificate.windows(TENANT.len());
    let at = windows.position(|window| window == TENANT)?;
    let length = usize::from(*certificate.get(at.checked_sub(1)?)?);
    let text = certificate.get(at + TENANT.len()..at.checked_add(length)?)?;
    String::from_utf8(text.to_vec()).ok()
}

/// The SHA-1 hash of the certificate in hexadecimal, with colons between the bytes.
fn fingerprint(certificate: &[u8]) -> String {
    let hash = digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, certificate);
    let bytes = hash.as_ref().iter();
    let bytes: Vec<String> = bytes.map(|byte| HEXLOWER.encode(&[*byte])).collect();
    bytes.join(":")
}

/// Encodes an RSA public key as a `SubjectPublicKeyInfo`, the format used in X.509 certificates.
fn public_key(rsa: &[u8]) -> Vec<u8> {
    const SEQUENCE: u8 = 0x30;
    const BITS: u8 = 0x03;
    // A DER bit string starts with the number of unused bits in its last byte, here zero.
    let bits = der(BITS, &[&[0], rsa].concat());
    der(SEQUENCE, &[RSA, &bits].concat())
}

/// Encodes a value of up to 65,535 bytes in DER.
fn der(tag: u8, value: &[u8]) -> Vec<u8> {
    let [high, low] = u16::try_from(value.len()).unwrap_or(u16::MAX).to_be_bytes();
    let mut out = vec![tag];
    match (high, low) {
        (0, 0..0x80) => out.push(low),
        (0, _) => out.extend([0x81, low]),
        _ => out.extend([0x82, high, low]),
    }
    out.extend(value);
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEAF: &[u8] = include_bytes!("testdata/cert.pem");

    #[test]
    fn tenancy_and_fingerprint_match_openssl() {
        let certificate = CertificateDer::from_pem_slice(LEAF).unwrap();
        let found = tenancy(&certificate);
        assert_eq!(found.as_deref(), Some("ocid1.tenancy.oc1..aaaaaaaatenant1"));
        let wanted = "D9:3A:88:8B:9F:D9:08:91:C4:7E:BE:FB:5B:BE:69:AD:5D:D0:53:0A";
        assert_eq!(fingerprint(&certificate), wanted.to_lowercase());
    }

    #[test]
    fn public_key_matches_openssl() {
        let key = sign::key(include_bytes!("testdata/key.pem")).unwrap();
        let wanted = rustls::pki_types::SubjectPublicKeyInfoDer::from_pem_slice(include_bytes!(
            "testdata/public.pem"
        ));
        assert_eq!(public_key(key.public_key().as_ref()), *wanted.unwrap());
    }
}
