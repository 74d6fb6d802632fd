//! Who gets a name, and which records make way for a new one.

use quorate_directory::{RunningMachine, Verdict};
use quorate_state::enrolment::{Admission, Basis, GroupMember, Method, Record};

use super::{Admitted, Candidate, Holder, Records, Refusal, Situation, Step, check_not_revoked};

/// What is known about the machine of a node whose agent does not run.
enum Absence {
    /// The machine is terminated, or has come back with an empty disk.
    Final,
    SwitchedOff,
    /// No list says anything about it.
    Unexplained,
}

impl<R: Records> Situation<'_, R> {
    /// Finds the records that the candidate's record replaces, and refuses it if others remain.
    pub(super) fn make_way(
        &self,
        candidate: &Candidate<'_>,
        admitted: Admitted,
        basis: Basis,
    ) -> Result<Admission, Refusal> {
        let new = candidate.record(admitted);
        let named = self.records.named(&new.name);
        let mut others = self.records.of_machine(&new.public_key, &new.instance);
        others.retain(|old| Some(*old) != named);
        others.extend(named);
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
        Ok(Admission {
            replaced: replaced.into_iter().cloned().collect(),
            ..Admission::new(new, basis)
        })
    }

    /// Lets a candidate have its name, unless that belongs to another machine which may come back.
    pub(super) fn take_name(
        &self,
        candidate: &Candidate<'_>,
        admission: Admission,
    ) -> Result<Step, Refusal> {
        let owner = self.records.named(candidate.name);
        let Some(owner) = owner.filter(|old| !old.is_same_machine(&admission.record)) else {
            return Ok(Step::Admit(admission));
        };
        let free = |record| Admission::freeing(record).map(Step::FreeName);
        let is_reserved = !candidate.has_owner_left && is_other_group(owner, &admission.record);
        let absence = self
            .absence(owner, candidate)
            .and_then(|absence| match absence {
                Absence::SwitchedOff | Absence::Unexplained if is_reserved => {
                    Err(Refusal::OwnerInOtherGroup)
                }
                _ => Ok(absence),
            });
        match absence {
            // The machine keeps its record, so that it can still be revoked.
            Ok(Absence::SwitchedOff) if let Some(step) = free(owner) => Ok(step),
            Ok(_) => Ok(Step::Admit(admission)),
            // A renamed machine frees its earlier name while it waits. Otherwise two machines that swap
            // their names would wait for each other.
            Err(refusal) => {
                let mut own = admission.replaced.iter().filter(|old| *old != owner);
                let earlier = own.find(|old| !old.has_lost_name() && refusal.awaits_name());
                earlier.and_then(free).ok_or(refusal)
            }
        }
    }

    /// Why the agent of a name's owner does not run. The name does not pass on while the
    /// list shows that machine running, as during a reboot. Without a list, it does not pass to a machine
    /// that has met the owner.
    fn absence(&self, owner: &Record, candidate: &Candidate<'_>) -> Result<Absence, Refusal> {
        let is_listed = |owner: &GroupMember| {
            let rule = self.conditions(&owner.group);
            owner.machine.is_some() && rule.is_some_and(|rule| rule.machines.is_some())
        };
        let owner = match GroupMember::of(owner).filter(is_listed) {
            Some(owner) => owner,
            None if candidate.has_met_owner => return Err(Refusal::OwnerMayReturn),
            None => return Ok(Absence::Unexplained),
        };
        let group = owner.group.clone();
        let Some(list) = self.lists.get(&group) else {
            return Err(Refusal::NoList(group));
        };
        // The owner itself may call, with an empty disk and another proof.
        let is_caller = |running: &RunningMachine| list.at(candidate.address).contains(running);
        match list.verdict(&owner) {
            Verdict::Gone(_) => Ok(Absence::Final),
            Verdict::Stopped if list.is_complete => Ok(Absence::SwitchedOff),
            Verdict::Stopped | Verdict::Unknown => Err(Refusal::NoList(group)),
            _ if list.running(&owner).is_some_and(is_caller) => Ok(Absence::Final),
            Verdict::Runs | Verdict::Starts | Verdict::Exists => Err(Refusal::OwnerRuns {
                group,
                machine: owner.machine.map_or_default(|machine| machine.id),
            }),
        }
    }
}

/// Whether two records come from different groups, cloud identities or kinds of token. `auto_encrypt` issues
/// only a certificate, so its record reserves no name.
fn is_other_group(owner: &Record, new: &Record) -> bool {
    fn group(record: &Record) -> &str {
        let method = &record.method;
        method.group().unwrap_or_else(|| method.describe())
    }
    owner.method != Method::AutoEncrypt && group(owner) != group(new)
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
