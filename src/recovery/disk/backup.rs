//! Copies a server's data into a folder of its data directory, before a recovery rewrites it.

use std::fs::{self, File};
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

use quorate_base::datadir::{DataDirError, failed};
use quorate_base::host::{Location, Opening};
use quorate_base::types::ClusterId;
use quorate_raft::offline::EntryId;

/// Raft's directory in the data directory.
pub(super) const RAFT: &str = "raft";

/// Files to leave out of the backup. Restoring them would start the recovery again.
const LEFT_OUT: [&str; 4] = [
    "recovery.record",
    "stored-plan.record",
    "survivor-held.record",
    "peers.json",
];

/// The folder's name has the index of the `last` log entry, so that a later recovery gets its own.
pub(super) fn name(cluster: ClusterId, last: Option<EntryId>) -> String {
    let last = last.map_or(0, |(index, _)| index);
    format!("recovery-backup-{cluster}-{last}")
}

/// Copies the raft directory and the `.record` files to the subdirectory `name`, unless that
/// already exists. The backup gets its final name only when it is complete and synced.
pub(super) fn make(dir: &Location, name: &str) -> Result<(), DataDirError> {
    let whole = dir.join(name);
    let partial = dir.join(format!("{name}.partial"));
    if whole.is_dir() {
        return Ok(());
    }
    if partial.is_dir() {
        let removed = partial.remove_dir_all();
        removed.map_err(failed("remove", partial.path()))?;
    }
    let mut wanted = dir.list().map_err(failed("list", dir.path()))?;
    wanted.retain(|entry| {
        let path = entry.path();
        path.ends_with(RAFT) || path.extension() == Some("record".as_ref())
    });
    copy_into(&partial, &wanted)?;
    let renamed = partial.rename(&whole);
    renamed.map_err(failed("rename", partial.path()))?;
    dir.sync_dir().map_err(failed("sync", dir.path()))
}

/// Creates `folder` with private copies of these files and directories.
fn copy_into(folder: &Location, entries: &[Location]) -> Result<(), DataDirError> {
    let created = folder.create_private_dir();
    created.map_err(failed("create", folder.path()))?;
    for from in entries {
        let path = from.path();
        let to = folder.join(path.file_name().unwrap_or_default());
        if from.is_dir() {
            copy_into(&to, &from.list().map_err(failed("list", path))?)?;
        } else if !LEFT_OUT.iter().any(|name| path.ends_with(name)) {
            copy_file(from, &to).map_err(failed("copy", path))?;
        }
    }
    folder.sync_dir().map_err(failed("sync", folder.path()))
}

fn copy_file(from: &Location, to: &Location) -> io::Result<()> {
    let mut copy = to.open(Opening::Create)?;
    let mut original = BufReader::with_capacity(1 << 20, from.open(Opening::Read)?);
    io::copy(&mut original, &mut copy)?;
    copy.sync_all()
}

pub(super) fn list(dir: &Path) -> Result<Vec<PathBuf>, DataDirError> {
    fs::read_dir(dir)
        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect())
        .map_err(failed("list", dir))
}

pub(super) fn rename(from: &Path, to: &Path) -> Result<(), DataDirError> {
    fs::rename(from, to).map_err(failed("rename", from))
}

/// Syncs a file, or the entries of a directory.
pub(super) fn sync(path: &Path) -> Result<(), DataDirError> {
    File::open(path)
        .and_then(|open| open.sync_all())
        .map_err(failed("sync", path))
}
