//! The thread that writes the log's files. It syncs all writes that are waiting with one fsync.
//!
//! An fsync is much slower if the file has grown, because the file system must then commit its own
//! journal. So the writer extends the last file with zeros, and small writes replace those. It cuts
//! the zeros off when it closes the file. After a crash, the next start does that.
//!
//! Nothing is written after the first failed write or fsync, because data lost in a failed fsync
//! cannot be recovered by a later one. All pending and future writes fail with that first error,
//! and its message names the affected file. The process must then exit.
//!
//! On a simulated file system the writer is a task, which waits for jobs and for syncs in simulated
//! time. That is why its functions are `async`. On the thread they block, and are never pending.

use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::Receiver;

use quorate_base::host::{Location, OpenFile, Opening};
use quorate_base::types::remedy;
use tokio::sync::{mpsc, watch};

use super::mark::{Mark, Position};
use super::{SyncTimes, Waiter, files, offset};

/// How many zeros follow a write that extends the file.
const PADDING: usize = 64 * 1024;

/// A larger write gets no padding, because the zeros would last for only a few more.
const PADDED_WRITE_MAX: usize = PADDING / 8;

/// A task for the writer.
pub(super) enum Job {
    /// Appends records, after which the log ends at the position, and syncs it if someone waits. As
    /// two jobs, these would wake the thread twice.
    Write(Vec<u8>, Position, Option<Waiter>),
    /// Continues in a new file.
    StartFile,
    /// Removes the file that begins at this byte.
    Remove(u64),
}

/// The jobs that wait for the writer.
pub(super) struct Queue {
    pub(super) jobs: Receiver<Job>,
    /// Rings for new jobs if the writer is a task, which must not block.
    pub(super) bell: Option<mpsc::Receiver<()>>,
}

impl Queue {
    /// Waits for a job; `None` once the log is dropped and no job is left.
    async fn next(&mut self) -> Option<Job> {
        let Some(bell) = &mut self.bell else {
            return self.jobs.recv().ok();
        };
        loop {
            if let Ok(job) = self.jobs.try_recv() {
                return Some(job);
            }
            bell.recv().await?;
        }
    }
}

pub(super) struct Writer {
    dir: Location,
    path: Location,
    file: Box<dyn OpenFile>,
    /// How many zeros follow the file's cursor.
    padding: usize,
    mark: Mark,
    /// The records for the next write.
    buffer: Vec<u8>,
    /// Where the log ends after them.
    end: Position,
    /// Who waits for the next sync.
    waiters: Vec<Waiter>,
    /// Where the synced part of the log ends.
    pub(super) synced: Arc<AtomicU64>,
    pub(super) sync_times: SyncTimes,
}

impl Writer {
    /// Continues the log at `end`, up to which it must be synced. `path` is its last file, if any.
    pub(super) fn open(dir: &Location, path: Option<PathBuf>, end: Position) -> io::Result<Self> {
        let (file, path) = if let Some(path) = path {
            let path = dir.with_path(path);
            let mut file = path.open(Opening::Write)?;
            file.seek(SeekFrom::End(0))?;
            (file, path)
        } else {
            let path = files::path(dir, end.bytes);
            (path.open(Opening::Create)?, path)
        };
        Ok(Self {
            dir: dir.clone(),
            path,
            file,
            padding: 0,
            // This also syncs the directory.
            mark: Mark::open(dir, end)?,
            buffer: Vec::new(),
            end,
            waiters: Vec::new(),
            synced: Arc::new(end.bytes.into()),
            sync_times: SyncTimes::default(),
        })
    }

    /// Does the jobs until their sender is dropped, and then syncs the log.
    pub(super) async fn run(mut self, mut queue: Queue, failure: &watch::Sender<Option<String>>) {
        let Err(error) = self.run_all(&mut queue).await else {
            return;
        };
        let (file, hint) = (self.path.path().display(), remedy(&error));
        let text = format!("write the raft log file {file}: {error}; {hint}");
        failure.send_replace(Some(text.clone()));
        let fail = |waiter: Waiter| waiter(Err(io::Error::new(error.kind(), text.clone())));
        self.waiters.into_iter().for_each(fail);
        while let Some(job) = queue.next().await {
            job.into_waiter().into_iter().for_each(fail);
        }
    }

    async fn run_all(&mut self, queue: &mut Queue) -> io::Result<()> {
        while let Some(first) = queue.next().await {
            let batch: Vec<Job> = [first].into_iter().chain(queue.jobs.try_iter()).collect();
            let mut batch = batch.into_iter();
            let done = self.run_batch(&mut batch).await;
            self.waiters.extend(batch.filter_map(Job::into_waiter));
            done?;
        }
        self.finish_file().await
    }

    /// Appends records without a sync, before the writer runs.
    pub(super) fn write_first(&mut self, records: Vec<u8>, end: Position) -> io::Result<()> {
        (self.buffer, self.end) = (records, end);
        self.write()
    }

    async fn run_batch(&mut self, jobs: &mut std::vec::IntoIter<Job>) -> io::Result<()> {
        for job in jobs {
            match job {
                Job::Write(bytes, end, waiter) => {
                    if self.buffer.is_empty() {
                        self.buffer = bytes;
                    } else {
                        self.buffer.extend(bytes);
                    }
                    self.end = end;
                    self.waiters.extend(waiter);
                }
                Job::StartFile => self.start_file().await?,
                Job::Remove(begin) => self.remove(begin).await?,
            }
        }
        if self.waiters.is_empty() {
            return self.write();
        }
        self.sync().await
    }

    fn write(&mut self) -> io::Result<()> {
        // A disk that hangs can block a write as well as a sync.
        let _timer = self.sync_times.start();
        let mut bytes = std::mem::take(&mut self.buffer);
        let len = bytes.len();
        if len <= self.padding || len > PADDED_WRITE_MAX {
            self.padding = self.padding.saturating_sub(len);
            return self.file.write_all(&bytes);
        }
        let cursor = self.file.stream_position()? + offset(len);
        bytes.resize(len + PADDING, 0);
        self.file.write_all(&bytes)?;
        self.padding = PADDING;
        self.file.seek(SeekFrom::Start(cursor)).map(drop)
    }

    /// Syncs the file, and ends it at its last record.
    async fn finish_file(&mut self) -> io::Result<()> {
        self.sync().await?;
        if std::mem::take(&mut self.padding) > 0 {
            let (_timer, len) = (self.sync_times.start(), self.file.stream_position()?);
            self.file.set_len(len)?;
            self.file.sync_data()?;
        }
        Ok(())
    }

    async fn sync(&mut self) -> io::Result<()> {
        if self.synced.load(Ordering::Acquire) < self.end.bytes {
            self.write()?;
            let _timer = self.sync_times.start();
            if let Some(files) = self.dir.simulated() {
                files.delay().await;
            }
            self.file.sync_data()?;
            self.mark.set(self.end)?;
            self.synced.store(self.end.bytes, Ordering::Release);
        }
        self.waiters.drain(..).for_each(|waiter| waiter(Ok(())));
        Ok(())
    }

    async fn start_file(&mut self) -> io::Result<()> {
        // Opening the log relies on this order: only the last file can be torn.
        self.finish_file().await?;
        let _timer = self.sync_times.start();
        self.path = files::path(&self.dir, self.end.bytes);
        self.file = self.path.open(Opening::Create)?;
        self.dir.sync_dir()
    }

    /// The removal needs no sync: a file that comes back is removed again by the next purge.
    async fn remove(&mut self, begin: u64) -> io::Result<()> {
        // The purge must be durable first.
        self.sync().await?;
        let (_timer, path) = (self.sync_times.start(), files::path(&self.dir, begin));
        path.remove_file()
            .inspect_err(|_| self.path.clone_from(&path))
    }
}

impl Job {
    fn into_waiter(self) -> Option<Waiter> {
        match self {
            Self::Write(.., waiter) => waiter,
            Self::StartFile | Self::Remove(_) => None,
        }
    }
}
