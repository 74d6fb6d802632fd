//! The operations on files that the data directory, the raft log and the snapshots need, and the
//! operating system's implementation of them.
//!
//! No operation here syncs on its own. Every fsync is in a caller, so that a simulated file system
//! notices one that is missing.

use std::fmt::Debug;
use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use futures_util::future::BoxFuture;

/// Owner only, because the files hold secrets. Consul's `node-id` has the same mode.
const FILE_MODE: u32 = 0o600;
const DIR_MODE: u32 = 0o700;

/// A file system. All methods block, and fail like their namesakes in [`std::fs`].
pub trait FileSystem: Debug + Send + Sync + 'static {
    /// Opens a file. A new one is private.
    fn open(&self, path: &Path, opening: Opening) -> io::Result<Box<dyn OpenFile>>;
    /// The paths of a directory's entries, in any order.
    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>>;
    /// The size of an entry in bytes, and whether it is a regular file. Follows no link.
    fn status(&self, path: &Path) -> io::Result<(u64, bool)>;
    /// Whether the path leads to a directory.
    fn is_dir(&self, path: &Path) -> bool;
    /// Creates a private directory and its missing parents.
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// Renames a file or a directory atomically.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file.
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// Removes a directory with its content.
    fn remove_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// Makes the creations, renames and removals in a directory durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Takes the simulated time of a write. It is awaited before blocking work, and before each
    /// sync of the raft log's records.
    fn delay(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }

    /// A smaller size for the raft log's files and for its cache, in bytes.
    fn log_bytes(&self) -> Option<u64> {
        None
    }
}

/// How a file is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Opening {
    /// An existing file, for reading.
    Read,
    /// An existing file, for writing.
    Write,
    /// For writing. A missing file is created.
    WriteOrCreate,
    /// For writing. A missing file is created, and an existing one is emptied.
    Create,
}

/// An open file.
pub trait OpenFile: Read + Write + Seek + Debug + Send {
    /// Replaces the first bytes, and leaves the cursor where it is.
    fn overwrite(&mut self, bytes: &[u8]) -> io::Result<()>;
    /// Cuts the file, or extends it with zeros.
    fn set_len(&mut self, len: u64) -> io::Result<()>;
    /// Makes the content and the length durable, but not the file's name.
    fn sync_data(&mut self) -> io::Result<()>;
    /// Like [`Self::sync_data`], with the mode and the times.
    fn sync_all(&mut self) -> io::Result<()> {
        self.sync_data()
    }
    /// Whether the file has been removed since it was opened.
    fn is_unlinked(&self) -> io::Result<bool>;
    /// Locks the file until it is closed. Fails with `WouldBlock` if it is locked.
    fn try_lock(&self) -> io::Result<()>;
    /// Lets only the owner read and write the file.
    fn make_private(&self) -> io::Result<()> {
        Ok(())
    }
}

/// The operating system's file system.
#[derive(Debug)]
pub(super) struct System;

impl FileSystem for System {
    fn open(&self, path: &Path, opening: Opening) -> io::Result<Box<dyn OpenFile>> {
        let file = OpenOptions::new()
            .read(opening == Opening::Read)
            .write(opening != Opening::Read)
            .create(matches!(opening, Opening::WriteOrCreate | Opening::Create))
            .truncate(opening == Opening::Create)
            .mode(FILE_MODE)
            .open(path)?;
        Ok(Box::new(file))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect()
    }

    fn status(&self, path: &Path) -> io::Result<(u64, bool)> {
        fs::symlink_metadata(path).map(|found| (found.len(), found.is_file()))
    }

    fn is_dir(&self, path: &Path) -> bool {
        path.is_dir()
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(DIR_MODE).create(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        fs::remove_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        File::open(dir)?.sync_all()
    }
}

impl OpenFile for File {
    fn overwrite(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, 0)
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        Self::set_len(self, len)
    }

    fn sync_data(&mut self) -> io::Result<()> {
        Self::sync_data(self)
    }

    fn sync_all(&mut self) -> io::Result<()> {
        Self::sync_all(self)
    }

    /// Asks only for the number of links. Since Linux 6.13, reading a file's times gives later
    /// writes finer timestamps, also in other files. Each fsync of the log may then have to write
    /// its inode too.
    fn is_unlinked(&self) -> io::Result<bool> {
        #[cfg(target_os = "linux")]
        {
            use rustix::fs::{AtFlags, StatxFlags, statx};

            // Old kernels and some sandboxes lack this call.
            if let Ok(status) = statx(self, "", AtFlags::EMPTY_PATH, StatxFlags::NLINK) {
                return Ok(status.stx_nlink == 0);
            }
        }
        Ok(self.metadata()?.nlink() == 0)
    }

    fn try_lock(&self) -> io::Result<()> {
        Ok(Self::try_lock(self)?)
    }

    fn make_private(&self) -> io::Result<()> {
        self.set_permissions(Permissions::from_mode(FILE_MODE))
    }
}
