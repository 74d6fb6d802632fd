//! The servers that an operator removed permanently, keyed by raft id. They cannot rejoin with
//! their old data directory.
//!
//! Each data directory has its own raft id, so a server that returns with an empty directory counts
//! as a new server.
//!
//! Only the latest `REMOVALS_MAX` removals are kept. Unlike expiry by time, this limit makes all
//! servers drop the same entries.

use imbl::OrdMap;
use quorate_base::types::{NodeName, RaftId};
use serde::{Deserialize, Serialize};

use super::Applied;

/// Maximum number of removed servers to remember. At one removal a day, this covers almost three
/// years. Each record takes about 64 bytes, so a full list adds about 64 KiB to a snapshot.
pub(super) const REMOVALS_MAX: usize = 1_024;

/// An operator's removal of a server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removal {
    /// The removed raft node.
    pub raft_id: RaftId,
    /// The agent that received the operator's request to remove the server, if known.
    pub through: Option<NodeName>,
    /// When the server was removed, in milliseconds since the Unix epoch. The time comes from the
    /// leader's clock, and is only used for display.
    pub at_ms: u64,
}

/// A stored removal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovalEntry {
    /// The removal.
    pub removal: Removal,
    /// Raft index at which the removal was recorded.
    pub index: u64,
}

/// The removals by raft id.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removals {
    #[serde(with = "super::map")]
    rows: OrdMap<RaftId, RemovalEntry>,
}

impl Removals {
    /// Records a removal. Repeating it changes nothing.
    pub(super) fn note(&mut self, index: u64, removal: &Removal) -> Applied {
        if self.rows.contains_key(&removal.raft_id) {
            return Applied::Done;
        }
        let entry = RemovalEntry {
            removal: removal.clone(),
            index,
        };
        self.rows.insert(removal.raft_id, entry);
        while self.rows.len() > REMOVALS_MAX
            && let Some(oldest) = self.rows.values().min_by_key(|entry| entry.index)
        {
            let raft_id = oldest.removal.raft_id;
            self.rows.remove(&raft_id);
        }
        Applied::Done
    }

    /// Forgets that a server was removed.
    pub(super) fn forget(&mut self, raft_id: RaftId) {
        self.rows.remove(&raft_id);
    }

    /// The removal record of a raft node, if it was removed.
    pub fn get(&self, raft_id: RaftId) -> Option<&RemovalEntry> {
        self.rows.get(&raft_id)
    }

    /// The ids of all removed raft nodes.
    pub fn ids(&self) -> impl Iterator<Item = RaftId> + '_ {
        self.rows.keys().copied()
    }

    /// Whether no removal is recorded.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Command, State};
    use super::*;

    fn removal(id: u128) -> Removal {
        Removal {
            raft_id: RaftId::new(id),
            through: None,
            at_ms: 7,
        }
    }

    #[test]
    fn first_removal_record_is_kept() {
        let mut state = State::default();
        let later = Removal {
            at_ms: 9,
            ..removal(1)
        };
        for (index, output) in [(5, removal(1)), (6, later)] {
            state.apply(index, &Command::RemoveServer(output));
        }
        let entry = state.removals().get(RaftId::new(1)).unwrap();
        assert_eq!((entry.index, entry.removal.at_ms), (5, 7));
        state.readmit([RaftId::new(1)]);
        assert!(state.removals().is_empty());
    }

    #[test]
    fn oldest_removal_is_evicted() {
        let mut removals = Removals::default();
        let many = u128::try_from(REMOVALS_MAX).unwrap() + 1;
        // The ids fall while the indexes grow: the age decides, not the id.
        for (index, id) in (1..).zip((1..=many).rev()) {
            removals.note(index, &removal(id));
        }
        assert_eq!(removals.rows.len(), REMOVALS_MAX);
        assert_eq!(removals.get(RaftId::new(many)), None);
        assert!(removals.get(RaftId::new(1)).is_some());
    }
}
