//! Creates directories that only their owner can read, whatever their parent's mode.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use super::Location;

/// The permission bits of group and others.
const SHARED_BITS: u32 = 0o077;

/// [`Location::create_private_dir`] in the operating system's file system.
pub fn create_private_dir(dir: &Path) -> io::Result<()> {
    Location::real(dir).create_private_dir()
}

impl Location {
    /// Durably creates a private directory, or makes an existing one private.
    pub fn create_private_dir(&self) -> io::Result<()> {
        self.create_dir_all()?;
        self.real_path().map_or(Ok(()), make_private)?;
        match self.path().parent() {
            Some(parent) if !parent.as_os_str().is_empty() => self.with_path(parent).sync_dir(),
            _ => Ok(()),
        }
    }
}

fn make_private(dir: &Path) -> io::Result<()> {
    let mode = fs::metadata(dir)?.permissions().mode();
    // Only the owner can change the mode, and a volume may belong to another user.
    if mode & SHARED_BITS != 0
        && let Err(error) = fs::set_permissions(dir, Permissions::from_mode(mode & !SHARED_BITS))
    {
        crate::log::warn!(path = %dir.display(), %error, "cannot make a directory with secrets private");
    }
    Ok(())
}
