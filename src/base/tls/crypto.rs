//! The choice of cryptography.

pub use quorate_discovery::cryptography;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};

/// Creates a key on the curve P-256, the only one that enrolment sends and that other releases expect.
pub fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}
