//! File operations: create, lock, read with a size limit, and write atomically.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Once;

use super::DataDirError;
use crate::host::{Location, Opening, is_disk_full};
use crate::log::warn;

/// Maximum size of a file that this module reads or writes (1 MiB). The limit keeps a stray file
/// from exhausting memory. Valid files are far smaller, even if they list ten thousand addresses.
pub(super) const BYTES_MAX: usize = 1 << 20;
/// The file used to lock the directory.
pub(super) const LOCK: &str = "lock";
/// The same mode as Consul's `node-id` file.
const FILE_MODE: u32 = 0o600;
/// The write permission bits of owner, group and others.
const WRITE_BITS: u32 = 0o222;

/// Checks, without writing, that the directory is writable or could be created.
pub(super) fn check(dir: &Path) -> Result<(), DataDirError> {
    for path in dir.ancestors().map(or_current_dir) {
        match path.metadata() {
            Ok(found) if !found.is_dir() => {
                return Err(DataDirError::NotADirectory {
                    dir: dir.to_owned(),
                    path: path.to_owned(),
                });
            }
            Ok(found) if found.permissions().mode() & WRITE_BITS == 0 => {
                return Err(DataDirError::ReadOnly {
                    dir: dir.to_owned(),
                    path: path.to_owned(),
                });
            }
            Ok(_usable) => return Ok(()),
            // The path does not exist, so try its parent. If an ancestor is a regular file, a later
            // iteration reports it.
            Err(error) if is_missing(&error) => {}
            Err(error) => return Err(failed("stat", path)(error)),
        }
    }
    Ok(())
}

fn is_missing(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
    )
}

/// Durably creates the directory and its missing parents.
pub(super) fn create(dir: &Location) -> Result<(), DataDirError> {
    dir.real_path().map_or(Ok(()), check)?;
    let (path, at) = (dir.path(), |path| dir.with_path(or_current_dir(path)));
    let missing: Vec<&Path> = path.ancestors().take_while(|it| !at(it).is_dir()).collect();
    if missing.is_empty() {
        return Ok(());
    }
    dir.create_dir_all()
        .map_err(refused(path, path, "create directory"))?;
    missing
        .into_iter()
        .filter_map(Path::parent)
        .try_for_each(|above| sync_dir(&at(above)))
}

/// Syncs the name of an empty directory. A script may just have created it, or an agent that ended
/// before its own sync.
pub(super) fn sync_name_if_empty(dir: &Location) {
    let is_empty = dir.list().is_ok_and(|entries| entries.is_empty());
    if let Some(above) = dir.path().parent().filter(|_| is_empty) {
        // The agent needs no right to read the directory above.
        let _best_effort = sync_dir(&dir.with_path(or_current_dir(above)));
    }
}

/// Replaces an empty path with `.`. The parent of a relative path such as `data` is empty.
fn or_current_dir(path: &Path) -> &Path {
    if path.as_os_str().is_empty() {
        Path::new(".")
    } else {
        path
    }
}

/// Locks the directory and writes this process's id to the lock file.
pub(super) fn lock(dir: &Path) -> Result<File, DataDirError> {
    let path = dir.join(LOCK);
    let mut file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(FILE_MODE)
        .open(&path)
        .map_err(refused(dir, &path, "open"))?;
    try_lock(&file, dir)?;
    let written = file
        .set_len(0)
        .and_then(|()| writeln!(file, "{}", std::process::id()));
    match written {
        // The process id only improves an error message; the lock holds without it.
        Err(error) if !is_disk_full(&error) => Err(failed("write", &path)(error)),
        _ => Ok(file),
    }
}

/// Locks an existing directory without writing to it. Returns `None`, and takes no lock, if the
/// lock file does not exist.
pub(super) fn lock_existing(dir: &Path) -> Result<Option<File>, DataDirError> {
    if !dir.metadata().map_err(failed("stat", dir))?.is_dir() {
        return Err(DataDirError::NotADirectory {
            dir: dir.to_owned(),
            path: dir.to_owned(),
        });
    }
    let path = dir.join(LOCK);
    let file = match File::open(&path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(failed("open", &path)(error)),
    };
    try_lock(&file, dir)?;
    Ok(Some(file))
}

fn try_lock(file: &File, dir: &Path) -> Result<(), DataDirError> {
    match file.try_lock() {
        Ok(()) => Ok(()),
        Err(TryLockError::WouldBlock) => Err(DataDirError::Locked {
            dir: dir.to_owned(),
            pid: holder(file),
        }),
        Err(TryLockError::Error(error)) => Err(failed("lock", dir.join(LOCK))(error)),
    }
}

/// Reads the process id of the lock's holder from the lock file. Returns `None` if the holder has
/// not written its id yet.
fn holder(file: &File) -> Option<u32> {
    let mut text = String::new();
    file.take(32).read_to_string(&mut text).ok()?;
    text.trim().parse().ok()
}

/// Whether the directory exists and is not empty.
pub(super) fn has_entries(dir: &Location) -> Result<bool, DataDirError> {
    match dir.list() {
        Ok(entries) => Ok(!entries.is_empty()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(failed("read directory", dir.path())(error)),
    }
}

/// Reads a whole file; `None` if there is none.
pub(super) fn read(path: &Location) -> Result<Option<Vec<u8>>, DataDirError> {
    let file = match path.open(Opening::Read) {
        Ok(file) => file,
        Err(error) if is_missing(&error) => return Ok(None),
        Err(error) => return Err(failed("open", path.path())(error)),
    };
    let mut bytes = Vec::new();
    let bound = u64::try_from(BYTES_MAX).unwrap_or(u64::MAX);
    file.take(bound.saturating_add(1))
        .read_to_end(&mut bytes)
        .map_err(failed("read", path.path()))?;
    if bytes.len() > BYTES_MAX {
        return Err(DataDirError::Damaged {
            path: path.path().to_owned(),
            why: "it is larger than the limit for this file",
        });
    }
    Ok(Some(bytes))
}

/// Refuses content that [`read`] would not read back.
pub(super) fn check_size(path: &Path, len: usize) -> Result<(), DataDirError> {
    if len <= BYTES_MAX {
        return Ok(());
    }
    let why = format!("{len} bytes exceed the limit of {BYTES_MAX}");
    let error = io::Error::new(io::ErrorKind::FileTooLarge, why);
    Err(failed("write", path)(error))
}

/// Writes a file atomically: writes a temporary file, and renames it into place. If `is_synced`,
/// the write is also durable: the file is synced before the rename, and the directory after it.
pub(super) fn write(
    dir: &Location,
    file: &str,
    bytes: &[u8],
    is_synced: bool,
) -> Result<(), DataDirError> {
    let path = dir.join(file);
    let temp_path = dir.join(format!("{file}.tmp"));
    let mut new = temp_path
        .open(Opening::Create)
        .map_err(failed("create", temp_path.path()))?;
    // Set the mode explicitly, because a temporary file left by a crash would keep its old mode.
    if let Err(error) = new.make_private() {
        // On a network share, the mount's options may fix the owner and the mode.
        static WARNED: Once = Once::new();
        WARNED.call_once(|| {
            warn!(path = %dir.path().display(), %error, "cannot make the files of the data directory private");
        });
    }
    new.write_all(bytes)
        .and_then(|()| if is_synced { new.sync_all() } else { Ok(()) })
        .inspect_err(|_| temp_path.discard())
        .map_err(failed("write", temp_path.path()))?;
    temp_path
        .rename(&path)
        .map_err(failed("replace", path.path()))?;
    drop(new);
    if is_synced { sync_dir(dir) } else { Ok(()) }
}

/// Durably removes a file, if it exists.
pub(super) fn remove(dir: &Location, file: &str) -> Result<(), DataDirError> {
    let path = dir.join(file);
    match path.remove_file() {
        Ok(()) => sync_dir(dir),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(failed("remove", path.path())(error)),
    }
}

/// Durably removes a subdirectory with its content.
pub(super) fn remove_dir(dir: &Location, name: &str) -> Result<(), DataDirError> {
    let path = dir.join(name);
    path.remove_dir_all()
        .map_err(failed("remove", path.path()))?;
    sync_dir(dir)
}

/// Durably moves an entry of `dir` into the directory `to`.
pub(super) fn move_into(dir: &Location, name: &str, to: &Location) -> Result<(), DataDirError> {
    let path = dir.join(name);
    path.rename(&to.join(name))
        .map_err(failed("move", path.path()))?;
    sync_dir(to)?;
    sync_dir(dir)
}

/// Syncs a directory, so that changes to its entries are durable.
pub(super) fn sync_dir(dir: &Location) -> Result<(), DataDirError> {
    dir.sync_dir().map_err(failed("sync directory", dir.path()))
}

/// Returns a closure that converts an I/O error to a `DataDirError`. Permission and read-only
/// errors become `ReadOnly`, whose message tells the operator how to fix the directory.
pub(super) fn refused<'a>(
    dir: &'a Path,
    path: &'a Path,
    operation: &'static str,
) -> impl FnOnce(io::Error) -> DataDirError + 'a {
    move |error| match error.kind() {
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
            DataDirError::ReadOnly {
                dir: dir.to_owned(),
                path: path.to_owned(),
            }
        }
        _ => failed(operation, path)(error),
    }
}

/// Words the error of an `operation`, such as "copy", on a file in a data directory.
pub fn failed(
    operation: &'static str,
    path: impl Into<PathBuf>,
) -> impl FnOnce(io::Error) -> DataDirError {
    move |source| DataDirError::Io {
        operation,
        path: path.into(),
        source,
    }
}
