//! The secret file: the one secret from which servers take all their credentials (ADR 41).
//!
//! No error and no `Debug` output shows any part of it.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::io::Read;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use data_encoding::{BASE64, HEXLOWER};
use quorate_base::acl::Secret;
use quorate_base::tls::{
    Issued, SERVER_CA_NAME, Signer, Tls, TlsError, make, new_key, sha256, verify_chain,
};
use quorate_base::types::NodeId;
use quorate_discovery::decode_text;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, UnixTime};
use serde::{Deserialize, Serialize};

use super::node::common_name;
use super::{NodeCertificate, Stage, Step};

/// Maximum size of the file, in bytes: five times what it has at most.
pub const SECRET_BYTES_MAX: u64 = 64 << 10;
/// How long a server's certificate is valid, as for a client. It is backdated by as much, so that
/// a server whose clock is hours off still takes part.
const SERVER_TTL: Duration = Duration::from_hours(72);
/// How many management tokens of earlier rotations the file remembers.
const RETIRED_MAX: usize = 16;
/// How many earlier CAs vouch for a new one in the file. An ordinary verifier follows at most six
/// certificates. The cluster keeps the earlier ones for joiners, which follow any number.
const VOUCHING_MAX: usize = 4;
/// Begins a line of [`Generation::ca`] that holds a certificate of the chain, in base64.
const CHAIN: &str = "chain: ";
/// Begins the line of [`Generation::ca`] that holds the checksum. Version 0.4 wrote none.
const CHECKSUM: &str = "checksum: ";
/// Begins the line of [`Generation::ca`] that holds the time of the rotation, in milliseconds since
/// 1970. Version 0.9 wrote none.
const ROTATED: &str = "rotated: ";
/// How many bytes of a CA's digest mark the join tokens that were created under it.
const MARK_BYTES: usize = 8;
const VERSION: u8 = 1;

/// The content of the secret file.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterSecret {
    version: u8,
    pub active: Generation,
    /// Trusted, and active after the next rotation. Only `rotate add` of version 0.8 has written it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    next: Option<Generation>,
    /// What the last rotation has replaced. A server trusts it until its own [`Step`] is `Done`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    previous: Option<Generation>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub previous_was_stolen: bool,
    /// The management tokens from before `previous`, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    retired_tokens: Vec<Secret>,
    /// How far this server has come. A file that was merely read counts as `Switched`.
    #[serde(skip)]
    reached: Option<Step>,
}

/// One set of credentials. A rotation replaces all of them.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Generation {
    /// The certificate of the CA that signs servers, in PEM. The checksum, the lines of its chain and
    /// the time of the rotation follow, where earlier versions skip them; they would refuse a further field.
    ca: String,
    ca_key: Secret,
    /// In base64.
    pub gossip_key: Secret,
    pub management_token: Secret,
    /// The token with which servers register themselves and answer DNS queries.
    pub server_token: Secret,
}

/// Both in DER.
type CertificateAndKey = (Vec<u8>, Vec<u8>);

impl Generation {
    fn new() -> Result<Self, TlsError> {
        let token = || Secret::from(NodeId::random(rand::random()).to_string().as_str());
        let ca = make::Ca {
            common_name: format!("{SERVER_CA_NAME} {:08x}", rand::random::<u32>()),
            days: 3_650,
            domains: Vec::new(),
        };
        let ca = ca.make()?;
        let mut new = Self {
            ca: ca.certificate,
            ca_key: ca.key.as_str().into(),
            gossip_key: BASE64.encode(&rand::random::<[u8; 32]>()).as_str().into(),
            management_token: token(),
            server_token: token(),
        };
        new.ca = format!("{}{CHECKSUM}{}\n", new.ca, new.checksum());
        Ok(new)
    }

    /// Covers the parts that would still look valid with a changed character.
    fn checksum(&self) -> String {
        let mut bytes = self.ca_der();
        for part in [&self.gossip_key, &self.management_token, &self.server_token] {
            bytes.extend_from_slice(part.expose().as_bytes());
        }
        HEXLOWER.encode(&sha256(&bytes))
    }

    /// Empty if the PEM is damaged, which `check` rules out.
    fn ca_der(&self) -> Vec<u8> {
        let der = CertificateDer::from_pem_slice(self.ca.as_bytes());
        der.map_or_default(|der| der.to_vec())
    }

    /// The CA's certificate alone.
    pub(crate) fn ca_pem(&self) -> &str {
        self.without_chain()
            .split(CHECKSUM)
            .next()
            .unwrap_or_default()
    }

    fn without_chain(&self) -> &str {
        self.ca.split(CHAIN).next().unwrap_or_default()
    }

    pub fn digest(&self) -> String {
        format!("sha256:{}", HEXLOWER.encode(&sha256(&self.ca_der())))
    }

    /// What leads from this CA to earlier ones, in DER: for each rotation the cross-certificate, and
    /// the CA that has signed it, which a client with only its digest needs.
    fn chain(&self) -> impl Iterator<Item = Vec<u8>> {
        let lines = self.ca.lines().filter_map(|line| line.strip_prefix(CHAIN));
        lines.filter_map(|line| BASE64.decode(line.as_bytes()).ok())
    }

    /// Cross-signs the CA of `next`. Whoever trusts this CA then accepts the servers of that one, but
    /// not the other way round.
    fn vouch_for(&self, next: &mut Self, earlier: Vec<Vec<u8>>) -> Option<()> {
        let key = |generation: &Self| KeyPair::from_pem(generation.ca_key.expose()).ok();
        let name = common_name(&next.ca_der())?;
        // By default it is valid at any time, as a trusted CA is.
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        // Strict verifiers, such as Python's, demand it.
        params.use_authority_key_identifier_extension = true;
        let issuer = Issuer::from_ca_cert_pem(self.ca_pem(), key(self)?).ok()?;
        let cross = params.signed_by(&key(next)?, &issuer).ok()?;
        let chain = [cross.der().to_vec(), self.ca_der()].into_iter();
        let chain = chain.chain(earlier).take(VOUCHING_MAX * 2);
        let lines: Vec<_> = chain
            .map(|der| [CHAIN, &BASE64.encode(&der)].concat())
            .collect();
        next.ca = format!(
            "{}\n{}\n",
            next.without_chain().trim_end(),
            lines.join("\n")
        );
        Some(())
    }

    /// Ends the digest of a join token with a part of this CA's. A CA without a chain leaves it as it
    /// is, because version 0.4 may have stored tokens under it.
    fn mark(&self, mut digest: [u8; 32]) -> [u8; 32] {
        if self.ca.contains(CHAIN) {
            let pairs = digest.iter_mut().zip(sha256(&self.ca_der()));
            for (byte, mark) in pairs.rev().take(MARK_BYTES) {
                *byte = mark;
            }
        }
        digest
    }

    pub fn gossip_key_bytes(&self) -> Vec<u8> {
        let key = BASE64.decode(self.gossip_key.expose().as_bytes());
        key.unwrap_or_default()
    }

    /// Returns a certificate for `name` and its new key. `None` if the CA or its key is damaged.
    fn sign(&self, name: &str, now_ms: u64) -> Option<CertificateAndKey> {
        let ca_key = PrivatePkcs8KeyDer::from_pem_slice(self.ca_key.expose().as_bytes()).ok()?;
        let ca = self.ca_der();
        let key = new_key().ok()?;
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
        let stated = self.ca.lines().find_map(|line| line.strip_prefix(CHECKSUM));
        if self.sign("check", 0).is_none() {
            Err("has a damaged CA, or a key that is not that of its CA")
        } else if ![16, 24, 32].contains(&self.gossip_key_bytes().len()) {
            Err("has a gossip key that is not 16, 24 or 32 bytes in base64")
        } else if !is_token(&self.management_token) || !is_token(&self.server_token) {
            Err("has a token that is no UUID")
        } else if stated.is_some_and(|stated| stated != self.checksum()) {
            Err("does not match its checksum, so it was damaged or edited; copy the file again")
        } else {
            Ok(())
        }
    }
}

impl ClusterSecret {
    pub fn new() -> Result<Self, TlsError> {
        Ok(Self {
            version: VERSION,
            active: Generation::new()?,
            next: None,
            previous: None,
            previous_was_stolen: false,
            retired_tokens: Vec::new(),
            reached: None,
        })
    }

    /// Parses the file. The error continues a sentence that names its source.
    pub fn parse(bytes: &[u8]) -> Result<Self, String> {
        if u64::try_from(bytes.len()).is_ok_and(|len| len > SECRET_BYTES_MAX) {
            return Err("is larger than 64 KiB; check that it is the right file".to_owned());
        }
        let text = decode_text(bytes).map_err(|error| error.to_string())?;
        let secret = match serde_json::from_str::<Self>(&text) {
            Ok(secret) if secret.version == VERSION => secret,
            _ => {
                return Err(format!(
                    "{}; use the cluster's file as `quorate secure-join` wrote it (`init` is only \
                     for a new cluster)",
                    why_unreadable(&text)
                ));
            }
        };
        secret.generations().try_for_each(Generation::check)?;
        Ok(secret)
    }

    /// Like [`Self::parse`], and stops reading at the size limit.
    pub fn read(from: impl Read) -> Result<Self, String> {
        let mut bytes = Vec::new();
        let read = from.take(SECRET_BYTES_MAX + 1).read_to_end(&mut bytes);
        read.map_err(|error| format!("cannot be read: {error}"))?;
        Self::parse(&bytes)
    }

    /// Whether every user of this machine may read or change the file at `path`.
    pub fn is_exposed(path: &Path) -> bool {
        let metadata = path.metadata();
        metadata.is_ok_and(|metadata| metadata.permissions().mode() & 0o006 != 0)
    }

    /// The text of the file.
    pub fn reveal(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }

    pub fn step(&self) -> Step {
        match (&self.next, &self.previous) {
            (_, Some(_)) => self.reached.unwrap_or(Step::Switched),
            (Some(_), None) => Step::Added,
            (None, None) => Step::Done,
        }
    }

    /// The same file on a server that has reached `step`.
    #[must_use]
    pub fn at(&self, step: Step) -> Self {
        Self {
            reached: self.is_rotated().then_some(step),
            ..self.clone()
        }
    }

    /// Whether the servers still have to replace the keys that are not in the file, or have done so.
    pub const fn is_rotated(&self) -> bool {
        self.previous.is_some()
    }

    /// The trusted generations, the active one first.
    fn generations(&self) -> impl Iterator<Item = &Generation> {
        let previous = if self.step() == Step::Done {
            None
        } else {
            self.previous.as_ref()
        };
        std::iter::once(&self.active)
            .chain(&self.next)
            .chain(previous)
    }

    /// The generation whose tokens this server sends.
    pub fn in_use(&self) -> &Generation {
        match &self.previous {
            Some(previous) if self.step() == Step::Received => previous,
            _ => &self.active,
        }
    }

    /// The tokens that servers accept from each other.
    pub fn server_tokens(&self) -> impl Iterator<Item = &Secret> {
        self.generations().map(|trusted| &trusted.server_token)
    }

    /// The management tokens that may be valid, the active one first.
    pub fn management_tokens(&self) -> impl Iterator<Item = &Secret> {
        self.generations().map(|trusted| &trusted.management_token)
    }

    /// Former management tokens. The leader deletes them, also after a restore has revived one.
    pub fn retired_tokens(&self) -> impl Iterator<Item = &Secret> {
        let latest = match &self.previous {
            Some(previous) if self.step() == Step::Done => Some(&previous.management_token),
            _ => None,
        };
        latest.into_iter().chain(&self.retired_tokens)
    }

    /// What the keys of backups are derived from; the first one encrypts. The file remembers former
    /// management tokens anyway, and whoever has one could have taken a snapshot.
    ///
    /// Until all servers have the new file, the old one has to open the backups too.
    pub fn backup_secrets(&self) -> impl Iterator<Item = &Secret> {
        let first = self.next.as_ref().unwrap_or_else(|| self.in_use());
        let first = &first.management_token;
        let others = self.management_tokens().chain(self.retired_tokens());
        std::iter::once(first).chain(others.filter(move |other| *other != first))
    }

    /// The value of `secure_join.ca_digest` for new clients. It is public.
    pub fn ca_digest(&self) -> String {
        let trusted = std::iter::once(&self.active).chain(&self.next);
        let digests: Vec<_> = trusted.map(Generation::digest).collect();
        digests.join(",")
    }

    /// The certificates of the CAs that servers may use, apart from a stolen one.
    pub fn cas_pem(&self) -> String {
        if self.previous_was_stolen {
            return self.active.ca_pem().to_owned();
        }
        self.generations().map(Generation::ca_pem).collect()
    }

    /// The checksum of each set of credentials, by the digest of its CA.
    pub fn checksums(&self) -> BTreeMap<String, String> {
        self.generations()
            .map(|trusted| (trusted.digest(), trusted.checksum()))
            .collect()
    }

    pub fn stage(&self) -> Stage {
        Stage {
            step: self.step(),
            checksum: HEXLOWER.encode(&sha256(self.active.checksum().as_bytes())),
            cas: self.generations().map(Generation::digest).collect(),
        }
    }

    /// What a server shows after its own certificate, so that those who know only an earlier CA
    /// accept it.
    pub fn chain(&self) -> impl Iterator<Item = Vec<u8>> {
        self.active.chain()
    }

    /// The keys under which a join token with this digest counts, starting with that for a new token.
    /// So a token ends with the CA under which it was created.
    pub fn token_keys(&self, digest: [u8; 32]) -> Vec<[u8; 32]> {
        self.generations()
            .map(|trusted| trusted.mark(digest))
            .collect()
    }

    /// Signs a certificate for `name`, with a key that is never stored.
    pub fn sign_server(&self, name: &str, now_ms: u64) -> Result<Issued, TlsError> {
        let signed = self.active.sign(name, now_ms);
        let (certificate, key) =
            signed.ok_or_else(|| TlsError::Make(format!("{name:?} is not a valid DNS name")))?;
        Ok(Issued {
            certificate,
            key,
            server_cas: self.generations().map(Generation::ca_der).collect(),
        })
    }

    /// Replaces the credentials. The file keeps the present ones as `previous`, because the servers
    /// need them until all have the new ones.
    pub fn rotate(&mut self, is_stolen: bool) -> Result<(), String> {
        let mut next = match &self.next {
            // A thief has the added credentials too.
            Some(added) if !is_stolen => added.clone(),
            _ => Generation::new().map_err(|error| error.to_string())?,
        };
        let earlier = if is_stolen || self.previous_was_stolen {
            Vec::new()
        } else {
            self.chain().collect()
        };
        let vouched = self.active.vouch_for(&mut next, earlier);
        vouched.ok_or("the CA cannot sign the new one")?;
        let added = self.next.take();
        let unused = if is_stolen { added } else { None };
        let replaced = std::mem::replace(&mut self.active, next);
        for retired in self.previous.replace(replaced).into_iter().chain(unused) {
            self.retired_tokens.insert(0, retired.management_token);
        }
        self.retired_tokens.truncate(RETIRED_MAX);
        self.previous_was_stolen = is_stolen;
        self.reached = None;
        Ok(())
    }

    /// Like [`Self::rotate`], and records the time for [`Self::rotated_ms`].
    pub fn rotate_at(&mut self, is_stolen: bool, now_ms: u64) -> Result<(), String> {
        self.rotate(is_stolen)?;
        self.active.ca = format!("{}{ROTATED}{now_ms}\n", self.active.ca);
        Ok(())
    }

    /// When the file was last rotated, by the clock of the machine that did it.
    pub fn rotated_ms(&self) -> Option<u64> {
        let mut lines = self.active.ca.lines();
        lines.find_map(|line| line.strip_prefix(ROTATED)?.parse().ok())
    }
}

impl Signer for ClusterSecret {
    fn theft_ended_by(&self) -> Option<[u8; 32]> {
        if self.previous_was_stolen && self.step() == Step::Done {
            Some(sha256(self.active.digest().as_bytes()))
        } else {
            None
        }
    }
}

/// Access to the secret file that a server's [`Tls`] holds.
pub trait HasSecret {
    /// The secret file that this server uses.
    fn secret(&self) -> Option<Arc<ClusterSecret>>;

    /// Uses a secret file, and a certificate that was signed with it.
    fn set_secret(
        &self,
        secret: ClusterSecret,
        signed: Issued,
        now_ms: u64,
    ) -> Result<(), TlsError>;
}

impl HasSecret for Tls {
    fn secret(&self) -> Option<Arc<ClusterSecret>> {
        let signer: Arc<dyn Any + Send + Sync> = self.signer()?;
        signer.downcast().ok()
    }

    fn set_secret(
        &self,
        secret: ClusterSecret,
        signed: Issued,
        now_ms: u64,
    ) -> Result<(), TlsError> {
        self.set_signer(Arc::new(secret), signed, now_ms)
    }
}

/// Says what was found in place of a secret file. The parser's own error could quote the secret.
fn why_unreadable(text: &str) -> &'static str {
    let packed: String = text.split_whitespace().collect();
    let decoded = BASE64.decode(packed.as_bytes());
    match serde_json::from_str::<serde_json::Value>(text) {
        _ if packed.is_empty() => "is empty",
        _ if decoded.is_ok_and(|bytes| bytes.starts_with(b"{")) => "is in base64",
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
        let issue = |file: &ClusterSecret| file.sign_server("server.dc1.consul", NOW_MS).unwrap();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(issue(verifier).server_cas.into_iter().map(Into::into));
        let at = UnixTime::since_unix_epoch(Duration::from_millis(at_ms));
        let chain: Vec<_> = signer.chain().map(Into::into).collect();
        verify_chain(&issue(signer).certificate.into(), &chain, &roots, at).is_ok()
            && verifier
                .server_tokens()
                .any(|token| *token == signer.in_use().server_token)
    }

    /// The next file, as a server reads it.
    fn rotated(file: &ClusterSecret, is_stolen: bool) -> ClusterSecret {
        let mut file = file.clone();
        file.rotate_at(is_stolen, NOW_MS).unwrap();
        let read = ClusterSecret::parse(file.reveal().as_bytes()).unwrap();
        assert_eq!(read.rotated_ms(), Some(NOW_MS));
        read
    }

    /// `tests/model/rotation.rs` relies on this.
    #[test]
    fn servers_accept_each_other_exactly_if_they_are_at_most_one_step_apart() {
        let old = ClusterSecret::new().unwrap();
        let new = rotated(&old, false);
        let steps = [Step::Received, Step::Switched, Step::Done].map(|step| new.at(step));
        let servers: Vec<_> = [&old].into_iter().chain(&steps).enumerate().collect();
        for (one, other) in servers
            .iter()
            .flat_map(|a| servers.iter().map(move |b| (a, b)))
        {
            let work_together = accepts(one.1, other.1, NOW_MS) && accepts(other.1, one.1, NOW_MS);
            assert_eq!(work_together, one.0.abs_diff(other.0) <= 1);
        }
        let retired = steps.each_ref().map(|file| file.retired_tokens().count());
        assert_eq!(retired, [0, 0, 1]);
    }

    #[test]
    fn file_that_version_0_8_has_left_after_its_first_step_is_continued() {
        let mut added = ClusterSecret::new().unwrap();
        added.next = Some(Generation::new().unwrap());
        let added = ClusterSecret::parse(added.reveal().as_bytes()).unwrap();
        let token = &added.next.as_ref().unwrap().management_token;
        assert_eq!(
            (added.step(), added.backup_secrets().next()),
            (Step::Added, Some(token))
        );
        let next = rotated(&added, false);
        assert_eq!(next.active.management_token, *token);
        assert!(accepts(&added, &next, NOW_MS) && accepts(&next, &added, NOW_MS));
        assert!(rotated(&added, true).retired_tokens().eq([token]));
    }

    #[test]
    fn tls_returns_its_secret_file_and_sees_the_end_of_a_theft() {
        let tls = Tls::default();
        assert!(tls.secret().is_none());
        let after_theft = rotated(&ClusterSecret::new().unwrap(), true);
        for (step, has_ended) in [(Step::Switched, false), (Step::Done, true)] {
            let file = after_theft.at(step);
            let signed = file.sign_server("server.dc1.consul", NOW_MS).unwrap();
            tls.set_secret(file.clone(), signed, NOW_MS).unwrap();
            assert_eq!(tls.secret().as_deref(), Some(&file));
            assert_eq!(tls.theft_ended_by().is_some(), has_ended);
        }
    }

    #[test]
    fn chain_leads_back_to_no_ca_before_a_theft() {
        let second = rotated(&ClusterSecret::new().unwrap(), false);
        let after_theft = rotated(&second, true);
        assert_eq!(after_theft.cas_pem(), after_theft.active.ca_pem());
        let files = [
            &rotated(&second, false),
            &after_theft,
            &rotated(&after_theft, false),
        ];
        assert_eq!(files.map(|file| file.chain().count()), [4, 2, 2]);
    }

    #[test]
    fn ca_vouches_for_the_next_four_and_for_no_earlier_one() {
        let first = ClusterSecret::new().unwrap();
        let files = std::iter::successors(Some(first), |secret| {
            Some(rotated(secret, false).at(Step::Done))
        });
        let files: Vec<_> = files.take(7).collect();
        for (signer, file) in files.iter().enumerate() {
            let signed = file.sign_server("server.dc1.consul", NOW_MS).unwrap();
            let chain: Vec<_> = file.chain().map(Into::into).collect();
            for (trusted, other) in files.iter().enumerate() {
                let mut roots = RootCertStore::empty();
                roots.add(other.active.ca_der().into()).unwrap();
                let at = UnixTime::since_unix_epoch(Duration::from_millis(NOW_MS));
                let verdict = verify_chain(&signed.certificate[..].into(), &chain, &roots, at);
                let wanted = (trusted..=trusted + 4).contains(&signer);
                assert_eq!(verdict.is_ok(), wanted, "{trusted} and {signer}");
            }
            assert!(file.active.ca_pem().ends_with("END CERTIFICATE-----\n"));
        }
        let largest = files[6].reveal().len();
        assert!(largest < 16 << 10, "{largest}");
    }

    #[test]
    fn keys_of_join_tokens_are_pinned_and_end_with_their_ca() {
        let first = ClusterSecret::new().unwrap();
        let digest = [7; 32];
        assert_eq!(first.token_keys(digest), [digest]);
        let switched = rotated(&first, false);
        let key = switched.token_keys(digest)[0];
        let ca = sha256(&switched.active.ca_der());
        assert_eq!(key.as_slice(), [&digest[..24], &ca[24..]].concat());
        assert_eq!(switched.token_keys(digest), [key, digest]);
        let finished = switched.at(Step::Done);
        assert_eq!(finished.token_keys(digest), [key]);
        assert!(
            !rotated(&finished, false)
                .at(Step::Done)
                .token_keys(digest)
                .contains(&key)
        );
    }

    #[test]
    fn server_certificate_allows_for_clocks_that_are_72_hours_off() {
        let secret = ClusterSecret::new().unwrap();
        for (hours, is_accepted) in [(71, true), (73, false)] {
            assert_eq!(
                accepts(&secret, &secret, NOW_MS + hours * HOUR_MS),
                is_accepted
            );
            assert_eq!(
                accepts(&secret, &secret, NOW_MS - hours * HOUR_MS),
                is_accepted
            );
        }
    }

    #[test]
    fn damaged_secret_file_is_refused() {
        let secret = ClusterSecret::new().unwrap();
        let other = ClusterSecret::new().unwrap();
        let file = serde_json::to_value(&secret).unwrap();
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
    fn changed_part_is_refused_also_after_a_rotation_unless_the_file_has_no_checksum() {
        let first = ClusterSecret::new().unwrap();
        let other = ClusterSecret::new().unwrap();
        let other = serde_json::to_value(other.active).unwrap();
        let parse = |file: &serde_json::Value| ClusterSecret::parse(file.to_string().as_bytes());
        for secret in [rotated(&first, false), first] {
            for field in ["gossip_key", "management_token", "server_token"] {
                let mut file = serde_json::to_value(&secret).unwrap();
                file["active"][field] = other[field].clone();
                assert!(parse(&file).unwrap_err().contains("checksum"), "{field}");
                file["active"]["ca"] = secret.active.ca_pem().into();
                parse(&file).unwrap();
            }
        }
    }

    #[test]
    fn unreadable_secret_file_is_described_and_not_quoted() {
        let secret = ClusterSecret::new().unwrap();
        let file = secret.reveal();
        let marked = format!("\u{feff}{file}");
        assert_eq!(ClusterSecret::parse(marked.as_bytes()).unwrap(), secret);
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(ClusterSecret::parse(&utf16).unwrap(), secret);
        for (bytes, wanted) in [
            (b" \n".to_vec(), "is empty"),
            (b"\xe9".to_vec(), "is not UTF-8"),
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
