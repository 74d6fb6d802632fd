//! The node CAs, the records of enrolled nodes, and join tokens.
//!
//! The leader verifies a proof before it writes a command. The rules that two joiners could race
//! for are decided here: who gets a name, and who spends a token.

mod apply;
mod groups;
mod index;
mod node;
mod record;
pub mod refusal;
mod restore;
mod server_chain;
#[cfg(test)]
pub(super) mod tests;

use std::fmt;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::map::changed_keys;
use crate::Version;
use crate::codec::StoredChange;
use crate::counted::CountedMap;
pub use groups::{Group, Groups};
pub use index::Class;
pub use node::{Contact, ContactStatus, EnrolledNode, NameConflict};
use quorate_base::acl::{NodeRights, Object};
use quorate_base::types::{NodeId, NodeName};
pub use record::{Basis, Digest, GroupMember, ListedMachine, Method, Record};
pub(crate) use server_chain::ServerChain;
pub use server_chain::{Milestone, RotationNote};

const DAY_MS: u64 = 86_400_000;
/// How long a replaced CA is still trusted: the longest life of a certificate.
const CA_OVERLAP_MS: u64 = 3 * DAY_MS;
/// How long a record outlasts its last renewal at least, if its node can enrol again with a new proof.
const RECORD_MS: u64 = 4 * DAY_MS;
/// The same before [`SINCE_0_7`], if the record is all that lets the node back in.
const RECORD_BY_KEY_MS: u64 = 30 * DAY_MS;
/// Maximum number of records, ten times the largest cluster that was tested.
pub const RECORDS_MAX: usize = 50_000;
/// Maximum number of join tokens that have not expired.
const TOKENS_MAX: usize = 10_000;
/// Maximum number of CAs, and of links between them. Each one is tried in a handshake.
pub const CAS_MAX: usize = 8;
/// How many proofs a record remembers. A node renews every two days, and proofs last one at most.
const PROOFS_MAX: usize = 8;

/// How many bytes of a node's name leave room for a suffix.
const NAME_KEPT: usize = 110;
/// What follows the name of a record that has lost it, depending on whether the record is revoked.
const REVOKED: &str = ".revoked-";
const FORMER: &str = ".former-";

/// From this recorded version on, the record of a node that renews by its key does not expire.
const SINCE_0_7: Version = Version::new(0, 7);

/// From this recorded version on, the leader decides when the record of a lasting token expires.
const SINCE_0_8: Version = Version::new(0, 8);

/// The refusal of a node that has only its key, and no record.
pub const NO_RECORD: &str = "this node is not enrolled, and has no token to enrol with";

/// A CA that signs the certificates of nodes.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeCa {
    /// In DER.
    pub certificate: Vec<u8>,
    /// In PKCS 8; a secret.
    pub key: Vec<u8>,
    pub created_ms: u64,
}

impl fmt::Debug for NodeCa {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeCa").finish_non_exhaustive()
    }
}

/// A join token, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    pub expires_ms: u64,
    pub uses: u32,
    /// The node name that it admits, or the beginning of that name. In lower case.
    pub name: String,
    pub is_prefix: bool,
}

/// A request to write a node's record, after deleting the records in its way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admission {
    pub record: Record,
    pub basis: Basis,
    /// The ACL token to create if the node has none.
    pub token: Option<Object>,
    /// Whether the leader saw a running agent or an external node with this name.
    pub is_name_in_use: bool,
    /// The records to delete, as the leader saw them. If one has changed since, the admission is refused.
    #[serde(default)]
    pub replaced: Vec<Record>,
    /// The digests of the operator's CAs that the node is given. `None` in the oldest log entries, which
    /// change neither a node's CAs nor what it was granted.
    #[serde(default)]
    pub server_cas: Option<Vec<Digest>>,
    #[serde(default)]
    pub node_id: Option<NodeId>,
    /// What the leader has seen of the node. With `None`, the earlier contact stays.
    #[serde(default)]
    pub contact: Option<Contact>,
}

/// The certificates by which node CAs have signed their successors, by the time at which the signer was
/// created. They outlast the CAs, because programs read their trusted CAs only when they start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CaLinks(#[serde(with = "super::map")] pub(crate) OrdMap<u64, Vec<u8>>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredChange", into = "StoredChange")]
pub enum Change {
    /// Makes a CA the active one. With `is_first`, only if there is none.
    AddCa {
        ca: NodeCa,
        is_first: bool,
    },
    Admit(Box<Admission>),
    AddToken(Digest, JoinToken),
    DeleteToken(Digest),
    Revoke(String),
    Forget(String),
    /// Like `AddToken`, with rights for the nodes that it admits.
    AddGrantingToken(Digest, JoinToken, NodeRights),
    /// Like `Forget`, unless the record is revoked, or has passed to a node with another id.
    ForgetWithId(String, NodeId),
    /// Adds one of the [`CaLinks`].
    LinkCa {
        signer_created_ms: u64,
        certificate: Vec<u8>,
    },
    /// Stores the group with this name, or deletes it.
    SetGroup(String, Option<Group>),
    /// Adds these certificates to the [`ServerChain`].
    ExtendServerChain(Vec<Vec<u8>>),
    /// Records who has asked for this name while its owner was running.
    NoteNameConflict(String, NameConflict),
    NoteRotation(RotationNote),
}

/// A change to the nodes that are enrolled. Only the leader creates one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnrolmentCommand {
    /// A time that has certainly passed. Whatever had expired by then is deleted.
    pub now_ms: u64,
    pub change: Box<Change>,
}

impl EnrolmentCommand {
    /// The node that this admits or renews, if it does.
    pub fn admitted(&self) -> Option<&NodeName> {
        match &*self.change {
            Change::Admit(admission) if !admission.record.is_revoked => {
                Some(&admission.record.name)
            }
            _ => None,
        }
    }
}

impl From<Admission> for Change {
    fn from(admission: Admission) -> Self {
        Self::Admit(Box::new(admission))
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Enrolment {
    /// The last one signs.
    pub(crate) cas: Vec<NodeCa>,
    /// By node name in lower case. Only the methods in `index` may change it.
    pub(crate) nodes: CountedMap<String, EnrolledNode>,
    /// By the digest of the secret.
    pub(crate) tokens: CountedMap<Digest, JoinToken>,
    /// What those tokens grant.
    pub(crate) token_rights: CountedMap<Digest, NodeRights>,
    index: index::Index,
}

type Decision = Result<(), &'static str>;

impl Enrolment {
    pub(crate) const fn bytes(&self) -> usize {
        self.nodes.bytes() + self.tokens.bytes() + self.token_rights.bytes()
    }

    /// The CAs that are trusted, the active one first.
    pub fn cas(&self, now_ms: u64) -> impl Iterator<Item = &NodeCa> {
        let mut replaced_ms = u64::MAX;
        self.cas.iter().rev().take_while(move |ca| {
            let replaced_ms = std::mem::replace(&mut replaced_ms, ca.created_ms);
            now_ms < replaced_ms.saturating_add(CA_OVERLAP_MS)
        })
    }

    pub fn node(&self, name: &str) -> Option<&EnrolledNode> {
        self.nodes.get(&name.to_lowercase())
    }

    pub fn record(&self, name: &str) -> Option<&Record> {
        Some(&self.node(name)?.record)
    }

    pub fn records(&self) -> impl Iterator<Item = &Record> {
        self.nodes.values().map(|node| &node.record)
    }

    /// The number of records.
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// The names in lower case whose records differ from `earlier`. What both share is skipped.
    pub fn changed_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = &'a String> {
        let changed = changed_keys(&earlier.nodes, &self.nodes);
        changed.filter(|name| earlier.record(name) != self.record(name))
    }

    pub fn has_token(&self, digest: &Digest) -> bool {
        self.tokens.contains_key(digest)
    }

    pub fn tokens(&self, now_ms: u64) -> impl Iterator<Item = (&Digest, &JoinToken)> {
        let tokens = self.tokens.iter();
        tokens.filter(move |(_, token)| now_ms < token.expires_ms)
    }

    /// Whether the last machine that enrolled with this name is revoked, even if the name is free.
    pub(crate) fn is_revoked(&self, name: &str) -> bool {
        let freed = || {
            let prefix = freed_prefix(name, REVOKED);
            let (found, node) = self.nodes.get_next(&prefix)?;
            found.starts_with(&prefix).then_some(&node.record)
        };
        let record = self.record(name).or_else(freed);
        record.is_some_and(|it| it.is_revoked)
    }

    /// A copy that lacks these records.
    pub fn without(&self, records: &[Record]) -> Self {
        let mut rest = self.clone();
        for record in records {
            rest.remove(record.name.as_str());
        }
        rest
    }

    /// Decides whether a record may be written, once those that it replaces are gone. Servers of every version
    /// must agree on this.
    ///
    /// # Errors
    /// The reason, which the joiner may see.
    pub fn check(&self, admission: &Admission) -> Decision {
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
        let others: Vec<_> = self.of_machine(new).chain(old).collect();
        new.check_beside(&others, admission.is_name_in_use)?;
        if old.is_none() && self.nodes.len() >= RECORDS_MAX {
            return Err(refusal::TOO_MANY);
        }
        Ok(())
    }

    /// Whether a join token admits a node of this name.
    pub fn check_token(&self, digest: &Digest, name: &str, now_ms: u64) -> Decision {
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

/// How the name of a record begins once it has given `name` up. Leaves room for a suffix.
fn freed_prefix(name: &str, mark: &str) -> String {
    let mut name = name.to_lowercase();
    name.truncate(name.floor_char_boundary(NAME_KEPT));
    name + mark
}

impl Admission {
    /// Revokes a name that has no record. No machine has the key of that record.
    pub fn revoking(name: NodeName, now_ms: u64) -> Self {
        let record = Record {
            public_key: format!("{name} {now_ms}").into_bytes(),
            name,
            method: Method::Platform("unknown".to_owned()),
            instance: String::new(),
            proofs: Vec::new(),
            accessor: None,
            renewed_ms: now_ms,
            is_revoked: true,
        };
        Self::new(record, Basis::Verified)
    }

    /// Writes a record, and nothing else.
    pub const fn new(record: Record, basis: Basis) -> Self {
        Self {
            record,
            basis,
            token: None,
            is_name_in_use: false,
            replaced: Vec::new(),
            server_cas: Some(Vec::new()),
            node_id: None,
            contact: None,
        }
    }

    /// Frees the name of a record, which stays under a name that is made from its key. So its machine
    /// can still be revoked, or stays revoked.
    pub fn freeing(old: &Record) -> Option<Self> {
        let digest = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, &old.public_key);
        let suffix = data_encoding::HEXLOWER.encode(digest.as_ref().get(..4)?);
        let mark = if old.is_revoked { REVOKED } else { FORMER };
        let name = freed_prefix(old.name.as_str(), mark) + &suffix;
        let renamed = Record {
            name: name.parse().ok()?,
            ..old.clone()
        };
        Some(Self {
            replaced: vec![old.clone()],
            ..Self::new(renamed, Basis::Verified)
        })
    }

    /// Lets a record name no machine, so that its revocation bars only its key and its name.
    pub fn freeing_machine(old: &Record) -> Self {
        let mut freeing = Self::new(old.clone(), Basis::Verified);
        freeing.record.instance.clear();
        freeing.replaced.push(old.clone());
        freeing
    }
}

impl Record {
    /// Whether [`Admission::freeing`] has taken its name, although it is not revoked.
    pub fn has_lost_name(&self) -> bool {
        self.accessor.is_none() && self.name.as_str().contains(FORMER)
    }

    fn is_renewed_by(&self, new: &Self) -> bool {
        self.public_key == new.public_key && self.method == new.method
    }

    /// Whether so much time has passed since the last renewal that the record may expire.
    pub fn is_stale(&self, now_ms: u64) -> bool {
        let by_key = self.method.renews_by_key();
        let kept_ms = if by_key { RECORD_BY_KEY_MS } else { RECORD_MS };
        !self.is_revoked && now_ms.saturating_sub(self.renewed_ms) > kept_ms
    }
}
