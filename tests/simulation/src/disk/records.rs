//! Shows a disk's durable records to a `DataDir`, which can then decode them for the oracle.

use std::io;
use std::path::Path;

use futures_util::future::BoxFuture;
use quorate::host::Store;

use super::{DATA, Disk};

/// A store that can only be read.
#[derive(Debug)]
pub struct Records(pub Disk);

impl Store for Records {
    fn read(&self, file: &str) -> io::Result<Option<Vec<u8>>> {
        let path = Path::new(DATA).join(file);
        Ok(self.0.inner().tree.read_durable(&path))
    }

    fn write(&self, _file: &str, _bytes: &[u8]) -> io::Result<()> {
        unreachable!()
    }

    fn remove(&self, _file: &str) -> io::Result<()> {
        unreachable!()
    }

    fn append(&self, _entry: Vec<u8>) -> io::Result<()> {
        unreachable!()
    }

    fn sync(&self) -> BoxFuture<'static, io::Result<()>> {
        unreachable!()
    }

    fn journal(&self) -> io::Result<Vec<Vec<u8>>> {
        unreachable!()
    }

    fn clear(&self, _folder: &str) -> io::Result<()> {
        unreachable!()
    }

    fn delay(&self) -> BoxFuture<'static, ()> {
        unreachable!()
    }
}
