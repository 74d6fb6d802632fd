//! Reads and writes the files at the top of a `DataDir`, in its directory or in memory.

use std::collections::HashMap;
use std::fmt;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Mutex;

use super::{DataDirError, disk};
use crate::host::{Location, SyncTimes, lock};

/// What the clones of a `DataDir` share.
#[derive(Default)]
pub(super) struct Backend {
    /// `None` for `-dev`.
    pub(super) dir: Option<Location>,
    /// The lock file. The lock is held as long as this file is open. `None` if the directory
    /// is simulated, or is only read.
    _lock: Option<File>,
    /// File contents by name, if there is no directory. Every write holds this mutex, because two
    /// writes of the same file would share a temporary file.
    memory: Mutex<HashMap<String, Vec<u8>>>,
    pub(super) sync_times: SyncTimes,
}

impl Backend {
    pub(super) fn on_disk(dir: Location, lock: Option<File>) -> Self {
        Self {
            dir: Some(dir),
            _lock: lock,
            ..Self::default()
        }
    }

    pub(super) fn path_of(&self, file: &str) -> PathBuf {
        match &self.dir {
            Some(dir) => dir.path().join(file),
            None => file.into(),
        }
    }

    pub(super) fn read(&self, file: &str) -> Result<Option<Vec<u8>>, DataDirError> {
        match &self.dir {
            Some(dir) => disk::read(&dir.join(file)),
            None => Ok(lock(&self.memory).get(file).cloned()),
        }
    }

    pub(super) fn write(&self, file: &str, bytes: &[u8]) -> Result<(), DataDirError> {
        let mut memory = lock(&self.memory);
        let Some(dir) = &self.dir else {
            memory.insert(file.to_owned(), bytes.to_vec());
            return Ok(());
        };
        let _timer = self.sync_times.start();
        disk::write(dir, file, bytes, true)
    }

    pub(super) fn remove(&self, file: &str) -> Result<(), DataDirError> {
        let mut memory = lock(&self.memory);
        let Some(dir) = &self.dir else {
            memory.remove(file);
            return Ok(());
        };
        let _timer = self.sync_times.start();
        disk::remove(dir, file)
    }
}

impl fmt::Debug for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.dir {
            Some(dir) => write!(f, "{}", dir.path().display()),
            None => f.write_str("memory"),
        }
    }
}
