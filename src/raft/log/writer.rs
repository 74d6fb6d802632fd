//! Defines the types that the `raft-log` crate is generic over, including the callback that reports
//! the result of a write.
//!
//! `raft-log` writes on its own thread. That thread exits at the first failed write or fsync.
//! Nothing more is written, because data lost in a failed fsync cannot be recovered by a later
//! fsync. All pending and future writes fail with that first error, and its message names the
//! affected file. The process must then exit.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use openraft::storage::IOFlushed;
use raft_log::{Callback, Types};
use tokio::sync::{oneshot, watch};

use super::super::type_config::{TypeConfig, encoded_len};
use super::codec::{Owner, StoredLogId, StoredPayload, StoredVote};
use super::files;
use super::mark::{Mark, Position};
use super::sync_times::Timer;
use crate::types::remedy;

/// The type parameters for the `raft-log` crate.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct LogTypes;

impl Types for LogTypes {
    type LogId = StoredLogId;
    type LogPayload = StoredPayload;
    type Vote = StoredVote;
    type Callback = WriteCallback;
    type UserData = Owner;

    fn log_index(log_id: &StoredLogId) -> u64 {
        log_id.0.index()
    }

    fn payload_size(payload: &StoredPayload) -> u64 {
        u64::try_from(encoded_len(&payload.0)).unwrap_or(u64::MAX)
    }
}

/// State shared by the write callbacks of one log.
#[derive(Debug)]
pub(super) struct Writes {
    dir: PathBuf,
    mark: Mark,
    /// The first failure.
    failure: watch::Sender<Option<String>>,
}

impl Writes {
    pub(super) fn new(dir: PathBuf, mark: Mark) -> Self {
        Self {
            dir,
            mark,
            failure: watch::Sender::new(None),
        }
    }

    /// Watches for the first failure.
    pub(super) fn failure(&self) -> watch::Receiver<Option<String>> {
        self.failure.subscribe()
    }

    /// Records `error` unless a failure is already recorded. Always returns the first failure,
    /// because it is the cause of any later errors.
    pub(super) fn failed(&self, error: &io::Error) -> io::Error {
        self.failure.send_if_modified(|first| {
            let is_first = first.is_none();
            first.get_or_insert_with(|| {
                // Name the newest log file in the error message. If the directory cannot be listed,
                // name the directory instead.
                let file = files::newest(&self.dir).unwrap_or_else(|_| self.dir.clone());
                let hint = remedy(error);
                format!(
                    "write the raft log file {}: {error}; {hint}",
                    file.display()
                )
            });
            is_first
        });
        let text = self.failure.borrow().clone().unwrap_or_default();
        io::Error::new(error.kind(), text)
    }
}

/// Reports that a write is durable. If the writer thread exits, this callback is dropped without
/// being called. Dropping it fails the waiter, so that openraft does not wait forever. It records
/// no failure, because only the log can ask the writer thread for the cause.
pub(super) struct WriteCallback {
    waiter: Waiter,
    /// The position that is durable after this write; `None` if no sync was requested.
    position: Option<Position>,
    timer: Option<Timer>,
    writes: Arc<Writes>,
}

/// The receiver of a write's result.
pub(super) enum Waiter {
    Change(oneshot::Sender<io::Result<()>>),
    Entries(IOFlushed<TypeConfig>),
    Nobody,
}

impl WriteCallback {
    pub(super) const fn new(
        waiter: Waiter,
        position: Option<Position>,
        timer: Option<Timer>,
        writes: Arc<Writes>,
    ) -> Self {
        Self {
            waiter,
            position,
            timer,
            writes,
        }
    }

    fn complete(&mut self, result: io::Result<()>) {
        let marked = result.and_then(|()| match self.position {
            Some(position) => self.writes.mark.set(position),
            None => Ok(()),
        });
        drop(self.timer.take());
        let outcome = marked.map_err(|error| self.writes.failed(&error));
        self.notify(outcome);
    }

    fn notify(&mut self, outcome: io::Result<()>) {
        match std::mem::replace(&mut self.waiter, Waiter::Nobody) {
            // The receiver may already have been dropped during shutdown.
            Waiter::Change(waiter) => drop(waiter.send(outcome)),
            Waiter::Entries(callback) => callback.io_completed(outcome),
            Waiter::Nobody => {}
        }
    }
}

impl Callback for WriteCallback {
    fn send(mut self, res: io::Result<()>) {
        self.complete(res);
    }
}

impl Drop for WriteCallback {
    fn drop(&mut self) {
        if !matches!(self.waiter, Waiter::Nobody) {
            self.notify(Err(io::Error::other("the raft log's writer thread exited")));
        }
    }
}
