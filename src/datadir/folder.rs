//! Subdirectories with many small files, such as one file per registered service.

use std::io;

use tracing::warn;

use super::backend::Backend;
use super::{DataDir, DataDirError, disk};

/// The name and the content of a file.
type NamedFile = (String, Vec<u8>);

impl DataDir {
    /// Reads all regular files in the subdirectory `folder`, and returns their names and contents.
    /// Unreadable and oversized files are logged and skipped.
    ///
    /// Returns an empty list if `folder` does not exist, or if this `DataDir` is not on a real
    /// disk.
    ///
    /// # Errors
    ///
    /// [`DataDirError::Io`].
    pub fn files(&self, folder: &str) -> Result<Vec<NamedFile>, DataDirError> {
        let Backend::Disk { dir, .. } = &*self.backend else {
            return Ok(Vec::new());
        };
        let path = dir.join(folder);
        let failed = |error| disk::failed("read directory", &path)(error);
        let entries = match std::fs::read_dir(&path) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(failed(error)),
        };
        let mut files = Vec::new();
        for entry in entries {
            let entry = entry.map_err(failed)?;
            if !entry.file_type().map_err(failed)?.is_file() {
                continue;
            }
            match disk::read(&entry.path()) {
                Ok(bytes) => files.extend(entry.file_name().into_string().ok().zip(bytes)),
                Err(error) => warn!(target: "agent", ?error, "skipping unreadable file"),
            }
        }
        Ok(files)
    }

    /// Reads a file at the top of the data directory, if there is one on a real disk.
    pub(crate) fn file(&self, name: &str) -> Result<Option<Vec<u8>>, DataDirError> {
        self.path()
            .map_or(Ok(None), |dir| disk::read(&dir.join(name)))
    }

    /// Atomically writes a file in the subdirectory `folder`. If `is_synced` is true, the file is
    /// durable when this returns. Otherwise it survives a process crash, but may be lost in a power
    /// failure.
    ///
    /// # Errors
    ///
    /// Returns [`DataDirError::Io`] if the write fails. The file then has either its old or its new
    /// content. Content over 1 MiB is rejected, because [`Self::files`] would not read it back.
    pub fn put_file(
        &self,
        folder: &str,
        name: &str,
        bytes: &[u8],
        is_synced: bool,
    ) -> Result<(), DataDirError> {
        let Backend::Disk { dir, .. } = &*self.backend else {
            return Ok(());
        };
        let path = dir.join(folder);
        if bytes.len() > disk::BYTES_MAX {
            let why = format!(
                "{} bytes exceed the limit of {}",
                bytes.len(),
                disk::BYTES_MAX
            );
            let error = io::Error::new(io::ErrorKind::FileTooLarge, why);
            return Err(disk::failed("write", path.join(name))(error));
        }
        disk::create(&path)?;
        if is_synced {
            let _timer = self.sync_times.start();
            disk::write(&path, name, bytes)
        } else {
            disk::write_unsynced(&path, name, bytes)
        }
    }

    /// Removes a file from a subdirectory, if the file exists.
    ///
    /// # Errors
    ///
    /// [`DataDirError::Io`].
    pub fn remove_file(&self, folder: &str, name: &str) -> Result<(), DataDirError> {
        match &*self.backend {
            Backend::Disk { dir, .. } => disk::remove(&dir.join(folder), name),
            Backend::Store(_) | Backend::Memory(_) => Ok(()),
        }
    }
}
