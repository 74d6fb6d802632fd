//! Copies a server's data into a folder of its data directory, before a recovery rewrites it.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use quorate_base::datadir::{DataDirError, failed};
use quorate_base::host::create_private_dir;
use quorate_base::types::ClusterId;
use quorate_raft::offline::EntryId;

/// Raft's directory in the data directory.
pub(super) const RAFT: &str = "raft";

/// Files to leave out of the backup. Restoring them would start the recovery again.
const LEFT_OUT: [&str; 3] = ["recovery.record", "survivor-held.record", "peers.json"];

/// The folder's name has the index of the `last` log entry, so that a later recovery gets its own.
pub(super) fn name(cluster: ClusterId, last: Option<EntryId>) -> String {
    let last = last.map_or(0, |(index, _)| index);
    format!("recovery-backup-{cluster}-{last}")
}

/// Copies the raft directory and the `.record` files to the subdirectory `name`, unless that
/// already exists. The backup gets its final name only when it is complete and synced.
pub(super) fn make(dir: &Path, name: &str) -> Result<(), DataDirError> {
    let whole = dir.join(name);
    let partial = dir.join(format!("{name}.partial"));
    if whole.is_dir() {
        return Ok(());
    }
    if partial.exists() {
        fs::remove_dir_all(&partial).map_err(failed("remove", &partial))?;
    }
    let mut wanted = list(dir)?;
    wanted.retain(|path| path.ends_with(RAFT) || path.extension() == Some("record".as_ref()));
    copy_into(&partial, &wanted)?;
    rename(&partial, &whole)?;
    sync(dir)
}

/// Creates `folder` with copies of these files and directories. Files keep their mode.
fn copy_into(folder: &Path, paths: &[PathBuf]) -> Result<(), DataDirError> {
    create_private_dir(folder).map_err(failed("create", folder))?;
    for from in paths {
        let to = folder.join(from.file_name().unwrap_or_default());
        if from.is_dir() {
            copy_into(&to, &list(from)?)?;
        } else if !LEFT_OUT.iter().any(|name| from.ends_with(name)) {
            fs::copy(from, &to).map_err(failed("copy", from))?;
            sync(&to)?;
        }
    }
    sync(folder)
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
