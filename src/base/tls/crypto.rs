//! The choice of cryptography.

use rustls::crypto::CryptoProvider;

/// The cryptography for TLS.
#[expect(
    deprecated,
    reason = "`ring` has no post-quantum key exchange, but `deny.toml` allows no second library"
)]
pub fn ring() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
