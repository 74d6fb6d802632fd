//! Admits a machine that has a group's lasting token and calls from one of its addresses (ADR 64).

use std::net::IpAddr;

use quorate_providers::Io;

use super::Issuer;
use super::inventory::{Inventory, Listing, Reader, trouble};
use super::machine_list::{ListedMachine, RunningMachine};
use super::message::Request;
use super::remedy;
use super::rules::{Admitted, Denial, refused};
use crate::config::TokenRule;
use crate::login::Failure;
use crate::state::enrolment::{Method, Record};
use crate::why::Warning;

/// A record holds its group and zone as text, which servers of every version can store.
const METHOD: &str = "lasting token group=";
const ZONE: &str = " zone=";

/// A rule with a lasting token, and the list of its machines.
#[derive(Debug)]
pub(super) struct TokenGroup {
    pub(super) rule: TokenRule,
    pub(super) inventory: Option<Inventory>,
}

/// What the record of a node says about its admission by a lasting token.
pub(crate) struct GroupMember<'a> {
    pub(crate) group: &'a str,
    /// `None` if the rule had only `networks`.
    pub(crate) machine: Option<ListedMachine>,
}

impl<'a> GroupMember<'a> {
    pub(crate) fn of(record: &'a Record) -> Option<Self> {
        let text = record.method.rule()?.0.strip_prefix(METHOD)?;
        let (group, zone) = text.split_once(ZONE).unwrap_or((text, ""));
        let mut words = record.instance.splitn(3, ' ');
        let instance = words.next().zip(words.nth(1));
        let machine = instance.map(|(provider, id)| ListedMachine {
            provider: provider.to_owned(),
            id: id.to_owned(),
            zone: zone.to_owned(),
        });
        Some(Self { group, machine })
    }

    /// The instance names the group, because two lists of one provider may use the same ids.
    fn admitted(self) -> Admitted {
        let group = self.group;
        let mut claims = format!("{METHOD}{group}");
        let mut instance = String::new();
        if let Some(ListedMachine { provider, id, zone }) = self.machine {
            instance = format!("{provider} {group} {id}");
            if !zone.is_empty() {
                claims = format!("{claims}{ZONE}{zone}");
            }
        }
        Admitted {
            method: Method::of_rule(&claims, group),
            instance,
            proof: None,
        }
    }
}

impl TokenGroup {
    pub(super) fn new(rule: &TokenRule) -> Self {
        Self {
            rule: rule.clone(),
            inventory: rule.machines.clone().map(Inventory::new),
        }
    }

    /// Checks a caller that has shown the token. `address` is that of its connection.
    pub(super) async fn check(
        &self,
        request: &Request,
        address: IpAddr,
        io: &Io,
    ) -> Result<Admitted, Denial> {
        let group = &self.rule.group;
        if !self.rule.allows_address(address) {
            let reason = format!("{address} is outside the networks of the group {group}");
            return Err(refused(reason).with_remedy(remedy::add_network(group)));
        }
        let mut found = None;
        if let Some(inventory) = &self.inventory {
            let reader = Reader::Joiner(address, request.node_id);
            let turn = inventory.ask(reader, io).await;
            found = Some(self.find(turn.listing, address).map_err(|denial| Denial {
                retry_after: Some(turn.next_in),
                ..denial
            })?);
        }
        let asked = request.name.as_str();
        let instance_name = found.as_ref().map_or(asked, |found| &found.name);
        if let Some(name) = self.rule.other_name(asked, instance_name) {
            let denial = Denial {
                other_name: name.parse().ok(),
                ..refused(format!("the group {group} does not allow the name {asked}"))
            };
            return Err(denial.with_remedy(remedy::rename(asked, &name)));
        }
        let machine = found.map(|found| found.machine);
        Ok(GroupMember { group, machine }.admitted())
    }

    /// A new list, of which no part is missing; `None` without `machines`, or if no lookup is due yet.
    pub(super) async fn complete_list(&self, io: &Io) -> Option<Listing> {
        let turn = self.inventory.as_ref()?.ask(Reader::Leader, io).await;
        match turn.listing? {
            Ok(ref list) if let Some(gap) = &list.gap => Some(Err(trouble(gap))),
            listing => Some(listing),
        }
    }

    fn find(&self, listing: Option<Listing>, address: IpAddr) -> Result<RunningMachine, Denial> {
        let group = &self.rule.group;
        let unread = |Warning { line, advice }| {
            let reason =
                format!("the leader cannot list the machines of the group {group}: {line}");
            Denial::from(Failure::Unavailable(reason)).with_remedy(advice)
        };
        let Some(listing) = listing else {
            let reason = format!("the leader waits for its next list of the group {group}");
            let denial = Denial {
                is_waiting: true,
                ..Failure::Unavailable(reason).into()
            };
            return Err(denial.with_remedy(remedy::AWAIT_LIST));
        };
        let list = listing.map_err(unread)?;
        match (list.at(address), &list.gap) {
            ([only], _) => Ok(only.clone()),
            ([], Some(gap)) => Err(unread(trouble(gap))),
            ([], None) => {
                let reason = format!("no running machine of the group {group} has {address}");
                Err(refused(reason).with_remedy(remedy::list_machine(group)))
            }
            ([one, other, ..], _) => {
                let names = format!("{} and {}", one.name, other.name);
                let reason = format!("the machines {names} of the group {group} share {address}");
                Err(refused(reason).with_remedy(remedy::SHARED_ADDRESS))
            }
        }
    }
}

impl Issuer {
    /// See [`TokenGroup::complete_list`].
    pub(crate) async fn list_group(&self, group: &str) -> Option<Listing> {
        let policy = self.policy.load_full();
        let group = policy.rules.token_group(group)?;
        group.complete_list(&self.io).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_a_record_is_pinned() {
        let listed = ListedMachine {
            provider: "pve".to_owned(),
            id: "vm 7".to_owned(),
            zone: "rack 1".to_owned(),
        };
        for (machine, method, instance) in [
            (Some(listed), "web zone=rack 1 rule-id=web", "pve web vm 7"),
            (None, "web rule-id=web", ""),
        ] {
            let record = Record {
                name: "n1".parse().unwrap(),
                public_key: Vec::new(),
                method: Method::Platform(format!("lasting token group={method}")),
                instance: instance.to_owned(),
                proofs: Vec::new(),
                accessor: None,
                renewed_ms: 0,
                is_revoked: false,
            };
            let member = GroupMember::of(&record).unwrap();
            assert_eq!((member.group, &member.machine), ("web", &machine));
            let admitted = member.admitted();
            assert_eq!(admitted.method, record.method);
            assert_eq!(admitted.instance, record.instance);
        }
    }
}
