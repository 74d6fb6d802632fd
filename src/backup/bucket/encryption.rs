//! The format of a backup: a header, and a snapshot in encrypted segments.
//!
//! ```text
//! QRBACKUP1\n  the header as one line of JSON\n  segments of 64 KiB, each with a tag of 16 bytes
//! ```
//!
//! The segments are the STREAM construction with AES-256-GCM, which detects one that is changed,
//! moved or missing. HKDF-SHA256 derives their key from the secret and the whole header. The header
//! has a random salt, so no two backups share a key, and a changed header opens nothing.

use std::fmt;
use std::io::{self, Write};

use aead_stream::{NewStream as _, Nonce, StreamBE32, StreamPrimitive as _};
use aes_gcm::Aes256Gcm;
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use aws_lc_rs::hmac;
use data_encoding::HEXLOWER;
use quorate_base::types::ClusterId;
use quorate_gossip::Key;
use quorate_pki::ClusterSecret;
use serde::{Deserialize, Serialize};

use crate::Position;

pub const MAGIC: &[u8] = b"QRBACKUP1\n";
/// A header with the longest name of a datacenter has about half of this.
pub(super) const HEADER_BYTES_MAX: u64 = 1_024;
const SEGMENT_BYTES: usize = 64 << 10;
const TAG_BYTES: usize = 16;
/// Bounds the work for one record. A secret file has fewer than half as many keys.
const SIGNATURES_MAX: usize = 64;
/// It leaves 32 random bits to tell forks apart. A forger can test a guess only at a waiting server.
const ID_SIGNATURE_BITS: u32 = 28;

type Cipher = StreamBE32<Aes256Gcm>;

/// What a backup says about itself. It is readable without a key, and true once a segment has opened.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The object's name, with its datacenter.
    pub name: String,
    /// By the clock of the machine that took it.
    pub taken_ms: u64,
    /// Equal for two backups of the same state under the same key. See [`Keys::fingerprint`].
    pub fingerprint: String,
    /// Versions before 0.7 record none.
    pub position: Option<Position>,
    /// See [`Backup::committed`](crate::Backup).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub committed: Option<Position>,
    key_id: String,
    salt: String,
    /// The cluster's primary gossip key, encrypted like a segment. Versions before 0.9 record none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    gossip_key: Option<String>,
}

/// The fields of a [`Header`] that describe the state.
#[derive(Debug, Clone, Default)]
pub struct Label {
    pub taken_ms: u64,
    pub fingerprint: String,
    pub position: Position,
    pub committed: Option<Position>,
    pub gossip_key: Option<Key>,
}

impl Header {
    /// Reads the start of a backup. Returns the header and its length in bytes.
    pub(super) fn parse(start: &[u8]) -> Option<(Self, usize)> {
        let line = start.strip_prefix(MAGIC)?;
        let line = line.get(..=memchr::memchr(b'\n', line)?)?;
        Some((serde_json::from_slice(line).ok()?, MAGIC.len() + line.len()))
    }
}

/// The secrets that open backups. The first one encrypts.
#[derive(Clone)]
pub struct Keys {
    first: Vec<u8>,
    others: Vec<Vec<u8>>,
}

impl Keys {
    /// `None` if there is neither a key nor a secret file.
    pub fn new<'a>(
        key: Option<&'a [u8]>,
        secret: Option<&'a ClusterSecret>,
        old_keys: impl IntoIterator<Item = &'a [u8]>,
    ) -> Option<Self> {
        let tokens = secret.into_iter().flat_map(ClusterSecret::backup_secrets);
        let mut all = key
            .into_iter()
            .chain(tokens.map(|token| token.expose().as_bytes()));
        Some(Self {
            first: all.next()?.to_vec(),
            others: all.chain(old_keys).map(<[u8]>::to_vec).collect(),
        })
    }

    /// Hides the digest of a state, which could otherwise confirm a guess about its content.
    pub fn fingerprint(&self, digest: &[u8]) -> String {
        HEXLOWER.encode(&derive(&self.first, digest, "fingerprint"))
    }

    /// Signs a record with every secret, so that a server that has missed a rotation can verify it too.
    pub(super) fn sign(&self, record: &[u8]) -> String {
        let sign = |secret| HEXLOWER.encode(hmac::sign(&signing_key(secret), record).as_ref());
        self.all().map(sign).collect::<Vec<_>>().join(",")
    }

    /// Whether one of these secrets has signed `record`.
    pub(super) fn verify(&self, record: &[u8], signatures: &str) -> bool {
        let is_valid = |signature: &str| {
            let signature = HEXLOWER.decode(signature.as_bytes()).unwrap_or_default();
            self.all()
                .any(|secret| hmac::verify(&signing_key(secret), record, &signature).is_ok())
        };
        signatures.split(',').take(SIGNATURES_MAX).any(is_valid)
    }

    /// Puts a signature into the id of a successor, so that each of its clients carries the evidence.
    /// The oldest secret signs, because servers with an outdated store may lack the newer ones.
    pub fn sign_id(&self, id: ClusterId) -> ClusterId {
        signed_id(self.others.last().unwrap_or(&self.first), id)
    }

    /// Whether `id` has the signature of one of these secrets.
    pub fn has_signed(&self, id: ClusterId) -> bool {
        self.all().any(|secret| signed_id(secret, id) == id)
    }

    fn all(&self) -> impl Iterator<Item = &[u8]> {
        std::iter::once(&self.first)
            .chain(&self.others)
            .map(Vec::as_slice)
    }

    /// A header for a new backup.
    pub fn header(&self, name: String, label: Label) -> Header {
        let salt = HEXLOWER.encode(&rand::random::<[u8; 32]>());
        let gossip_key = label.gossip_key.and_then(|key| {
            let mut bytes = key.secret().to_vec();
            let cipher = cipher(&self.first, salt.as_bytes());
            cipher.encrypt_in_place(0, true, &[], &mut bytes).ok()?;
            Some(HEXLOWER.encode(&bytes))
        });
        Header {
            name,
            taken_ms: label.taken_ms,
            fingerprint: label.fingerprint,
            position: Some(label.position),
            committed: label.committed,
            key_id: key_id(&self.first),
            salt,
            gossip_key,
        }
    }

    /// The gossip key of a backup; `None` if it has none, or no secret fits.
    pub fn gossip_key(&self, header: &Header) -> Option<Key> {
        let mut bytes = HEXLOWER
            .decode(header.gossip_key.as_ref()?.as_bytes())
            .ok()?;
        let cipher = cipher(self.secret_of(header)?, header.salt.as_bytes());
        cipher.decrypt_in_place(0, true, &[], &mut bytes).ok()?;
        Key::new(&bytes).ok()
    }

    fn secret_of(&self, header: &Header) -> Option<&[u8]> {
        self.all().find(|secret| key_id(secret) == header.key_id)
    }

    /// Writes a backup of what `fill` writes.
    pub(super) fn encrypt(
        &self,
        header: &Header,
        to: &mut dyn Write,
        fill: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        let start = [MAGIC, &serde_json::to_vec(header)?, b"\n"].concat();
        to.write_all(&start)?;
        let segments = Segments::new(&self.first, &start);
        let mut writer = Encrypting { segments, to };
        fill(&mut writer)?;
        writer.write_segment(true)
    }

    /// Begins to decrypt what follows `start`, the bytes of `header`. `None` if no key fits.
    pub(super) fn decrypt(&self, header: &Header, start: &[u8]) -> Option<Decrypting> {
        Some(Decrypting(Segments::new(self.secret_of(header)?, start)))
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Keys(hidden)")
    }
}

fn signing_key(secret: &[u8]) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, &derive(secret, b"", "records"))
}

/// Replaces the first bits of an id, which are random, by a signature of the others.
fn signed_id(secret: &[u8], id: ClusterId) -> ClusterId {
    let others = u128::MAX >> ID_SIGNATURE_BITS;
    let signed = id.bits() & others;
    let tag = derive(secret, &signed.to_be_bytes(), "cluster id");
    let tag = u128::from_be_bytes(*tag.first_chunk().unwrap_or(&[0; 16]));
    ClusterId::new((tag & !others) | signed)
}

fn key_id(secret: &[u8]) -> String {
    let id = derive(secret, b"", "key id");
    HEXLOWER.encode(id.first_chunk::<8>().unwrap_or(&[0; 8]))
}

#[expect(clippy::expect_used, reason = "HKDF fails only for other lengths")]
fn derive(secret: &[u8], salt: &[u8], purpose: &str) -> [u8; 32] {
    let (mut key, info) = ([0; 32], [b"quorate backup ", purpose.as_bytes()]);
    let extracted = Salt::new(HKDF_SHA256, salt).extract(secret);
    let expanded = extracted.expand(&info, HKDF_SHA256);
    let filled = expanded.and_then(|expanded| expanded.fill(&mut key));
    filled.expect("the key has the length of the hash");
    key
}

fn cipher(secret: &[u8], start: &[u8]) -> Cipher {
    // The key is used once, so the nonce needs no random part.
    let nonce = Nonce::<Aes256Gcm, Cipher>::default();
    Cipher::new(&derive(secret, start, "segments").into(), &nonce)
}

/// The position in a backup, and the segment that is not complete yet.
struct Segments {
    cipher: Box<Cipher>,
    position: u32,
    buffer: Vec<u8>,
}

impl Segments {
    fn new(secret: &[u8], start: &[u8]) -> Self {
        Self {
            cipher: Box::new(cipher(secret, start)),
            position: 0,
            buffer: Vec::new(),
        }
    }

    fn advance(&mut self) -> Option<u32> {
        let next = self.position.checked_add(1)?;
        Some(std::mem::replace(&mut self.position, next))
    }

    /// Takes bytes until the buffer has `size`, and returns how many it took.
    fn fill(&mut self, bytes: &[u8], size: usize) -> usize {
        let taken = bytes.get(..size - self.buffer.len()).unwrap_or(bytes);
        self.buffer.extend_from_slice(taken);
        taken.len()
    }
}

struct Encrypting<'a> {
    segments: Segments,
    to: &'a mut dyn Write,
}

impl Encrypting<'_> {
    fn write_segment(&mut self, is_last: bool) -> io::Result<()> {
        let too_large = io::ErrorKind::FileTooLarge;
        let position = self.segments.advance().ok_or(too_large)?;
        let Segments { cipher, buffer, .. } = &mut self.segments;
        let encrypted = cipher.encrypt_in_place(position, is_last, &[], buffer);
        encrypted.map_err(|_opaque| too_large)?;
        self.to.write_all(buffer)?;
        buffer.clear();
        Ok(())
    }
}

impl Write for Encrypting<'_> {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        if self.segments.buffer.len() == SEGMENT_BYTES && !buf.is_empty() {
            self.write_segment(false)?;
        }
        Ok(self.segments.fill(buf, SEGMENT_BYTES))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Decrypts a backup as it arrives.
pub(super) struct Decrypting(Segments);

impl Decrypting {
    /// Returns the plain text of the segments that `bytes` complete; `None` if one is not genuine.
    pub(super) fn next(&mut self, mut bytes: &[u8], is_end: bool) -> Option<Vec<u8>> {
        let mut plain = Vec::with_capacity(bytes.len());
        loop {
            bytes = bytes.get(self.0.fill(bytes, SEGMENT_BYTES + TAG_BYTES)..)?;
            let is_last = bytes.is_empty();
            if is_last && !is_end {
                return Some(plain);
            }
            let position = self.0.advance()?;
            let Segments { cipher, buffer, .. } = &mut self.0;
            let opened = cipher.decrypt_in_place(position, is_last, &[], buffer);
            opened.ok()?;
            plain.append(buffer);
            if is_last {
                return Some(plain);
            }
        }
    }
}
