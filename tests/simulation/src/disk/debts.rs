//! Notices a missing sync at once. A power cut shows one only if it comes at the right moment, and
//! never if another safeguard covers the loss.
//!
//! The agent pays for each change before it waits for anything: with a sync of the file, or of the
//! directory. It also pays for a rename before it changes anything else, and for a removal before
//! it does anything but remove more. The exceptions are in [`Debts::note`].

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::story;

/// A call that changes or syncs something.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Call {
    Create,
    Write,
    Resize,
    Sync,
    Rename,
    Remove,
}

/// The files and directories that still need a sync, each with the last call that made it so.
#[derive(Debug, Default)]
pub struct Debts(BTreeMap<PathBuf, (Call, PathBuf)>);

pub fn describe(call: Call, path: &Path) -> String {
    format!("{} {}", format!("{call:?}").to_lowercase(), path.display())
}

/// Whether this is a file with the records of the raft log.
pub fn is_log(path: &Path) -> bool {
    path.extension().is_some_and(|it| it == "wal")
}

impl Debts {
    /// Notes a call that succeeds.
    pub fn note(&mut self, call: Call, path: &Path) {
        let is_early = |(earlier, _): &(Call, PathBuf)| match earlier {
            Call::Rename => call != Call::Sync,
            Call::Remove => call != Call::Sync && call != Call::Remove,
            _ => false,
        };
        if self.0.values().any(is_early) {
            self.settle();
        }
        let is_temporary = path
            .extension()
            .is_some_and(|it| it == "tmp" || it == "writing");
        let is_free = match call {
            Call::Sync => return self.waive(path),
            // The states of checks are only hints.
            _ if path.parent().is_some_and(|it| it.ends_with("checks/state")) => true,
            // Records wait until somebody asks for a sync, and the sync mark may lag.
            Call::Write => is_log(path) || path.ends_with("synced"),
            Call::Create => is_temporary || path.ends_with("LOCK"),
            Call::Remove => is_temporary,
            Call::Resize | Call::Rename => false,
        };
        if !is_free {
            self.owe(call, path);
        }
    }

    /// Notes that a call on `path` needs a sync.
    pub fn owe(&mut self, call: Call, path: &Path) {
        let synced = match call {
            Call::Write | Call::Resize => path,
            _ => path.parent().unwrap(),
        };
        self.0.insert(synced.to_owned(), (call, path.to_owned()));
    }

    /// Lets a file or a directory go without a sync.
    pub fn waive(&mut self, path: &Path) {
        self.0.remove(path);
    }

    /// A call has failed, so the agent cannot finish what it began.
    pub fn forgive(&mut self) {
        self.0.clear();
    }

    /// Fails the run for each sync that is missing.
    pub fn settle(&mut self) {
        for (synced, (call, path)) in std::mem::take(&mut self.0) {
            let (synced, call) = (synced.display(), describe(call, &path));
            story::fail(&format!("I7: no sync of {synced} after {call}"));
        }
    }
}
