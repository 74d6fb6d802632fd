//! Backs up the data directory before a recovery, and fixes the ownership of the files that the
//! recovery writes.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::{Path, PathBuf};

use quorate_base::host::create_private_dir;

use super::RecoverError;

/// Raft's directory in the data directory.
pub(super) const RAFT: &str = "raft";
/// Extension of the agent's state files. They are small, so all of them are copied.
const RECORD: &str = "record";

/// Files to leave out of the backup. Restoring them would start the recovery again.
const LEFT_OUT: [&str; 3] = ["recovery.record", "survivor-held.record", "peers.json"];

/// Copies the raft directory and the `.record` files to the subdirectory `name`, unless that
/// already exists. The backup gets its final name only when it is complete and synced.
pub(super) fn make(dir: &Path, name: &str) -> Result<(), RecoverError> {
    let whole = dir.join(name);
    if whole.is_dir() {
        return Ok(());
    }
    let partial = dir.join(partial(name));
    match fs::remove_dir_all(&partial) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            return Err(RecoverError::file("remove", partial)(error));
        }
        _ => {}
    }
    make_dir(&partial)?;
    copy_dir(&dir.join(RAFT), &partial.join(RAFT))?;
    for path in list(dir)? {
        if path.extension().is_some_and(|end| end == RECORD) {
            copy_file(&path, &partial)?;
        }
    }
    sync(&partial)?;
    fs::rename(&partial, &whole).map_err(RecoverError::file("rename", &partial))?;
    sync(dir)
}

/// Makes the data directory's owner the owner of all files that the recovery wrote, including
/// temporary files. The recovery may run as root, and the agent's user account must still be able
/// to read and replace those files.
pub(super) fn restore_ownership(dir: &Path, name: &str) -> Result<(), RecoverError> {
    let here = fs::metadata(dir).map_err(RecoverError::file("stat", dir))?;
    let owner = (here.uid(), here.gid());
    let is_record = |path: &PathBuf| {
        let path = path.to_string_lossy();
        path.ends_with(".record") || path.ends_with(".record.tmp")
    };
    for path in list(dir)?.into_iter().filter(is_record) {
        chown(&path, owner)?;
    }
    let folders = [RAFT, name, &partial(name)].map(|folder| dir.join(folder));
    for folder in folders.iter().filter(|folder| folder.is_dir()) {
        chown_all(folder, owner)?;
    }
    Ok(())
}

/// The name of an incomplete backup directory.
fn partial(name: &str) -> String {
    format!("{name}.partial")
}

fn chown_all(dir: &Path, owner: (u32, u32)) -> Result<(), RecoverError> {
    chown(dir, owner)?;
    for path in list(dir)? {
        // Do not change the target of a symbolic link.
        if path.is_dir() && !path.is_symlink() {
            chown_all(&path, owner)?;
        } else {
            chown(&path, owner)?;
        }
    }
    Ok(())
}

fn chown(path: &Path, (user, group): (u32, u32)) -> Result<(), RecoverError> {
    let now = path
        .symlink_metadata()
        .map_err(RecoverError::file("stat", path))?;
    if now.uid() == user {
        return Ok(());
    }
    match lchown(path, Some(user), Some(group)) {
        // Only root may give a file away. Any other user has created no such file, but may find one,
        // such as a `peers.json` that root wrote.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        done => done.map_err(RecoverError::file("change the owner of", path)),
    }
}

fn copy_dir(from: &Path, to: &Path) -> Result<(), RecoverError> {
    make_dir(to)?;
    for path in list(from)? {
        if path.is_dir() {
            let name = path.file_name().unwrap_or_default();
            copy_dir(&path, &to.join(name))?;
        } else {
            copy_file(&path, to)?;
        }
    }
    sync(to)
}

/// Copies a file and its mode into a directory.
fn copy_file(from: &Path, folder: &Path) -> Result<(), RecoverError> {
    let name = from.file_name().unwrap_or_default();
    if LEFT_OUT.iter().any(|left_out| name == *left_out) {
        return Ok(());
    }
    let to = folder.join(name);
    fs::copy(from, &to).map_err(RecoverError::file("copy", from))?;
    sync(&to)
}

fn make_dir(dir: &Path) -> Result<(), RecoverError> {
    create_private_dir(dir).map_err(RecoverError::file("create", dir))
}

pub(super) fn list(dir: &Path) -> Result<Vec<PathBuf>, RecoverError> {
    fs::read_dir(dir)
        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect())
        .map_err(RecoverError::file("list", dir))
}

/// Syncs a file, or the entries of a directory.
pub(super) fn sync(path: &Path) -> Result<(), RecoverError> {
    File::open(path)
        .and_then(|open| open.sync_all())
        .map_err(RecoverError::file("sync", path))
}
