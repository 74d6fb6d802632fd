//! The thread that writes the log's files. It syncs all writes that are waiting with one fsync.
//!
//! An fsync is much slower if the file has grown, because the file system must then commit its own
//! journal. So the writer extends the last file with zeros, and small writes replace those. It cuts
//! the zeros off when it closes the file. After a crash, the next start does that.
//!
//! Nothing is written after the first failed write or fsync, because data lost in a failed fsync
//! cannot be recovered by a later one. All pending and future writes fail with that first error,
//! and its message names the affected file. The process must then exit.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::Receiver;

use tokio::sync::watch;

use super::mark::{Mark, Position};
use super::{SyncTimes, Waiter, files, offset};
use crate::host::create_private;
use crate::types::remedy;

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

pub(super) struct Writer {
    dir: PathBuf,
    path: PathBuf,
    file: File,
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
    pub(super) fn open(dir: &Path, path: Option<PathBuf>, end: Position) -> io::Result<Self> {
        let (file, path) = if let Some(path) = path {
            let mut file = OpenOptions::new().write(true).open(&path)?;
            file.seek(SeekFrom::End(0))?;
            (file, path)
        } else {
            let path = files::path(dir, end.bytes);
            (create_private(&path)?, path)
        };
        Ok(Self {
            dir: dir.to_owned(),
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
    pub(super) fn run(mut self, jobs: &Receiver<Job>, failure: &watch::Sender<Option<String>>) {
        let written = jobs.iter().try_for_each(|first| {
            let batch: Vec<Job> = [first].into_iter().chain(jobs.try_iter()).collect();
            let mut batch = batch.into_iter();
            let done = self.run_batch(&mut batch);
            self.waiters.extend(batch.filter_map(Job::into_waiter));
            done
        });
        let Err(error) = written.and_then(|()| self.finish_file()) else {
            return;
        };
        let (file, hint) = (self.path.display(), remedy(&error));
        let text = format!("write the raft log file {file}: {error}; {hint}");
        failure.send_replace(Some(text.clone()));
        let later = jobs.iter().filter_map(Job::into_waiter);
        for waiter in self.waiters.into_iter().chain(later) {
            waiter(Err(io::Error::new(error.kind(), text.clone())));
        }
    }

    pub(super) fn run_batch(&mut self, jobs: impl Iterator<Item = Job>) -> io::Result<()> {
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
                Job::StartFile => self.start_file()?,
                Job::Remove(begin) => self.remove(begin)?,
            }
        }
        if self.waiters.is_empty() {
            return self.write();
        }
        self.sync()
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
    fn finish_file(&mut self) -> io::Result<()> {
        self.sync()?;
        if std::mem::take(&mut self.padding) > 0 {
            let (_timer, len) = (self.sync_times.start(), self.file.stream_position()?);
            self.file.set_len(len)?;
            self.file.sync_data()?;
        }
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.synced.load(Ordering::Acquire) < self.end.bytes {
            self.write()?;
            let _timer = self.sync_times.start();
            self.file.sync_data()?;
            self.mark.set(self.end)?;
            self.synced.store(self.end.bytes, Ordering::Release);
        }
        self.waiters.drain(..).for_each(|waiter| waiter(Ok(())));
        Ok(())
    }

    fn start_file(&mut self) -> io::Result<()> {
        // Opening the log relies on this order: only the last file can be torn.
        self.finish_file()?;
        let _timer = self.sync_times.start();
        self.path = files::path(&self.dir, self.end.bytes);
        self.file = create_private(&self.path)?;
        File::open(&self.dir)?.sync_all()
    }

    /// The removal needs no sync: a file that comes back is removed again by the next purge.
    fn remove(&mut self, begin: u64) -> io::Result<()> {
        // The purge must be durable first.
        self.sync()?;
        let (_timer, path) = (self.sync_times.start(), files::path(&self.dir, begin));
        fs::remove_file(&path).inspect_err(|_| self.path.clone_from(&path))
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
