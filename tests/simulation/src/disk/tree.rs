//! Files and directories, each as a process sees it and as it is on the disk.
//!
//! Only what POSIX promises is durable: a file's bytes after a sync of the file, and its name after
//! a sync of its directory. A sector is written whole or not at all, and a rename is atomic.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use rand::RngExt as _;
use rand::rngs::StdRng;

use super::DiskEvent;

/// The bytes that reach the disk together.
const SECTOR_BYTES: usize = 512;

/// A file or a directory. Clones are the same one.
#[derive(Debug, Clone, Default)]
pub struct Node(Arc<Mutex<Content>>);

#[derive(Debug, Default)]
pub struct Content {
    pub is_dir: bool,
    pub bytes: Vec<u8>,
    durable_bytes: Vec<u8>,
    /// How often the bytes were changed since the last sync.
    pub unsynced: usize,
    entries: BTreeMap<OsString, Node>,
    durable_entries: BTreeMap<OsString, Node>,
}

/// A directory, a name in it, and what the name now stands for.
type Edit = (Node, OsString, Option<Node>);

#[derive(Debug)]
pub struct Tree {
    root: Node,
    /// The unsynced creations, renames and removals, oldest first. A rename has two edits.
    pending: Vec<Vec<Edit>>,
}

impl Node {
    pub fn dir() -> Self {
        let node = Self::default();
        node.get().is_dir = true;
        node
    }

    pub fn get(&self) -> MutexGuard<'_, Content> {
        self.0.lock().unwrap()
    }

    pub fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    fn durable_copy(&self) -> Self {
        let (from, copy) = (self.get(), Self::default());
        let mut to = copy.get();
        to.is_dir = from.is_dir;
        to.bytes.clone_from(&from.durable_bytes);
        to.sync();
        for (name, node) in &from.durable_entries {
            to.entries.insert(name.clone(), node.durable_copy());
        }
        to.durable_entries = to.entries.clone();
        drop(to);
        copy
    }

    /// Leaves here and below only what is on the disk.
    fn cut_power(&self, rng: &mut StdRng) {
        let mut content = self.get();
        if content.unsynced > 0 {
            let left = tear(&content.durable_bytes, &content.bytes, rng);
            if left != content.bytes {
                DiskEvent::DataLost.count();
            }
            content.bytes = left;
            content.sync();
        }
        content.entries = content.durable_entries.clone();
        for node in content.entries.values() {
            node.cut_power(rng);
        }
    }
}

impl Content {
    pub fn sync(&mut self) {
        self.durable_bytes.clone_from(&self.bytes);
        self.unsynced = 0;
    }
}

/// What is left of a file that was `old` at its last sync: nothing new, everything, the first
/// sectors, or any sectors. A lost sector has its old bytes, or zeros beyond the old end.
fn tear(old: &[u8], new: &[u8], rng: &mut StdRng) -> Vec<u8> {
    let (kept_until, share) = match rng.random_range(0..8) {
        0..3 => return old.to_vec(),
        3 => return new.to_vec(),
        4 | 5 => {
            // Among the bytes that differ, because the log pads its file with many zeros.
            let differs = |at: &usize| new[*at] != old.get(*at).copied().unwrap_or(0);
            let first = (0..new.len()).find(differs).unwrap_or(0);
            let last = (0..new.len()).rfind(differs).unwrap_or(0);
            (rng.random_range(first..=last), 1.0)
        }
        _ => (new.len(), 0.6),
    };
    let (short, long) = (old.len().min(new.len()), old.len().max(new.len()));
    let lens = [old.len(), new.len(), kept_until.clamp(short, long)];
    let mut left = old.to_vec();
    left.resize(long, 0);
    for (at, sector) in (0..).step_by(SECTOR_BYTES).zip(new.chunks(SECTOR_BYTES)) {
        if at < kept_until && rng.random_bool(share) {
            left[at..at + sector.len()].copy_from_slice(sector);
        }
    }
    left.truncate(lens[rng.random_range(0..lens.len())]);
    left
}

fn set(entries: &mut BTreeMap<OsString, Node>, name: &OsString, node: Option<Node>) {
    match node {
        Some(node) => entries.insert(name.clone(), node),
        None => entries.remove(name),
    };
}

fn make_durable(edits: Vec<Edit>) {
    for (dir, name, node) in edits {
        set(&mut dir.get().durable_entries, &name, node);
    }
}

impl Tree {
    pub fn new() -> Self {
        let (root, pending) = (Node::dir(), Vec::new());
        Self { root, pending }
    }

    pub fn durable_copy(&self) -> Self {
        let (root, pending) = (self.root.durable_copy(), Vec::new());
        Self { root, pending }
    }

    /// Finds an absolute path.
    pub fn find(&self, path: &Path) -> io::Result<Node> {
        let step = |dir: Node, name| dir.get().entries.get(name).cloned();
        let found = path.iter().skip(1).try_fold(self.root.clone(), step);
        found.ok_or_else(|| ErrorKind::NotFound.into())
    }

    /// The bytes that are on the disk under a path that is on the disk.
    pub fn read_durable(&self, path: &Path) -> Option<Vec<u8>> {
        let step = |dir: Node, name| dir.get().durable_entries.get(name).cloned();
        let file = path.iter().skip(1).try_fold(self.root.clone(), step)?;
        Some(file.get().durable_bytes.clone())
    }

    pub fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        let node = self.find(dir)?;
        Ok(node.get().entries.keys().map(|it| dir.join(it)).collect())
    }

    /// Makes each path stand for its node, or for nothing, in one atomic step.
    pub fn change(&mut self, paths: &[(&Path, Option<Node>)]) -> io::Result<()> {
        let edit = |(path, node): &(&Path, Option<Node>)| {
            let dir = self.find(path.parent().unwrap())?;
            Ok((dir, path.file_name().unwrap().to_owned(), node.clone()))
        };
        let edits: Vec<Edit> = paths.iter().map(edit).collect::<io::Result<_>>()?;
        for (dir, name, node) in &edits {
            set(&mut dir.get().entries, name, node.clone());
        }
        self.pending.push(edits);
        Ok(())
    }

    /// Durably removes a path, if it exists.
    pub fn erase(&mut self, path: &Path) {
        if self.change(&[(path, None)]).is_ok() {
            self.sync_dir(path.parent().unwrap()).unwrap();
        }
    }

    pub fn sync_dir(&mut self, dir: &Path) -> io::Result<()> {
        let dir = self.find(dir)?;
        let is_in_dir = |edits: &mut Vec<Edit>| edits.iter().any(|edit| edit.0.is(&dir));
        let synced = self.pending.extract_if(.., is_in_dir);
        synced.for_each(make_durable);
        Ok(())
    }

    /// Undoes all unsynced changes of names, or any of them, and tears the unsynced files.
    pub fn cut_power(&mut self, rng: &mut StdRng) {
        let undoes_all = rng.random_bool(0.5);
        for edits in self.pending.drain(..) {
            if !undoes_all && rng.random_bool(0.5) {
                make_durable(edits);
            } else {
                DiskEvent::NameLost.count();
            }
        }
        self.root.cut_power(rng);
    }
}
