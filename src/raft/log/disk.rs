//! The on-disk log, built on the `raft-log` crate. Votes and entries share one sequence of files.
//! Each record has a checksum, and only the last file is ever modified.
//!
//! Opening the log drops a torn record at the very end, and logs that record's file and byte range.
//! Dropping it is safe, because a record is acknowledged only after it is synced. A separate file
//! tracks how far the log has been synced, and opening fails if the log is shorter than that.
//! Opening also fails on any other corruption, and leaves the files unchanged.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use openraft::storage::IOFlushed;
use raft_log::api::raft_log_writer::RaftLogWriter;
use raft_log::chunked_wal::ChunkedWal;
use raft_log::codeq::OffsetSize;
use raft_log::types::Segment;
use raft_log::{Config, RaftLog, RaftWalTypes, chunked_wal};
use tokio::sync::{oneshot, watch};

use super::super::type_config::{Entry, LogId, TypeConfig, Vote, encoded_len};
use super::check;
use super::codec::{Owner, StoredLogId, StoredPayload, StoredVote};
use super::mark::{Mark, Position};
use super::writer::{LogTypes, Waiter, WriteCallback, Writes};
use super::{LogBounds, LogError, SyncTimes, next_index};
use crate::types::RaftId;

/// File size at which the log rolls over to a new file. All entries of the current file are cached,
/// so this must stay well below a server's memory budget of 25 MiB.
const CHUNK_BYTES: usize = 8 * 1024 * 1024;
/// The log starts a new file after this many records. This bounds memory use: all entries of the
/// current file are cached, and even a tiny entry has a few hundred bytes of overhead.
const CHUNK_RECORDS: usize = 4 * 1024;
/// Maximum number of entries to cache from older log files, which are no longer written to.
const CACHE_ITEMS: usize = 1024;
/// Maximum number of bytes to cache from older log files, which are no longer written to.
const CACHE_BYTES: usize = 4 * 1024 * 1024;
/// Size of the buffer for reading the log at startup.
const READ_BUFFER_BYTES: usize = 256 * 1024;
/// How long the writer thread collects writes before an fsync. Without this delay, writes would
/// never be batched. The added latency is small, because an fsync takes at least ten times as long
/// as the delay.
const BATCH_WAIT: Duration = Duration::from_micros(50);

/// The log on disk.
#[derive(Debug)]
pub(super) struct DiskLog {
    log: RaftLog<LogTypes>,
    writes: Arc<Writes>,
    /// The byte offset of the end of the log, including records that are not on disk yet.
    end: u64,
    pub(super) sync_times: SyncTimes,
}

impl DiskLog {
    pub(super) fn open(dir: &Path, own: RaftId) -> Result<Self, LogError> {
        let fail = LogError::io(dir);
        make_dir(dir).map_err(fail)?;
        let Some(dir_text) = dir.to_str() else {
            return Err(LogError::Path {
                path: dir.to_owned(),
            });
        };
        let settings = settings(dir_text);
        let locked = ChunkedWal::<RaftWalTypes<LogTypes>>::acquire_lock(&settings.wal);
        let position = {
            let _locked = locked.map_err(fail)?;
            check::prepare(dir, own)?
        };
        let opened = RaftLog::open(Arc::new(settings));
        let log = opened.map_err(|error| check::find_damage(dir).unwrap_or_else(|| fail(error)))?;
        check_holes(dir, &log)?;
        let mark = Mark::open(dir, position).map_err(fail)?;
        let mut opened = Self {
            log,
            writes: Arc::new(Writes::new(dir.to_owned(), mark)),
            end: position.bytes,
            sync_times: SyncTimes::default(),
        };
        opened.check_owner(dir, own)?;
        Ok(opened)
    }

    fn check_owner(&mut self, dir: &Path, own: RaftId) -> Result<(), LogError> {
        let path = dir.to_owned();
        match self.log.log_state().user_data {
            Some(Owner(owner)) if owner != own => Err(LogError::Foreign { path, owner, own }),
            Some(_) => Ok(()),
            // Record that the log belongs to this node. No fsync is needed, because syncing any
            // later record also syncs this one.
            None => self
                .record(|log| log.save_user_data(Some(Owner(own))))
                .and_then(|()| self.submit(false, Waiter::Nobody))
                .map_err(|source| LogError::Open { path, source }),
        }
    }

    /// Watches for the first failed write.
    pub(super) fn failure(&self) -> watch::Receiver<Option<String>> {
        self.writes.failure()
    }

    /// Calls the closure `records` to add records to the write buffer, then updates `self.end`.
    fn record(
        &mut self,
        records: impl FnOnce(&mut RaftLog<LogTypes>) -> io::Result<Segment>,
    ) -> io::Result<()> {
        let last = records(&mut self.log).map_err(|error| self.failed(error))?;
        self.end = last.end().0;
        Ok(())
    }

    /// Submits the buffered records to the writer thread, which reports the result to `waiter`.
    fn submit(&mut self, sync: bool, waiter: Waiter) -> io::Result<()> {
        let position = sync.then(|| Position {
            bytes: self.end,
            last: self.log.log_state().last().map(|id| id.0),
        });
        let timer = sync.then(|| self.sync_times.start());
        let synced = WriteCallback::new(waiter, position, timer, Arc::clone(&self.writes));
        let handed = self.log.flush(sync, Some(synced));
        handed.map_err(|error| self.failed(error))
    }

    /// Records a failure. If the writer thread has exited, `error` says only that, so prefer the
    /// error that ended the thread.
    fn failed(&self, error: io::Error) -> io::Error {
        let cause = self.log.wait_worker_idle().err();
        self.writes.failed(&cause.unwrap_or(error))
    }

    pub(super) fn bounds(&self) -> LogBounds {
        let state = self.log.log_state();
        LogBounds {
            purged: state.purged().map(|id| id.0),
            last: state.last().map(|id| id.0),
        }
    }

    pub(super) fn vote(&self) -> Option<Vote> {
        self.log.log_state().vote().map(|vote| vote.0)
    }

    pub(super) fn committed(&self) -> Option<LogId> {
        self.log.log_state().committed().map(|id| id.0)
    }

    pub(super) fn read(
        &self,
        (start, end): (u64, u64),
        bytes_max: usize,
    ) -> io::Result<Vec<Entry>> {
        let mut bytes = 0_usize;
        let mut entries = Vec::new();
        if start >= end {
            return Ok(entries);
        }
        for read in self.log.read(start, end) {
            let (StoredLogId(log_id), StoredPayload(payload)) = read?;
            if bytes_max != usize::MAX {
                bytes = bytes.saturating_add(encoded_len(&payload));
            }
            if bytes > bytes_max && !entries.is_empty() {
                break;
            }
            entries.push(Entry { log_id, payload });
        }
        Ok(entries)
    }

    /// Writes a vote. The returned channel reports when the vote is on disk.
    pub(super) fn save_vote(
        &mut self,
        vote: &Vote,
    ) -> io::Result<oneshot::Receiver<io::Result<()>>> {
        let (synced, wait) = oneshot::channel();
        self.record(|log| log.save_vote(StoredVote(*vote)))?;
        self.submit(true, Waiter::Change(synced))?;
        Ok(wait)
    }

    /// Records the commit index, without fsync. An index past the last entry is skipped, because
    /// the log library rejects it.
    pub(super) fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let state = self.log.log_state();
        let Some(committed) = committed.map(StoredLogId) else {
            return Ok(());
        };
        if Some(&committed) > state.last() || Some(&committed) <= state.committed() {
            return Ok(());
        }
        self.record(|log| log.commit(committed))?;
        self.submit(false, Waiter::Nobody)
    }

    pub(super) fn append(
        &mut self,
        entries: impl IntoIterator<Item = Entry>,
        callback: IOFlushed<TypeConfig>,
    ) -> io::Result<()> {
        let stored = entries
            .into_iter()
            .map(|entry| (StoredLogId(entry.log_id), StoredPayload(entry.payload)));
        self.record(|log| log.append(stored))?;
        self.submit(true, Waiter::Entries(callback))
    }

    /// Removes any entries after `keep`. The returned channel reports when the removal is on disk.
    pub(super) fn truncate_after(
        &mut self,
        keep: Option<LogId>,
    ) -> io::Result<oneshot::Receiver<io::Result<()>>> {
        let (synced, wait) = oneshot::channel();
        if keep.map(StoredLogId).as_ref() < self.log.log_state().last() {
            self.record(|log| log.truncate(next_index(keep)))?;
        }
        self.submit(true, Waiter::Change(synced))?;
        Ok(wait)
    }

    /// Purges the entries up to `upto`, and blocks until the purge is durable.
    pub(super) fn purge_synced(&mut self, upto: LogId) -> io::Result<()> {
        self.purge(upto)?;
        self.log
            .wait_worker_idle()
            .map_err(|error| self.failed(error))?;
        match &*self.writes.failure().borrow() {
            Some(first) => Err(io::Error::other(first.clone())),
            None => Ok(()),
        }
    }

    /// Purges the entries up to `upto`. Requests an fsync, because `raft-log` deletes obsolete
    /// files only after syncing.
    pub(super) fn purge(&mut self, upto: LogId) -> io::Result<()> {
        self.record(|log| log.purge(StoredLogId(upto)))?;
        self.submit(true, Waiter::Nobody)
    }
}

impl Drop for DiskLog {
    /// Syncs pending writes and records the synced position. A failure is harmless, because the
    /// last log file is then rewritten at the next start to make it durable.
    fn drop(&mut self) {
        if self.submit(true, Waiter::Nobody).is_ok() {
            let _synced_or_not = self.log.wait_worker_idle().map_err(|it| self.failed(it));
        }
    }
}

fn settings(dir: &str) -> Config {
    Config {
        wal: chunked_wal::Config {
            dir: dir.to_owned(),
            read_buffer_size: Some(READ_BUFFER_BYTES),
            chunk_max_records: Some(CHUNK_RECORDS),
            chunk_max_size: Some(CHUNK_BYTES),
            truncate_incomplete_record: Some(true),
            flush_batch_wait: Some(BATCH_WAIT),
            ..chunked_wal::Config::default()
        },
        log_cache_max_items: Some(CACHE_ITEMS),
        log_cache_capacity: Some(CACHE_BYTES),
    }
}

/// Creates the directory and syncs its parent.
fn make_dir(dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    match dir.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => File::open(parent)?.sync_all(),
        _ => Ok(()),
    }
}

/// Checks that the log's first entry exists, and that no entry lies past the log's recorded end.
/// Without this check, a missing first log file or swapped files would go unnoticed.
fn check_holes(dir: &Path, log: &RaftLog<LogTypes>) -> Result<(), LogError> {
    let state = log.log_state();
    let first = next_index(state.purged().map(|id| id.0));
    let end = next_index(state.last().map(|id| id.0));
    let is_there = |from: u64, to: u64| log.read(from, to).next().is_some();
    let hole = if first < end && !is_there(first, first.saturating_add(1)) {
        format!("entry {first} is missing")
    } else if is_there(end, u64::MAX) {
        format!(
            "its files are not in order: it should end before entry {end} but has later entries"
        )
    } else {
        return Ok(());
    };
    let path = dir.to_owned();
    Err(LogError::Hole { path, hole })
}
