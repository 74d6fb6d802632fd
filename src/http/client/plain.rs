//! A TLS configuration for HTTP clients that only use plain HTTP.

use std::sync::Arc;

use rustls::{ClientConfig, RootCertStore};

/// Returns a placeholder TLS configuration for a client that only uses plain HTTP. The
/// configuration trusts no certificates, so an accidental `https` request fails.
///
/// Cloud discovery needs reqwest's TLS feature, and with that feature every client must have a TLS
/// configuration.
///
/// # Errors
/// If this build lacks the necessary cryptography, which no input can cause.
pub fn plain_http() -> Result<ClientConfig, rustls::Error> {
    let ring = Arc::new(rustls::crypto::ring::default_provider());
    let builder =
        ClientConfig::builder_with_provider(ring).with_safe_default_protocol_versions()?;
    let nobody = RootCertStore::empty();
    Ok(builder.with_root_certificates(nobody).with_no_client_auth())
}
