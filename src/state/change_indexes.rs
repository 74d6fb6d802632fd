//! The raft index at which each named service or node last changed.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::key::Key;

/// Maps the name of a service or node to the raft index of its last change, for blocking queries.
/// Removed names are not stored. They all report the index of the latest removal, so that a name's
/// index never decreases.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ChangeIndexes {
    #[serde(with = "super::map")]
    by_name: OrdMap<Key, u64>,
    /// Index of the latest removal.
    gone: u64,
}

impl ChangeIndexes {
    pub(super) fn set(&mut self, index: u64, name: &Key) {
        self.by_name.insert(name.clone(), index);
    }

    pub(super) fn forget(&mut self, index: u64, name: &Key) {
        if self.by_name.remove(name).is_some() {
            self.gone = index;
        }
    }

    /// Index of the name's last change or, for an unknown name, of the latest removal.
    pub(super) fn get(&self, name: &str) -> u64 {
        self.by_name.get(name).copied().unwrap_or(self.gone)
    }
}
