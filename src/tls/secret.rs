//! The secret file: the one secret from which servers take all their credentials (ADR 41).
//!
//! No error and no `Debug` output shows any part of it.

use std::fmt;
use std::io::Read;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use data_encoding::{BASE64, HEXLOWER};
use rcgen::KeyPair;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, UnixTime};
use serde::{Deserialize, Serialize};

use super::verify::verify_chain;
use super::{Issued, NodeCertificate, TlsError, make, sha256};
use crate::acl::Secret;
use crate::types::NodeId;

/// Maximum size of the file, in bytes: twenty times what it has during a rotation.
pub(crate) const SECRET_BYTES_MAX: u64 = 64 << 10;
/// How long a server's certificate is valid, as for a client. It is backdated by as much, so that
/// a server whose clock is hours off still takes part.
const SERVER_TTL: Duration = Duration::from_hours(72);
/// How many management tokens of earlier rotations the file remembers.
const RETIRED_MAX: usize = 16;
const VERSION: u8 = 1;

/// The content of the secret file.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ClusterSecret {
    version: u8,
    pub(crate) active: Generation,
    /// Trusted, and about to become active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    next: Option<Generation>,
    /// Still trusted, and about to be dropped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    previous: Option<Generation>,
    /// Former management tokens. The leader deletes them, also after a restore has revived one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) retired_tokens: Vec<Secret>,
}

/// One set of credentials. A rotation replaces all of them.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Generation {
    /// The certificate of the CA that signs servers, in PEM.
    pub(crate) ca: String,
    ca_key: Secret,
    /// In base64.
    pub(crate) gossip_key: Secret,
    pub(crate) management_token: Secret,
    /// The token with which servers register themselves and answer DNS queries.
    server_token: Secret,
}

/// Both in DER.
type CertificateAndKey = (Vec<u8>, Vec<u8>);

/// A step of a rotation. All servers must have one step before any gets the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rotation {
    Add,
    Switch,
    Finish,
}

impl Generation {
    fn new() -> Result<Self, TlsError> {
        let token = || Secret::from(NodeId::random(rand::random()).to_string().as_str());
        let ca = make::Ca {
            common_name: format!("Quorate server CA {:08x}", rand::random::<u32>()),
            days: 3_650,
            domains: Vec::new(),
        };
        let ca = ca.make()?;
        Ok(Self {
            ca: ca.certificate,
            ca_key: ca.key.as_str().into(),
            gossip_key: BASE64.encode(&rand::random::<[u8; 32]>()).as_str().into(),
            management_token: token(),
            server_token: token(),
        })
    }

    /// Empty if the PEM is damaged, which `check` rules out.
    fn ca_der(&self) -> Vec<u8> {
        let der = CertificateDer::from_pem_slice(self.ca.as_bytes());
        der.map(|it| it.to_vec()).unwrap_or_default()
    }

    pub(crate) fn gossip_key_bytes(&self) -> Vec<u8> {
        let key = BASE64.decode(self.gossip_key.expose().as_bytes());
        key.unwrap_or_default()
    }

    /// Returns a certificate for `name` and its new key. `None` if the CA or its key is damaged.
    fn sign(&self, name: &str, now_ms: u64) -> Option<CertificateAndKey> {
        let ca_key = PrivatePkcs8KeyDer::from_pem_slice(self.ca_key.expose().as_bytes()).ok()?;
        let (ca, key) = (self.ca_der(), KeyPair::generate().ok()?);
        let certificate = NodeCertificate {
            name,
            public_key: key.public_key_raw(),
            dns_names: &[name.to_owned()],
            addresses: &[],
            now_ms: now_ms.saturating_sub(SERVER_TTL.as_secs() * 1_000),
            lifetime: SERVER_TTL * 2,
        };
        let certificate = certificate.sign(&ca, ca_key.secret_pkcs8_der()).ok()?;
        let mut roots = RootCertStore::empty();
        roots.add(ca.into()).ok()?;
        let now = UnixTime::since_unix_epoch(Duration::from_millis(now_ms));
        verify_chain(&certificate.as_slice().into(), &[], &roots, now).ok()?;
        Some((certificate, key.serialize_der()))
    }

    fn check(&self) -> Result<(), &'static str> {
        let is_token = |token: &Secret| token.expose().parse::<NodeId>().is_ok();
        if self.sign("check", 0).is_none() {
            Err("has a damaged CA, or a key that is not that of its CA")
        } else if ![16, 24, 32].contains(&self.gossip_key_bytes().len()) {
            Err("has a gossip key that is not 16, 24 or 32 bytes in base64")
        } else if !is_token(&self.management_token) || !is_token(&self.server_token) {
            Err("has a token that is no UUID")
        } else {
            Ok(())
        }
    }
}

impl ClusterSecret {
    pub(crate) fn new() -> Result<Self, TlsError> {
        Ok(Self {
            version: VERSION,
            active: Generation::new()?,
            next: None,
            previous: None,
            retired_tokens: Vec::new(),
        })
    }

    /// Parses the file. The error continues a sentence that names its source.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, String> {
        if u64::try_from(bytes.len()).is_ok_and(|len| len > SECRET_BYTES_MAX) {
            return Err("is larger than 64 KiB; check that it is the right file".to_owned());
        }
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        let parsed = serde_json::from_slice::<Self>(bytes).ok();
        let secret = parsed.filter(|it| it.version == VERSION).ok_or_else(|| {
            format!(
                "{}; use the cluster's file as `quorate secure-join` wrote it (`init` is only for \
                 a new cluster)",
                why_unreadable(bytes)
            )
        })?;
        secret.generations().try_for_each(Generation::check)?;
        Ok(secret)
    }

    /// Like [`Self::parse`], and stops reading at the size limit.
    pub(crate) fn read(from: impl Read) -> Result<Self, String> {
        let mut bytes = Vec::new();
        let read = from.take(SECRET_BYTES_MAX + 1).read_to_end(&mut bytes);
        read.map_err(|error| format!("cannot be read: {error}"))?;
        Self::parse(&bytes)
    }

    /// Whether every user of this machine may read or change the file at `path`.
    pub(crate) fn is_exposed(path: &Path) -> bool {
        let metadata = path.metadata();
        metadata.is_ok_and(|it| it.permissions().mode() & 0o006 != 0)
    }

    /// The text of the file.
    pub(crate) fn reveal(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }

    /// The trusted generations, the active one first.
    fn generations(&self) -> impl Iterator<Item = &Generation> {
        let others = self.next.iter().chain(&self.previous);
        std::iter::once(&self.active).chain(others)
    }

    /// The tokens that servers accept from each other, their own first.
    pub(crate) fn server_tokens(&self) -> Vec<Secret> {
        let tokens = self.generations().map(|it| it.server_token.clone());
        tokens.collect()
    }

    /// The value of `secure_join.ca_digest` for new clients. It is public.
    pub(crate) fn ca_digest(&self) -> String {
        let digest = |it: &Generation| format!("sha256:{}", HEXLOWER.encode(&sha256(&it.ca_der())));
        let digests = std::iter::once(&self.active).chain(&self.next).map(digest);
        digests.collect::<Vec<_>>().join(",")
    }

    /// Signs a certificate for `name`, with a key that is never stored.
    pub(crate) fn sign_server(&self, name: &str, now_ms: u64) -> Result<Issued, TlsError> {
        let signed = self.active.sign(name, now_ms);
        let (certificate, key) =
            signed.ok_or_else(|| TlsError::Make(format!("{name:?} is not a valid DNS name")))?;
        Ok(Issued {
            certificate,
            key,
            server_cas: self.generations().map(Generation::ca_der).collect(),
        })
    }

    /// Takes a step of a rotation, if it is the one that is due.
    pub(crate) fn rotate(&mut self, step: Rotation) -> Result<(), String> {
        let (due, word) = match (&self.next, &self.previous) {
            (_, Some(_)) => (Rotation::Finish, "finish"),
            (Some(_), None) => (Rotation::Switch, "switch"),
            (None, None) => (Rotation::Add, "add"),
        };
        if step != due {
            return Err(format!("the next step for this file is `rotate {word}`"));
        }
        if let Some(previous) = self.previous.take() {
            self.retired_tokens.insert(0, previous.management_token);
            self.retired_tokens.truncate(RETIRED_MAX);
        } else if let Some(next) = self.next.take() {
            self.previous = Some(std::mem::replace(&mut self.active, next));
        } else {
            self.next = Some(Generation::new().map_err(|error| error.to_string())?);
        }
        Ok(())
    }
}

/// Says what was found in place of a secret file. The parser's own error could quote the secret.
fn why_unreadable(bytes: &[u8]) -> &'static str {
    let text = String::from_utf8_lossy(bytes);
    let packed: String = text.split_whitespace().collect();
    let decoded = BASE64.decode(packed.as_bytes());
    match serde_json::from_slice::<serde_json::Value>(bytes) {
        _ if packed.is_empty() => "is empty",
        _ if bytes.contains(&0) => "is in UTF-16 or binary, not in UTF-8",
        _ if decoded.is_ok_and(|it| it.starts_with(b"{")) => "is in base64",
        Err(error) if error.is_eof() => "is cut short",
        Err(_) if text.contains("\"ca_key\"") => "has other text before, in or after the secret",
        _ => "is not a secret file that this version can read",
    }
}

impl fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterSecret(hidden)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;
    const NOW_MS: u64 = 500_000 * HOUR_MS;

    /// Whether a server with the file `verifier` accepts one with the file `signer`.
    fn accepts(verifier: &ClusterSecret, signer: &ClusterSecret, at_ms: u64) -> bool {
        let issue = |it: &ClusterSecret| it.sign_server("server.dc1.consul", NOW_MS).unwrap();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(issue(verifier).server_cas.into_iter().map(Into::into));
        let at = UnixTime::since_unix_epoch(Duration::from_millis(at_ms));
        verify_chain(&issue(signer).certificate.into(), &[], &roots, at).is_ok()
            && verifier
                .server_tokens()
                .contains(&signer.server_tokens()[0])
    }

    #[test]
    fn servers_one_step_of_a_rotation_apart_accept_each_other() {
        let mut files = vec![ClusterSecret::new().unwrap()];
        let steps = [Rotation::Add, Rotation::Switch, Rotation::Finish];
        for step in steps {
            let (before, mut after) = (files.last().unwrap(), files.last().unwrap().clone());
            for other in steps.into_iter().filter(|it| *it != step) {
                after.rotate(other).unwrap_err();
            }
            after.rotate(step).unwrap();
            assert!(accepts(before, &after, NOW_MS) && accepts(&after, before, NOW_MS));
            files.push(ClusterSecret::parse(after.reveal().as_bytes()).unwrap());
        }
        assert!(!accepts(&files[3], &files[0], NOW_MS));
        assert_eq!(files[3].retired_tokens[0], files[0].active.management_token);
        let both = format!("{},{}", files[0].ca_digest(), files[3].ca_digest());
        assert_eq!(files[1].ca_digest(), both);
    }

    #[test]
    fn server_certificate_allows_for_clocks_that_are_72_hours_off() {
        let it = ClusterSecret::new().unwrap();
        for (hours, is_accepted) in [(71, true), (73, false)] {
            assert_eq!(accepts(&it, &it, NOW_MS + hours * HOUR_MS), is_accepted);
            assert_eq!(accepts(&it, &it, NOW_MS - hours * HOUR_MS), is_accepted);
        }
    }

    #[test]
    fn damaged_secret_file_is_refused() {
        let [it, other] = [(); 2].map(|()| ClusterSecret::new().unwrap());
        let file = serde_json::to_value(&it).unwrap();
        for (field, value, wanted) in [
            ("ca", other.active.ca.as_str(), "damaged CA"),
            ("ca_key", "hunter2", "damaged CA"),
            ("gossip_key", "AAAA", "gossip key"),
            ("management_token", "", "UUID"),
            ("server_token", "anonymous", "UUID"),
            ("hunter2", "", "not a secret file"),
        ] {
            let mut file = file.clone();
            file["active"][field] = value.into();
            let error = ClusterSecret::parse(file.to_string().as_bytes()).unwrap_err();
            assert!(error.contains(wanted), "{field}: {error}");
        }
        let endless = ClusterSecret::read(std::io::repeat(b' ')).unwrap_err();
        assert!(endless.contains("64 KiB"), "{endless}");
    }

    #[test]
    fn unreadable_secret_file_is_described_and_not_quoted() {
        let secret = ClusterSecret::new().unwrap();
        let file = secret.reveal();
        let marked = format!("\u{feff}{file}");
        assert_eq!(ClusterSecret::parse(marked.as_bytes()).unwrap(), secret);
        let utf16 = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (bytes, wanted) in [
            (b" \n".to_vec(), "is empty"),
            (utf16, "UTF-16"),
            (BASE64.encode(file.as_bytes()).into(), "is in base64"),
            (file.as_bytes()[..file.len() / 2].into(), "is cut short"),
            (format!("{file}done\n").into(), "has other text"),
            (format!("logged in\n{file}").into(), "has other text"),
        ] {
            let error = ClusterSecret::parse(&bytes).unwrap_err();
            assert!(error.contains(wanted) && error.len() < 160, "{error}");
        }
    }
}
