//! Writes a file outside the data directory, so that a reader or a crash finds all of it or nothing.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;

use tempfile::NamedTempFile;

/// Creates a file with mode 0600, and fails if the path exists.
pub fn create_file(path: &Path, content: &[u8]) -> io::Result<()> {
    write(path, content, |file| Ok(file.persist_noclobber(path)?))
}

/// Creates or replaces a file. Its mode is 0600, unless `prepare` changes that before it appears.
pub fn replace_file(
    path: &Path,
    content: &[u8],
    prepare: impl FnOnce(&File) -> io::Result<()>,
) -> io::Result<()> {
    write(path, content, |file| {
        prepare(file.as_file())?;
        Ok(file.persist(path)?)
    })
}

fn write(
    path: &Path,
    content: &[u8],
    publish: impl FnOnce(NamedTempFile) -> io::Result<File>,
) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let folder = path.parent().unwrap_or(&path);
    let mut file = NamedTempFile::new_in(folder)?;
    file.write_all(content)?;
    file.as_file().sync_all()?;
    publish(file)?.sync_all()?;
    match File::open(folder) {
        // A folder that the user may write but not read cannot be synced.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        folder => folder?.sync_all(),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn refused_write_leaves_the_old_file_and_no_other() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        create_file(&path, b"first").unwrap();
        create_file(&path, b"second").unwrap_err();
        replace_file(&path, b"third", |_| Err(io::Error::other("refused"))).unwrap_err();
        assert_eq!(fs::read(&path).unwrap(), b"first");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);

        replace_file(&path, b"fourth", |_| Ok(())).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"fourth");
    }
}
