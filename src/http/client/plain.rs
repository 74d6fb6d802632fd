//! A TLS configuration for clients that only use plain HTTP. The HTTP library requires one anyway.

use std::sync::Arc;

use rustls::{ClientConfig, RootCertStore};

/// Returns a placeholder TLS configuration for a client that only uses plain HTTP. The
/// configuration trusts no certificates, so an accidental `https` request fails.
///
/// Cloud discovery needs reqwest's TLS feature, and with that feature every client must have a TLS
/// configuration.
///
/// # Errors
/// This build lacks the necessary cryptography. No input can cause this error.
pub fn plain_http() -> Result<ClientConfig, rustls::Error> {
    let cryptography = Arc::new(quorate_base::tls::cryptography());
    let builder =
        ClientConfig::builder_with_provider(cryptography).with_safe_default_protocol_versions()?;
    let nobody = RootCertStore::empty();
    Ok(builder.with_root_certificates(nobody).with_no_client_auth())
}
