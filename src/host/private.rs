//! Creates directories and files that only their owner can read, whatever their parent's mode.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

/// The permission bits of group and others.
const SHARED_BITS: u32 = 0o077;

/// Durably creates a private directory, or makes an existing one private.
pub(crate) fn create_private_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let mode = fs::metadata(dir)?.permissions().mode();
    // Only the owner can change the mode, and a volume may belong to another user.
    if mode & SHARED_BITS != 0
        && let Err(error) = fs::set_permissions(dir, Permissions::from_mode(mode & !SHARED_BITS))
    {
        tracing::warn!(path = %dir.display(), %error, "cannot make a directory with secrets private");
    }
    match dir.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => File::open(parent)?.sync_all(),
        _ => Ok(()),
    }
}

/// Like [`File::create`], but a new file is private.
pub(crate) fn create_private(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true);
    options.mode(0o600).open(path)
}
