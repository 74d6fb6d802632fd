//! A path together with its file system, so that code for the disk runs on a simulated one too.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::Host;
use super::file_system::{FileSystem, OpenFile, Opening, System};

/// A file or a directory. The methods are those of [`FileSystem`], and block.
#[derive(Debug, Clone)]
pub struct Location {
    /// `None` for the operating system's file system.
    simulated: Option<Arc<dyn FileSystem>>,
    path: PathBuf,
}

impl Location {
    /// A path in the operating system's file system.
    pub fn real(path: impl Into<PathBuf>) -> Self {
        let (simulated, path) = (None, path.into());
        Self { simulated, path }
    }

    /// A path in a simulated file system.
    pub fn on(files: Arc<dyn FileSystem>, path: impl Into<PathBuf>) -> Self {
        let (simulated, path) = (Some(files), path.into());
        Self { simulated, path }
    }

    /// The data directory of a simulated host; `None` on a real machine.
    pub fn simulated_by(host: &dyn Host) -> Option<Self> {
        Some(Self::on(host.file_system()?, "/data"))
    }

    /// The path, for names and messages. It may mean nothing to [`std::fs`].
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path, unless the file system is simulated.
    pub fn real_path(&self) -> Option<&Path> {
        self.simulated.is_none().then_some(&self.path)
    }

    /// The file system, if it is simulated. No thread may be used for it.
    pub fn simulated(&self) -> Option<&dyn FileSystem> {
        self.simulated.as_deref()
    }

    fn files(&self) -> &dyn FileSystem {
        self.simulated().unwrap_or(&System)
    }

    /// Another path in the same file system.
    pub fn with_path(&self, path: impl Into<PathBuf>) -> Self {
        let (simulated, path) = (self.simulated.clone(), path.into());
        Self { simulated, path }
    }

    pub fn join(&self, name: impl AsRef<Path>) -> Self {
        self.with_path(self.path.join(name))
    }

    pub fn open(&self, opening: Opening) -> io::Result<Box<dyn OpenFile>> {
        self.files().open(&self.path, opening)
    }

    /// Reads the whole file.
    pub fn read(&self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.open(Opening::Read)?.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    pub fn list(&self) -> io::Result<Vec<Self>> {
        let paths = self.files().list(&self.path)?;
        Ok(paths.into_iter().map(|it| self.with_path(it)).collect())
    }

    pub fn status(&self) -> io::Result<(u64, bool)> {
        self.files().status(&self.path)
    }

    pub fn is_dir(&self) -> bool {
        self.files().is_dir(&self.path)
    }

    pub(crate) fn create_dir_all(&self) -> io::Result<()> {
        self.files().create_dir_all(&self.path)
    }

    pub fn rename(&self, to: &Self) -> io::Result<()> {
        self.files().rename(&self.path, &to.path)
    }

    pub fn remove_file(&self) -> io::Result<()> {
        self.files().remove_file(&self.path)
    }

    /// Removes what a failed write has left, which would keep the space that the disk lacks.
    pub fn discard(&self) {
        let _the_write_is_reported = self.remove_file();
    }

    pub fn remove_dir_all(&self) -> io::Result<()> {
        self.files().remove_dir_all(&self.path)
    }

    pub fn sync_dir(&self) -> io::Result<()> {
        self.files().sync_dir(&self.path)
    }
}
