//! A gossip key: encrypts and decrypts messages with AES-GCM (NIST SP 800-38D).
//!
//! `Debug` and logs show only the fingerprint. Nonces are 96 random bits, so a key is good for 2^32
//! messages: seven weeks at 1,000 datagrams per second. Rotate the keys of a large cluster
//! ([`Keys`]).
//!
//! [`Keys`]: super::Keys

use std::fmt;
use std::sync::Arc;

use aws_lc_rs::aead::{AES_128_GCM, AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use serde::{Deserialize, Serialize};

/// The bytes that encryption adds: the nonce in front and the tag at the end.
pub(crate) const OVERHEAD_BYTES: usize = NONCE_LEN + 16;

/// The length of a fingerprint, in bytes.
const FINGERPRINT_BYTES: usize = 4;

/// Why bytes are not a valid key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// The length is not a valid AES key length.
    #[error("a gossip key must be 16, 24 or 32 bytes long, not {len}")]
    Length {
        /// Length as given, in bytes.
        len: usize,
    },
}

/// A gossip encryption key, shared by all members of a cluster.
#[derive(Clone, Serialize, Deserialize)]
#[serde(try_from = "Secret", into = "Secret")]
pub struct Key {
    secret: Vec<u8>,
    cipher: Arc<LessSafeKey>,
    fingerprint: Fingerprint,
}

/// Identifies a key in logs without revealing the key. Consists of the first bytes of the key's
/// SHA-256 digest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fingerprint([u8; FINGERPRINT_BYTES]);

/// The message was encrypted with another key, or was modified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Undecryptable;

/// A key as it is sent to members and stored in the data directory.
#[derive(Serialize, Deserialize)]
struct Secret(Vec<u8>);

impl From<Key> for Secret {
    fn from(key: Key) -> Self {
        Self(key.secret)
    }
}

impl TryFrom<Secret> for Key {
    type Error = KeyError;

    fn try_from(secret: Secret) -> Result<Self, KeyError> {
        Self::new(&secret.0)
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        self.secret == other.secret
    }
}

impl Eq for Key {}

impl Key {
    /// Creates a key from raw bytes: 16 for AES-128, 24 or 32 for AES-256.
    ///
    /// # Errors
    /// The key is not 16, 24 or 32 bytes long.
    pub fn new(bytes: &[u8]) -> Result<Self, KeyError> {
        let (len, hashed) = (bytes.len(), digest(&SHA256, bytes));
        let (algorithm, material) = match len {
            16 => (&AES_128_GCM, bytes),
            // The `aws-lc-rs` crate has no AES-192, so a 24-byte key is hashed to an AES-256 key. The
            // hash is as strong as the key, and the same on all members.
            24 => (&AES_256_GCM, hashed.as_ref()),
            _ => (&AES_256_GCM, bytes),
        };
        let key =
            UnboundKey::new(algorithm, material).map_err(|_length| KeyError::Length { len })?;
        let first = digest(&SHA256, material).as_ref().first_chunk().copied();
        Ok(Self {
            secret: bytes.to_vec(),
            cipher: Arc::new(LessSafeKey::new(key)),
            fingerprint: Fingerprint(first.unwrap_or_default()),
        })
    }

    /// The raw key bytes, for `keyring -list`.
    pub fn secret(&self) -> &[u8] {
        &self.secret
    }

    /// The fingerprint, which is safe to log.
    pub const fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }

    /// Encrypts `text` and appends the result to `out`. `context` is associated data: it is
    /// authenticated, but not written to `out`. Returns `None` if the operating system fails to
    /// provide a random nonce.
    pub fn encrypt(&self, context: &[u8], text: &[u8], out: &mut Vec<u8>) -> Option<()> {
        let mut nonce = [0; NONCE_LEN];
        SystemRandom::new().fill(&mut nonce).ok()?;
        let mut body = text.to_vec();
        self.cipher
            .seal_in_place_append_tag(
                Nonce::assume_unique_for_key(nonce),
                Aad::from(context),
                &mut body,
            )
            .ok()?;
        out.extend_from_slice(&nonce);
        out.extend_from_slice(&body);
        Some(())
    }

    /// Reverses [`Self::encrypt`].
    pub(crate) fn decrypt(
        &self,
        context: &[u8],
        encrypted: &[u8],
    ) -> Result<Vec<u8>, Undecryptable> {
        let (nonce, body) = encrypted.split_first_chunk().ok_or(Undecryptable)?;
        let mut body = body.to_vec();
        let text = self
            .cipher
            .open_in_place(
                Nonce::assume_unique_for_key(*nonce),
                Aad::from(context),
                &mut body,
            )
            .map_err(|_unspecified| Undecryptable)?;
        let len = text.len();
        body.truncate(len);
        Ok(body)
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({})", self.fingerprint)
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        data_encoding::HEXLOWER.encode_write(&self.0, f)
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn encrypted(key: &Key, context: &[u8], text: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        key.encrypt(context, text, &mut out).unwrap();
        out
    }

    #[test]
    fn key_has_16_24_or_32_bytes() {
        for len in 0..40 {
            let made = Key::new(&vec![7; len]);
            assert_eq!(made.is_ok(), [16, 24, 32].contains(&len), "{len}");
        }
    }

    #[test]
    fn key_never_shows_its_bytes() {
        let key = Key::new(&[0xab; 32]).unwrap();
        assert_eq!(format!("{key:?}"), format!("Key({})", key.fingerprint()));
        assert!(!format!("{key:?}").contains("abab"));
        let other = Key::new(&[0xac; 32]).unwrap();
        assert_ne!(key.fingerprint(), other.fingerprint());
    }

    #[test]
    fn neither_another_key_nor_another_context_decrypts() {
        let (key, other) = (Key::new(&[1; 16]).unwrap(), Key::new(&[2; 16]).unwrap());
        let bytes = encrypted(&key, b"here", b"text");
        assert_eq!(key.decrypt(b"here", &bytes), Ok(b"text".to_vec()));
        assert_eq!(key.decrypt(b"there", &bytes), Err(Undecryptable));
        assert_eq!(other.decrypt(b"here", &bytes), Err(Undecryptable));
    }

    #[test]
    fn ciphertexts_are_unique() {
        let key = Key::new(&[1; 16]).unwrap();
        assert_ne!(encrypted(&key, b"", b"text"), encrypted(&key, b"", b"text"));
    }

    proptest! {
        #[test]
        fn tampered_ciphertext_is_rejected(
            text in proptest::collection::vec(any::<u8>(), 0..200),
            at in any::<proptest::sample::Index>(),
            flip in 1..=255_u8,
        ) {
            let key = Key::new(&[1; 32]).unwrap();
            let mut bytes = encrypted(&key, b"c", &text);
            prop_assert_eq!(bytes.len(), text.len() + OVERHEAD_BYTES);
            let at = at.index(bytes.len());
            bytes[at] ^= flip;
            prop_assert_eq!(key.decrypt(b"c", &bytes), Err(Undecryptable));
        }

        #[test]
        fn random_bytes_do_not_decrypt(bytes in proptest::collection::vec(any::<u8>(), 0..100)) {
            prop_assert_eq!(Key::new(&[1; 32]).unwrap().decrypt(b"", &bytes), Err(Undecryptable));
        }
    }
}
