//! The network coordinates of the nodes.

use quorate_base::types::Coordinate;
use serde::{Deserialize, Serialize};

use crate::catalog::lower;
use crate::changes::{Changes, Topic};
use crate::counted::CountedMap;
use crate::key::Key;

/// Coordinates by node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Coordinates {
    rows: CountedMap<Key, (String, Coordinate)>,
    index: u64,
}

impl Coordinates {
    pub(crate) const fn bytes(&self) -> usize {
        self.rows.bytes()
    }

    pub(crate) fn set(&mut self, index: u64, node: &str, coordinate: &Coordinate) {
        let row = (node.to_owned(), coordinate.clone());
        self.rows.insert(lower(node), row);
        self.index = index;
    }

    pub(crate) fn forget(&mut self, index: u64, node: &Key, changes: &mut Changes) {
        if self.rows.remove(node).is_some() {
            changes.note(Topic::Coordinates);
            self.index = index;
        }
    }

    /// Returns the name and network coordinate of `node`. If `node` is `None`, returns them for all
    /// nodes, sorted by name.
    pub(crate) fn list(&self, node: Option<&str>) -> Vec<(String, Coordinate)> {
        match node {
            Some(node) => self.rows.get(&lower(node)).cloned().into_iter().collect(),
            None => self.rows.values().cloned().collect(),
        }
    }

    pub(crate) const fn index(&self) -> u64 {
        self.index
    }
}
