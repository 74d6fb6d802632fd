//! The node CAs, the records of enrolled nodes, and join tokens.
//!
//! The leader verifies a proof before it writes a command. The rules that two joiners could race
//! for are decided here: who gets a name, and who spends a token.

mod apply;
mod index;
pub(crate) mod refusal;
mod restore;
mod rights;
#[cfg(test)]
pub(super) mod tests;

use std::fmt;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::map::{changed_keys, reindex_on_load};
use crate::acl::{NodeRights, Object};
use crate::state::Version;
use crate::state::counted::CountedMap;
use crate::types::{NodeId, NodeName};
pub(crate) use index::Class;
pub(crate) use rights::Granted;

const DAY_MS: u64 = 86_400_000;
/// How long a replaced CA is still trusted: the longest life of a certificate.
const CA_OVERLAP_MS: u64 = 3 * DAY_MS;
/// How long a record outlasts its last renewal, if its node can enrol again with a new proof.
const RECORD_MS: u64 = 4 * DAY_MS;
/// The same before [`SINCE_0_7`], if the record is all that lets the node back in.
const RECORD_BY_KEY_MS: u64 = 30 * DAY_MS;
/// Maximum number of records, ten times the largest cluster that was tested.
pub(crate) const RECORDS_MAX: usize = 50_000;
/// Maximum number of join tokens that have not expired.
const TOKENS_MAX: usize = 10_000;
/// Maximum number of CAs. Each one is tried in a handshake.
const CAS_MAX: usize = 8;
/// How many proofs a record remembers. A node renews every two days, and proofs last one at most.
const PROOFS_MAX: usize = 8;

/// From this cluster version on, the record of a node that renews by its key does not expire, and a new
/// join token can change a node's grants.
pub(crate) const SINCE_0_7: Version = Version::new(0, 7);

/// The refusal of a node that has only its key, and no record.
pub(crate) const NO_RECORD: &str = "this node is not enrolled, and has no token to enrol with";

/// A SHA-256 digest.
pub(crate) type Digest = [u8; 32];

/// A CA that signs the certificates of nodes.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeCa {
    /// In DER.
    pub(crate) certificate: Vec<u8>,
    /// In PKCS 8; a secret.
    pub(crate) key: Vec<u8>,
    pub(crate) created_ms: u64,
}

impl fmt::Debug for NodeCa {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeCa").finish_non_exhaustive()
    }
}

/// How a node was admitted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Method {
    AutoEncrypt,
    JoinToken,
    AutoConfig,
    /// By the identity that a platform gave it. Holds the rule's claims as text and, except in
    /// older records, its id: see [`Method::of_rule`].
    Platform(String),
}

impl Method {
    /// Separates a rule's claims from its id. Both share one string, which every version can store.
    const RULE_ID: &str = " rule-id=";

    pub(crate) fn of_rule(claims: &str, id: &str) -> Self {
        Self::Platform(format!("{claims}{}{id}", Self::RULE_ID))
    }

    /// The claims and the id of the rule that admitted the node.
    pub(crate) fn rule(&self) -> Option<(&str, Option<&str>)> {
        let Self::Platform(text) = self else {
            return None;
        };
        let parts = text.rsplit_once(Self::RULE_ID);
        Some(parts.map_or((text.as_str(), None), |(claims, id)| (claims, Some(id))))
    }

    /// Version 0.3 lets a new key take a name over only if the methods are equal, and writes no id.
    pub(crate) fn drop_rule_id(&mut self) {
        if let Some((claims, _)) = self.rule() {
            *self = Self::Platform(claims.to_owned());
        }
    }

    /// Whether the proof works only once, so that the node renews with its key alone.
    pub(crate) const fn renews_by_key(&self) -> bool {
        matches!(self, Self::JoinToken | Self::AutoConfig)
    }
}

/// An enrolled node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) name: NodeName,
    pub(crate) public_key: Vec<u8>,
    pub(crate) method: Method,
    /// What the proof identifies, such as a VM. Empty if that is no single machine.
    pub(crate) instance: String,
    /// The digests of its latest proofs that could be replayed.
    pub(crate) proofs: Vec<Digest>,
    /// The accessor of its ACL token.
    pub(crate) accessor: Option<String>,
    pub(crate) renewed_ms: u64,
    pub(crate) is_revoked: bool,
}

/// A join token, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JoinToken {
    pub(crate) expires_ms: u64,
    pub(crate) uses: u32,
    /// The node name that it admits, or the beginning of that name. In lower case.
    pub(crate) name: String,
    pub(crate) is_prefix: bool,
}

/// What entitles a node to its record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Basis {
    /// A proof that the leader has verified.
    Verified,
    /// The join token with this digest, of which a use is spent.
    JoinToken(Digest),
    /// The record itself, which has the node's key.
    Record,
}

/// A request to write a record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Admission {
    pub(crate) record: Record,
    pub(crate) basis: Basis,
    /// The ACL token to create if the node has none.
    pub(crate) token: Option<Object>,
    /// Whether the leader saw a running agent or an external node with this name.
    pub(crate) is_name_in_use: bool,
}

/// An admission that first deletes the records in its way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Replacement {
    pub(crate) admission: Admission,
    /// As the leader saw them. If one has changed since, the admission is refused.
    pub(crate) replaced: Vec<Record>,
    /// The digests of the operator's CAs that the node is given.
    pub(crate) server_cas: Vec<Digest>,
}

/// Which of the operator's CAs each enrolled node was given, by node name in lower case.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GivenCas(#[serde(with = "super::map")] OrdMap<String, Vec<Digest>>);

/// The node id with which each node has last enrolled, by node name in lower case.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EnrolledIds(#[serde(with = "super::map")] OrdMap<String, NodeId>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "a command boxes its change")]
pub(crate) enum Change {
    /// Makes a CA the active one. With `is_first`, only if there is none.
    AddCa {
        ca: NodeCa,
        is_first: bool,
    },
    Admit(Admission),
    AddToken(Digest, JoinToken),
    DeleteToken(Digest),
    Revoke(String),
    Forget(String),
    /// Since version 0.4.
    Replace(Box<Replacement>),
    /// Like `AddToken`, with rights for the nodes that it admits. Since version 0.4.
    AddGrantingToken(Digest, JoinToken, NodeRights),
    /// Like `Replace`, with the node's id. Since version 0.5.
    ReplaceWithId(Box<Replacement>, NodeId),
    /// Like `Forget`, unless the record is revoked, or has passed to a node with another id. Since
    /// version 0.5.
    ForgetWithId(String, NodeId),
}

/// A change to the nodes that are enrolled. Only the leader creates one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnrolmentCommand {
    /// A time that has certainly passed. Whatever had expired by then is deleted.
    pub(crate) now_ms: u64,
    pub(crate) change: Box<Change>,
}

impl EnrolmentCommand {
    /// The node that this admits or renews, if it does.
    pub(crate) fn admitted(&self) -> Option<&NodeName> {
        match &*self.change {
            Change::Admit(it) => Some(&it.record.name),
            Change::Replace(it) | Change::ReplaceWithId(it, _) => Some(&it.admission.record)
                .filter(|it| !it.is_revoked)
                .map(|it| &it.name),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub(crate) struct Enrolment {
    /// The last one signs.
    cas: Vec<NodeCa>,
    /// By node name in lower case.
    records: CountedMap<String, Record>,
    /// By the digest of the secret.
    tokens: CountedMap<Digest, JoinToken>,
    #[serde(skip)]
    index: index::Index,
}

reindex_on_load!(Enrolment);

type Decision = Result<(), &'static str>;

impl Enrolment {
    pub(in crate::state) const fn bytes(&self) -> usize {
        self.records.bytes() + self.tokens.bytes()
    }

    /// The CAs that are trusted, the active one first.
    pub(crate) fn cas(&self, now_ms: u64) -> impl Iterator<Item = &NodeCa> {
        let mut replaced_ms = u64::MAX;
        self.cas.iter().rev().take_while(move |ca| {
            let replaced_ms = std::mem::replace(&mut replaced_ms, ca.created_ms);
            now_ms < replaced_ms.saturating_add(CA_OVERLAP_MS)
        })
    }

    pub(crate) fn record(&self, name: &str) -> Option<&Record> {
        self.records.get(&name.to_lowercase())
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = &Record> {
        self.records.values()
    }

    /// The number of records.
    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    /// The names in lower case whose records differ from `earlier`. What both share is skipped.
    pub(crate) fn changed_since<'a>(
        &'a self,
        earlier: &'a Self,
    ) -> impl Iterator<Item = &'a String> {
        changed_keys(&earlier.records, &self.records)
    }

    pub(crate) fn has_token(&self, digest: &Digest) -> bool {
        self.tokens.contains_key(digest)
    }

    pub(crate) fn tokens(&self, now_ms: u64) -> impl Iterator<Item = (&Digest, &JoinToken)> {
        let tokens = self.tokens.iter();
        tokens.filter(move |(_, token)| now_ms < token.expires_ms)
    }

    /// Whether the last machine that enrolled with this name is revoked, even if the name is free.
    pub(crate) fn is_revoked(&self, name: &str) -> bool {
        let freed = || {
            let prefix = freed_prefix(name);
            let (found, record) = self.records.get_next(&prefix)?;
            found.starts_with(&prefix).then_some(record)
        };
        let record = self.record(name).or_else(freed);
        record.is_some_and(|it| it.is_revoked)
    }

    /// A copy that lacks these records.
    pub(crate) fn without(&self, records: &[Record]) -> Self {
        let mut rest = self.clone();
        for record in records {
            rest.remove(record.name.as_str());
        }
        rest
    }

    /// Decides whether a record may be written. Servers of every version must agree on this.
    ///
    /// # Errors
    /// The reason, which the joiner may see.
    pub(crate) fn check(&self, admission: &Admission) -> Decision {
        let new = &admission.record;
        let old = self.record(new.name.as_str());
        let is_renewal = old.is_some_and(|old| old.is_renewed_by(new));
        // First, so that a caller without a valid token learns nothing about names.
        match admission.basis {
            Basis::JoinToken(digest) if !is_renewal => {
                self.check_token(&digest, new.name.as_str(), new.renewed_ms)?;
            }
            Basis::Record if !is_renewal => return Err(NO_RECORD),
            Basis::Verified | Basis::JoinToken(_) | Basis::Record => {}
        }
        let same = || self.of_machine(new);
        if same().chain(old).any(|it| it.is_revoked) {
            return Err(refusal::REVOKED);
        }
        if same().any(|it| !it.name.is_same(&new.name)) {
            return Err(refusal::OTHER_NAME);
        }
        let Some(old) = old else {
            if self.records.len() >= RECORDS_MAX {
                return Err(refusal::TOO_MANY);
            }
            return admission.check_name_is_free();
        };
        let has_same_key = old.public_key == new.public_key;
        let is_weaker = new.method == Method::AutoEncrypt && old.method != Method::AutoEncrypt;
        let is_foreign = old.method != new.method && old.method != Method::AutoEncrypt;
        if is_weaker || is_foreign && !has_same_key {
            return Err(refusal::OTHER_METHOD);
        }
        if has_same_key {
            return Ok(());
        }
        if new.proofs.iter().any(|proof| old.proofs.contains(proof)) {
            return Err(refusal::PROOF_USED);
        }
        admission.check_name_is_free()
    }

    /// Whether a join token admits a node of this name.
    pub(crate) fn check_token(&self, digest: &Digest, name: &str, now_ms: u64) -> Decision {
        let token = self.tokens.get(digest);
        let token = token.ok_or(refusal::TOKEN_UNKNOWN)?;
        if now_ms >= token.expires_ms {
            return Err(refusal::TOKEN_EXPIRED);
        }
        match name.to_lowercase().strip_prefix(&token.name) {
            Some(rest) if token.is_prefix || rest.is_empty() => Ok(()),
            _ => Err(refusal::TOKEN_FOR_OTHER_NAME),
        }
    }
}

/// How the name of a revoked record begins once it has given `name` up. Leaves room for a suffix.
fn freed_prefix(name: &str) -> String {
    let mut name = name.to_lowercase();
    name.truncate(name.floor_char_boundary(110));
    name + ".revoked-"
}

impl Replacement {
    /// Frees the name of a revoked record by renaming the record, which servers of version 0.4 can
    /// apply too. Returns `None` if the record is not revoked.
    pub(crate) fn freeing(old: &Record) -> Option<Self> {
        let digest = ring::digest::digest(&ring::digest::SHA256, &old.public_key);
        let suffix = data_encoding::HEXLOWER.encode(digest.as_ref().get(..4)?);
        let name = (freed_prefix(old.name.as_str()) + &suffix).parse().ok()?;
        old.is_revoked.then(|| Self {
            admission: Admission {
                record: Record {
                    name,
                    ..old.clone()
                },
                basis: Basis::Verified,
                token: None,
                is_name_in_use: false,
            },
            replaced: vec![old.clone()],
            server_cas: Vec::new(),
        })
    }
}

impl Record {
    fn is_same_machine(&self, new: &Self) -> bool {
        self.public_key == new.public_key
            || !new.instance.is_empty() && self.instance == new.instance
    }

    fn is_renewed_by(&self, new: &Self) -> bool {
        self.public_key == new.public_key && self.method == new.method
    }

    fn is_stale(&self, now_ms: u64) -> bool {
        let by_key = self.method.renews_by_key();
        let kept_ms = if by_key { RECORD_BY_KEY_MS } else { RECORD_MS };
        !self.is_revoked && now_ms.saturating_sub(self.renewed_ms) > kept_ms
    }
}

impl Admission {
    const fn check_name_is_free(&self) -> Decision {
        if self.is_name_in_use {
            return Err(refusal::NAME_IN_USE);
        }
        Ok(())
    }
}
