//! Checks the conditions of a rule: the networks, the list of machines, and the name.

use std::net::IpAddr;

use quorate_config::TokenRule;
use quorate_directory::RunningMachine;
use quorate_state::enrolment::{GroupMember, Record};

use super::{Admitted, Candidate, Records, Refusal, Situation, check_not_revoked};

/// The condition of a rule that a machine does not meet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Condition {
    Networks,
    /// The ids of some running machines for which the list has no address.
    Listed(Vec<String>),
    /// The names of two machines that have its address.
    OwnAddress(String, String),
    /// The name that the rule gives it.
    Name(String),
}

impl<R: Records> Situation<'_, R> {
    pub(super) fn conditions(&self, group: &str) -> Option<&TokenRule> {
        self.rules.with_id(group)?.conditions.as_ref()
    }

    /// Whether a node is outside its group, after an operator has deleted that or replaced its conditions.
    /// `address` is where the node has last called from. A list that is incomplete excludes nobody.
    pub fn is_excluded(&self, record: &Record, address: Option<IpAddr>) -> bool {
        let Some(rule) = record
            .method
            .group()
            .and_then(|group| self.conditions(group))
        else {
            return self.rules.lacks_rule(record);
        };
        // Nothing shows that such a node meets the conditions. If it does, its token lets it in again.
        let Some(address) = address else {
            return true;
        };
        let node = Candidate::of_record(record, address);
        // A machine that is switched off has no address in the list.
        let is_listed = || {
            let member = GroupMember::of(record).filter(|member| member.machine.is_some());
            let both = self.lists.get(&rule.group).zip(member);
            both.is_some_and(|(list, member)| !list.verdict(&member).is_gone())
        };
        match self.place(rule, &node) {
            Err(Refusal::Unmet { condition, .. }) => match condition {
                Condition::Networks | Condition::Name(_) => true,
                Condition::Listed(_) | Condition::OwnAddress(..) => !is_listed(),
            },
            _ => false,
        }
    }

    /// Returns the group and the machine of a candidate that meets the conditions.
    pub(super) fn place(
        &self,
        rule: &TokenRule,
        candidate: &Candidate<'_>,
    ) -> Result<Admitted, Refusal> {
        let group = &rule.group;
        if !rule.allows_address(candidate.address) {
            return Err(unmet(group, Condition::Networks));
        }
        let found = rule.machines.as_ref().map(|_| self.find(group, candidate));
        let found = found.transpose()?;
        let mut member = GroupMember {
            group: group.clone(),
            machine: found.map(|found| found.machine.clone()),
            serial: None,
        };
        if let Some(serial) = found.and_then(|found| found.serial.clone()) {
            // A record that was revoked without a serial number holds for any machine with its id.
            check_not_revoked(self.records.of_machine(candidate.key, &member.instance()))?;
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
}

fn unmet(group: &str, condition: Condition) -> Refusal {
    let group = group.to_owned();
    Refusal::Unmet { group, condition }
}
