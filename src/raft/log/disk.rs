//! The log's files, as the async side sees them: a queue to the writer thread that never blocks.
//! Votes and entries share one sequence of files, and only the last file is ever modified.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};

use futures_util::FutureExt as _;
use quorate_base::host::{Location, OpenFile, Opening};
use quorate_base::types::RaftId;
use tokio::sync::watch;

use super::check::Examined;
use super::contents::Contents;
use super::writer::{Job, Queue, Writer};
use super::{Failure, LogError, Open, SyncTimes, Waiter};

/// The file whose lock keeps a second process from opening the log.
const LOCK: &str = "LOCK";

/// The handle to the writer thread. Dropping it does not wait: the thread syncs the log, unlocks
/// the directory and ends by itself.
#[derive(Debug)]
pub(super) struct Disk {
    pub(super) dir: Location,
    /// `Backlog` bounds this queue.
    jobs: mpsc::Sender<Job>,
    /// See [`Queue::bell`].
    bell: Option<tokio::sync::mpsc::Sender<()>>,
    synced: Arc<AtomicU64>,
    pub(super) failure: Failure,
    pub(super) sync_times: SyncTimes,
}

/// An open log, and its writer thread unless the file system is simulated.
type Opened = (Disk, Contents, Option<JoinHandle<()>>);

impl Disk {
    /// Opens the log, and starts the thread. The thread holds `open` until it has ended. Blocks.
    pub(super) fn open(dir: &Location, own: RaftId, open: Open) -> Result<Opened, LogError> {
        let fail = LogError::io(dir.path());
        dir.create_private_dir().map_err(fail)?;
        let lock = lock(dir).map_err(fail)?;
        let found = Examined::read(dir, Some(own))?;
        found.repair(dir).map_err(fail)?;
        let (mut contents, last_file) = (found.contents, found.tail.map(|file| file.path));
        if last_file.is_none() {
            contents.start_file(0);
        }
        let mut writer = Writer::open(dir, last_file, contents.position()).map_err(fail)?;
        contents.claim(own).map_err(fail)?;
        writer
            .write_first(contents.take_pending(), contents.position())
            .map_err(fail)?;

        let (jobs, waiting) = mpsc::channel();
        let (bell, rings) = dir
            .simulated()
            .map(|_| tokio::sync::mpsc::channel(1))
            .unzip();
        let queue = Queue {
            jobs: waiting,
            bell: rings,
        };
        let (failed, failure) = watch::channel(None);
        let disk = Self {
            dir: dir.clone(),
            jobs,
            bell,
            synced: Arc::clone(&writer.synced),
            failure,
            sync_times: writer.sync_times.clone(),
        };
        let work = async move {
            writer.run(queue, &failed).await;
            drop((lock, open));
        };
        if dir.simulated().is_some() {
            tokio::spawn(work);
            return Ok((disk, contents, None));
        }
        let thread = thread::Builder::new().name("quorate-log".to_owned());
        let thread = thread.spawn(move || work.now_or_never().unwrap_or_default());
        Ok((disk, contents, Some(thread.map_err(fail)?)))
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
        self.jobs.send(job).map_err(|_unsent| writer_exited())?;
        let _may_be_ringing = self.bell.as_ref().map(|bell| bell.try_send(()));
        Ok(())
    }
}

fn lock(dir: &Location) -> io::Result<Box<dyn OpenFile>> {
    let file = dir.join(LOCK).open(Opening::WriteOrCreate)?;
    match file.try_lock() {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
            let text = "another process has locked it; stop that process first";
            Err(io::Error::new(error.kind(), text))
        }
        locked => locked.map(|()| file),
    }
}

pub(super) fn writer_exited() -> io::Error {
    io::Error::other("the raft log's writer thread exited")
}
