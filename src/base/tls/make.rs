//! Creates a CA and certificates signed by it, for the `tls` command.
//!
//! Keys are ECDSA P-256, as in Consul. Before returning a new certificate, this module verifies it
//! against the CA in the same way that an agent would.

use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, NameConstraints, SanType,
};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{PrivateSec1KeyDer, UnixTime};

use super::verify::verify_chain;
use super::{TlsError, files, node};
use crate::host::{Host as _, Real};

/// Maximum validity period, in days. Keeps the expiry year within the four digits that X.509
/// allows.
const DAYS_MAX: u32 = 36_500;

/// Converts a certificate from DER to PEM.
pub fn certificate_pem(der: &[u8]) -> String {
    let unix = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_config(&pem::Pem::new("CERTIFICATE", der), unix)
}

/// A certificate and its key, in PEM.
pub struct Made {
    /// The certificate.
    pub certificate: String,
    /// The key; a secret.
    pub key: String,
}

impl fmt::Debug for Made {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Made")
            .field("certificate", &self.certificate)
            .finish_non_exhaustive()
    }
}

/// The parameters of a new CA.
#[derive(Debug, Clone)]
pub struct Ca {
    /// The CA's name.
    pub common_name: String,
    /// How long the CA is valid, in days.
    pub days: u32,
    /// Restricts the CA to names under these domains, using X.509 name constraints. An empty list
    /// allows all names.
    pub domains: Vec<String>,
}

/// The parameters of a new certificate.
#[derive(Debug, Clone)]
pub struct CertificateParameters {
    /// The name that the certificate is for, such as `server.<datacenter>.<domain>` for a server.
    /// The certificate is also valid for `localhost` and 127.0.0.1.
    pub name: String,
    /// How long the certificate is valid, in days.
    pub days: u32,
    /// Additional DNS names for the certificate.
    pub dns_names: Vec<String>,
    /// Additional IP addresses for the certificate.
    pub addresses: Vec<IpAddr>,
}

impl Ca {
    /// Generates the CA's key and self-signed certificate.
    ///
    /// # Errors
    /// A name is not valid in a certificate, or the validity period is out of range.
    pub fn make(&self) -> Result<Made, TlsError> {
        let mut params = params(&self.common_name, self.days)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![
            KeyUsagePurpose::DigitalSignature,
            KeyUsagePurpose::KeyCertSign,
            KeyUsagePurpose::CrlSign,
        ];
        if !self.domains.is_empty() {
            let domains = self.domains.iter().cloned();
            params.name_constraints = Some(NameConstraints {
                permitted_subtrees: domains.map(GeneralSubtree::DnsName).collect(),
                excluded_subtrees: Vec::new(),
            });
        }
        let key = crate::tls::new_key().map_err(|error| failed(&error))?;
        let made = params.self_signed(&key).map_err(|error| failed(&error))?;
        Ok(Made {
            certificate: made.pem(),
            key: key.serialize_pem(),
        })
    }
}

impl CertificateParameters {
    /// Generates a key and a certificate, signed by the given CA.
    ///
    /// # Errors
    /// A file that cannot be used, or a name that cannot be in a certificate.
    pub fn make(&self, ca_file: &Path, ca_key_file: &Path) -> Result<Made, TlsError> {
        let (ca, ca_key) = (text("CA file", ca_file)?, text("CA key", ca_key_file)?);
        let roots = files::roots(ca_file)?;
        let ca_key = signing_key(&ca_key).ok_or_else(|| {
            let why = "has no key in PKCS 8 form (-----BEGIN PRIVATE KEY-----); convert it with \
                       `openssl pkcs8 -topk8 -nocrypt`";
            files::content("CA key", ca_key_file, why)
        })?;
        let issuer = Issuer::from_ca_cert_pem(&ca, ca_key)
            .map_err(|error| files::content("CA file", ca_file, error.to_string()))?;
        let key = crate::tls::new_key().map_err(|error| failed(&error))?;
        let params = self.params()?;
        let made = params
            .signed_by(&key, &issuer)
            .map_err(|error| failed(&error))?;
        verify_chain(made.der(), &[], &roots, UnixTime::now()).map_err(|error| {
            files::content(
                "CA key",
                ca_key_file,
                format!(
                    "does not produce a certificate that verifies against {} ({error}); use a \
                     matching CA certificate and key, and names that the CA allows",
                    ca_file.display()
                ),
            )
        })?;
        Ok(Made {
            certificate: made.pem(),
            key: key.serialize_pem(),
        })
    }

    fn params(&self) -> Result<CertificateParams, TlsError> {
        let mut params = params(&self.name, self.days)?;
        let own = [self.name.clone(), "localhost".to_owned()];
        for name in own.iter().chain(&self.dns_names) {
            let name = name
                .as_str()
                .try_into()
                .map_err(|_unfit| TlsError::Make(format!("{name:?} is not a valid DNS name")))?;
            params.subject_alt_names.push(SanType::DnsName(name));
        }
        let own = [IpAddr::from([127, 0, 0, 1])];
        for address in own.iter().chain(&self.addresses) {
            params.subject_alt_names.push(SanType::IpAddress(*address));
        }
        params.key_usages = vec![
            KeyUsagePurpose::DigitalSignature,
            KeyUsagePurpose::KeyEncipherment,
        ];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        params.use_authority_key_identifier_extension = true;
        Ok(params)
    }
}

fn params(common_name: &str, days: u32) -> Result<CertificateParams, TlsError> {
    if days == 0 || days > DAYS_MAX {
        return Err(TlsError::Make(format!(
            "{days} days is out of range; use 1 to {DAYS_MAX}"
        )));
    }
    let lifetime = Duration::from_hours(24) * days;
    Ok(node::certificate_params(
        common_name,
        Real.now_ms(),
        lifetime,
    ))
}

/// Parses a private key in PKCS 8 format. Also accepts a P-256 key in SEC 1 format, because
/// Consul's `tls ca create` writes such keys.
fn signing_key(pem: &str) -> Option<KeyPair> {
    /// Prepending this header to a 121-byte P-256 key converts the key from SEC 1 to PKCS 8. The
    /// header encodes the version, algorithm and curve.
    const P256: &[u8] = b"\x30\x81\x93\x02\x01\x00\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\
                          \x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\x04\x79";
    match PrivateSec1KeyDer::from_pem_slice(pem.as_bytes()) {
        Ok(key) => KeyPair::try_from([P256, key.secret_sec1_der()].concat()).ok(),
        Err(_another_form) => KeyPair::from_pem(pem).ok(),
    }
}

fn text(what: files::What, path: &Path) -> Result<String, TlsError> {
    let bytes = files::read(what, path)?;
    String::from_utf8(bytes).map_err(|_shows_the_key| files::content(what, path, "is not PEM"))
}

fn failed(error: &rcgen::Error) -> TlsError {
    TlsError::Make(error.to_string())
}
