//! A simulated disk. A power cut keeps all synced writes. Of the unsynced ones it keeps nothing, a
//! prefix, or any of their sectors, with zeros in between.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate::host::Store;
use rand::RngExt as _;
use rand::rngs::StdRng;
use tokio::time::{Instant, sleep, sleep_until};

use crate::story;

/// The bytes that reach the disk together.
const SECTOR_BYTES: usize = 512;
/// The time that a write takes on a healthy disk, in milliseconds.
pub const HEALTHY_MS: RangeInclusive<u64> = 0..=4;
/// A disk whose writes may take longer than this counts as faulty, in milliseconds.
const SLOW_MS: u64 = 100;

/// A simulated disk. Clones share state.
#[derive(Debug, Clone)]
pub struct Disk(Arc<Mutex<Inner>>);

#[derive(Debug)]
struct Inner {
    files: BTreeMap<String, Vec<u8>>,
    /// Counts changes of files.
    changes: u64,
    journal: Vec<Vec<u8>>,
    /// How many entries of the journal are durable.
    synced: usize,
    /// When the latest sync of the current process completes.
    busy_until: Option<Instant>,
    life: u64,
    write_ms: RangeInclusive<u64>,
    /// No write completes before this time.
    hangs_until: u64,
    is_full: bool,
    rng: StdRng,
}

impl Disk {
    /// An empty disk.
    pub fn new(rng: StdRng) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            files: BTreeMap::new(),
            changes: 0,
            journal: Vec::new(),
            synced: 0,
            busy_until: None,
            life: 0,
            write_ms: HEALTHY_MS,
            hangs_until: 0,
            is_full: false,
            rng,
        })))
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap()
    }

    /// Another disk with the same content.
    pub fn copy(&self, rng: StdRng) -> Self {
        let copy = Self::new(rng);
        let from = self.inner();
        let mut to = copy.inner();
        to.files.clone_from(&from.files);
        to.journal = from.journal[..from.synced].to_vec();
        to.synced = from.synced;
        drop(to);
        copy
    }

    /// The process has exited. Its writes survive, because the operating system has them.
    pub fn end_life(&self) {
        let mut inner = self.inner();
        inner.life += 1;
        inner.busy_until = None;
        inner.synced = inner.journal.len();
    }

    /// Simulates a power cut.
    pub fn cut_power(&self) {
        let mut inner = self.inner();
        let synced = inner.synced;
        let mut tail = inner.journal.split_off(synced).concat();
        match inner.rng.random_range(0..4) {
            0 => tail.clear(),
            1 => tail.truncate(inner.rng.random_range(0..=tail.len())),
            _ => {
                // The first sector may also hold synced bytes, which stay.
                let offset = inner.journal.iter().map(Vec::len).sum::<usize>();
                let first = tail.len().min(SECTOR_BYTES - offset % SECTOR_BYTES);
                let (first, rest) = tail.split_at_mut(first);
                for sector in [first].into_iter().chain(rest.chunks_mut(SECTOR_BYTES)) {
                    if inner.rng.random_bool(0.4) {
                        sector.fill(0);
                    }
                }
            }
        }
        inner.journal.extend((!tail.is_empty()).then_some(tail));
        drop(inner);
        self.end_life();
    }

    /// Removes one file, as a script would.
    pub fn delete(&self, file: &str) {
        self.inner().files.remove(file);
    }

    /// How many entries of the journal a power cut may lose.
    pub fn unsynced(&self) -> usize {
        let inner = self.inner();
        inner.journal.len() - inner.synced
    }

    /// Removes everything.
    pub fn wipe(&self) {
        let mut inner = self.inner();
        inner.files.clear();
        inner.journal.clear();
        inner.synced = 0;
        inner.changes += 1;
    }

    /// Sets whether the disk is full, which makes every write fail.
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

    /// Whether the disk is neither full, slow nor hung.
    pub fn is_healthy(&self) -> bool {
        let inner = self.inner();
        !inner.is_full && *inner.write_ms.end() <= SLOW_MS && inner.hangs_until <= story::now()
    }

    /// A counter of file changes, which lets callers skip rereading an unchanged disk.
    pub fn changes(&self) -> u64 {
        self.inner().changes
    }
}

impl Inner {
    fn check(&self) -> io::Result<()> {
        if self.is_full {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    fn delay(&mut self) -> Duration {
        let hang_ms = self.hangs_until.saturating_sub(story::now());
        Duration::from_millis(hang_ms + self.rng.random_range(self.write_ms.clone()))
    }
}

impl Store for Disk {
    fn read(&self, file: &str) -> io::Result<Option<Vec<u8>>> {
        Ok(self.inner().files.get(file).cloned())
    }

    fn write(&self, file: &str, bytes: &[u8]) -> io::Result<()> {
        let mut inner = self.inner();
        inner.check()?;
        inner.changes += 1;
        inner.files.insert(file.to_owned(), bytes.to_vec());
        Ok(())
    }

    fn remove(&self, file: &str) -> io::Result<()> {
        let mut inner = self.inner();
        inner.check()?;
        inner.changes += 1;
        inner.files.remove(file);
        Ok(())
    }

    fn append(&self, entry: Vec<u8>) -> io::Result<()> {
        let mut inner = self.inner();
        inner.check()?;
        inner.journal.push(entry);
        Ok(())
    }

    fn sync(&self) -> BoxFuture<'static, io::Result<()>> {
        let mut inner = self.inner();
        let (count, life) = (inner.journal.len(), inner.life);
        // Syncs complete in order and at least 1 ms apart, because tokio does not order timers
        // within a millisecond.
        let ready = Instant::now() + inner.delay();
        let after = inner.busy_until.map(|at| at + Duration::from_millis(1));
        let until = after.map_or(ready, |after| after.max(ready));
        inner.busy_until = Some(until);
        drop(inner);
        let disk = self.clone();
        async move {
            sleep_until(until).await;
            let mut inner = disk.inner();
            inner.check()?;
            if inner.life == life {
                inner.synced = inner.synced.max(count.min(inner.journal.len()));
            }
            Ok(())
        }
        .boxed()
    }

    fn journal(&self) -> io::Result<Vec<Vec<u8>>> {
        Ok(self.inner().journal.clone())
    }

    fn truncate_journal(&self, bytes: u64) -> io::Result<()> {
        let mut inner = self.inner();
        let mut whole = inner.journal.concat();
        whole.truncate(bytes as usize);
        (inner.journal, inner.synced) = (vec![whole], 1);
        Ok(())
    }

    fn clear(&self, folder: &str) -> io::Result<()> {
        let mut inner = self.inner();
        inner.check()?;
        let is_in = |name: &str| {
            name.strip_prefix(folder)
                .is_some_and(|rest| rest.starts_with('/'))
        };
        inner.files.retain(|name, _| !is_in(name));
        inner.journal.clear();
        inner.synced = 0;
        inner.changes += 1;
        Ok(())
    }

    fn delay(&self) -> BoxFuture<'static, ()> {
        sleep(self.inner().delay()).boxed()
    }
}
