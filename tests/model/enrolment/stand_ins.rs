//! What the product's decision needs from the settings and from the replicated state. The records, and the
//! check whether one may be written, are the product's own.

use std::net::IpAddr;

pub(crate) struct TokenRule {
    pub(crate) group: String,
    pub(crate) machines: Option<String>,
    /// Empty if the rule has no such condition.
    pub(crate) networks: Vec<IpAddr>,
    pub(crate) name: Option<String>,
}

impl TokenRule {
    pub(crate) fn allows_address(&self, address: IpAddr) -> bool {
        self.networks.is_empty() || self.networks.contains(&address)
    }

    pub(crate) fn other_name(&self, asked: &str, _instance_name: &str) -> Option<String> {
        self.name.clone().filter(|name| name != asked)
    }
}

pub(crate) use state::enrolment::{Basis, Digest, GroupMember, ListedMachine, Method, Record};

/// The records, sorted by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Enrolment(pub(crate) Vec<Record>);

impl Enrolment {
    pub(crate) fn record(&self, name: &str) -> Option<&Record> {
        self.0.iter().find(|record| record.name.as_str() == name)
    }

    pub(crate) fn of_key<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = &'a Record> {
        self.0.iter().filter(move |record| record.public_key == key)
    }

    pub(crate) fn of_instance<'a>(&'a self, instance: &'a str) -> impl Iterator<Item = &'a Record> {
        self.0
            .iter()
            .filter(move |record| record.instance == instance)
    }

    pub(crate) fn of_machine<'a>(&'a self, new: &'a Record) -> impl Iterator<Item = &'a Record> {
        self.0.iter().filter(|record| record.is_same_machine(new))
    }

    /// Applies a decision as a server does, and returns whether the state accepts it.
    pub(crate) fn write(&mut self, new: Record, replaced: &[Record], is_name_in_use: bool) -> bool {
        let mut rest = self.clone();
        rest.0.retain(|old| !replaced.contains(old));
        let named = rest.record(new.name.as_str());
        let others: Vec<_> = rest.of_machine(&new).chain(named).collect();
        if new.check_beside(&others, is_name_in_use).is_err() {
            return false;
        }
        rest.0.retain(|old| old.name != new.name);
        rest.0.push(new);
        rest.0.sort_by(|a, b| a.name.cmp(&b.name));
        *self = rest;
        true
    }
}
