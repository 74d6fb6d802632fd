//! Datagram framing and encryption.
//!
//! Layout: magic (2 bytes), version (1), mode (1: plain or encrypted), cluster tag (8), payload.
//! The tag is the upper half of the cluster id, or zero if the sender has no cluster yet.

use quorate_base::types::ClusterId;

use super::{MAGIC, Mismatch, VERSION};
use crate::key::{Key, OVERHEAD_BYTES};
use crate::keys::{Decrypted, Keys};

/// Maximum datagram size in bytes. Fits in an Ethernet frame with room for a tunnel header.
pub(crate) const DATAGRAM_BYTES_MAX: usize = 1_400;

/// Maximum payload size in bytes, leaving room for the header and encryption overhead.
pub(crate) const PAYLOAD_BYTES_MAX: usize = DATAGRAM_BYTES_MAX - HEADER_BYTES - OVERHEAD_BYTES;

const HEADER_BYTES: usize = 12;
const MODE_PLAIN: u8 = 0;
const MODE_ENCRYPTED: u8 = 1;

/// Why a datagram was dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dropped {
    /// The datagram uses another protocol or protocol version.
    Malformed,
    /// The datagram's encryption does not match this agent's keys.
    Key(Mismatch),
    /// The datagram comes from another cluster.
    OtherCluster,
}

/// How messages are encrypted and decrypted.
#[derive(Debug, Clone)]
pub(crate) struct Encryption {
    keys: Option<Keys>,
    /// Whether to reject unencrypted messages when keys are set (`encrypt_verify_incoming`).
    pub(crate) verify_incoming: bool,
    /// Whether to encrypt outgoing messages when keys are set (`encrypt_verify_outgoing`).
    pub(crate) verify_outgoing: bool,
}

impl Encryption {
    /// Creates the encryption settings. With keys, all incoming and outgoing messages must be
    /// encrypted. With `None`, encryption is off.
    pub(crate) const fn new(keys: Option<Keys>) -> Self {
        Self {
            keys,
            verify_incoming: true,
            verify_outgoing: true,
        }
    }

    /// Replaces the gossip encryption keys. Does nothing if encryption is disabled.
    pub(crate) fn renew(&mut self, keys: Keys) {
        if let Some(held) = &mut self.keys {
            *held = keys;
        }
    }

    /// Replaces the keys, and may turn encryption on or off.
    pub(crate) fn replace(&mut self, keys: Option<Keys>) {
        self.keys = keys;
    }

    pub(crate) const fn keys(&self) -> Option<&Keys> {
        self.keys.as_ref()
    }

    /// The key for outgoing messages.
    pub(crate) fn key(&self) -> Option<&Key> {
        self.keys().filter(|_| self.verify_outgoing).map(Keys::own)
    }

    /// Returns the keys for decrypting an incoming message. Returns `None` if this agent has no
    /// keys, or if the message is plaintext and `verify_incoming` is off.
    pub(crate) fn keys_for(&self, is_encrypted: bool) -> Option<&Keys> {
        self.keys().filter(|_| is_encrypted || self.verify_incoming)
    }

    /// Adds the header to a payload, and encrypts the payload if encryption is enabled. Returns
    /// `None` if the operating system fails to provide a random nonce.
    pub(crate) fn wrap(&self, cluster: Option<ClusterId>, payload: &[u8]) -> Option<Vec<u8>> {
        let mode = if self.key().is_some() {
            MODE_ENCRYPTED
        } else {
            MODE_PLAIN
        };
        let mut out = Vec::with_capacity(DATAGRAM_BYTES_MAX);
        out.extend_from_slice(&MAGIC);
        out.extend_from_slice(&[VERSION, mode]);
        out.extend_from_slice(&tag(cluster));
        match self.key() {
            Some(key) => {
                let header = out.clone();
                key.encrypt(&header, payload, &mut out)?;
            }
            None => out.extend_from_slice(payload),
        }
        Some(out)
    }

    /// Validates and decrypts a datagram, and returns its payload.
    ///
    /// The sender's cluster is checked only after decryption. Otherwise, anyone without the key
    /// could make this agent report a cluster conflict.
    pub(crate) fn open(
        &self,
        cluster: Option<ClusterId>,
        datagram: &[u8],
    ) -> Result<Decrypted, Dropped> {
        if datagram.len() > DATAGRAM_BYTES_MAX {
            return Err(Dropped::Malformed);
        }
        let split = datagram.split_first_chunk::<HEADER_BYTES>();
        let (header, rest) = split.ok_or(Dropped::Malformed)?;
        let [a, b, version, mode, theirs @ ..] = *header;
        if [a, b] != MAGIC || version != VERSION {
            return Err(Dropped::Malformed);
        }
        let decrypted = match (mode, self.keys_for(mode == MODE_ENCRYPTED)) {
            (MODE_PLAIN, None) => Decrypted {
                text: rest.to_vec(),
                by: None,
            },
            (MODE_ENCRYPTED, Some(keys)) => keys
                .decrypt(header, rest)
                .map_err(|_undecryptable| Dropped::Key(Mismatch::WrongKey))?,
            (MODE_PLAIN, Some(_)) => return Err(Dropped::Key(Mismatch::Unencrypted)),
            (MODE_ENCRYPTED, None) => return Err(Dropped::Key(Mismatch::NoKey)),
            (_, _) => return Err(Dropped::Malformed),
        };
        let (no_cluster, ours) = (tag(None), tag(cluster));
        if theirs != no_cluster && ours != no_cluster && theirs != ours {
            return Err(Dropped::OtherCluster);
        }
        Ok(decrypted)
    }
}

/// Returns whether the sender of `datagram` claims to belong to a cluster. A sender without a
/// cluster fills the header's cluster tag with zeros.
pub(crate) fn has_cluster_tag(datagram: &[u8]) -> bool {
    let header = datagram.first_chunk::<HEADER_BYTES>();
    header.is_some_and(|header| !header.ends_with(&tag(None)))
}

/// Returns the tag that identifies a cluster in a datagram header: the upper 8 bytes of the cluster
/// id, or zeros for `None`. A real tag is never zero, because those bytes include the UUID version.
fn tag(cluster: Option<ClusterId>) -> [u8; 8] {
    let bytes = cluster.unwrap_or_default().bits().to_be_bytes();
    bytes.first_chunk().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::testing::keys;

    fn encryption(byte: Option<u8>) -> Encryption {
        Encryption::new(byte.map(|byte| keys(byte, &[])))
    }

    /// The payload of a datagram, whichever key decrypts it.
    fn open(
        encryption: &Encryption,
        to: Option<ClusterId>,
        datagram: &[u8],
    ) -> Result<Vec<u8>, Dropped> {
        encryption
            .open(to, datagram)
            .map(|decrypted| decrypted.text)
    }

    fn cluster(n: u128) -> Option<ClusterId> {
        (n > 0).then_some(ClusterId::random(n << 80))
    }

    #[test]
    fn datagram_needs_matching_encryption() {
        let rows = [
            (None, None, Ok(b"text".to_vec())),
            (Some(1), Some(1), Ok(b"text".to_vec())),
            (None, Some(1), Err(Dropped::Key(Mismatch::Unencrypted))),
            (Some(1), None, Err(Dropped::Key(Mismatch::NoKey))),
            (Some(1), Some(2), Err(Dropped::Key(Mismatch::WrongKey))),
        ];
        for (from, to, expected) in rows {
            let datagram = encryption(from).wrap(None, b"text").unwrap();
            assert_eq!(
                open(&encryption(to), None, &datagram),
                expected,
                "{from:?} to {to:?}"
            );
        }
    }

    #[test]
    fn renewed_keys_encrypt_with_the_new_key_and_decrypt_the_accepted_one() {
        let mut changed = encryption(Some(1));
        let old = changed.wrap(None, b"text").unwrap();
        changed.renew(keys(2, &[1]));
        let new = changed.wrap(None, b"text").unwrap();
        assert_eq!(open(&encryption(Some(2)), None, &new), Ok(b"text".to_vec()));
        assert_eq!(
            open(&encryption(Some(1)), None, &new),
            Err(Dropped::Key(Mismatch::WrongKey))
        );
        let decrypted = changed.open(None, &old).unwrap();
        assert_eq!(
            decrypted.by,
            encryption(Some(1)).key().map(Key::fingerprint)
        );
        changed.renew(keys(2, &[]));
        assert_eq!(
            open(&changed, None, &old),
            Err(Dropped::Key(Mismatch::WrongKey))
        );
    }

    #[test]
    fn renewing_keys_does_not_turn_encryption_on() {
        let mut plain = encryption(None);
        plain.renew(keys(1, &[]));
        let datagram = plain.wrap(None, b"text").unwrap();
        assert_eq!(
            open(&encryption(None), None, &datagram),
            Ok(b"text".to_vec())
        );
    }

    #[test]
    fn only_other_cluster_tag_is_rejected() {
        let rows = [
            (None, None, true),
            (None, cluster(1), true),
            (cluster(1), None, true),
            (cluster(1), cluster(1), true),
            (cluster(1), cluster(2), false),
        ];
        for (from, to, taken) in rows {
            for key in [None, Some(1)] {
                let datagram = encryption(key).wrap(from, b"").unwrap();
                let expected = if taken {
                    Ok(Vec::new())
                } else {
                    Err(Dropped::OtherCluster)
                };
                assert_eq!(open(&encryption(key), to, &datagram), expected);
            }
        }
    }

    #[test]
    fn cluster_tag_is_authenticated() {
        let forged = encryption(None).wrap(cluster(2), b"").unwrap();
        assert_eq!(
            open(&encryption(Some(1)), cluster(1), &forged),
            Err(Dropped::Key(Mismatch::Unencrypted)),
            "plain"
        );
        let mut bent = encryption(Some(1)).wrap(cluster(1), b"").unwrap();
        bent[5] ^= 1;
        assert_eq!(
            open(&encryption(Some(1)), cluster(1), &bent),
            Err(Dropped::Key(Mismatch::WrongKey)),
            "bent"
        );
    }

    #[test]
    fn largest_payload_fits_the_largest_datagram() {
        let payload = vec![0; PAYLOAD_BYTES_MAX];
        let datagram = encryption(Some(1)).wrap(None, &payload).unwrap();
        assert_eq!(datagram.len(), DATAGRAM_BYTES_MAX);
        assert_eq!(open(&encryption(Some(1)), None, &datagram), Ok(payload));
    }

    #[test]
    fn adjacent_encryption_stages_interoperate() {
        let stage = |n: u8| Encryption {
            verify_outgoing: n >= 2,
            verify_incoming: n >= 3,
            ..encryption((n >= 1).then_some(1))
        };
        let reads = |a, b| open(&stage(a), None, &stage(b).wrap(None, b"x").unwrap()).is_ok();
        for (a, b) in (0..16).map(|n| (n / 4, n % 4)) {
            assert_eq!(reads(a, b) && reads(b, a), a.abs_diff(b) <= 1, "{a} {b}");
        }
    }

    proptest! {
        #[test]
        fn random_bytes_are_refused(bytes in proptest::collection::vec(any::<u8>(), 0..1500)) {
            prop_assume!(!bytes.starts_with(&MAGIC));
            prop_assert_eq!(encryption(None).open(None, &bytes), Err(Dropped::Malformed));
            prop_assert_eq!(encryption(Some(1)).open(None, &bytes), Err(Dropped::Malformed));
        }
    }
}
