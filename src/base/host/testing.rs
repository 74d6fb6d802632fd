//! For tests: the real file system, but it reports the syncs of directories and may be slow or full.

use std::fmt;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::file_system::System;
use super::{FileSystem, Location, OpenFile, Opening, lock};

type OnSync = Box<dyn Fn(&Path) + Send + Sync>;

pub struct Faulty {
    /// New files are created, but take no bytes.
    is_full: bool,
    on_sync: OnSync,
    delay: Mutex<Duration>,
}

impl Faulty {
    /// Calls `on_sync` with each directory that is synced.
    pub fn new(on_sync: impl Fn(&Path) + Send + Sync + 'static) -> Arc<Self> {
        let (is_full, on_sync) = (false, Box::new(on_sync));
        Arc::new(Self {
            is_full,
            on_sync,
            delay: Mutex::default(),
        })
    }

    /// Also returns the directories that are synced.
    pub fn recording() -> (Arc<Self>, mpsc::Receiver<PathBuf>) {
        let (sender, synced) = mpsc::channel();
        (
            Self::new(move |dir| drop(sender.send(dir.to_owned()))),
            synced,
        )
    }

    pub fn full() -> Arc<Self> {
        Arc::new(Self {
            is_full: true,
            on_sync: Box::new(|_| {}),
            delay: Mutex::default(),
        })
    }

    /// A disk without faults, until [`Self::set_delay`] makes it slow.
    pub fn healthy() -> Arc<Self> {
        Self::new(|_| {})
    }

    /// Sets how long each later sync of the raft log takes, in tokio's time.
    pub fn set_delay(&self, delay: Duration) {
        *lock(&self.delay) = delay;
    }

    pub fn at(self: &Arc<Self>, path: &Path) -> Location {
        Location::on(Arc::<Self>::clone(self), path)
    }
}

impl fmt::Debug for Faulty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("faulty")
    }
}

impl FileSystem for Faulty {
    fn open(&self, path: &Path, opening: Opening) -> io::Result<Box<dyn OpenFile>> {
        let file = System.open(path, opening)?;
        if opening == Opening::Create && self.is_full {
            return Ok(Box::new(Full));
        }
        Ok(file)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        System.list(dir)
    }

    fn status(&self, path: &Path) -> io::Result<(u64, bool)> {
        System.status(path)
    }

    fn is_dir(&self, path: &Path) -> bool {
        System.is_dir(path)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        System.create_dir_all(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        System.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        System.remove_file(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        System.remove_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        (self.on_sync)(dir);
        System.sync_dir(dir)
    }

    fn delay(&self) -> BoxFuture<'static, ()> {
        match *lock(&self.delay) {
            Duration::ZERO => Box::pin(std::future::ready(())),
            delay => Box::pin(tokio::time::sleep(delay)),
        }
    }
}

/// A file on a full disk.
#[derive(Debug)]
struct Full;

fn no_space<T>() -> io::Result<T> {
    Err(io::ErrorKind::StorageFull.into())
}

impl Read for Full {
    fn read(&mut self, _buf: &mut [u8]) -> io::Result<usize> {
        Ok(0)
    }
}

impl Write for Full {
    fn write(&mut self, _buf: &[u8]) -> io::Result<usize> {
        no_space()
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for Full {
    fn seek(&mut self, _pos: SeekFrom) -> io::Result<u64> {
        Ok(0)
    }
}

impl OpenFile for Full {
    fn overwrite(&mut self, _bytes: &[u8]) -> io::Result<()> {
        no_space()
    }

    fn set_len(&mut self, _len: u64) -> io::Result<()> {
        no_space()
    }

    fn sync_data(&mut self) -> io::Result<()> {
        no_space()
    }

    fn is_unlinked(&self) -> io::Result<bool> {
        Ok(false)
    }

    fn try_lock(&self) -> io::Result<()> {
        Ok(())
    }
}
