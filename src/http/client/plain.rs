//! A TLS configuration for HTTP clients that only use plain HTTP.

use std::sync::Arc;

use rustls::{ClientConfig, RootCertStore};

/// A TLS configuration that trusts no certificates, so that no `https` URL can be used by accident.
/// reqwest is built with TLS for the cloud discovery providers, and refuses to create a client
/// without a configuration.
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
