//! What the log holds: its state, where each entry's record is, and the newest entries themselves.
//! Replaying a record and writing one have the same effect here. Does no I/O.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;

use quorate_base::types::RaftId;

use super::super::type_config::{Entry, LogId};
use super::codec::{Action, Record, State, Stored as _};
use super::mark::Position;
use super::{next_index, offset};

/// A new file starts after this many bytes. Opening the log reads one file at a time, so this must
/// stay well below a server's memory budget of 25 MiB.
const FILE_BYTES: u64 = 8 << 20;
/// A new file starts after this many records, so that a purge of small entries frees space too.
const FILE_RECORDS: usize = 4096;
/// How many synced entries stay in memory. Even a tiny one needs a few hundred bytes there.
const CACHE_ENTRIES: usize = 2048;
/// How many bytes of synced entries stay in memory: as much as a leader has in flight.
const CACHE_BYTES: u64 = 8 << 20;

/// Where a record is, in bytes from the creation of the log.
pub(super) type Place = Range<u64>;

#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) state: State,
    /// The places of the entries up to `state.last`.
    places: VecDeque<Place>,
    /// The entries of the last places.
    cache: VecDeque<Entry>,
    /// Where each file begins, oldest first.
    files: VecDeque<u64>,
    /// How many records the last file has.
    records: usize,
    /// Where the last record ends.
    end: u64,
    /// Encoded records that have not been handed to the disk.
    pending: Vec<u8>,
    /// Replaces [`FILE_BYTES`] and [`CACHE_BYTES`] in a simulation, whose logs are short.
    bytes_max: Option<u64>,
}

/// Consecutive entries, of which the older ones may have to be read from files.
#[derive(Debug, Default)]
pub(super) struct Selection {
    /// The place of each such entry, with the beginning of its file.
    pub(super) on_disk: Vec<(u64, Place)>,
    pub(super) cached: Vec<Entry>,
}

impl Contents {
    /// An empty log, whose files and cache have this size in place of the usual one.
    pub(super) fn new(bytes_max: Option<u64>) -> Self {
        Self {
            bytes_max,
            ..Self::default()
        }
    }

    /// Where the log ends.
    pub(super) const fn position(&self) -> Position {
        Position {
            bytes: self.end,
            last: self.state.last,
        }
    }

    /// The index of the first entry.
    pub(super) fn first_index(&self) -> u64 {
        next_index(self.state.last).saturating_sub(offset(self.places.len()))
    }

    /// Encodes and applies a new record.
    pub(super) fn write(&mut self, record: Record) -> io::Result<()> {
        if let Record::Action(action) = &record
            && !self.state.allows(action)
        {
            return Err(io::Error::other(
                "the change would reverse a vote, skip an entry or remove a committed one",
            ));
        }
        let start = self.pending.len();
        record.encode(&mut self.pending)?;
        self.apply(record, self.pending.len() - start);
        Ok(())
    }

    /// Writes the whole state, which makes the earlier files unnecessary except for their entries.
    pub(super) fn write_checkpoint(&mut self) -> io::Result<()> {
        self.write(Record::Checkpoint(self.state.clone()))
    }

    /// Records that the log belongs to `own`, unless it has an owner. Syncing any later record also
    /// syncs this one.
    pub(super) fn claim(&mut self, own: RaftId) -> io::Result<()> {
        if self.state.owner.is_some() {
            return Ok(());
        }
        self.state.owner = Some(own);
        self.write_checkpoint()
    }

    /// The size of the records that [`Self::take_pending`] would return.
    pub(super) const fn pending_len(&self) -> usize {
        self.pending.len()
    }

    /// Returns the records that were written since the last call.
    pub(super) fn take_pending(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.pending)
    }

    /// Applies a record of `len` bytes that follows the last one.
    pub(super) fn apply(&mut self, record: Record, len: usize) {
        let place = self.end..self.end.saturating_add(offset(len));
        self.end = place.end;
        self.records += 1;
        match record {
            Record::Action(Action::SaveVote(vote)) => self.state.vote = Some(vote),
            Record::Action(Action::Commit(id)) => self.state.committed = Some(id),
            Record::Action(Action::Append(Entry { log_id, payload })) => {
                if log_id.index() != next_index(self.state.last) {
                    self.keep_newest(0);
                }
                self.state.last = Some(log_id);
                self.places.push_back(place);
                self.cache.push_back(Entry { log_id, payload });
            }
            Record::Action(Action::TruncateAfter(keep)) => self.truncate(keep),
            Record::Action(Action::PurgeUpto(id)) => {
                let kept = self.count_after(Some(id));
                self.keep_newest(kept);
                self.state.purged = self.state.purged.max(Some(id));
                if kept == 0 {
                    self.state.last = Some(id);
                }
            }
            Record::Checkpoint(state) => {
                // A file is missing or misplaced. That is harmless if its entries were purged.
                if state.last != self.state.last {
                    self.keep_newest(0);
                }
                self.state = state;
                self.keep_newest(self.count_after(self.state.purged));
            }
        }
    }

    /// How many indexes of the log follow that of `id`.
    fn count_after(&self, id: Option<LogId>) -> usize {
        let count = next_index(self.state.last).saturating_sub(next_index(id));
        usize::try_from(count).unwrap_or(usize::MAX)
    }

    fn truncate(&mut self, keep: Option<LogId>) {
        let cut = self.count_after(keep);
        self.places.truncate(self.places.len().saturating_sub(cut));
        self.cache.truncate(self.cache.len().saturating_sub(cut));
        if cut > 0 {
            self.state.last = keep;
        }
    }

    fn keep_newest(&mut self, count: usize) {
        self.places.drain(..self.places.len().saturating_sub(count));
        self.cache.drain(..self.cache.len().saturating_sub(count));
    }

    /// Shrinks the cache to its limits, as far as the files hold its entries: up to byte `synced`.
    pub(super) fn evict(&mut self, synced: u64) {
        let evicted = self.places.len().saturating_sub(self.cache.len());
        for place in self.places.range(evicted..) {
            let fits = self.cache.len() <= CACHE_ENTRIES
                && self.end.saturating_sub(place.start) <= self.bytes_max.unwrap_or(CACHE_BYTES);
            if fits || place.end > synced {
                break;
            }
            self.cache.pop_front();
        }
    }

    /// Selects the entries with these indexes: at least one, and no more than fit in `bytes_max`.
    pub(super) fn select(&self, indexes: Range<u64>, bytes_max: usize) -> Selection {
        let [start, end] = [indexes.start, indexes.end].map(|index| {
            let at = usize::try_from(index.saturating_sub(self.first_index()));
            at.unwrap_or(usize::MAX).min(self.places.len())
        });
        let evicted = self.places.len().saturating_sub(self.cache.len());
        let (mut selection, mut bytes) = (Selection::default(), 0);
        for (at, place) in (start..end).zip(self.places.range(start..)) {
            bytes += place.end - place.start;
            if bytes > offset(bytes_max) && at > start {
                break;
            }
            if let Some(at) = at.checked_sub(evicted) {
                selection.cached.extend(self.cache.get(at).cloned());
            } else {
                let file = self.files.iter().rfind(|begin| **begin <= place.start);
                let file = file.copied().unwrap_or_default();
                selection.on_disk.push((file, place.clone()));
            }
        }
        selection
    }

    /// Whether the next record belongs in a new file.
    pub(super) fn needs_file(&self) -> bool {
        self.files.back().is_none_or(|begin| {
            self.records >= FILE_RECORDS
                || self.end.saturating_sub(*begin) >= self.bytes_max.unwrap_or(FILE_BYTES)
        })
    }

    /// Continues in the file that begins at byte `begin`.
    pub(super) fn start_file(&mut self, begin: u64) {
        self.files.push_back(begin);
        (self.end, self.records) = (begin, 0);
    }

    /// Forgets the files that end before the first entry, except for the last file. Returns where
    /// they begin.
    pub(super) fn take_purged_files(&mut self) -> Vec<u64> {
        let first = self.places.front().map_or(self.end, |place| place.start);
        let count = self.files.partition_point(|begin| *begin <= first);
        self.files.drain(..count.saturating_sub(1)).collect()
    }
}
