//! An agent's persistent storage.

use std::path::PathBuf;
use std::sync::Arc;
use std::{fmt, io};

use futures_util::future::BoxFuture;

use super::{Host, Location};

/// A substitute for the data directory, such as a simulated disk. It holds small files that are
/// replaced atomically, and one append-only journal.
pub trait Store: fmt::Debug + Send + Sync + 'static {
    /// Reads a whole file. Returns `None` if the file does not exist.
    ///
    /// # Errors
    /// A disk error.
    fn read(&self, file: &str) -> io::Result<Option<Vec<u8>>>;

    /// Replaces a file atomically and durably.
    ///
    /// # Errors
    /// A disk error, which leaves the old content in place.
    fn write(&self, file: &str, bytes: &[u8]) -> io::Result<()>;

    /// Durably removes a file, if it exists.
    ///
    /// # Errors
    /// A disk error.
    fn remove(&self, file: &str) -> io::Result<()>;

    /// Adds an entry to the journal. The entry is not durable until a later [`Store::sync`]
    /// completes.
    ///
    /// # Errors
    /// A disk error.
    fn append(&self, entry: Vec<u8>) -> io::Result<()>;

    /// Completes when every entry appended before the call is durable.
    ///
    /// # Errors
    /// A disk error, after which the contents of the disk are unknown.
    fn sync(&self) -> BoxFuture<'static, io::Result<()>>;

    /// Reads all journal entries, oldest first. Their concatenation is one raft log file, so a
    /// store that implements [`Store::truncate_journal`] may split it anywhere.
    ///
    /// # Errors
    /// A disk error.
    fn journal(&self) -> io::Result<Vec<Vec<u8>>>;

    /// Durably cuts the journal to its first `bytes` bytes. The raft log calls this at startup, to
    /// drop a torn end.
    ///
    /// A store needs this method only if a power loss can keep a part of an unsynced entry: any
    /// length of the unsynced bytes, with zeros in place of any of their sectors. Sectors have 512
    /// bytes, and are counted from the start of the journal.
    ///
    /// # Errors
    /// A disk error. The default implementation always fails, with `Unsupported`.
    fn truncate_journal(&self, bytes: u64) -> io::Result<()> {
        let text = format!("the store cannot cut its journal to {bytes} bytes");
        Err(io::Error::new(io::ErrorKind::Unsupported, text))
    }

    /// Durably removes the journal, and all files under `folder/`.
    ///
    /// # Errors
    /// A disk error.
    fn clear(&self, folder: &str) -> io::Result<()>;

    /// Simulates disk latency. [`Storage::work`] awaits this before running its closure.
    fn delay(&self) -> BoxFuture<'static, ()>;
}

/// Where an agent keeps its persistent data.
#[derive(Debug, Clone)]
pub enum Storage {
    /// A directory in the file system.
    Directory(PathBuf),
    /// A store, such as a simulated disk.
    Store(Arc<dyn Store>),
    /// Nothing is persisted, as with `-dev`.
    Nowhere,
}

/// Converts `Some(dir)` to `Storage::Directory`, and `None` to `Storage::Nowhere`.
impl From<Option<PathBuf>> for Storage {
    fn from(dir: Option<PathBuf>) -> Self {
        dir.map_or(Self::Nowhere, Self::Directory)
    }
}

impl Storage {
    /// Runs `work` on tokio's blocking thread pool. If the disk is simulated ([`Store`]), this
    /// waits for [`Store::delay`] and then runs `work` on the current task.
    ///
    /// # Panics
    /// If `work` panics.
    pub async fn work<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        Volume::from(self.clone()).work(work).await
    }
}

/// A [`Storage`] whose directory may be in a simulated file system.
#[derive(Debug, Clone)]
pub enum Volume {
    Directory(Location),
    Store(Arc<dyn Store>),
    Nowhere,
}

impl From<Storage> for Volume {
    fn from(storage: Storage) -> Self {
        match storage {
            Storage::Directory(dir) => Self::Directory(Location::real(dir)),
            Storage::Store(store) => Self::Store(store),
            Storage::Nowhere => Self::Nowhere,
        }
    }
}

impl Volume {
    /// What the host has in place of the data directory; `Nowhere` on a real machine.
    pub fn of(host: &dyn Host) -> Self {
        match host.file_system() {
            Some(files) => Self::Directory(Location::on(files, "/data")),
            None => host.store().map_or(Self::Nowhere, Self::Store),
        }
    }

    /// See [`Storage::work`].
    pub async fn work<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let delay = match self {
            Self::Directory(dir) => dir.simulated().map(super::FileSystem::delay),
            Self::Store(store) => Some(store.delay()),
            Self::Nowhere => None,
        };
        if let Some(delay) = delay {
            delay.await;
            return work();
        }
        match super::run_blocking(work).await {
            Some(value) => value,
            // The runtime is shutting down, and is about to drop this task too.
            None => std::future::pending().await,
        }
    }
}
