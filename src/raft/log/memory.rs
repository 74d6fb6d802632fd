//! The in-memory log used in `-dev` mode. Nothing is persisted.

use std::collections::BTreeMap;

use super::super::type_config::{Entry, LogId, Vote, encoded_len};
use super::{LogBounds, next_index};

/// Holds the same data as the on-disk log: entries, vote, and purge and commit positions.
#[derive(Debug, Default)]
pub(super) struct MemoryLog {
    entries: BTreeMap<u64, Entry>,
    purged: Option<LogId>,
    vote: Option<Vote>,
    committed: Option<LogId>,
}

impl MemoryLog {
    pub(super) fn bounds(&self) -> LogBounds {
        let last = self.entries.values().next_back().map(|entry| entry.log_id);
        LogBounds {
            purged: self.purged,
            last: last.or(self.purged),
        }
    }

    pub(super) const fn vote(&self) -> Option<Vote> {
        self.vote
    }

    pub(super) const fn committed(&self) -> Option<LogId> {
        self.committed
    }

    pub(super) fn read(&self, (start, end): (u64, u64), bytes_max: usize) -> Vec<Entry> {
        let mut bytes = 0_usize;
        let mut entries = Vec::new();
        if start >= end {
            return entries;
        }
        for entry in self.entries.range(start..end).map(|(_, entry)| entry) {
            bytes = bytes.saturating_add(encoded_len(&entry.payload));
            if bytes > bytes_max && !entries.is_empty() {
                break;
            }
            entries.push(entry.clone());
        }
        entries
    }

    pub(super) const fn save_vote(&mut self, vote: &Vote) {
        self.vote = Some(*vote);
    }

    pub(super) const fn save_committed(&mut self, committed: Option<LogId>) {
        self.committed = committed;
    }

    pub(super) fn append(&mut self, entries: impl IntoIterator<Item = Entry>) {
        let keyed = entries
            .into_iter()
            .map(|entry| (entry.log_id.index(), entry));
        self.entries.extend(keyed);
    }

    pub(super) fn truncate_after(&mut self, keep: Option<LogId>) {
        let _cut = self.entries.split_off(&next_index(keep));
    }

    pub(super) fn purge(&mut self, upto: LogId) {
        self.entries = self.entries.split_off(&next_index(Some(upto)));
        self.purged = self.purged.max(Some(upto));
    }
}
