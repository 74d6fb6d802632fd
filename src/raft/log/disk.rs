//! The log's files, as the async side sees them: a queue to the writer thread that never blocks.
//! Votes and entries share one sequence of files, and only the last file is ever modified.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};

use raft_log::chunked_wal::{ChunkedWal, Config};
use tokio::sync::watch;

use super::check::Examined;
use super::codec::Format;
use super::contents::Contents;
use super::writer::{Job, Writer};
use super::{Failure, LogError, Open, SyncTimes, Waiter};
use crate::host::create_private_dir;
use crate::types::RaftId;

/// The handle to the writer thread. Dropping it does not wait: the thread syncs the log, unlocks
/// the directory and ends by itself.
#[derive(Debug)]
pub(super) struct Disk {
    pub(super) dir: PathBuf,
    /// `Backlog` bounds this queue.
    jobs: mpsc::Sender<Job>,
    synced: Arc<AtomicU64>,
    pub(super) failure: Failure,
    pub(super) sync_times: SyncTimes,
}

/// An open log, and its writer thread.
type Opened = (Disk, Contents, JoinHandle<()>);

impl Disk {
    /// Opens the log, and starts the thread. The thread holds `open` until it has ended. Blocks.
    pub(super) fn open(dir: &Path, own: RaftId, open: Open) -> Result<Opened, LogError> {
        let fail = LogError::io(dir);
        let Some(dir_text) = dir.to_str() else {
            let path = dir.to_owned();
            return Err(LogError::Path { path });
        };
        create_private_dir(dir).map_err(fail)?;
        let lock = ChunkedWal::<Format>::acquire_lock(&Config::new(dir_text)).map_err(fail)?;
        let found = Examined::read(dir, Some(own))?;
        found.repair(dir).map_err(fail)?;
        let (mut contents, last_file) = (found.contents, found.tail.map(|file| file.path));
        if last_file.is_none() {
            contents.start_file(0);
        }
        let mut writer = Writer::open(dir, last_file, contents.position()).map_err(fail)?;
        contents.claim(own).map_err(fail)?;
        let claim = Job::Write(contents.take_pending(), contents.position(), None);
        writer.run_batch([claim].into_iter()).map_err(fail)?;

        let (jobs, queue) = mpsc::channel();
        let (failed, failure) = watch::channel(None);
        let disk = Self {
            dir: dir.to_owned(),
            jobs,
            synced: Arc::clone(&writer.synced),
            failure,
            sync_times: writer.sync_times.clone(),
        };
        let thread = thread::Builder::new().name("quorate-log".to_owned());
        let thread = thread.spawn(move || {
            writer.run(&queue, &failed);
            drop((lock, open));
        });
        Ok((disk, contents, thread.map_err(fail)?))
    }

    /// Queues the pending records and, if someone waits, a sync.
    pub(super) fn submit(&self, contents: &mut Contents, waiter: Option<Waiter>) -> io::Result<()> {
        let (records, is_synced) = (contents.take_pending(), waiter.is_some());
        self.send(Job::Write(records, contents.position(), waiter))?;
        contents.evict(self.synced.load(Ordering::Acquire));
        // After a sync that is due anyway, so that the new file costs only that of the directory.
        if is_synced && contents.needs_file() {
            self.send(Job::StartFile)?;
            contents.start_file(contents.position().bytes);
            contents.write_checkpoint()?;
            self.submit(contents, None)?;
        }
        Ok(())
    }

    /// Queues the removal of the files that hold no entry any more.
    pub(super) fn remove_purged(&self, contents: &mut Contents) -> io::Result<()> {
        let mut files = contents.take_purged_files().into_iter();
        files.try_for_each(|begin| self.send(Job::Remove(begin)))
    }

    fn send(&self, job: Job) -> io::Result<()> {
        self.jobs.send(job).map_err(|_unsent| writer_exited())
    }
}

pub(super) fn writer_exited() -> io::Error {
    io::Error::other("the raft log's writer thread exited")
}
