//! The life of an enrolled node, as pure decisions that are the same for every proof (ADR 67).
//!
//! | rule in `secure-join.md` | here |
//! |---|---|
//! | 1. A machine enrols if it meets a rule | [`Situation::admit`], with `conditions` |
//! | 2. A record belongs to its key | [`Situation::renewable`], [`Situation::review`], [`Situation::is_excluded`] and [`Situation::expired`] |
//! | 3. A name passes on once its owner has gone | `names` |
//!
//! `tests/model` searches the histories of these decisions.

mod conditions;
mod names;
pub mod proving;
mod rule;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use quorate_base::acl::NodeRights;
use quorate_base::types::NodeName;
use quorate_directory::MachineList;
use quorate_state::enrolment::{Admission, Basis, Digest, Enrolment, GroupMember, Method, Record};
use serde::{Deserialize, Serialize};

pub use conditions::Condition;
pub use rule::{Rule, RuleSet};

/// How many records of long-absent nodes a group keeps, unless a list shows that their machines are gone.
pub const ABSENT_MAX: usize = 1_000;

/// The lists that were read for a decision, by group.
pub type Lists = BTreeMap<String, Arc<MachineList>>;

/// The table of records. The model has a smaller one, which it copies millions of times.
pub trait Records {
    fn named(&self, name: &NodeName) -> Option<&Record>;

    /// The records that have this key, or this instance unless it is empty.
    fn of_machine(&self, key: &[u8], instance: &str) -> Vec<&Record>;
}

impl Records for Enrolment {
    fn named(&self, name: &NodeName) -> Option<&Record> {
        self.record(name.as_str())
    }

    fn of_machine(&self, key: &[u8], instance: &str) -> Vec<&Record> {
        self.with_key_or_instance(key, instance).collect()
    }
}

/// What the leader knows.
pub struct Situation<'a, R = Enrolment> {
    pub records: &'a R,
    pub rules: &'a RuleSet,
    pub lists: &'a Lists,
    pub holder: &'a dyn Fn(&NodeName) -> Holder,
}

/// A machine that asks to enrol or to renew, and has proved to have its key.
pub struct Candidate<'a> {
    pub name: &'a NodeName,
    pub key: &'a [u8],
    /// The address of its connection.
    pub address: IpAddr,
    /// The key and the name with which its disk was enrolled before. It has not proved that.
    pub former_key: Option<&'a [u8]>,
    pub former_name: Option<&'a NodeName>,
    /// What a join token has granted to the node with its name.
    pub granted: &'a NodeRights,
    /// Whether the owner of its name has lately answered while it asked, so that both machines exist.
    pub has_met_owner: bool,
    /// Whether the owner of its name has left the cluster, unlike one that has only failed.
    pub has_owner_left: bool,
    pub origin: Origin,
    pub now_ms: u64,
}

impl<'a> Candidate<'a> {
    /// An enrolled node at this address, for comparing it with a rule. It asks for nothing new.
    pub fn of_record(record: &'a Record, address: IpAddr) -> Self {
        static NO_RIGHTS: NodeRights = NodeRights {
            services: Vec::new(),
            policies: Vec::new(),
            dns: false,
        };
        Self {
            name: &record.name,
            key: &record.public_key,
            address,
            former_key: None,
            former_name: None,
            granted: &NO_RIGHTS,
            has_met_owner: false,
            has_owner_left: false,
            origin: Origin::Here,
            now_ms: record.renewed_ms,
        }
    }

    fn record(&self, admitted: Admitted) -> Record {
        Record {
            name: self.name.clone(),
            public_key: self.key.to_vec(),
            method: admitted.method,
            instance: admitted.instance,
            proofs: admitted.proof.into_iter().collect(),
            accessor: None,
            renewed_ms: self.now_ms,
            is_revoked: false,
        }
    }
}

/// Where a candidate comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// This cluster, or none.
    Here,
    /// A cluster that this one replaces.
    Predecessor {
        may_follow: bool,
    },
    Elsewhere,
}

/// Who uses a node name at this moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Holder {
    Nobody,
    /// The process that asks. It has joined gossip with the keys that it had stored.
    Joiner,
    /// Another live agent, or an external node.
    Other,
}

/// The rule whose proof a candidate has shown, and what that proof tells about the machine.
pub struct Claim {
    pub rule: Rule,
    pub admitted: Admitted,
}

impl From<Rule> for Claim {
    /// For a token, which names no machine.
    fn from(rule: Rule) -> Self {
        let admitted = Admitted::new(rule.method.clone(), String::new());
        Self { rule, admitted }
    }
}

/// How a record describes an admitted machine.
#[derive(Clone, Serialize, Deserialize)]
pub struct Admitted {
    pub method: Method,
    pub instance: String,
    /// The digest of a proof that holds no challenge.
    pub proof: Option<Digest>,
}

impl Admitted {
    pub const fn new(method: Method, instance: String) -> Self {
        Self {
            method,
            instance,
            proof: None,
        }
    }
}

/// What the leader writes next for a candidate.
#[derive(Debug)]
pub enum Step {
    /// The candidate's record.
    Admit(Admission),
    /// A record that loses its name. The leader then decides again.
    FreeName(Admission),
}

/// Why a candidate stays out, or why a node does not meet a rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    NoToken,
    /// No rule has the digest of its lasting token.
    UnknownToken(Digest),
    /// The name of the record that is revoked.
    Revoked(NodeName),
    ClientsHeld,
    OtherCluster,
    /// The list of this group is needed, and is missing or incomplete.
    NoList(String),
    Unmet {
        group: String,
        condition: Condition,
    },
    /// The name under which its machine or its key is enrolled.
    EnrolledAs(NodeName),
    /// The list of `group` shows that the name's owner, with the id `machine`, runs.
    OwnerRuns {
        group: String,
        machine: String,
    },
    /// No list tells whether the name's owner is gone, and the candidate has met it running.
    OwnerMayReturn,
    /// The name's owner belongs to another group, and has not left the cluster.
    OwnerInOtherGroup,
    /// One of the reasons in [`quorate_state::enrolment::refusal`].
    Stored(&'static str),
}

impl Refusal {
    /// Whether the candidate meets its rule, and only waits for an absent node's name.
    pub const fn awaits_name(&self) -> bool {
        matches!(
            self,
            Self::OwnerRuns { .. } | Self::OwnerMayReturn | Self::OwnerInOtherGroup
        )
    }
}

impl<R: Records> Situation<'_, R> {
    /// Decides about a candidate. `claim` is an error if it has shown no proof that works.
    pub fn admit(
        &self,
        candidate: &Candidate<'_>,
        claim: Result<&Claim, &Refusal>,
    ) -> Result<Step, Refusal> {
        self.check_keys(candidate)?;
        // A wrong token, or a list that is down, must not end a running node. So a token counts for an
        // enrolled node only if it is a join token that brings other grants.
        let counts = |rule: &Rule| {
            rule.demands_proof() || rule.uses.is_some() && rule.rights != *candidate.granted
        };
        let (admitted, basis) = match self.renewable(candidate) {
            Some(own) if !claim.is_ok_and(|claim| counts(&claim.rule)) => {
                let admitted = Admitted::new(own.method.clone(), own.instance.clone());
                (admitted, Basis::Record)
            }
            _ => {
                let of_key = self.claim_of_key(candidate.key);
                let claim = claim.or_else(|refusal| of_key.as_ref().ok_or(refusal));
                let Claim { rule, admitted } = claim.map_err(Refusal::clone)?;
                let admitted = match &rule.conditions {
                    Some(conditions) => self.place(conditions, candidate)?,
                    None => admitted.clone(),
                };
                let basis = rule.uses.map_or(Basis::Verified, Basis::JoinToken);
                (admitted, basis)
            }
        };
        // A revoked name stands only for a disk that has no record of its own. This comes after the proof,
        // so that a stranger learns nothing about names.
        let has_record = |key| !self.records.of_machine(key, "").is_empty();
        let is_known = candidate.former_key.is_some_and(has_record);
        let former = candidate.former_name.filter(|_| !is_known);
        check_not_revoked(former.and_then(|name| self.records.named(name)))?;
        match candidate.origin {
            Origin::Here | Origin::Predecessor { may_follow: true } => {
                self.take_name(candidate, self.make_way(candidate, admitted, basis)?)
            }
            Origin::Predecessor { may_follow: false } => Err(Refusal::ClientsHeld),
            Origin::Elsewhere => Err(Refusal::OtherCluster),
        }
    }

    /// Refuses a revoked disk. This needs no proof, because nobody can guess a key.
    pub fn check_keys(&self, candidate: &Candidate<'_>) -> Result<(), Refusal> {
        let keys = [candidate.key].into_iter().chain(candidate.former_key);
        check_not_revoked(keys.flat_map(|key| self.records.of_machine(key, "")))
    }

    /// The candidate's record, if its key is all the proof that it needs.
    pub fn renewable(&self, candidate: &Candidate<'_>) -> Option<&Record> {
        let record = self.records.named(candidate.name)?;
        let rule = self.rules.of(&record.method)?;
        (record.public_key == candidate.key && !rule.demands_proof()).then_some(record)
    }

    /// A record that has lost its name still belongs to its key, which then counts as its group's token.
    fn claim_of_key(&self, key: &[u8]) -> Option<Claim> {
        let mut records = self.records.of_machine(key, "").into_iter();
        let record = records.find(|record| record.has_lost_name())?;
        let rule = self.rules.with_id(record.method.group()?)?;
        Some(rule.clone().into())
    }

    /// Compares a running node with the rule of its own group, or of the group whose token it has shown.
    /// Returns the record to write, which keeps the node's key and token.
    pub fn review(&self, node: &Candidate<'_>, group: &str) -> Result<Admission, Refusal> {
        let conditions = self.conditions(group).ok_or(Refusal::NoToken)?;
        let admitted = self.place(conditions, node)?;
        self.make_way(node, admitted, Basis::Verified)
            .or_else(|refusal| {
                // The node gives up the machine that it has left. Otherwise two nodes that have swapped
                // their machines would each wait for the other.
                let has_moved = |own: &&Record| {
                    matches!(refusal, Refusal::EnrolledAs(_))
                        && own.method.group() == Some(group)
                        && !own.instance.is_empty()
                };
                let own = self.renewable(node).filter(has_moved).ok_or(refusal)?;
                let admitted = Admitted::new(own.method.clone(), String::new());
                Ok(Admission::new(node.record(admitted), Basis::Record))
            })
    }

    /// The records to delete, among those of a group's long-absent nodes, oldest first.
    pub fn expired<'r>(&self, group: &str, absent: &[&'r Record]) -> Vec<&'r Record> {
        let list = self.lists.get(group);
        let is_gone = |record: &&Record| {
            let member = GroupMember::of(record).filter(|member| member.machine.is_some());
            list.zip(member)
                .is_some_and(|(list, member)| list.verdict(&member).is_gone())
        };
        let (mut gone, others): (Vec<_>, Vec<_>) = absent.iter().copied().partition(is_gone);
        gone.extend(others.iter().take(others.len().saturating_sub(ABSENT_MAX)));
        gone
    }
}

fn check_not_revoked<'r>(records: impl IntoIterator<Item = &'r Record>) -> Result<(), Refusal> {
    let revoked = records.into_iter().find(|record| record.is_revoked);
    revoked.map_or(Ok(()), |record| Err(Refusal::Revoked(record.name.clone())))
}
