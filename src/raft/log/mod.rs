//! Implements openraft's log storage. Votes and entries are stored on disk, or in memory for
//! `-dev`.
//!
//! One mutex guards the log's contents. It is never held across an await or a disk operation. A
//! dedicated thread performs the disk writes, and batches them into one fsync. Nothing is
//! acknowledged before that fsync. Saving a vote waits for the fsync. An append returns early, and
//! a callback tells openraft when the entries are durable. Nothing waits for the record of a
//! commit; `commits` says when that reaches the disk.

mod backlog;
mod check;
mod codec;
mod commits;
mod contents;
mod disk;
mod error;
mod files;
mod mark;
mod scan;
mod torn;
mod writer;

#[cfg(test)]
mod damage_tests;
#[cfg(test)]
mod format_tests;
#[cfg(test)]
mod power_tests;
#[cfg(test)]
pub(super) mod tests;
#[cfg(test)]
mod writer_tests;

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;

use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use openraft::{LogState, OptionalSend};
use tokio::sync::{mpsc, oneshot, watch};

use super::type_config::{Entry, LogId, TypeConfig, Vote};
pub(super) use backlog::Backlog;
use quorate_base::host::{Location, SyncTimes, propagate_panic};
use quorate_base::types::RaftId;

use codec::{Action, Record, State};
use contents::Contents;
use disk::{Disk, writer_exited};
pub(super) use scan::Scan;

pub use error::LogError;

/// Maximum total size of the entries in one message to a peer. An entry that exceeds this limit is
/// sent alone. The limit is low enough for a slow peer to respond in time, and high enough that
/// round trips do not hold back a fast peer.
pub(super) const READ_BYTES_MAX: usize = 1024 * 1024;

/// Receives the log's first failure.
pub(super) type Failure = watch::Receiver<Option<String>>;

/// Receives the result of a sync.
type Waiter = Box<dyn FnOnce(io::Result<()>) + Send>;

/// Never used for sending. Dropping every clone tells [`Closed`] that the log is no longer in use.
type Open = mpsc::Sender<()>;

/// The log. Clones share it.
#[derive(Debug, Clone)]
pub(super) struct LogStore {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    contents: Mutex<Contents>,
    /// `None` if the log is only in memory.
    disk: Option<Disk>,
    /// Whether a vote has been persisted since the log was opened.
    voted: watch::Sender<bool>,
    vote_times: SyncTimes,
    backlog: Backlog,
    /// Whether a task waits to call [`Self::flush`].
    is_flush_due: AtomicBool,
    /// Whether a task waits to sync the record of a commit.
    is_sync_due: AtomicBool,
    _open: Open,
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.flush();
    }
}

/// Signals that every handle to the log has been dropped and its directory is unlocked.
#[derive(Debug)]
pub(super) struct Closed {
    open: mpsc::Receiver<()>,
    writer: Option<JoinHandle<()>>,
}

impl Closed {
    /// Waits until the log is closed.
    pub(super) async fn wait(&mut self) {
        // Nothing is ever sent; this returns when the channel closes.
        let _end: Option<()> = self.open.recv().await;
    }

    /// Like [`Self::wait`], but blocks. Every handle to the log must have been dropped.
    pub(super) fn join(self) {
        if let Some(Err(panic)) = self.writer.map(JoinHandle::join) {
            std::panic::resume_unwind(panic);
        }
    }
}

impl LogStore {
    /// A log that is only in memory.
    pub(super) fn in_memory() -> (Self, Closed) {
        Self::new(Contents::default(), None, mpsc::channel(1))
    }

    /// Opens the log of raft node `own` in `dir`. Blocks while it reads the whole log.
    ///
    /// # Errors
    /// See [`LogError`].
    pub(super) fn open_at(dir: &Location, own: RaftId) -> Result<(Self, Closed), LogError> {
        let channel = mpsc::channel(1);
        let (disk, contents, writer) = Disk::open(dir, own, channel.0.clone())?;
        let (log, mut closed) = Self::new(contents, Some(disk), channel);
        closed.writer = writer;
        Ok((log, closed))
    }

    fn new(
        contents: Contents,
        disk: Option<Disk>,
        (sender, open): (Open, mpsc::Receiver<()>),
    ) -> (Self, Closed) {
        let shared = Arc::new(Shared {
            contents: Mutex::new(contents),
            disk,
            vote_times: SyncTimes::default(),
            voted: watch::Sender::new(false),
            backlog: Backlog::default(),
            is_flush_due: AtomicBool::new(false),
            is_sync_due: AtomicBool::new(false),
            _open: sender,
        });
        (Self { shared }, Closed { open, writer: None })
    }

    /// Where the log begins and ends, its vote and its owner.
    pub(super) fn state(&self) -> io::Result<State> {
        Ok(self.lock()?.state.clone())
    }

    /// Whether there is a log in a directory.
    ///
    /// # Errors
    /// `Open`.
    pub(super) fn is_on_disk(dir: &Location) -> Result<bool, LogError> {
        match files::list(dir) {
            Ok(files) => Ok(!files.is_empty()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(source) => Err(LogError::io(dir.path())(source)),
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
    pub(super) fn failure(&self) -> Option<Failure> {
        self.disk().map(|disk| disk.failure.clone())
    }

    /// Returns a handle to the size of the unsynced entries. It does not keep the log open.
    pub(super) fn backlog(&self) -> Backlog {
        self.shared.backlog.clone()
    }

    /// Watches whether the log has persisted a vote since it was opened. The returned receiver does
    /// not keep the log open.
    pub(super) fn voted(&self) -> watch::Receiver<bool> {
        self.shared.voted.subscribe()
    }

    /// Returns a handle that tells how long this log's syncs take. It does not keep the log open.
    pub(super) fn sync_times(&self) -> SyncTimes {
        self.disk().map_or_default(|disk| disk.sync_times.clone())
    }

    /// Like [`Self::sync_times`], for votes only.
    pub(super) fn vote_times(&self) -> SyncTimes {
        self.shared.vote_times.clone()
    }

    fn disk(&self) -> Option<&Disk> {
        self.shared.disk.as_ref()
    }

    fn lock(&self) -> io::Result<MutexGuard<'_, Contents>> {
        self.shared.contents.lock().map_err(|_poisoned| {
            io::Error::other("the raft log is unusable after an earlier panic")
        })
    }

    /// Hands the pending records to the disk, and has them synced if someone waits.
    fn submit(&self, contents: &mut Contents, waiter: Option<Waiter>) -> io::Result<()> {
        if let Some(disk) = self.disk() {
            return disk.submit(contents, waiter);
        }
        drop(contents.take_pending());
        if let Some(waiter) = waiter {
            waiter(Ok(()));
        }
        Ok(())
    }

    /// Makes a change, and waits until it is durable.
    async fn write_synced(&self, action: Action) -> io::Result<()> {
        let (sender, synced) = oneshot::channel();
        {
            let mut contents = self.lock()?;
            contents.write(Record::Action(action))?;
            // The receiver may already have been dropped during shutdown.
            self.submit(
                &mut contents,
                Some(Box::new(|result| drop(sender.send(result)))),
            )?;
        }
        synced.await.map_err(|_dropped| writer_exited())?
    }

    /// Purges the entries up to `upto`, without waiting for the disk.
    fn start_purge(&self, upto: LogId) -> io::Result<()> {
        let mut contents = self.lock()?;
        if upto.index() < next_index(contents.state.purged) {
            return Ok(());
        }
        contents.write(Record::Action(Action::PurgeUpto(upto)))?;
        self.submit(&mut contents, None)?;
        self.disk()
            .map_or(Ok(()), |disk| disk.remove_purged(&mut contents))
    }

    async fn read(&self, indexes: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        loop {
            let selection = self.lock()?.select(indexes.clone(), bytes_max);
            let (Some(disk), Some(first)) = (self.disk(), selection.on_disk.first()) else {
                return Ok(selection.cached);
            };
            if disk.dir.simulated().is_some() {
                return files::read_entries(&disk.dir, selection);
            }
            let (dir, first) = (disk.dir.clone(), first.clone());
            let reading = tokio::task::spawn_blocking(move || files::read_entries(&dir, selection));
            let read = propagate_panic(reading.await).ok_or(io::ErrorKind::Interrupted)?;
            // A purge may have removed the file meanwhile.
            if read.is_ok() || self.lock()?.select(indexes.clone(), 0).on_disk == [first] {
                return read;
            }
        }
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<Entry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.read(half_open(&range), usize::MAX).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(start..end, READ_BYTES_MAX).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.lock()?.state.vote)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let state = self.state()?;
        Ok(LogState {
            last_purged_log_id: state.purged,
            last_log_id: state.last,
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
            // Readers must still see it. That a later checkpoint stores it does no harm.
            if vote.committed {
                self.lock()?.state.vote = Some(*vote);
            }
            return Ok(());
        }
        let _timer = self.shared.vote_times.start();
        self.write_synced(Action::SaveVote(*vote)).await?;
        self.shared.voted.send_replace(true);
        Ok(())
    }

    /// An index past the last entry is skipped, because a restart could not replay up to it.
    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let mut contents = self.lock()?;
        let is_news = committed > contents.state.committed && committed <= contents.state.last;
        let Some(committed) = committed.filter(|_| is_news) else {
            return Ok(());
        };
        contents.write(Record::Action(Action::Commit(committed)))?;
        if self.disk().is_none() {
            return self.submit(&mut contents, None);
        }
        let is_leader = contents.state.is_of_leader();
        drop(contents);
        self.shared.store_commit(is_leader);
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.lock()?.state.committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        {
            let (mut contents, mut count) = (self.lock()?, 0);
            for entry in entries {
                contents.write(Record::Action(Action::Append(entry)))?;
                count += 1;
            }
            let share = self.shared.backlog.add(count, contents.pending_len());
            let waiter = Box::new(move |result| {
                drop(share);
                callback.io_completed(result);
            });
            self.submit(&mut contents, Some(waiter))?;
        }
        // Only now, because openraft may already send readers to these entries.
        self.shared.backlog.admit_append().await;
        if self.disk().is_some() {
            // Yield, so that other tasks can queue more writes and the next append is a batch.
            // Otherwise openraft would wake for the first write and append only that entry.
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Truncates the log and waits until the truncation is durable.
    ///
    /// The wait matters because openraft may install a snapshot next. Doing so can move the start
    /// of the log past the truncated entries. If a crash then undid the truncation, the log would
    /// start after its own end, and could not be opened.
    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        let keep = last_log_id.max(self.state()?.purged);
        self.write_synced(Action::TruncateAfter(keep)).await
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        self.start_purge(log_id)
    }
}

/// Durably purges the entries up to `upto` from the log in `dir`. Everything else is kept,
/// including the vote. This function blocks.
///
/// # Errors
/// See [`LogError`].
pub(super) fn drop_entries(dir: &Location, own: RaftId, upto: LogId) -> Result<(), LogError> {
    let (log, closed) = LogStore::open_at(dir, own)?;
    let (purged, failure) = (log.start_purge(upto), log.failure());
    drop(log);
    closed.join();
    let failure = failure.and_then(|failure| failure.borrow().clone());
    let result = failure.map_or(purged, |text| Err(io::Error::other(text)));
    result.map_err(LogError::io(dir.path()))
}

fn offset(len: usize) -> u64 {
    u64::try_from(len).unwrap_or(u64::MAX)
}

/// The index after an entry; 0 for `None`.
fn next_index(log_id: Option<LogId>) -> u64 {
    log_id.map_or(0, |log_id| log_id.index().saturating_add(1))
}

fn half_open(range: &impl RangeBounds<u64>) -> Range<u64> {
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
    start..end
}
