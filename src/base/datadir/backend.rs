//! Storage backends for `DataDir`. Files live in a directory, in a `Store`, or in memory.

use std::collections::HashMap;
use std::fmt;
use std::fs::File;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use super::disk::failed;
use super::{DataDirError, disk};
use crate::host::{Location, Store, SyncTimes, lock};

/// The storage backend of a data directory.
pub(super) enum Backend {
    Disk {
        dir: Location,
        /// The lock file. The lock is held as long as this file is open. `None` if the directory
        /// is simulated, or was opened for inspection and has no lock file.
        _lock: Option<File>,
        /// Allows only one write at a time, because two writes of the same file would share a
        /// temporary file.
        writing: Mutex<()>,
        sync_times: SyncTimes,
    },
    Store(Arc<dyn Store>),
    /// File contents by name, for `-dev`.
    Memory(Mutex<HashMap<String, Vec<u8>>>),
}

impl Backend {
    pub(super) fn path_of(&self, file: &str) -> PathBuf {
        match self {
            Self::Disk { dir, .. } => dir.path().join(file),
            Self::Store(_) | Self::Memory(_) => PathBuf::from(file),
        }
    }

    pub(super) fn read(&self, file: &str) -> Result<Option<Vec<u8>>, DataDirError> {
        match self {
            Self::Disk { dir, .. } => disk::read(&dir.join(file)),
            Self::Store(store) => store.read(file).map_err(failed("read", file)),
            Self::Memory(files) => Ok(lock(files).get(file).cloned()),
        }
    }

    pub(super) fn write(&self, file: &str, bytes: &[u8]) -> Result<(), DataDirError> {
        match self {
            Self::Disk {
                dir,
                writing,
                sync_times,
                ..
            } => {
                let _one_at_a_time = lock(writing);
                let _timer = sync_times.start();
                disk::write(dir, file, bytes)
            }
            Self::Store(store) => store.write(file, bytes).map_err(failed("write", file)),
            Self::Memory(files) => {
                lock(files).insert(file.to_owned(), bytes.to_vec());
                Ok(())
            }
        }
    }

    pub(super) fn remove(&self, file: &str) -> Result<(), DataDirError> {
        match self {
            Self::Disk {
                dir,
                writing,
                sync_times,
                ..
            } => {
                let _one_at_a_time = lock(writing);
                let _timer = sync_times.start();
                disk::remove(dir, file)
            }
            Self::Store(store) => store.remove(file).map_err(failed("remove", file)),
            Self::Memory(files) => {
                lock(files).remove(file);
                Ok(())
            }
        }
    }
}

impl fmt::Debug for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Disk { dir, .. } => write!(f, "{}", dir.path().display()),
            Self::Store(store) => store.fmt(f),
            Self::Memory(_) => f.write_str("memory"),
        }
    }
}
