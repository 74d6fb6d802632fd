//! Finds records by other things than their names, so that no enrolment has to visit them all.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use imbl::OrdSet;

use super::{EnrolledNode, Enrolment, Record};
use crate::key::Key;

/// How a record ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// It expires soon, because its node can enrol again with a new proof.
    ByProof,
    /// It expires when the leader finds that its machine has left the group of its lasting token.
    ByGroup,
    /// It stays, because it is all that lets its node back in.
    ByKey,
    /// Only an operator deletes it.
    Revoked,
}

/// Leads to names in lower case. It is not stored, and no result depends on the value of a hash.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Index {
    /// By the hashes of the key, the instance and the accessor.
    by_hash: OrdSet<(u64, Key)>,
    by_renewal: OrdSet<(Class, u64, Key)>,
}

fn hash(bytes: &[u8]) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(bytes)
}

fn hashes(record: &Record) -> impl Iterator<Item = u64> {
    let instance = Some(&record.instance).filter(|it| !it.is_empty());
    let texts = instance.into_iter().chain(&record.accessor);
    let all = texts.map(String::as_bytes).chain([&*record.public_key]);
    all.map(hash)
}

fn by_renewal(name: &str, record: &Record) -> (Class, u64, Key) {
    let class = match record {
        _ if record.is_revoked => Class::Revoked,
        _ if record.method.renews_by_key() => Class::ByKey,
        _ if record.method.group().is_some() => Class::ByGroup,
        _ => Class::ByProof,
    };
    (class, record.renewed_ms, name.into())
}

impl Index {
    fn add(&mut self, name: &str, record: &Record) {
        let entries = hashes(record).map(|it| (it, Key::from(name)));
        self.by_hash.extend(entries);
        self.by_renewal.insert(by_renewal(name, record));
    }
}

impl Enrolment {
    /// Writes a node, in place of any with the same name.
    pub(crate) fn put(&mut self, node: EnrolledNode) {
        let name = node.record.name.as_str().to_lowercase();
        self.remove(&name);
        self.index.add(&name, &node.record);
        self.nodes.insert(name, node);
    }

    /// Changes a node, if it exists. `edit` must leave its record alone, because the index is not updated.
    pub(crate) fn annotate(&mut self, name: &str, edit: impl FnOnce(&mut EnrolledNode)) {
        self.nodes.edit(&name.to_lowercase(), edit);
    }

    pub(super) fn remove(&mut self, name: &str) -> Option<EnrolledNode> {
        let (name, node) = self.nodes.remove_with_key(&name.to_lowercase())?;
        for hash in hashes(&node.record) {
            self.index.by_hash.remove(&(hash, name.as_str().into()));
        }
        self.index
            .by_renewal
            .remove(&by_renewal(&name, &node.record));
        Some(node)
    }

    /// The records that may have one of these values, sorted by name.
    fn candidates(&self, values: &[&[u8]]) -> impl Iterator<Item = &Record> + use<'_> {
        let mut names = BTreeSet::new();
        for wanted in values.iter().copied().map(hash) {
            let from = self.index.by_hash.range((wanted, Key::from(""))..);
            names.extend(from.map_while(|(own, name)| (*own == wanted).then_some(name.as_str())));
        }
        names
            .into_iter()
            .filter_map(|name| Some(&self.nodes.get(name)?.record))
    }

    /// The records that have the key or the instance of this one.
    pub fn of_machine(&self, new: &Record) -> impl Iterator<Item = &Record> {
        self.with_key_or_instance(&new.public_key, &new.instance)
    }

    /// An empty instance matches no record.
    pub fn with_key_or_instance(
        &self,
        key: &[u8],
        instance: &str,
    ) -> impl Iterator<Item = &Record> {
        let found = self.candidates(&[key, instance.as_bytes()]);
        found.filter(move |record| record.has_key_or_instance(key, instance))
    }

    /// The record whose ACL token has this accessor.
    pub fn of_token(&self, accessor: &str) -> Option<&Record> {
        let mut found = self.candidates(&[accessor.as_bytes()]);
        found.find(|it| it.accessor.as_deref() == Some(accessor))
    }

    /// The records of a class, beginning with the one that was renewed longest ago.
    pub fn oldest(&self, class: Class) -> impl Iterator<Item = &Record> {
        let from = self.index.by_renewal.range((class, 0, Key::from(""))..);
        let names = from.map_while(move |(own, _, name)| (*own == class).then_some(name));
        names.filter_map(|name| Some(&self.nodes.get(name.as_str())?.record))
    }
}
