//! Remembers deleted keys as tombstones. A query for a key prefix reports the raft index of the
//! last change under that prefix. Tombstones let that index reflect deletes too.
//!
//! Consul drops a tombstone after 15 minutes, which can make the reported index decrease. This
//! module limits the number of tombstones instead. That needs no clock, so all servers drop the
//! same tombstones. To keep indexes from decreasing, every prefix query reports at least the index
//! of the newest dropped tombstone.

use std::ops::Bound;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::key::Key;
use crate::map::{self, reindex_on_load};

/// Maximum number of deleted keys to remember. With typical keys, they take under a megabyte.
///
/// Forgetting deleted keys can raise the index that a prefix query reports, even though its result
/// has not changed. To make this rare, half of the keys are forgotten at once.
pub(crate) const TOMBSTONES_MAX: usize = 8_192;
/// The most memory that they take with very long keys. The quota leaves them out, because no
/// request can delete them.
const TOMBSTONE_BYTES_MAX: usize = 16 << 20;

/// The bytes that a tombstone counts as. Every server must drop the same tombstones, so this formula
/// never changes.
fn counted_bytes(key: &Key) -> usize {
    80 + key.as_str().len().next_multiple_of(16)
}

/// Maps each deleted key or prefix to the raft index of its deletion.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub(crate) struct Tombstones {
    #[serde(with = "map")]
    by_key: OrdMap<Key, u64>,
    /// The highest index among the pruned tombstones.
    forgotten: u64,
    /// The sum of [`counted_bytes`].
    #[serde(skip)]
    bytes: usize,
}

reindex_on_load!(Tombstones);

impl Tombstones {
    fn reindexed(mut self) -> Self {
        self.bytes = self.by_key.keys().map(counted_bytes).sum();
        self
    }

    /// Records that a key was deleted.
    pub(crate) fn record_key(&mut self, index: u64, key: &str) {
        let key = Key::from(key);
        let bytes = counted_bytes(&key);
        if self.by_key.insert(key, index).is_none() {
            self.bytes += bytes;
        }
    }

    /// Records that all keys under `prefix` were deleted. A single tombstone for `prefix` replaces
    /// all tombstones under that prefix.
    ///
    /// For example, deleting `a/` leaves no trace of `a/b/`. A query for `a/b/` then reports the
    /// index of the last change to any key, as in Consul.
    pub(crate) fn record_tree(&mut self, index: u64, prefix: &str) {
        let below: Vec<Key> = self.below(prefix).map(|(key, _)| key.clone()).collect();
        for key in below {
            self.by_key.remove(key.as_str());
            self.bytes -= counted_bytes(&key);
        }
        self.record_key(index, prefix);
    }

    /// Returns the raft index of the latest recorded delete under `prefix`, or 0 if there is none.
    pub(crate) fn index_of_prefix(&self, prefix: &str) -> u64 {
        let indexes = self.below(prefix).map(|(_, index)| *index);
        indexes.max().unwrap_or(0)
    }

    /// Returns the raft index of the newest delete whose tombstone has been pruned, or 0 if there
    /// is none. A query for a key prefix reports at least this index. Otherwise pruning could make
    /// the reported index go backwards.
    pub(crate) const fn forgotten(&self) -> u64 {
        self.forgotten
    }

    /// Drops the older half of the tombstones if there are more than `limit`, or they are too large.
    pub(crate) fn prune(&mut self, limit: usize) {
        if self.by_key.len() <= limit && self.bytes <= TOMBSTONE_BYTES_MAX {
            return;
        }
        let limit = limit.min(self.by_key.len());
        let mut indexes: Vec<u64> = self.by_key.values().copied().collect();
        indexes.sort_unstable();
        let oldest = indexes.len().saturating_sub(limit / 2).saturating_sub(1);
        let newest_forgotten = indexes.get(oldest).copied().unwrap_or(0);
        let all = self.by_key.iter();
        let kept = all.filter(|(_, index)| **index > newest_forgotten);
        self.by_key = kept.map(|(key, index)| (key.clone(), *index)).collect();
        self.bytes = self.by_key.keys().map(counted_bytes).sum();
        self.forgotten = self.forgotten.max(newest_forgotten);
    }

    fn below<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a Key, &'a u64)> {
        let from: (Bound<&str>, Bound<&str>) = (Bound::Included(prefix), Bound::Unbounded);
        let from_there = self.by_key.range::<_, str>(from);
        from_there.take_while(move |(key, _)| key.as_str().starts_with(prefix))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tombstone_raises_only_prefixes_of_its_key() {
        let mut tombstones = Tombstones::default();
        tombstones.record_key(7, "a/b");
        for (prefix, index) in [
            ("", 7),
            ("a", 7),
            ("a/b", 7),
            ("a/b/c", 0),
            ("b", 0),
            ("a/a", 0),
        ] {
            assert_eq!(tombstones.index_of_prefix(prefix), index, "{prefix}");
        }
    }

    #[test]
    fn tree_tombstone_replaces_those_below_it() {
        let mut tombstones = Tombstones::default();
        tombstones.record_key(5, "a/b/x");
        tombstones.record_tree(7, "a/");
        for (prefix, index) in [("", 7), ("a", 7), ("a/", 7), ("a/b/", 0), ("b", 0)] {
            assert_eq!(tombstones.index_of_prefix(prefix), index, "{prefix}");
        }
    }

    #[test]
    fn long_keys_are_forgotten_sooner() {
        let mut tombstones = Tombstones::default();
        for index in 1..=1_000 {
            tombstones.record_key(index, &format!("{index:<60000}"));
            tombstones.prune(TOMBSTONES_MAX);
            assert!(tombstones.bytes <= TOMBSTONE_BYTES_MAX);
        }
        assert_eq!(tombstones.index_of_prefix("1000"), 1_000);
    }

    #[test]
    fn pruning_drops_older_half_and_keeps_floor() {
        let mut tombstones = Tombstones::default();
        for (index, key) in [(1, "d"), (2, "c"), (3, "b"), (4, "a")] {
            tombstones.record_key(index, key);
        }
        tombstones.prune(4);
        assert_eq!((tombstones.by_key.len(), tombstones.forgotten()), (4, 0));
        tombstones.record_key(5, "e");
        tombstones.prune(4);
        assert_eq!((tombstones.by_key.len(), tombstones.forgotten()), (2, 3));
        assert_eq!(tombstones.index_of_prefix("a"), 4);
        assert_eq!(tombstones.index_of_prefix("d"), 0);
    }
}
