//! Shows a disk's durable records to a `DataDir`, which can then decode them for the oracle.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use quorate_base::host::{FileSystem, OpenFile, Opening};

use super::Disk;
use super::calls::File;
use super::tree::Node;

/// A file system in which files can only be read, and have the bytes that any power cut would leave.
#[derive(Debug)]
pub struct Records(pub Disk);

impl FileSystem for Records {
    fn open(&self, path: &Path, opening: Opening) -> io::Result<Box<dyn OpenFile>> {
        assert_eq!(opening, Opening::Read);
        let (inner, copy) = (self.0.inner(), Node::default());
        copy.get().bytes = inner.tree.read_durable(path).ok_or(ErrorKind::NotFound)?;
        Ok(Box::new(File::new(&self.0, inner.life, path, copy)))
    }

    fn list(&self, _dir: &Path) -> io::Result<Vec<PathBuf>> {
        unreachable!()
    }

    fn status(&self, _path: &Path) -> io::Result<(u64, bool)> {
        unreachable!()
    }

    fn is_dir(&self, _path: &Path) -> bool {
        unreachable!()
    }

    fn create_dir_all(&self, _dir: &Path) -> io::Result<()> {
        unreachable!()
    }

    fn rename(&self, _from: &Path, _to: &Path) -> io::Result<()> {
        unreachable!()
    }

    fn remove_file(&self, _path: &Path) -> io::Result<()> {
        unreachable!()
    }

    fn remove_dir_all(&self, _dir: &Path) -> io::Result<()> {
        unreachable!()
    }

    fn sync_dir(&self, _dir: &Path) -> io::Result<()> {
        unreachable!()
    }
}
