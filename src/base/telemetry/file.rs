//! A log file that is rotated when it is too old or too large.
//!
//! Files are named as in Consul: the active file has the configured name, and a rotated file gets
//! the rotation time in Unix nanoseconds, for example `consul-1700000000000000000.log`.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The file name used when the configured path is a directory, as in Consul.
const FILE_NAME: &str = "consul.log";

/// Settings for when to rotate a log file, and how many old files to keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rotation {
    /// Rotate after this many bytes; 0 for no limit.
    pub max_bytes: u64,
    /// Rotate after this time.
    pub max_age: Duration,
    /// How many old files to keep; `None` keeps all.
    pub kept: Option<usize>,
}

impl Default for Rotation {
    /// Consul's default: one file per day, and all files are kept.
    fn default() -> Self {
        Self {
            max_bytes: 0,
            max_age: Duration::from_hours(24),
            kept: None,
        }
    }
}

/// The active log file and its rotation state.
#[derive(Debug)]
pub(super) struct LogFile {
    path: PathBuf,
    rotation: Rotation,
    file: File,
    since: SystemTime,
    bytes: u64,
}

impl LogFile {
    /// Opens or creates a log file. The parent directory must exist.
    pub(super) fn open(path: &Path, rotation: Rotation) -> io::Result<Self> {
        let path = active_log_file(path);
        let file = append(&path)?;
        let metadata = file.metadata()?;
        let opened = Self {
            since: metadata
                .created()
                .unwrap_or_else(|_unknown| SystemTime::now()),
            bytes: metadata.len(),
            path,
            rotation,
            file,
        };
        opened.remove_old()?;
        Ok(opened)
    }

    /// Whether the path still leads to the open file. Logrotate puts a new file in its place.
    pub(super) fn is_at_path(&self) -> bool {
        match (self.file.metadata(), fs::metadata(&self.path)) {
            (Ok(open), Ok(named)) => open.dev() == named.dev() && open.ino() == named.ino(),
            _ => false,
        }
    }

    /// Writes a line. If a rotation is due, rotates the file first.
    pub(super) fn write_line(&mut self, line: &[u8]) -> io::Result<()> {
        let age = self.since.elapsed().unwrap_or_default();
        let is_full = self.rotation.max_bytes > 0 && self.bytes >= self.rotation.max_bytes;
        if is_full || age >= self.rotation.max_age {
            // If rotation fails, keep writing to the old file.
            drop(self.rotate());
        }
        self.bytes = self
            .bytes
            .saturating_add(u64::try_from(line.len()).unwrap_or_default());
        let before = self.file.metadata()?.len();
        let written = self.file.write_all(line);
        // A full disk takes a part of the line, to which the next one would be joined.
        written.inspect_err(|_| drop(self.file.set_len(before)))
    }

    fn rotate(&mut self) -> io::Result<()> {
        // Reset the file's age and size first, so that a failed rotation is not retried on every
        // line.
        (self.since, self.bytes) = (SystemTime::now(), 0);
        let end = UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
        let (prefix, suffix) = self.name_parts();
        let rotated = self.path.with_file_name(format!("{prefix}{end}{suffix}"));
        // If the file was deleted, there is nothing to rename, but a new file is still needed.
        if let Err(error) = fs::rename(&self.path, rotated)
            && error.kind() != io::ErrorKind::NotFound
        {
            return Err(error);
        }
        self.file = append(&self.path)?;
        self.remove_old()
    }

    /// Returns the text before and after the timestamp in a rotated file's name. For `consul.log`,
    /// these are `consul-` and `.log`.
    fn name_parts(&self) -> (String, String) {
        let prefix = self.path.file_stem().unwrap_or_default();
        let suffix = match self.path.extension() {
            Some(suffix) => format!(".{}", suffix.to_string_lossy()),
            None => ".log".to_owned(),
        };
        (format!("{}-", prefix.to_string_lossy()), suffix)
    }

    /// Deletes the oldest rotated log files until at most `rotation.kept` remain.
    fn remove_old(&self) -> io::Result<()> {
        let Some(kept) = self.rotation.kept else {
            return Ok(());
        };
        let (prefix, suffix) = self.name_parts();
        let time = |path: &PathBuf| {
            let name = path.file_name()?.to_str()?;
            let time = name
                .strip_prefix(prefix.as_str())?
                .strip_suffix(suffix.as_str())?;
            time.parse::<u128>().ok()
        };
        let directory = self
            .path
            .parent()
            .filter(|directory| !directory.as_os_str().is_empty());
        let entries = fs::read_dir(directory.unwrap_or_else(|| Path::new(".")))?;
        let paths = entries.filter_map(|entry| Some(entry.ok()?.path()));
        let mut old: Vec<(u128, PathBuf)> = paths
            .filter_map(|path| Some((time(&path)?, path)))
            .collect();
        old.sort();
        let too_many = old.len().saturating_sub(kept);
        old.iter()
            .take(too_many)
            .try_for_each(|(_, path)| fs::remove_file(path))
    }
}

/// The file that is written for a configured path, which may be that of a directory.
pub fn active_log_file(path: &Path) -> PathBuf {
    if path.as_os_str().as_encoded_bytes().ends_with(b"/") || path.is_dir() {
        path.join(FILE_NAME)
    } else {
        path.to_owned()
    }
}

fn append(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.append(true).create(true).mode(0o640).open(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(dir: &Path) -> Vec<String> {
        let entries = fs::read_dir(dir).unwrap();
        let name =
            |entry: io::Result<fs::DirEntry>| entry.unwrap().file_name().into_string().unwrap();
        let mut names: Vec<String> = entries.map(name).collect();
        names.sort();
        names
    }

    #[test]
    fn deleted_file_is_recreated_at_the_next_rotation() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.log");
        let rotation = Rotation {
            max_bytes: 4,
            ..Rotation::default()
        };
        let mut log = LogFile::open(&path, rotation).unwrap();
        log.write_line(b"one\n").unwrap();
        fs::remove_file(&path).unwrap();
        log.write_line(b"two\n").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "two\n");
    }

    #[test]
    fn size_rotation_removes_oldest_files() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("other-1.txt"), "").unwrap();
        let rotation = Rotation {
            max_bytes: 4,
            kept: Some(2),
            ..Rotation::default()
        };
        let mut log = LogFile::open(&dir.path().join("a.txt"), rotation).unwrap();
        for line in ["one\n", "two\n", "three\n", "four\n", "five\n"] {
            log.write_line(line.as_bytes()).unwrap();
        }
        let names = names(dir.path());
        assert_eq!(names.len(), 4, "{names:?}");
        assert!(
            names[0].starts_with("a-") && Path::new(&names[0]).extension().unwrap() == "txt",
            "{names:?}"
        );
        let text = |name: &str| fs::read_to_string(dir.path().join(name)).unwrap();
        let kept: Vec<String> = names.iter().take(3).map(|name| text(name)).collect();
        assert_eq!(kept, ["three\n", "four\n", "five\n"]);
    }

    #[test]
    fn directory_path_appends_to_default_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join(FILE_NAME);
        fs::write(&file, "old\n").unwrap();
        let mut log = LogFile::open(dir.path(), Rotation::default()).unwrap();
        log.write_line(b"new\n").unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), "old\nnew\n");
        assert_eq!(names(dir.path()), [FILE_NAME]);
    }

    #[test]
    fn age_rotation_can_keep_no_files() {
        let dir = tempfile::tempdir().unwrap();
        let rotation = Rotation {
            max_age: Duration::ZERO,
            kept: Some(0),
            ..Rotation::default()
        };
        let mut log = LogFile::open(&dir.path().join("a"), rotation).unwrap();
        log.write_line(b"one\n").unwrap();
        log.write_line(b"two\n").unwrap();
        assert_eq!(names(dir.path()), ["a"]);
        assert_eq!(fs::read_to_string(dir.path().join("a")).unwrap(), "two\n");
    }
}
