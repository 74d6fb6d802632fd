//! Tracks the raft index at which each service or node last changed.

use serde::{Deserialize, Serialize};

use crate::counted::CountedMap;
use crate::key::Key;

/// Records the raft index at which each service or node last changed. Blocking queries use the
/// index to detect changes.
///
/// The index for a name must never decrease, even after the name is removed from the map. So a
/// lookup of any missing name returns the index of the most recent removal.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ChangeIndexes {
    by_name: CountedMap<Key, u64>,
    /// Index of the latest removal.
    gone: u64,
}

impl ChangeIndexes {
    pub(crate) const fn bytes(&self) -> usize {
        self.by_name.bytes()
    }

    pub(crate) fn set(&mut self, index: u64, name: &Key) {
        self.by_name.insert(name.clone(), index);
    }

    pub(crate) fn forget(&mut self, index: u64, name: &Key) {
        if self.by_name.remove(name).is_some() {
            self.gone = index;
        }
    }

    /// Returns the raft index at which `name` last changed. If `name` is not in the map, returns
    /// the index of the most recent removal of any name.
    pub(crate) fn get(&self, name: &str) -> u64 {
        self.by_name.get(name).copied().unwrap_or(self.gone)
    }
}
