//! Request signing, for cloud APIs that do not accept a bearer token.
//!
//! This module contains the code that all signature schemes share. Each provider implements its own
//! vendor's scheme on top.

use std::time::SystemTime;

use aws_lc_rs::{digest, hmac};
use data_encoding::HEXLOWER;

use crate::io::Request;

/// Signs requests. Each retry is signed again, because APIs reject a signature that is too old or
/// was already used.
pub trait Signer: Send + Sync {
    /// Adds the signature. The request must not change afterwards.
    fn sign(&self, request: &mut Request, now: SystemTime);
}

/// The SHA-256 hash in hexadecimal.
pub fn sha256(bytes: &[u8]) -> String {
    HEXLOWER.encode(digest::digest(&digest::SHA256, bytes).as_ref())
}

/// HMAC with SHA-256.
pub fn hmac_sha256(key: &[u8], text: &str) -> Vec<u8> {
    let key = hmac::Key::new(hmac::HMAC_SHA256, key);
    hmac::sign(&key, text.as_bytes()).as_ref().to_vec()
}
