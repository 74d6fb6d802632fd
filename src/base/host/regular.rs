//! Opens files without the risk that a special file, such as a FIFO, makes the call block.

use std::fs::File;
use std::io;
use std::path::Path;

use rustix::fs::{Mode, OFlags, open};

/// Opens a regular file for reading. Anything else is refused without blocking: a FIFO without a
/// writer would block a normal open forever.
///
/// # Errors
/// An I/O error, or the path is not a regular file.
pub fn open_regular(path: &Path) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
    let file = File::from(open(path, flags, Mode::empty())?);
    if file.metadata()?.is_file() {
        return Ok(file);
    }
    Err(io::Error::other("it is not a regular file"))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn non_regular_file_is_rejected_without_blocking() {
        let dir = tempfile::tempdir().unwrap();
        let (fifo, file) = (dir.path().join("fifo"), dir.path().join("file"));
        assert!(
            Command::new("mkfifo")
                .arg(&fifo)
                .status()
                .unwrap()
                .success()
        );
        std::fs::write(&file, "").unwrap();
        assert!(open_regular(&file).is_ok());
        for other in [fifo.as_path(), dir.path(), Path::new("/dev/null")] {
            let error = open_regular(other).unwrap_err();
            assert!(error.to_string().contains("not a regular file"), "{error}");
        }
    }
}
