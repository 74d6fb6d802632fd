//! Subdirectories with many small files, such as one file per registered service.

use std::io;

use crate::log::warn;

use super::{DataDir, DataDirError, disk};

/// The name and the content of a file.
type NamedFile = (String, Vec<u8>);

impl DataDir {
    /// Reads all regular files in the subdirectory `folder`, and returns their names and contents.
    /// Unreadable and oversized files are logged and skipped.
    ///
    /// Returns an empty list if `folder` does not exist, or if this `DataDir` is not a
    /// directory.
    ///
    /// # Errors
    ///
    /// [`DataDirError::Io`].
    pub fn files(&self, folder: &str) -> Result<Vec<NamedFile>, DataDirError> {
        let Some(dir) = self.location() else {
            return Ok(Vec::new());
        };
        let path = dir.join(folder);
        let failed = |error| disk::failed("read directory", path.path())(error);
        let entries = match path.list() {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(failed(error)),
        };
        let mut files = Vec::new();
        for entry in entries {
            let (_, is_file) = entry.status().map_err(failed)?;
            if !is_file {
                continue;
            }
            let name = entry.path().file_name().and_then(|name| name.to_str());
            match disk::read(&entry) {
                Ok(bytes) => files.extend(name.map(str::to_owned).zip(bytes)),
                Err(error) => warn!(target: "agent", ?error, "skipping unreadable file"),
            }
        }
        Ok(files)
    }

    /// Reads a file at the top of the data directory, if this is a directory and has it.
    pub fn file(&self, name: &str) -> Result<Option<Vec<u8>>, DataDirError> {
        self.location()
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
        let Some(dir) = self.location() else {
            return Ok(());
        };
        let path = dir.join(folder);
        disk::check_size(&path.path().join(name), bytes.len())?;
        // A new folder is synced even if the file is not.
        let _timer = (is_synced || !path.is_dir()).then(|| self.sync_times().start());
        disk::create(&path)?;
        disk::write(&path, name, bytes, is_synced)
    }

    /// Removes a file from a subdirectory, if the file exists.
    ///
    /// # Errors
    ///
    /// [`DataDirError::Io`].
    pub fn remove_file(&self, folder: &str, name: &str) -> Result<(), DataDirError> {
        let Some(dir) = self.location() else {
            return Ok(());
        };
        let folder = dir.join(folder);
        // Without a file there is no sync, and its time would hide a disk that hangs.
        let _timer = folder
            .join(name)
            .status()
            .ok()
            .map(|_| self.sync_times().start());
        disk::remove(&folder, name)
    }
}
