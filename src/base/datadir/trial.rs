//! Tries a data directory without creating or changing it.

use std::io::Write as _;
use std::path::Path;

use rustix::fs::{Access, access};

use super::disk::{self, refused};
use super::{DataDir, DataDirError};
use crate::host::Location;

impl DataDir {
    /// Like [`Self::check`], and also writes a file without a name, where the directory is or would
    /// be created.
    pub fn try_writing(dir: &Path) -> Result<(), DataDirError> {
        Self::check(dir)?;
        let nearest = dir.ancestors().find(|path| path.exists());
        let nearest = nearest.unwrap_or_else(|| Path::new("."));
        tempfile::tempfile_in(nearest)
            .and_then(|mut file| file.write_all(b"\n").and_then(|()| file.sync_all()))
            .map_err(refused(dir, nearest, "write in"))?;
        // An agent that root has started once leaves files that no other user can open.
        let lock = dir.join(disk::LOCK);
        if lock.exists() {
            access(&lock, Access::WRITE_OK)
                .map_err(|error| refused(dir, &lock, "open")(error.into()))?;
        }
        Ok(())
    }

    /// Reads a record without taking the lock. One that cannot be read counts as missing.
    pub fn peek<T: serde::de::DeserializeOwned>(dir: &Path, name: &str) -> Option<T> {
        Self::unlocked(Location::real(dir)).load(name).ok()?
    }

    /// Whether an agent runs on the directory. If none does, this holds its lock for a moment.
    pub fn is_in_use(dir: &Path) -> bool {
        matches!(disk::lock_existing(dir), Err(DataDirError::Locked { .. }))
    }
}
