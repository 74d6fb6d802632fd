//! Stores the two newest snapshots on disk.
//!
//! The newest file is decoded once, at startup. If it is corrupt, the previous snapshot is used,
//! provided that the log still holds every later entry. Otherwise raft does not start, and the
//! error names the file. A corrupt file is renamed and kept for inspection.
//!
//! A peer is sent the file as it is. Only a node without a data directory keeps its snapshot's
//! state in memory, and encodes that state for a peer.

mod error;
mod file;

#[cfg(test)]
mod tests;

use std::io::{self, Cursor, Read, Seek};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use arc_swap::ArcSwapOption;
use quorate_base::host::{Counter, Location, OpenFile, Opening, SyncTimes, lock, work_on};
use quorate_state::codec::Layout;
use tempfile::SpooledTempFile;
use tokio::sync::Notify;

use super::type_config::{Contents, LogId, Snapshot, SnapshotData, SnapshotMeta};

pub use error::SnapshotError;
pub(super) use file::decode;
use file::encode;

/// How many snapshot files are kept. The older is a fallback if the newer is corrupt.
const FILES_MAX: usize = 2;

/// The newest valid snapshot, and the paths of any newer, corrupt files.
type ScanResult = (Option<Snapshot>, Vec<PathBuf>);

/// The bytes of a snapshot, in a file or in memory.
pub(super) trait Source: Read + Seek + Send {}

impl<T: Read + Seek + Send> Source for T {}

impl SnapshotData {
    /// Returns the contents, and reads the file if necessary. Blocks.
    ///
    /// # Errors
    /// `Io`, `Damaged`.
    pub(super) fn into_contents(self) -> Result<Contents, SnapshotError> {
        match self {
            Self::Memory(contents) => Ok(*contents),
            Self::File(path) => Ok(decode(open(&path)?, path.path())?.1),
        }
    }
}

/// The snapshots of one raft node.
#[derive(Debug)]
pub(super) struct SnapshotStore {
    /// Where the snapshots are written, if anywhere.
    dir: Option<Location>,
    current: ArcSwapOption<Snapshot>,
    /// The size of the last snapshot that was saved or loaded, in bytes.
    bytes: AtomicU64,
    /// Whether the current snapshot's file turned out to be damaged or missing.
    is_lost: AtomicBool,
    /// Requests a new snapshot in place of a lost one.
    lost: Notify,
    /// Held while files are written and removed.
    writing: Mutex<()>,
    /// How long the syncs of snapshots take.
    pub(super) sync_times: SyncTimes,
}

impl SnapshotStore {
    /// Opens the directory and reads the newest valid snapshot. `purged` is the last entry purged
    /// from the log. Blocks.
    ///
    /// # Errors
    /// `Io`, or `Gap` if entries are missing between the snapshot and the log.
    pub(super) fn open(
        dir: Option<Location>,
        purged: Option<LogId>,
    ) -> Result<Self, SnapshotError> {
        let found = match &dir {
            Some(dir) => {
                file::prepare_dir(dir)?;
                let (found, damaged) = look(dir, purged)?;
                quarantine(dir, &damaged)?;
                // The last process may have ended between a rename and its sync. Raft is about to
                // purge the entries that this snapshot covers.
                sync_dir(dir)?;
                found
            }
            None => None,
        };
        let bytes = match found.as_ref().map(|found| &found.snapshot) {
            Some(SnapshotData::Memory(contents)) => encoded_len(contents),
            _ => 0,
        };
        Ok(Self {
            sync_times: SyncTimes::default(),
            dir,
            bytes: bytes.into(),
            is_lost: AtomicBool::new(false),
            lost: Notify::new(),
            current: ArcSwapOption::from_pointee(found),
            writing: Mutex::new(()),
        })
    }

    /// Runs work that may block on the disk, or take long.
    pub(super) async fn work<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        work_on(self.dir.as_ref(), work).await
    }

    /// Whether there is a snapshot in a directory, readable or not.
    ///
    /// # Errors
    /// `Io`.
    pub(super) fn is_on_disk(dir: &Location) -> Result<bool, SnapshotError> {
        Ok(dir.is_dir() && !file::newest_first(dir)?.is_empty())
    }

    /// The newest snapshot.
    pub(super) fn current(&self) -> Option<Snapshot> {
        self.current.load().as_deref().cloned()
    }

    /// The approximate size of the newest snapshot, in bytes; 0 if there is none.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Returns an empty temporary file for a snapshot that a peer sends. The file has no name, so a
    /// crash leaves nothing behind.
    pub(super) fn spool(&self) -> SpooledTempFile {
        match self.dir.as_ref().and_then(Location::real_path) {
            Some(dir) => tempfile::spooled_tempfile_in(0, dir),
            None => tempfile::spooled_tempfile(usize::MAX),
        }
    }

    /// Verifies the current snapshot's file, and requests a new snapshot if the file is damaged or
    /// missing. Otherwise no peer could catch up until the next snapshot is due. Blocks.
    pub(super) fn check_current(&self) {
        let _writing = lock(&self.writing);
        let Some(current) = self.current() else {
            return;
        };
        let path = self.path(&current.meta);
        if let Err(error) = source(&current).and_then(|it| file::verify(it, &path)) {
            quorate_base::log::error!(path = %path.display(), %error, "failed to read snapshot");
            self.is_lost.store(true, Ordering::Relaxed);
            self.lost.notify_one();
        }
    }

    /// Waits until [`Self::check_current`] requests a new snapshot.
    pub(super) async fn lost(&self) {
        self.lost.notified().await;
    }

    fn path(&self, meta: &SnapshotMeta) -> PathBuf {
        let dir = self
            .dir
            .as_ref()
            .map_or_else(|| Path::new(""), Location::path);
        dir.join(file::name(meta.last_log_id))
    }

    /// Writes a snapshot and makes it current, unless the current snapshot is at least as new.
    /// Blocks.
    ///
    /// # Errors
    /// `Io` or `Encode`; existing snapshots are untouched.
    pub(super) fn save(&self, meta: SnapshotMeta, contents: Contents) -> Result<(), SnapshotError> {
        // The lock guards no data, so poisoning can be ignored.
        let _writing = lock(&self.writing);
        let have = self
            .current()
            .and_then(|snapshot| snapshot.meta.last_log_id);
        if have > meta.last_log_id {
            return Ok(());
        }
        let is_stored = have.is_some() && have == meta.last_log_id;
        if !is_stored || self.is_lost.load(Ordering::Relaxed) {
            self.bytes
                .store(self.write(&meta, &contents)?, Ordering::Relaxed);
            self.is_lost.store(false, Ordering::Relaxed);
        }
        // Holding the state would keep data in memory after it was overwritten or deleted.
        let snapshot = match &self.dir {
            Some(dir) => SnapshotData::File(dir.with_path(self.path(&meta))),
            None => SnapshotData::Memory(contents.into()),
        };
        let snapshot = Snapshot { meta, snapshot };
        self.current.store(Some(snapshot.into()));
        Ok(())
    }

    /// Stores a snapshot, and returns its size.
    fn write(&self, meta: &SnapshotMeta, contents: &Contents) -> Result<u64, SnapshotError> {
        let Some(dir) = &self.dir else {
            return Ok(encoded_len(contents));
        };
        let len = file::write(dir, meta, contents, &self.sync_times)?;
        prune(dir).map(|()| len)
    }
}

/// Opens the bytes of a snapshot for sending. Blocks.
///
/// # Errors
/// `Io` or `Encode`. The file may have been removed in favour of newer ones.
pub(super) fn source(snapshot: &Snapshot) -> Result<Box<dyn Source>, SnapshotError> {
    Ok(match &snapshot.snapshot {
        SnapshotData::Memory(contents) => Box::new(Cursor::new(encode(&snapshot.meta, contents)?)),
        SnapshotData::File(path) => Box::new(open(path)?),
    })
}

/// Writes a snapshot file into `dir`. An existing snapshot with the same last log entry is
/// overwritten. This function blocks.
///
/// # Errors
/// `Io` or `Encode`; existing snapshots are untouched.
pub(super) fn replace(
    dir: &Location,
    meta: &SnapshotMeta,
    contents: &Contents,
) -> Result<(), SnapshotError> {
    file::prepare_dir(dir)?;
    file::write(dir, meta, contents, &SyncTimes::default())?;
    prune(dir)
}

fn open(file: &Location) -> Result<Box<dyn OpenFile>, SnapshotError> {
    file.open(Opening::Read)
        .map_err(io_error("read", file.path()))
}

fn load(from: impl Read + Seek, path: &Path) -> Result<Snapshot, SnapshotError> {
    let (meta, contents) = decode(from, path)?;
    let snapshot = SnapshotData::Memory(contents.into());
    Ok(Snapshot { meta, snapshot })
}

/// The approximate size of a snapshot.
fn encoded_len(contents: &Contents) -> u64 {
    let mut counter = Counter::default();
    let _infallible = Layout::Tagged.write(&contents.state, &mut counter);
    u64::try_from(counter.0).unwrap_or(u64::MAX)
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
pub(super) fn look(dir: &Location, purged: Option<LogId>) -> Result<ScanResult, SnapshotError> {
    let mut damaged = Vec::new();
    let mut found = None;
    for path in file::newest_first(dir)? {
        match load(open(&dir.with_path(&path))?, &path) {
            Ok(snapshot) => {
                found = Some(snapshot);
                break;
            }
            Err(error @ SnapshotError::Io { .. }) => return Err(error),
            Err(error) => {
                quorate_base::log::error!(path = %path.display(), %error, "failed to read snapshot");
                damaged.push(path);
            }
        }
    }
    check_covers_purged(dir.path(), found.as_ref(), purged, &damaged)?;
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

/// Renames corrupt files, so that they are not read again and do not count towards [`FILES_MAX`].
fn quarantine(dir: &Location, damaged: &[PathBuf]) -> Result<(), SnapshotError> {
    for path in damaged {
        let aside = dir.with_path(path.with_extension("damaged"));
        dir.with_path(path)
            .rename(&aside)
            .map_err(io_error("rename", path))?;
    }
    Ok(())
}

/// Removes all but the newest snapshots.
fn prune(dir: &Location) -> Result<(), SnapshotError> {
    let old = file::newest_first(dir)?.into_iter().skip(FILES_MAX);
    for path in old {
        dir.with_path(&path)
            .remove_file()
            .map_err(io_error("remove", &path))?;
    }
    sync_dir(dir)
}

fn sync_dir(dir: &Location) -> Result<(), SnapshotError> {
    dir.sync_dir().map_err(io_error("sync", dir.path()))
}
