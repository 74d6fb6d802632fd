//! Implements openraft's log storage. Votes and entries are stored on disk, or in memory for
//! `-dev`.
//!
//! One mutex guards the log, and is never held across an await. A dedicated thread performs the
//! disk writes, and batches them into one fsync. Nothing is acknowledged before that fsync. Saving
//! a vote waits for the fsync. An append returns early, and a callback tells openraft when the
//! entries are durable. The commit index is not synced, because it is stored only to speed up a
//! restart.

mod check;
mod codec;
mod disk;
mod error;
mod files;
mod journal;
mod mark;
mod memory;
mod scan;
mod torn;
mod writer;

#[cfg(test)]
mod damage_tests;
#[cfg(test)]
mod power_tests;
#[cfg(test)]
mod tests;

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use futures_util::FutureExt as _;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use openraft::{LogState, OptionalSend};
use tokio::sync::{mpsc, oneshot, watch};

use super::type_config::{Entry, LogId, TypeConfig, Vote};
use crate::host::{Store, SyncTimes, sync_times};
use crate::types::RaftId;
use disk::DiskLog;
use journal::JournalLog;
use memory::MemoryLog;
pub(super) use scan::Scan;

pub use error::LogError;

/// Maximum total size of the entries in one message to a peer. An entry that exceeds this limit is
/// sent alone. The limit is low enough for a slow peer to respond in time, and high enough that
/// round trips do not hold back a fast peer.
pub(super) const READ_BYTES_MAX: usize = 1024 * 1024;

/// Receives the log's first failure.
pub(super) type Failure = watch::Receiver<Option<String>>;

/// The log. Clones share it.
#[derive(Debug, Clone)]
pub(super) struct LogStore {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    log: Mutex<Kind>,
    /// Whether a vote has been persisted since the log was opened.
    voted: watch::Sender<bool>,
    sync_times: SyncTimes,
    vote_times: SyncTimes,
    /// Never used for sending. Dropping it tells [`Closed`] that the log is no longer in use.
    _open: mpsc::Sender<()>,
}

#[derive(Debug)]
enum Kind {
    Disk(Box<DiskLog>),
    Journal(JournalLog),
    Memory(MemoryLog),
}

/// Where a log begins and ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LogBounds {
    /// The last entry that was purged.
    pub(super) purged: Option<LogId>,
    /// The last entry or, if the log is empty, the last purged entry.
    pub(super) last: Option<LogId>,
}

/// Signals that every handle to the log has been dropped and its directory is unlocked.
#[derive(Debug)]
pub(super) struct Closed(mpsc::Receiver<()>);

impl Closed {
    /// Waits until the log is closed.
    pub(super) async fn wait(&mut self) {
        // Nothing is ever sent; this returns when the channel closes.
        let _end: Option<()> = self.0.recv().await;
    }
}

impl LogStore {
    /// Opens the log of raft node `own` in `dir`, or creates an in-memory log if `dir` is `None`.
    /// Blocks while it reads the whole log.
    ///
    /// # Errors
    /// See [`LogError`].
    pub(super) fn open(dir: Option<&Path>, own: RaftId) -> Result<(Self, Closed), LogError> {
        let kind = match dir {
            Some(dir) => Kind::Disk(Box::new(DiskLog::open(dir, own)?)),
            None => Kind::Memory(MemoryLog::default()),
        };
        Ok(Self::new(kind))
    }

    /// Opens a log that is kept in `store`, such as a simulated disk, instead of in a directory.
    ///
    /// # Errors
    /// `Open`, `Damaged`.
    pub(super) fn open_journal(store: Arc<dyn Store>) -> Result<(Self, Closed), LogError> {
        Ok(Self::new(Kind::Journal(JournalLog::open(store)?)))
    }

    fn new(kind: Kind) -> (Self, Closed) {
        let (open, closed) = mpsc::channel(1);
        let sync_times = match &kind {
            Kind::Disk(log) => log.sync_times.clone(),
            Kind::Journal(log) => log.sync_times.clone(),
            Kind::Memory(_) => SyncTimes::default(),
        };
        let shared = Arc::new(Shared {
            sync_times,
            vote_times: SyncTimes::default(),
            log: Mutex::new(kind),
            voted: watch::Sender::new(false),
            _open: open,
        });
        (Self { shared }, Closed(closed))
    }

    /// Where the log begins and ends.
    pub(super) fn bounds(&self) -> io::Result<LogBounds> {
        Ok(match &*self.lock()? {
            Kind::Disk(log) => log.bounds(),
            Kind::Journal(log) => log.memory().bounds(),
            Kind::Memory(log) => log.bounds(),
        })
    }

    /// Whether there is a log in a directory.
    ///
    /// # Errors
    /// `Open`.
    pub(super) fn is_on_disk(dir: &Path) -> Result<bool, LogError> {
        match files::list(dir) {
            Ok(files) => Ok(!files.is_empty()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(source) => Err(LogError::io(dir)(source)),
        }
    }

    /// Waits for the first failed write, and returns a message that names the file and the cause.
    /// The log accepts no writes after a failure. Returns `None` when the log closes without one,
    /// and at once for an in-memory log.
    pub(super) async fn failed(failure: Option<Failure>) -> Option<String> {
        failure?.wait_for(Option::is_some).await.ok()?.clone()
    }

    /// Returns a channel receiver that reports the log's first write error. Pass the receiver to
    /// [`Self::failed`]. Holding it does not keep the log open.
    pub(super) fn failure(&self) -> io::Result<Option<Failure>> {
        Ok(match &*self.lock()? {
            Kind::Disk(log) => Some(log.failure()),
            Kind::Journal(_) | Kind::Memory(_) => None,
        })
    }

    /// Watches whether the log has persisted a vote since it was opened. The returned receiver does
    /// not keep the log open.
    pub(super) fn voted(&self) -> watch::Receiver<bool> {
        self.shared.voted.subscribe()
    }

    /// Returns a handle that tells how long this log's syncs take. It does not keep the log open.
    pub(super) fn sync_times(&self) -> SyncTimes {
        self.shared.sync_times.clone()
    }

    /// Like [`Self::sync_times`], for votes only.
    pub(super) fn vote_times(&self) -> SyncTimes {
        self.shared.vote_times.clone()
    }

    fn lock(&self) -> io::Result<MutexGuard<'_, Kind>> {
        self.shared.log.lock().map_err(|_poisoned| {
            io::Error::other("the raft log is unusable after an earlier panic")
        })
    }

    fn read(&self, range: (u64, u64), bytes_max: usize) -> io::Result<Vec<Entry>> {
        match &*self.lock()? {
            Kind::Disk(log) => log.read(range, bytes_max),
            Kind::Journal(log) => Ok(log.memory().read(range, bytes_max)),
            Kind::Memory(log) => Ok(log.read(range, bytes_max)),
        }
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<Entry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.read(half_open(&range), usize::MAX)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read((start, end), READ_BYTES_MAX)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(match &*self.lock()? {
            Kind::Disk(log) => log.vote(),
            Kind::Journal(log) => log.memory().vote(),
            Kind::Memory(log) => log.vote(),
        })
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let bounds = self.bounds()?;
        Ok(LogState {
            last_purged_log_id: bounds.purged,
            last_log_id: bounds.last,
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    /// Saves a vote, unless it differs from the saved one only in that the candidate has won. Raft
    /// does not need that fact after a restart, and a new leader could send no heartbeat during
    /// the fsync.
    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let saved = self.read_vote().await?;
        if saved.is_some_and(|saved| saved.leader_id == vote.leader_id) {
            return Ok(());
        }
        let _timer = self.shared.vote_times.start();
        let synced = match &mut *self.lock()? {
            Kind::Disk(log) => wait_synced(log.save_vote(vote)?).boxed(),
            Kind::Journal(log) => log.save_vote(vote)?,
            Kind::Memory(log) => {
                log.save_vote(vote);
                std::future::ready(Ok(())).boxed()
            }
        };
        synced.await?;
        self.shared.voted.send_replace(true);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        match &mut *self.lock()? {
            Kind::Disk(log) => log.save_committed(committed),
            Kind::Journal(log) => log.save_committed(committed),
            Kind::Memory(log) => {
                log.save_committed(committed);
                Ok(())
            }
        }
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(match &*self.lock()? {
            Kind::Disk(log) => log.committed(),
            Kind::Journal(log) => log.memory().committed(),
            Kind::Memory(log) => log.committed(),
        })
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        match &mut *self.lock()? {
            Kind::Disk(log) => log.append(entries, callback)?,
            Kind::Journal(log) => return log.append(entries, callback),
            Kind::Memory(log) => {
                log.append(entries);
                callback.io_completed(Ok(()));
                return Ok(());
            }
        }
        // Yield, so that other tasks can queue more writes and the next append is a batch.
        // Otherwise openraft would wake for the first write and append only that entry.
        tokio::task::yield_now().await;
        Ok(())
    }

    /// Truncates the log and waits until the truncation is durable.
    ///
    /// The wait matters because openraft may install a snapshot next. Doing so can move the start
    /// of the log past the truncated entries. If a crash then undid the truncation, the log would
    /// start after its own end, and could not be opened.
    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        let synced = match &mut *self.lock()? {
            Kind::Disk(log) => wait_synced(log.truncate_after(last_log_id)?).boxed(),
            Kind::Journal(log) => log.truncate_after(last_log_id)?,
            Kind::Memory(log) => {
                log.truncate_after(last_log_id);
                std::future::ready(Ok(())).boxed()
            }
        };
        synced.await
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        match &mut *self.lock()? {
            Kind::Disk(log) => log.purge(log_id),
            Kind::Journal(log) => log.purge(log_id),
            Kind::Memory(log) => {
                log.purge(log_id);
                Ok(())
            }
        }
    }
}

/// Durably purges the entries up to `upto` from the log in `dir`. Everything else is kept,
/// including the vote. This function blocks.
///
/// # Errors
/// See [`LogError`].
pub(super) fn drop_entries(dir: &Path, own: RaftId, upto: LogId) -> Result<(), LogError> {
    let mut log = DiskLog::open(dir, own)?;
    log.purge_synced(upto).map_err(LogError::io(dir))
}

async fn wait_synced(synced: oneshot::Receiver<io::Result<()>>) -> io::Result<()> {
    synced
        .await
        .map_err(|_dropped| io::Error::other("the raft log's writer thread exited"))?
}

/// The index after an entry; 0 for `None`.
fn next_index(log_id: Option<LogId>) -> u64 {
    log_id.map_or(0, |log_id| log_id.index().saturating_add(1))
}

fn half_open(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(last) => last.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}
