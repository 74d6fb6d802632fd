//! A TLS configuration for HTTP clients that only use plain HTTP.

use std::sync::Arc;

use rustls::{ClientConfig, RootCertStore};

/// A placeholder TLS configuration for a plain HTTP client. reqwest requires one, because its TLS
/// feature is enabled for the cloud discovery providers. It trusts no certificates, so an
/// accidental `https` request fails.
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
