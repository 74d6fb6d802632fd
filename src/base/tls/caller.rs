//! TLS configuration for API clients and health checks. Connections between agents use
//! [`Tls`](super::Tls) instead.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};

use super::material::identity_error;
use super::verify::Verifier;
use super::{TlsError, files};

/// TLS client settings: how to verify the server, and which client certificate to present.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Caller {
    /// A file or directory with trusted certificates. Defaults to the operating system's roots.
    pub ca: Option<PathBuf>,
    /// The client certificate.
    pub cert_file: Option<PathBuf>,
    /// The private key of the client certificate.
    pub key_file: Option<PathBuf>,
    /// The name to verify the server's certificate against. Defaults to the host in the address.
    pub server_name: Option<String>,
    /// Accept any certificate.
    pub skips_verify: bool,
}

impl Caller {
    /// Builds a rustls client configuration from the configured certificate and key files.
    ///
    /// # Errors
    /// The first file that cannot be used, or an invalid server name.
    pub fn config(&self) -> Result<ClientConfig, TlsError> {
        let builder = ClientConfig::builder_with_provider(Arc::new(crate::tls::cryptography()))
            .with_safe_default_protocol_versions()
            .map_err(|_none| TlsError::Missing("this build supports no TLS version"))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(self.verifier()?));
        match (&self.cert_file, &self.key_file) {
            (Some(cert), Some(key)) => {
                let chain = files::certificates("cert_file", cert)?;
                builder
                    .with_client_auth_cert(chain, files::key(key)?)
                    .map_err(|error| {
                        identity_error(&error, self.cert_file.as_ref(), self.key_file.as_ref())
                    })
            }
            (None, None) => Ok(builder.with_no_client_auth()),
            _one_of_two => Err(TlsError::Missing(
                "a certificate and its key must be given together",
            )),
        }
    }

    fn verifier(&self) -> Result<Verifier, TlsError> {
        if self.skips_verify {
            return Ok(Verifier::AnyCertificate);
        }
        let name = self.server_name.clone().map(ServerName::try_from);
        let name = name.transpose().map_err(|_no_name| {
            TlsError::Missing("the server name is neither a host name nor an IP address")
        })?;
        let (roots, listed) = match &self.ca {
            Some(path) => (files::roots(path)?, files::trusted(path)?),
            None => system_roots(),
        };
        // Without a name it is no error that nobody is trusted, because the caller may never use TLS.
        if roots.is_empty() && name.is_some() {
            return Err(TlsError::Missing(
                "this machine has no trusted CA certificates; specify a CA file",
            ));
        }
        Ok(Verifier::SignedOrListed {
            roots,
            listed,
            name,
        })
    }
}

/// Loads the operating system's CA certificates. Skips any that rustls cannot parse.
fn system_roots() -> (RootCertStore, Vec<CertificateDer<'static>>) {
    let listed = rustls_native_certs::load_native_certs().certs;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(listed.iter().cloned());
    (roots, listed)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{BasicConstraints, CertificateParams, IsCa, date_time_ymd};
    use rustls::client::danger::ServerCertVerifier as _;
    use rustls::pki_types::UnixTime;

    use super::*;

    #[test]
    fn listed_certificate_is_trusted_only_while_it_is_valid() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let caller = Caller {
            ca: Some(file.path().to_owned()),
            ..Caller::default()
        };
        let name = ServerName::try_from("localhost").unwrap();
        for is_ca in [IsCa::NoCa, IsCa::Ca(BasicConstraints::Unconstrained)] {
            let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
            params.is_ca = is_ca;
            params.not_before = date_time_ymd(2020, 1, 1);
            params.not_after = date_time_ymd(2022, 1, 1);
            let cert = params.self_signed(&crate::tls::new_key().unwrap()).unwrap();
            std::fs::write(file.path(), cert.pem()).unwrap();
            let verifier = caller.verifier().unwrap();
            let accepted = [2019, 2021, 2023].map(|year| {
                let seconds = date_time_ymd(year, 1, 1).unix_timestamp().unsigned_abs();
                let now = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
                verifier
                    .verify_server_cert(cert.der(), &[], &name, &[], now)
                    .is_ok()
            });
            assert_eq!(accepted, [false, true, false]);
        }
    }
}
