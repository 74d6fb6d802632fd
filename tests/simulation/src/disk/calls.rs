//! The file system's calls, as the agent makes them. They take no simulated time; `delay` does.

use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_base::host::{FileSystem, OpenFile, Opening};
use rand::RngExt as _;
use tokio::time::sleep;

use super::debts::{Call, describe, is_log};
use super::tree::Node;
use super::{Disk, DiskEvent, Inner};
use crate::story;

impl Inner {
    /// Decides whether a call succeeds.
    fn admit(&mut self, call: Call, path: &Path) -> io::Result<()> {
        if let Some((from, calls)) = self.armed
            && !self.has_died
            && describe(call, path).contains(from)
        {
            self.armed = calls.checked_sub(1).map(|calls| ("", calls));
            self.has_died = self.armed.is_none();
            if self.has_died {
                DiskEvent::Died.count();
                story::tell(&format!("the disk dies before: {}", describe(call, path)));
            }
        }
        let error = if self.has_died {
            io::Error::other("the disk has died")
        } else if self.is_full && matches!(call, Call::Create | Call::Write) {
            ErrorKind::StorageFull.into()
        } else {
            self.debts.note(call, path);
            return Ok(());
        };
        self.debts.forgive();
        Err(error)
    }

    fn create(&mut self, path: &Path, node: Node) -> io::Result<Node> {
        self.tree.find(path.parent().unwrap())?;
        self.admit(Call::Create, path)?;
        self.tree.change(&[(path, Some(node.clone()))])?;
        Ok(node)
    }

    /// Removes a file, or a directory from its leaves up. A power cut may bring back any part.
    fn remove(&mut self, path: &Path) -> io::Result<()> {
        for entry in self.tree.list(path)? {
            self.remove(&entry)?;
        }
        self.admit(Call::Remove, path)?;
        // What is gone needs no sync of its own.
        self.debts.waive(path);
        self.tree.change(&[(path, None)])
    }
}

impl FileSystem for Disk {
    fn open(&self, path: &Path, opening: Opening) -> io::Result<Box<dyn OpenFile>> {
        let mut inner = self.inner();
        let node = match (inner.tree.find(path), opening) {
            (Ok(node), _) => node,
            (Err(error), Opening::Read | Opening::Write) => return Err(error),
            (Err(_), _) => inner.create(path, Node::default())?,
        };
        let mut file = File::new(self, inner.life, path, node);
        drop(inner);
        if opening == Opening::Create && !file.node.get().bytes.is_empty() {
            file.set_len(0)?;
        }
        Ok(Box::new(file))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        // Backwards, so that the agent cannot rely on the order.
        let paths = self.inner().tree.list(dir)?;
        Ok(paths.into_iter().rev().collect())
    }

    fn status(&self, path: &Path) -> io::Result<(u64, bool)> {
        let node = self.inner().tree.find(path)?;
        let content = node.get();
        Ok((content.bytes.len() as u64, !content.is_dir))
    }

    fn is_dir(&self, path: &Path) -> bool {
        self.status(path).is_ok_and(|(_, is_file)| !is_file)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        if !self.is_dir(dir) {
            // Without a trailing slash.
            let dir: PathBuf = dir.components().collect();
            self.create_dir_all(dir.parent().unwrap())?;
            self.inner().create(&dir, Node::dir())?;
        }
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut inner = self.inner();
        let node = inner.tree.find(from)?;
        inner.admit(Call::Rename, to)?;
        if from.parent() != to.parent() {
            inner.debts.owe(Call::Rename, from);
        }
        inner.tree.change(&[(from, None), (to, Some(node))])
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        let (mut inner, dir) = (self.inner(), path.parent().unwrap());
        inner.remove(path)?;
        // A purged file that comes back is purged again. A repair removes only the last file.
        let is_newer = |other: &PathBuf| is_log(other) && other.as_path() > path;
        if is_log(path) && inner.tree.list(dir)?.iter().any(is_newer) {
            DiskEvent::LogPurged.count();
            inner.debts.waive(dir);
        }
        Ok(())
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.inner().remove(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut inner = self.inner();
        inner.admit(Call::Sync, dir)?;
        inner.changes += 1;
        inner.tree.sync_dir(dir)
    }

    fn delay(&self) -> BoxFuture<'static, ()> {
        let (disk, inner) = (self.clone(), &mut *self.inner());
        let hang_ms = inner.hangs_until.saturating_sub(story::now());
        let ms = hang_ms + inner.rng.random_range(inner.write_ms.clone());
        let sleeping = sleep(Duration::from_millis(ms));
        async move {
            sleeping.await;
            // The work that comes now must not pay for earlier work.
            disk.inner().debts.settle();
        }
        .boxed()
    }

    fn log_bytes(&self) -> Option<u64> {
        Some(self.inner().log_bytes)
    }
}

/// An open file.
#[derive(Debug)]
pub(super) struct File {
    disk: Disk,
    /// The process that opened it.
    life: u64,
    path: PathBuf,
    node: Node,
    cursor: usize,
}

impl File {
    pub(super) fn new(disk: &Disk, life: u64, path: &Path, node: Node) -> Self {
        Self {
            disk: disk.clone(),
            life,
            path: path.to_owned(),
            node,
            cursor: 0,
        }
    }

    fn admit(&self, call: Call) -> io::Result<()> {
        let mut inner = self.disk.inner();
        if inner.life != self.life {
            return Err(io::Error::other("the process has ended"));
        }
        inner.admit(call, &self.path)
    }

    fn write_at(&self, at: usize, bytes: &[u8]) -> io::Result<()> {
        self.admit(Call::Write)?;
        let mut content = self.node.get();
        if content.bytes.len() < at {
            content.bytes.resize(at, 0);
        }
        let (inside, beyond) = bytes.split_at(bytes.len().min(content.bytes.len() - at));
        content.bytes[at..at + inside.len()].copy_from_slice(inside);
        content.bytes.extend_from_slice(beyond);
        content.unsynced += 1;
        Ok(())
    }
}

impl Read for File {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let content = self.node.get();
        let mut rest = content.bytes.get(self.cursor..).unwrap_or_default();
        let count = rest.read(buffer)?;
        self.cursor += count;
        Ok(count)
    }
}

impl Write for File {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_at(self.cursor, bytes)?;
        self.cursor += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for File {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.cursor = match to {
            SeekFrom::Start(at) => at as usize,
            SeekFrom::End(by) => (self.node.get().bytes.len() as i64 + by) as usize,
            SeekFrom::Current(by) => (self.cursor as i64 + by) as usize,
        };
        Ok(self.cursor as u64)
    }
}

impl OpenFile for File {
    fn overwrite(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_at(0, bytes)
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.admit(Call::Resize)?;
        let mut content = self.node.get();
        content.bytes.resize(len as usize, 0);
        content.unsynced += 1;
        Ok(())
    }

    fn sync_data(&mut self) -> io::Result<()> {
        self.admit(Call::Sync)?;
        self.node.get().sync();
        Ok(())
    }

    fn is_unlinked(&self) -> io::Result<bool> {
        let found = self.disk.inner().tree.find(&self.path);
        Ok(!found.is_ok_and(|node| node.is(&self.node)))
    }

    /// An agent that starts again stands for a new process, although it shares its runtime with
    /// what is left of the last one. So the lock is free, and an earlier writer of the log ends.
    fn try_lock(&self) -> io::Result<()> {
        self.disk.inner().life += 1;
        Ok(())
    }
}
