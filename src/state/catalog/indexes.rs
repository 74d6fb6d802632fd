//! Secondary indexes of services and checks, so that a small result needs no scan of a table.
//!
//! They are not stored. [`Catalog`](super::Catalog) rebuilds them when it is loaded.

use std::collections::BTreeMap;
use std::net::IpAddr;

use imbl::OrdSet;
use quorate_base::types::{Health, Service};

use crate::counted::CountedMap;
use crate::key::Key;

/// The key of a service instance or a check: its lower-case node name and id.
pub(super) type RowKey = (Key, Key);

/// The secondary indexes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Indexes {
    /// The checks that are not passing.
    failing: OrdSet<(Health, RowKey)>,
    /// Counts the instances of a service under `(name, None)`, and the uses of each of its tags
    /// under `(name, Some(tag))`.
    tags: CountedMap<(Key, Option<Key>), usize>,
    /// Counts the instances of each service that have an IP address of their own.
    addresses: CountedMap<(IpAddr, Key), usize>,
}

impl Indexes {
    pub(crate) const fn bytes(&self) -> usize {
        self.tags.bytes() + self.addresses.bytes()
    }

    /// Replaces `old` with `new`. Either is `None` if the instance is created or removed.
    pub(super) fn replace_service(&mut self, old: Option<&Service>, new: Option<&Service>) {
        for (service, step) in [(new, 1), (old, -1)] {
            let Some(service) = service else { continue };
            let name = Key::from(service.name.as_str());
            let tags = service.tags.iter().map(|tag| Some(tag.as_str().into()));
            for tag in tags.chain([None]) {
                count(&mut self.tags, (name.clone(), tag), step);
            }
            if let Ok(address) = service.address.parse() {
                count(&mut self.addresses, (address, name), step);
            }
        }
    }

    /// Records the status of a check; `None` if it does not exist.
    pub(super) fn replace_check(&mut self, at: &RowKey, old: Option<Health>, new: Option<Health>) {
        let is_failing = |status: &Health| *status != Health::Passing;
        if let Some(old) = old.filter(is_failing) {
            self.failing.remove(&(old, at.clone()));
        }
        if let Some(new) = new.filter(is_failing) {
            self.failing.insert((new, at.clone()));
        }
    }

    /// The checks with a status other than passing, sorted by node and id.
    pub(crate) fn failing(&self, status: Health) -> impl Iterator<Item = &RowKey> {
        let rows = self.failing.range((status, ("".into(), "".into()))..);
        rows.map_while(move |(own, at)| (*own == status).then_some(at))
    }

    /// The name of each service, with the sorted tags of all its instances.
    pub(crate) fn tags(&self) -> BTreeMap<String, Vec<String>> {
        let mut services: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (name, tag) in self.tags.keys() {
            let tags = services.entry(name.as_str().to_owned()).or_default();
            tags.extend(tag.iter().map(|tag| tag.as_str().to_owned()));
        }
        services
    }

    /// The number of names and tags that [`Self::tags`] returns.
    pub(crate) fn tag_count(&self) -> usize {
        self.tags.len()
    }

    /// The names of the services that have an instance with this address.
    pub(crate) fn services_at(&self, address: IpAddr) -> impl Iterator<Item = &str> {
        let rows = self.addresses.range((address, Key::from(""))..);
        rows.map_while(move |((own, name), _)| (*own == address).then_some(name.as_str()))
    }
}

/// Adds `step` to a counter, and removes the counter when it reaches zero.
fn count<K: Ord + Clone + serde::Serialize>(
    counters: &mut CountedMap<K, usize>,
    key: K,
    step: isize,
) {
    let old = counters.get(&key).copied().unwrap_or(0);
    match old.saturating_add_signed(step) {
        0 => counters.remove(&key),
        new => counters.insert(key, new),
    };
}
