//! A simulated disk with a file system, below the agent's real code for its log, snapshots and
//! records. This file has what a fault run does to a disk.
//!
//! `tree` decides what a power cut leaves, `calls` answers the agent, and `debts` reports a missing
//! sync without waiting for a power cut.

mod calls;
mod debts;
mod records;
#[cfg(test)]
mod tests;
mod tree;

use std::io;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use quorate_base::datadir::DataDir;
use quorate_base::host::Location;
use rand::RngExt as _;
use rand::rngs::StdRng;

use crate::coverage::counted;
use crate::story;
use debts::Debts;
use tree::Tree;

/// The time that a write takes on a healthy disk, in milliseconds.
pub const HEALTHY_MS: RangeInclusive<u64> = 0..=4;
/// A disk whose writes may take longer than this counts as faulty, in milliseconds.
const SLOW_MS: u64 = 100;
/// The size of the raft log's files and of its cache, in bytes; each disk draws one. The smallest
/// holds a few entries, and the largest about as many as lie between two snapshots.
const LOG_BYTES: RangeInclusive<u64> = 4_000..=64_000;
/// The agent's data directory.
const DATA: &str = "/data";

counted! {
    /// What the agent's storage code has met.
    pub enum DiskEvent {
        /// A power cut lost or tore unsynced bytes.
        DataLost,
        /// A power cut undid a creation, a rename or a removal.
        NameLost,
        /// The disk died between two steps of a write.
        Died,
        /// The raft log removed a file that a snapshot covers.
        LogPurged,
    }
}

/// A simulated disk. Clones share state.
#[derive(Debug, Clone)]
pub struct Disk(Arc<Mutex<Inner>>);

/// What was durable on a disk at one moment, as in the snapshot of a virtual machine.
#[derive(Debug)]
pub struct DiskSnapshot(Tree);

#[derive(Debug)]
struct Inner {
    tree: Tree,
    debts: Debts,
    /// Counts the events that may change a durable record.
    changes: u64,
    /// Counts processes. The open files of an earlier one are useless.
    life: u64,
    log_bytes: u64,
    write_ms: RangeInclusive<u64>,
    /// No write completes before this time.
    hangs_until: u64,
    is_full: bool,
    /// The text that starts the count, and how many calls succeed from there.
    armed: Option<(&'static str, u32)>,
    has_died: bool,
    rng: StdRng,
}

impl Disk {
    /// An empty disk.
    pub fn new(mut rng: StdRng) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            tree: Tree::new(),
            debts: Debts::default(),
            changes: 0,
            life: 0,
            log_bytes: rng.random_range(LOG_BYTES),
            write_ms: HEALTHY_MS,
            hangs_until: 0,
            is_full: false,
            armed: None,
            has_died: false,
            rng,
        })))
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap()
    }

    /// Another disk with the same durable content.
    pub fn copy(&self, rng: StdRng) -> Self {
        let copy = Self::new(rng);
        copy.revert_to(&self.snapshot());
        copy
    }

    /// Copies the durable content, whether or not a process runs.
    pub fn snapshot(&self) -> DiskSnapshot {
        DiskSnapshot(self.inner().tree.durable_copy())
    }

    /// Replaces the content with a snapshot of this disk or of another. No process may run.
    pub fn revert_to(&self, snapshot: &DiskSnapshot) {
        let mut inner = self.inner();
        inner.tree = snapshot.0.durable_copy();
        inner.changes += 1;
    }

    /// The process has exited. The next one sees its unsynced writes, but a power cut may still
    /// lose them.
    pub fn end_life(&self) {
        let mut inner = self.inner();
        inner.debts.settle();
        inner.life += 1;
        inner.has_died = false;
    }

    /// Simulates a power cut, whether or not a process runs.
    pub fn cut_power(&self) {
        self.end_life();
        let inner = &mut *self.inner();
        inner.tree.cut_power(&mut inner.rng);
        inner.changes += 1;
    }

    /// Durably removes a file or a folder of the data directory, as a script would.
    pub fn delete(&self, file: &str) {
        let mut inner = self.inner();
        inner.tree.erase(&Path::new(DATA).join(file));
        inner.changes += 1;
    }

    /// Like [`Self::delete`], but fails if the disk is full.
    pub fn clear(&self, folder: &str) -> io::Result<()> {
        if self.is_full() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.delete(folder);
        Ok(())
    }

    /// How many writes to the raft log a power cut may lose.
    pub fn unsynced(&self) -> usize {
        let (inner, log) = (self.inner(), Path::new(DATA).join("raft/log"));
        let files = inner.tree.list(&log).unwrap_or_default();
        let files = files.iter().filter(|path| debts::is_log(path));
        let nodes = files.filter_map(|path| inner.tree.find(path).ok());
        nodes.map(|node| node.get().unsynced).sum()
    }

    /// Removes everything.
    pub fn wipe(&self) {
        let mut inner = self.inner();
        inner.tree = Tree::new();
        inner.changes += 1;
    }

    /// Sets whether the disk is full, which makes every write and every creation fail.
    pub fn set_full(&self, is_full: bool) {
        self.inner().is_full = is_full;
    }

    /// Sets the time that a write takes, in milliseconds.
    pub fn set_write_ms(&self, ms: RangeInclusive<u64>) {
        self.inner().write_ms = ms;
    }

    /// Holds all further writes until a time.
    pub fn hang(&self, until: u64) {
        let mut inner = self.inner();
        inner.hangs_until = inner.hangs_until.max(until);
    }

    /// Whether the disk is full.
    pub fn is_full(&self) -> bool {
        self.inner().is_full
    }

    /// Whether the disk is neither full, slow, hung nor dead.
    pub fn is_healthy(&self) -> bool {
        let inner = self.inner();
        let is_fast = *inner.write_ms.end() <= SLOW_MS && inner.hangs_until <= story::now();
        is_fast && !inner.is_full && !inner.has_died
    }

    /// A counter of changes to [`Self::records`], which lets callers skip rereading them.
    pub fn changes(&self) -> u64 {
        self.inner().changes
    }

    /// The records that any power cut would leave, for reading.
    pub fn records(&self) -> DataDir {
        DataDir::unlocked(Location::on(Arc::new(records::Records(self.clone())), DATA))
    }
}

/// Stops a process between two steps of a write.
impl Disk {
    /// Arms the disk to die. From the next call whose description contains `from`, `calls` calls
    /// that change or sync something succeed. All later ones fail, until the process ends.
    ///
    /// A description is a verb and a path, such as `create /data/raft/log/tail.tmp`. The verbs are
    /// `create`, `write`, `resize`, `sync`, `rename` and `remove`. The disk stays armed across
    /// restarts, so that it can die during a start.
    pub fn arm(&self, from: &'static str, calls: u32) {
        self.inner().armed = Some((from, calls));
    }

    /// Takes back [`Self::arm`]. A disk that has died stays dead.
    pub fn disarm(&self) {
        self.inner().armed = None;
    }

    /// Whether the disk has died. The caller then kills the process, or cuts the power.
    pub fn has_died(&self) -> bool {
        self.inner().has_died
    }
}
