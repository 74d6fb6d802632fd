//! The choice of cryptography.

use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use rustls::crypto::CryptoProvider;

/// The cryptography for TLS.
#[expect(
    deprecated,
    reason = "`ring` has no post-quantum key exchange, but the program has no second library for cryptography"
)]
pub fn ring() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Creates a key on the curve P-256, the only one that enrolment sends and that other releases expect.
pub fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}
