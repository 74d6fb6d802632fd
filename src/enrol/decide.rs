//! The life cycle of an enrolled node, as one pure decision for all kinds of proof (ADR 67).
//!
//! The numbers in the comments are those of the rules in `secure-join.md`. `tests/model` includes this
//! file.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use quorate_base::types::NodeName;
use quorate_config::TokenRule;
use quorate_directory::{MachineList, RunningMachine, Verdict};
use quorate_state::enrolment::{Basis, Digest, Enrolment, GroupMember, Method, Record};
use serde::{Deserialize, Serialize};

/// How many records of long-absent nodes a group keeps, unless a list shows that their machines are gone.
pub(super) const ABSENT_MAX: usize = 1_000;

/// The lists that were read for a decision, by group.
pub(super) type Lists = BTreeMap<String, Arc<MachineList>>;

/// What the leader knows.
pub(super) struct Situation<'a> {
    pub(super) enrolment: &'a Enrolment,
    pub(super) rules: Vec<&'a TokenRule>,
    /// The methods that need no rule, and whose nodes the settings let renew by their key.
    pub(super) methods: Vec<Method>,
    pub(super) lists: &'a Lists,
    pub(super) holder: &'a dyn Fn(&NodeName) -> Holder,
}

/// A machine that asks to enrol or to renew.
pub(super) struct Candidate<'a> {
    pub(super) name: &'a NodeName,
    pub(super) key: &'a [u8],
    /// The address of its connection.
    pub(super) address: IpAddr,
    /// The key and the name with which its disk was enrolled before. It has not proved that.
    pub(super) former_key: Option<&'a [u8]>,
    pub(super) former_name: Option<&'a NodeName>,
    /// Whether it has the address from which that name last called, so that it was renamed and not copied.
    pub(super) is_renamed: bool,
    /// Whether the owner of its name has lately answered while it asked, so that both machines exist.
    pub(super) has_met_owner: bool,
    pub(super) origin: Origin,
    pub(super) now_ms: u64,
}

/// Where a candidate comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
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
pub(super) enum Holder {
    Nobody,
    /// The process that asks. It has joined gossip with the keys that it had stored.
    Joiner,
    /// Another live agent, or an external node.
    Other,
}

/// What a candidate has shown beside its key.
#[derive(Clone)]
pub(super) enum Evidence {
    /// A signed identity, a JWT or an ACL token, which was verified.
    Verified(Admitted),
    /// A valid join token.
    JoinToken(Digest, Grants),
    /// The lasting token of this group.
    Group(String),
    /// Nothing that works, and why.
    Nothing(Refusal),
}

/// How a join token's grants compare with those that the node has. Only other ones are worth spending it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Grants {
    Same,
    Other,
}

/// How a record describes an admitted machine.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Admitted {
    pub(super) method: Method,
    pub(super) instance: String,
    /// The digest of a proof that holds no challenge.
    pub(super) proof: Option<Digest>,
}

impl Admitted {
    pub(super) const fn new(method: Method, instance: String) -> Self {
        Self {
            method,
            instance,
            proof: None,
        }
    }
}

/// The record to write, and those that it replaces.
#[derive(Debug)]
pub(super) struct Decision {
    pub(super) record: Record,
    pub(super) basis: Basis,
    pub(super) replaced: Vec<Record>,
    /// The record of the name's earlier machine, if that is only switched off. It is kept under another
    /// name, so that the machine can still be revoked.
    pub(super) superseded: Option<Record>,
}

/// Why a candidate stays out, or why a node does not meet a rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Refusal {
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
    /// One of the reasons in [`quorate_state::enrolment::refusal`].
    Stored(&'static str),
}

/// The condition of a rule that a machine does not meet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Condition {
    Networks,
    /// The ids of some running machines for which the list has no address.
    Listed(Vec<String>),
    /// The names of two machines that have its address.
    OwnAddress(String, String),
    /// The name that the rule gives it.
    Name(String),
}

/// What follows from comparing a running node with the rule of a group.
#[derive(Debug)]
pub(super) struct Review {
    /// The record to write. The node keeps its key and its token.
    pub(super) change: Option<Decision>,
    pub(super) refusal: Option<Refusal>,
}

impl Situation<'_> {
    /// Decides about a candidate that has proved to have its key.
    pub(super) fn admit(
        &self,
        candidate: &Candidate<'_>,
        evidence: Evidence,
    ) -> Result<Decision, Refusal> {
        self.check_keys(candidate)?;
        let own = self.renewable(candidate);
        let (admitted, basis) = match (evidence, own) {
            (Evidence::Verified(admitted), _) => (admitted, Basis::Verified),
            (Evidence::JoinToken(digest, Grants::Other), _)
            | (Evidence::JoinToken(digest, Grants::Same), None) => (
                Admitted::new(Method::JoinToken, String::new()),
                Basis::JoinToken(digest),
            ),
            // Rule 3: neither the token nor the list counts for a renewal.
            (_, Some(own)) => (
                Admitted::new(own.method.clone(), own.instance.clone()),
                Basis::Record,
            ),
            (Evidence::Group(group), None) => (self.place(&group, candidate)?, Basis::Verified),
            (Evidence::Nothing(refusal), None) => return Err(refusal),
        };
        // Only after the proof, so that a stranger learns nothing about names.
        let former = candidate
            .former_name
            .and_then(|name| self.enrolment.record(name.as_str()));
        check_not_revoked(former)?;
        match candidate.origin {
            Origin::Here | Origin::Predecessor { may_follow: true } => {
                self.make_way(candidate, admitted, basis)
            }
            Origin::Predecessor { may_follow: false } => Err(Refusal::ClientsHeld),
            Origin::Elsewhere => Err(Refusal::OtherCluster),
        }
    }

    /// Rule 2: the record whose name a renamed machine gives up while it waits for its new name. Otherwise
    /// two machines that swap their names would wait for each other.
    pub(super) fn given_up(
        &self,
        candidate: &Candidate<'_>,
        evidence: &Evidence,
        refusal: &Refusal,
    ) -> Option<&Record> {
        if !matches!(refusal, Refusal::OwnerRuns { .. } | Refusal::OwnerMayReturn) {
            return None;
        }
        let instance = match evidence {
            Evidence::Verified(admitted) => admitted.instance.clone(),
            Evidence::Group(group) => self.place(group, candidate).ok()?.instance,
            // Without its record, such a machine could not go back to its old name.
            Evidence::JoinToken(..) | Evidence::Nothing(_) => return None,
        };
        let of_machine = self.enrolment.of_instance(&instance);
        let of_machine = of_machine.filter(|old| {
            !instance.is_empty()
                && !old.is_superseded()
                && (self.holder)(&old.name) != Holder::Other
        });
        let name = of_machine
            .chain(self.former(candidate))
            .next()?
            .name
            .as_str();
        self.enrolment.record(name)
    }

    /// The earlier record of a renamed node that no machine links to it, because its group has no list.
    fn former(&self, candidate: &Candidate<'_>) -> Option<&Record> {
        let name = candidate.former_name.filter(|_| candidate.is_renamed)?;
        self.enrolment.record(name.as_str()).filter(|old| {
            Some(old.public_key.as_slice()) == candidate.former_key
                && old.method.group().is_some()
                && old.instance.is_empty()
                && (self.holder)(name) != Holder::Other
        })
    }

    /// Rule 4: compares a running node with the rule of its own group, or of the group whose token it
    /// has shown.
    pub(super) fn review(&self, node: &Candidate<'_>, group: &str) -> Review {
        let placed = self.place(group, node);
        let refusal =
            match placed.and_then(|admitted| self.make_way(node, admitted, Basis::Verified)) {
                Ok(decision) => {
                    return Review {
                        change: Some(decision),
                        refusal: None,
                    };
                }
                Err(refusal) => refusal,
            };
        // The node gives up the machine that it has left. Otherwise two nodes that have swapped their
        // machines would each wait for the other.
        let has_moved = |own: &&Record| {
            matches!(refusal, Refusal::EnrolledAs(_))
                && own.method.group() == Some(group)
                && !own.instance.is_empty()
        };
        let change = self.renewable(node).filter(has_moved).map(|own| Decision {
            record: Record {
                instance: String::new(),
                ..own.clone()
            },
            basis: Basis::Record,
            replaced: Vec::new(),
            superseded: None,
        });
        let refusal = change.is_none().then_some(refusal);
        Review { change, refusal }
    }

    /// Rule 6: the records to delete, among those of a group's long-absent nodes, oldest first.
    pub(super) fn expired<'r>(&self, group: &str, absent: &[&'r Record]) -> Vec<&'r Record> {
        let list = self.lists.get(group);
        let is_gone = |record: &&Record| {
            let member = GroupMember::of(record).filter(|member| member.machine.is_some());
            self.rule(group).is_none()
                || list
                    .zip(member)
                    .is_some_and(|(list, member)| list.verdict(&member).is_gone())
        };
        let (mut gone, others): (Vec<_>, Vec<_>) = absent.iter().copied().partition(is_gone);
        gone.extend(others.iter().take(others.len().saturating_sub(ABSENT_MAX)));
        gone
    }

    /// Rule 5, for a disk. This needs no proof, because nobody can guess a key.
    pub(super) fn check_keys(&self, candidate: &Candidate<'_>) -> Result<(), Refusal> {
        let keys = [candidate.key].into_iter().chain(candidate.former_key);
        check_not_revoked(keys.flat_map(|key| self.enrolment.of_key(key)))
    }

    /// The candidate's record, if its key is all the proof that it needs.
    pub(super) fn renewable(&self, candidate: &Candidate<'_>) -> Option<&Record> {
        let record = self.enrolment.record(candidate.name.as_str())?;
        let has_rule = record
            .method
            .group()
            .is_some_and(|group| self.rule(group).is_some());
        let renews = has_rule || self.methods.contains(&record.method);
        (record.public_key == candidate.key && renews).then_some(record)
    }

    fn rule(&self, group: &str) -> Option<&TokenRule> {
        self.rules.iter().copied().find(|rule| rule.group == group)
    }

    /// Rule 1, for a lasting token: checks the conditions of a group's rule.
    fn place(&self, group: &str, candidate: &Candidate<'_>) -> Result<Admitted, Refusal> {
        let rule = self.rule(group).ok_or(Refusal::NoToken)?;
        if !rule.allows_address(candidate.address) {
            return Err(unmet(group, Condition::Networks));
        }
        let found = rule.machines.as_ref().map(|_| self.find(group, candidate));
        let found = found.transpose()?;
        let mut member = GroupMember {
            group: group.to_owned(),
            machine: found.map(|found| found.machine.clone()),
            serial: None,
        };
        if let Some(serial) = found.and_then(|found| found.serial.clone()) {
            // Rule 5: a record that was revoked without a serial number holds for any machine with its id.
            check_not_revoked(self.enrolment.of_instance(&member.instance()))?;
            member.serial = Some(serial);
        }
        let asked = candidate.name.as_str();
        match rule.other_name(asked, found.map_or(asked, |found| &found.name)) {
            Some(name) => Err(unmet(group, Condition::Name(name))),
            None => Ok(Admitted::new(member.method(), member.instance())),
        }
    }

    /// Finds the one running machine that has the candidate's address in the list of a group.
    fn find(&self, group: &str, candidate: &Candidate<'_>) -> Result<&RunningMachine, Refusal> {
        let no_list = || Refusal::NoList(group.to_owned());
        let list = self.lists.get(group).ok_or_else(no_list)?;
        // The list cannot tell where a node is while it has no address for that node's machine.
        let own = self.renewable(candidate).and_then(GroupMember::of);
        let own = own.and_then(|own| own.machine);
        let is_hidden = own.is_some_and(|own| list.without_address.contains(&own.id));
        let condition = match list.at(candidate.address) {
            [only] => return Ok(only),
            [] if !list.is_complete || is_hidden => return Err(no_list()),
            [] => Condition::Listed(list.without_address.iter().take(3).cloned().collect()),
            [one, other, ..] => Condition::OwnAddress(one.name.clone(), other.name.clone()),
        };
        Err(unmet(group, condition))
    }

    /// Rule 2: finds the records that the candidate's record replaces, and refuses it if others remain.
    fn make_way(
        &self,
        candidate: &Candidate<'_>,
        admitted: Admitted,
        basis: Basis,
    ) -> Result<Decision, Refusal> {
        let new = Record {
            name: candidate.name.clone(),
            public_key: candidate.key.to_vec(),
            method: admitted.method,
            instance: admitted.instance,
            proofs: admitted.proof.into_iter().collect(),
            accessor: None,
            renewed_ms: candidate.now_ms,
            is_revoked: false,
        };
        let named = self.enrolment.record(new.name.as_str());
        let others = self
            .enrolment
            .of_machine(&new)
            .filter(|old| Some(*old) != named);
        let others: Vec<_> = others.chain(named).collect();
        check_not_revoked(others.iter().copied())?;

        // A restore can leave two records of one machine. The one that it renews is the later one.
        let is_renewal = named
            .is_some_and(|old| old.public_key == new.public_key && old.instance == new.instance);
        let is_in_use = |name| (self.holder)(name) == Holder::Other;
        // A renewal would neither spend a new join token nor take its grants.
        let own = self
            .renewable(candidate)
            .filter(|_| matches!(basis, Basis::JoinToken(_)));
        let (replaced, staying): (Vec<_>, Vec<_>) = others.into_iter().partition(|old| {
            let is_unused = is_renewal || Some(*old) == named || !is_in_use(&old.name);
            is_unused && yields(old, &new) || Some(*old) == own
        });
        if let Some(other) = staying.iter().find(|old| Some(**old) != named) {
            return Err(Refusal::EnrolledAs(other.name.clone()));
        }
        new.check_beside(&staying, is_in_use(&new.name))
            .map_err(Refusal::Stored)?;
        let mut superseded = None;
        if let Some(owner) = named.filter(|old| !old.is_same_machine(&new))
            && self.is_switched_off(owner, candidate)?
        {
            superseded = Some(owner.clone());
        }
        let former = self.former(candidate);
        let replaced = replaced.into_iter().chain(former).cloned().collect();
        Ok(Decision {
            record: new,
            basis,
            replaced,
            superseded,
        })
    }

    /// Whether the list of a name's owner shows its machine as stopped. The name does not pass on while the
    /// list shows that machine running, as during a reboot. Without a list, it does not pass to a machine
    /// that has met the owner.
    fn is_switched_off(&self, owner: &Record, candidate: &Candidate<'_>) -> Result<bool, Refusal> {
        let is_listed = |owner: &GroupMember| {
            owner.machine.is_some()
                && self
                    .rule(&owner.group)
                    .is_some_and(|rule| rule.machines.is_some())
        };
        let owner = match GroupMember::of(owner).filter(is_listed) {
            Some(owner) => owner,
            None if candidate.has_met_owner => return Err(Refusal::OwnerMayReturn),
            None => return Ok(false),
        };
        let group = owner.group.clone();
        let Some(list) = self.lists.get(&group) else {
            return Err(Refusal::NoList(group));
        };
        match list.running(&owner) {
            // The owner itself may call, with an empty disk and another proof.
            Some(running) if list.at(candidate.address).contains(running) => Ok(false),
            Some(running) => Err(Refusal::OwnerRuns {
                group,
                machine: running.machine.id.clone(),
            }),
            None if list.is_complete => Ok(list.verdict(&owner) == Verdict::Stopped),
            None => Err(Refusal::NoList(group)),
        }
    }
}

fn unmet(group: &str, condition: Condition) -> Refusal {
    let group = group.to_owned();
    Refusal::Unmet { group, condition }
}

fn check_not_revoked<'r>(records: impl IntoIterator<Item = &'r Record>) -> Result<(), Refusal> {
    let revoked = records.into_iter().find(|record| record.is_revoked);
    revoked.map_or(Ok(()), |record| Err(Refusal::Revoked(record.name.clone())))
}

/// Whether a record that no live node uses is deleted for a new one.
fn yields(old: &Record, new: &Record) -> bool {
    let is_weaker = new.method == Method::AutoEncrypt && old.method != Method::AutoEncrypt;
    if old.public_key == new.public_key {
        // Otherwise the record is renewed, and keeps its token.
        return is_weaker || !old.name.is_same(&new.name);
    }
    // Such a record remembers which proofs are spent, and its node has no other way back in, while
    // `auto_encrypt` may admit anyone.
    !(old.method.renews_by_key() && (is_weaker || old.method == new.method))
}
