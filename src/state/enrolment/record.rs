//! The record of an enrolled node, and which records can exist side by side.

use quorate_base::types::NodeName;
use serde::{Deserialize, Serialize};

use super::refusal;

/// A record holds its group, zone and serial number as text, which servers of every version can store.
const GROUP: &str = "lasting token group=";
const ZONE: &str = " zone=";
const SERIAL: &str = " serial=";

/// A SHA-256 digest.
pub type Digest = [u8; 32];

/// How a node was admitted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Method {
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

    pub fn of_rule(claims: &str, id: &str) -> Self {
        Self::Platform(format!("{claims}{}{id}", Self::RULE_ID))
    }

    /// The claims and the id of the rule that admitted the node.
    pub fn rule(&self) -> Option<(&str, Option<&str>)> {
        let Self::Platform(text) = self else {
            return None;
        };
        let parts = text.rsplit_once(Self::RULE_ID);
        Some(parts.map_or((text.as_str(), None), |(claims, id)| (claims, Some(id))))
    }

    /// The group whose lasting token admitted the node.
    pub fn group(&self) -> Option<&str> {
        self.rule()?.0.strip_prefix(GROUP)?.split(ZONE).next()
    }

    /// How `secure-join list` shows it.
    pub fn describe(&self) -> &str {
        match self {
            Self::AutoEncrypt => "auto_encrypt",
            Self::JoinToken => "join token",
            Self::AutoConfig => "auto_config",
            Self::Platform(_) => self.rule().unwrap_or_default().0,
        }
    }

    /// Whether the proof works only once, so that the node renews with its key alone.
    pub const fn renews_by_key(&self) -> bool {
        matches!(self, Self::JoinToken | Self::AutoConfig)
    }
}

/// An enrolled node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub name: NodeName,
    pub public_key: Vec<u8>,
    pub method: Method,
    /// What the proof identifies, such as a VM. Empty if that is no single machine.
    pub instance: String,
    /// The digests of its latest proofs that could be replayed.
    pub proofs: Vec<Digest>,
    /// The accessor of its ACL token.
    pub accessor: Option<String>,
    pub renewed_ms: u64,
    pub is_revoked: bool,
}

/// What entitles a node to its record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Basis {
    /// A proof that the leader has verified.
    Verified,
    /// The join token with this digest, of which a use is spent.
    JoinToken(Digest),
    /// The record itself, which has the node's key.
    Record,
}

impl Record {
    pub fn is_same_machine(&self, new: &Self) -> bool {
        self.has_key_or_instance(&new.public_key, &new.instance)
    }

    pub fn has_key_or_instance(&self, key: &[u8], instance: &str) -> bool {
        self.public_key == key || !instance.is_empty() && self.instance == instance
    }

    /// Whether this record may be written. `others` are the records with its name, key or instance.
    /// Servers of every version must agree on this.
    pub fn check_beside(&self, others: &[&Self], is_name_in_use: bool) -> Result<(), &'static str> {
        if others.iter().any(|other| other.is_revoked) {
            return Err(refusal::REVOKED);
        }
        if others.iter().any(|other| !other.name.is_same(&self.name)) {
            return Err(refusal::OTHER_NAME);
        }
        if let Some(old) = others.first() {
            let has_same_key = old.public_key == self.public_key;
            let is_foreign = old.method != self.method && old.method != Method::AutoEncrypt;
            if is_foreign && (self.method == Method::AutoEncrypt || !has_same_key) {
                return Err(refusal::OTHER_METHOD);
            }
            if has_same_key {
                return Ok(());
            }
            if self.proofs.iter().any(|proof| old.proofs.contains(proof)) {
                return Err(refusal::PROOF_USED);
            }
        }
        if is_name_in_use {
            return Err(refusal::NAME_IN_USE);
        }
        Ok(())
    }
}

/// What a provider's list says about one machine. It is sent to that machine, and stored there.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedMachine {
    pub provider: String,
    /// The provider's id, or else the first address or host name.
    pub id: String,
    /// Empty if the provider lists none.
    pub zone: String,
}

/// What the record of a node says about its admission by a lasting token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupMember {
    pub group: String,
    /// `None` if the rule had only `networks`.
    pub machine: Option<ListedMachine>,
    /// Tells machines apart where the provider gives the id of a deleted machine to a new one.
    pub serial: Option<String>,
}

impl GroupMember {
    pub fn of(record: &Record) -> Option<Self> {
        let text = record.method.rule()?.0.strip_prefix(GROUP)?;
        let (group, zone) = text.split_once(ZONE).unwrap_or((text, ""));
        let (instance, serial) = match record.instance.rsplit_once(SERIAL) {
            Some((instance, serial)) => (instance, Some(serial.to_owned())),
            None => (record.instance.as_str(), None),
        };
        let mut words = instance.splitn(3, ' ');
        let provider_and_id = words.next().zip(words.nth(1));
        let machine = provider_and_id.map(|(provider, id)| ListedMachine {
            provider: provider.to_owned(),
            id: id.to_owned(),
            zone: zone.to_owned(),
        });
        Some(Self {
            group: group.to_owned(),
            machine,
            serial,
        })
    }

    pub fn method(&self) -> Method {
        let group = &self.group;
        let claims = match &self.machine {
            Some(ListedMachine { zone, .. }) if !zone.is_empty() => {
                format!("{GROUP}{group}{ZONE}{zone}")
            }
            _ => format!("{GROUP}{group}"),
        };
        Method::of_rule(&claims, group)
    }

    /// It names the group, because two lists of one provider may use the same ids.
    pub fn instance(&self) -> String {
        let Some(ListedMachine { provider, id, .. }) = &self.machine else {
            return String::new();
        };
        let instance = format!("{provider} {} {id}", self.group);
        match &self.serial {
            Some(serial) => format!("{instance}{SERIAL}{serial}"),
            None => instance,
        }
    }
}
