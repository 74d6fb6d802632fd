//! A table of records that is cheap to copy. The records, and the check whether one may be written, are
//! the product's own.

use super::*;

/// Sorted by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Table(pub(super) Vec<Record>);

impl Records for Table {
    fn named(&self, name: &NodeName) -> Option<&Record> {
        self.record(name.as_str())
    }

    fn of_machine(&self, key: &[u8], instance: &str) -> Vec<&Record> {
        let records = self.0.iter();
        records
            .filter(|record| record.has_key_or_instance(key, instance))
            .collect()
    }
}

impl Table {
    pub(super) fn record(&self, name: &str) -> Option<&Record> {
        self.0.iter().find(|record| record.name.as_str() == name)
    }

    pub(super) fn of_key<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = &'a Record> {
        self.0.iter().filter(move |record| record.public_key == key)
    }

    /// Applies a decision as a server does, and returns whether the state accepts it.
    pub(super) fn write(&mut self, change: Admission, is_name_in_use: bool) -> bool {
        let (mut rest, new) = (self.clone(), change.record);
        rest.0.retain(|old| !change.replaced.contains(old));
        let mut others = rest.of_machine(&new.public_key, &new.instance);
        others.extend(rest.named(&new.name));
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
