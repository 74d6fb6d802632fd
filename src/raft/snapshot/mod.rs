//! Stores the two newest snapshots on disk, and caches the newest in memory.
//!
//! The newest file is read once, at startup. If it is corrupt, the previous snapshot is used,
//! provided that the log still holds every later entry. Otherwise raft does not start, and the
//! error names the file. A corrupt file is renamed and kept for inspection.
//!
//! The cached snapshot shares structure with the live state, so it needs extra memory only for data
//! that has changed since it was taken.

mod file;

#[cfg(test)]
mod tests;

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwapOption;

use super::type_config::{LogId, Snapshot, SnapshotMeta};
use crate::host::{Storage, Store, lock};
use crate::state::State;
use crate::types::remedy;

pub(super) use file::{decode, encode};

/// The name of the snapshot file in a [`Store`].
const IN_STORE: &str = "raft/snapshot";
/// How many snapshot files are kept. The older is a fallback if the newer is corrupt.
const KEPT: usize = 2;

/// A snapshot that cannot be read or written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// An I/O operation failed.
    #[error("{operation} {path}")]
    Io {
        /// The operation, such as `read` or `rename`.
        operation: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The data is not a snapshot, has an unsupported version, or fails its checksum.
    #[error("snapshot is damaged: {reason}")]
    Damaged {
        /// What is wrong with the snapshot.
        reason: String,
    },
    /// The state cannot be written as a snapshot.
    #[error("encode the snapshot: {reason}")]
    Encode {
        /// The cause.
        reason: String,
    },
    /// Entries are missing between the newest readable snapshot and the start of the log. The
    /// operator must either put back a newer snapshot file, or wipe this server and let it rejoin
    /// the cluster.
    #[error(
        "the raft log in {} begins after index {purged} and no snapshot in {dir} covers it{}; \
         restore the snapshot file, or empty the whole data directory to rejoin as a new server \
         and replicate the state from the leader",
        dir.with_file_name("log").display(),
        not_readable(damaged)
    )]
    Gap {
        /// The directory of the snapshots.
        dir: PathBuf,
        /// Index of the last entry purged from the log.
        purged: u64,
        /// The files that could not be read, newest first.
        damaged: Vec<PathBuf>,
    },
}

/// The newest valid snapshot, and the paths of any newer, corrupt files.
type ScanResult = (Option<Snapshot>, Vec<PathBuf>);

impl SnapshotError {
    /// Converts a write failure to an I/O error whose message gives the file, cause and remedy.
    pub(super) fn into_io(self) -> io::Error {
        let text = format!("write a snapshot: {self}");
        let Self::Io { source, .. } = &self else {
            return io::Error::other(text);
        };
        let hint = remedy(source);
        io::Error::new(source.kind(), format!("{text}: {source}; {hint}"))
    }
}

fn not_readable(damaged: &[PathBuf]) -> String {
    if damaged.is_empty() {
        return String::new();
    }
    let names: Vec<String> = damaged
        .iter()
        .map(|path| path.display().to_string())
        .collect();
    format!("; damaged: {}", names.join(", "))
}

/// The snapshots of one raft node.
#[derive(Debug)]
pub(super) struct SnapshotStore {
    /// Where the snapshots are written, if anywhere.
    storage: Storage,
    current: ArcSwapOption<Snapshot>,
    /// Held while files are written and removed.
    writing: Mutex<()>,
}

impl SnapshotStore {
    /// Opens the directory and reads the newest valid snapshot. `purged` is the last entry purged
    /// from the log. Blocks.
    ///
    /// # Errors
    /// `Io`, or `Gap` if entries are missing between the snapshot and the log.
    pub(super) fn open(dir: Option<PathBuf>, purged: Option<LogId>) -> Result<Self, SnapshotError> {
        let found = match &dir {
            Some(dir) => {
                file::prepare_dir(dir)?;
                let (found, damaged) = look(dir, purged)?;
                quarantine(&damaged)?;
                found
            }
            None => None,
        };
        Ok(Self::new(dir.into(), found))
    }

    /// Like [`SnapshotStore::open`], but backed by a [`Store`], which keeps only one snapshot.
    ///
    /// # Errors
    /// `Io`, `Damaged`, or `Gap` if entries are missing between the snapshot and the log.
    pub(super) fn open_on(
        store: Arc<dyn Store>,
        purged: Option<LogId>,
    ) -> Result<Self, SnapshotError> {
        let path = Path::new(IN_STORE);
        let bytes = store.read(IN_STORE).map_err(io_error("read", path))?;
        let found = bytes.map(|bytes| decode(&bytes)).transpose()?;
        let found = found.map(|(meta, snapshot)| Snapshot { meta, snapshot });
        check_covers_purged(path, found.as_ref(), purged, &[])?;
        Ok(Self::new(Storage::Store(store), found))
    }

    fn new(storage: Storage, found: Option<Snapshot>) -> Self {
        Self {
            storage,
            current: ArcSwapOption::from_pointee(found),
            writing: Mutex::new(()),
        }
    }

    /// Where the snapshots are written.
    pub(super) const fn storage(&self) -> &Storage {
        &self.storage
    }

    /// Whether there is a snapshot in a directory, readable or not.
    ///
    /// # Errors
    /// `Io`.
    pub(super) fn is_on_disk(dir: &Path) -> Result<bool, SnapshotError> {
        Ok(dir.exists() && !file::newest_first(dir)?.is_empty())
    }

    /// The newest snapshot.
    pub(super) fn current(&self) -> Option<Snapshot> {
        self.current.load().as_deref().cloned()
    }

    /// Writes a snapshot and makes it current, unless the current snapshot is at least as new.
    /// Blocks.
    ///
    /// # Errors
    /// `Io` or `Encode`; existing snapshots are untouched.
    pub(super) fn save(&self, meta: SnapshotMeta, state: State) -> Result<(), SnapshotError> {
        // The lock guards no data, so poisoning can be ignored.
        let _writing = lock(&self.writing);
        let have = self
            .current()
            .and_then(|snapshot| snapshot.meta.last_log_id);
        if have.is_some() && have >= meta.last_log_id {
            return Ok(());
        }
        match &self.storage {
            Storage::Directory(dir) => {
                let bytes = encode(&meta, &state)?;
                file::write(dir, &file::name(meta.last_log_id), &bytes)?;
                prune(dir)?;
            }
            Storage::Store(store) => {
                let written = store.write(IN_STORE, &encode(&meta, &state)?);
                written.map_err(io_error("write", Path::new(IN_STORE)))?;
            }
            Storage::Nowhere => {}
        }
        let snapshot = Snapshot {
            meta,
            snapshot: state,
        };
        self.current.store(Some(snapshot.into()));
        Ok(())
    }
}

/// Writes a snapshot file into `dir`. An existing snapshot with the same last log entry is
/// overwritten. This function blocks.
///
/// # Errors
/// `Io` or `Encode`; existing snapshots are untouched.
pub(super) fn replace(dir: &Path, meta: &SnapshotMeta, state: &State) -> Result<(), SnapshotError> {
    file::prepare_dir(dir)?;
    file::write(dir, &file::name(meta.last_log_id), &encode(meta, state)?)?;
    prune(dir)
}

fn io_error(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> SnapshotError {
    let path = path.to_owned();
    move |source| SnapshotError::Io {
        operation,
        path,
        source,
    }
}

/// Finds the newest valid snapshot like [`SnapshotStore::open`], but without modifying the
/// directory. Also returns the paths of the corrupt files that it skipped.
///
/// # Errors
/// `Io`, or `Gap` if entries are missing between the snapshot and the log.
pub(super) fn look(dir: &Path, purged: Option<LogId>) -> Result<ScanResult, SnapshotError> {
    let mut damaged = Vec::new();
    let mut found = None;
    for path in file::newest_first(dir)? {
        let bytes = fs::read(&path).map_err(io_error("read", &path))?;
        match decode(&bytes) {
            Ok((meta, snapshot)) => {
                found = Some(Snapshot { meta, snapshot });
                break;
            }
            Err(error) => {
                tracing::error!(path = %path.display(), %error, "failed to read snapshot");
                damaged.push(path);
            }
        }
    }
    check_covers_purged(dir, found.as_ref(), purged, &damaged)?;
    Ok((found, damaged))
}

/// Checks that the snapshot covers every entry purged from the log.
pub(super) fn check_covers_purged(
    dir: &Path,
    found: Option<&Snapshot>,
    purged: Option<LogId>,
    damaged: &[PathBuf],
) -> Result<(), SnapshotError> {
    let reached = found.and_then(|snapshot| snapshot.meta.last_log_id);
    match purged {
        Some(purged) if reached < Some(purged) => Err(SnapshotError::Gap {
            dir: dir.to_owned(),
            purged: purged.index(),
            damaged: damaged.to_vec(),
        }),
        _ => Ok(()),
    }
}

/// Renames corrupt files, so that they are not read again and do not count towards [`KEPT`].
fn quarantine(damaged: &[PathBuf]) -> Result<(), SnapshotError> {
    for path in damaged {
        let aside = path.with_extension("damaged");
        fs::rename(path, &aside).map_err(io_error("rename", path))?;
    }
    Ok(())
}

/// Removes all but the newest snapshots.
fn prune(dir: &Path) -> Result<(), SnapshotError> {
    let old = file::newest_first(dir)?.into_iter().skip(KEPT);
    for path in old {
        fs::remove_file(&path).map_err(io_error("remove", &path))?;
    }
    sync_dir(dir)
}

fn sync_dir(dir: &Path) -> Result<(), SnapshotError> {
    File::open(dir)
        .and_then(|open| open.sync_all())
        .map_err(io_error("sync", dir))
}
