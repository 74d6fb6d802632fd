//! Reads and validates the log files at startup, and ensures that all they hold is on the disk.
//!
//! - A log that ends before its recorded sync position (see `mark`) has lost acknowledged data and
//!   is not opened.
//! - A torn end (see `torn`) is dropped. Only the last file with data can have one, because a file
//!   is synced before anything is written to the next.
//! - Data written after the last fsync may exist only in the page cache, and after a failed fsync
//!   it never reaches the disk. Reading cannot detect that, and openraft treats all it reads as
//!   durable. So the last file is rewritten, unless the sync mark shows that it was fully synced.

use std::io::{self, Read as _, Write as _};
use std::path::Path;

use quorate_base::host::{FileSystem, Location, Opening};
use quorate_base::types::RaftId;

use super::contents::Contents;
use super::error::LogError;
use super::files::{self, LogFile};
use super::mark::{Mark, Position};
use super::{next_index, offset};

/// The name of a temporary copy of the last log file. The copy is renamed over the original, so
/// that the rewrite is atomic.
const TEMP_FILE: &str = "tail.tmp";

/// A valid log.
#[derive(Debug, Default)]
pub(super) struct Examined {
    pub(super) contents: Contents,
    /// How much of the log had been synced; `None` if the `synced` file is missing or invalid.
    mark: Option<Position>,
    /// The last file that contains a complete record.
    pub(super) tail: Option<LogFile>,
    /// The files after `tail`.
    incomplete: Vec<LogFile>,
    /// Whether only zeros follow the last record of `tail`, like those that `writer` pads it with.
    is_padded: bool,
}

impl Examined {
    /// Replays a log without modifying it. If `own` is given, that raft node must have written it.
    /// The log must not be open.
    ///
    /// # Errors
    /// See [`LogError`].
    pub(super) fn read(dir: &Location, own: Option<RaftId>) -> Result<Self, LogError> {
        let fail = LogError::io(dir.path());
        let mut found = Self {
            mark: Mark::read(dir).map_err(fail)?,
            contents: Contents::new(dir.simulated().and_then(FileSystem::log_bytes)),
            ..Self::default()
        };
        let (mut torn, mut gap) = (None, None);
        for file in files::list(dir).map_err(fail)? {
            let bytes = dir
                .with_path(&file.path)
                .read()
                .map_err(LogError::io(&file.path))?;
            if bytes.iter().all(|byte| *byte == 0) {
                found.incomplete.push(file);
                continue;
            }
            if let Some(damaged) = torn {
                return Err(damaged);
            }
            let previous = found.tail.as_ref().filter(|it| it.end() != file.begin);
            gap = previous.map(|it| describe_gap(it, &file)).or(gap);
            let is_complete = files::begins_with_record(&bytes);
            if is_complete {
                found.contents.start_file(file.begin);
            } else if let (Some(_), Some(hole)) = (previous, gap.clone()) {
                // No checkpoint makes up for what is missing.
                return Err(hole_in(dir.path(), hole));
            }
            let replayed = files::replay(&mut found.contents, &bytes, &file.path, own)?;
            torn = replayed.map(|damage| damage.in_file(&file.path));
            found.contents.evict(u64::MAX);
            if is_complete {
                let intact = found.contents.position().bytes.saturating_sub(file.begin);
                let mut rest = bytes.iter().skip(intact.try_into().unwrap_or(usize::MAX));
                found.is_padded = rest.all(|byte| *byte == 0);
                found.incomplete.clear();
                found.tail = Some(file);
            } else {
                found.incomplete.push(file);
            }
        }
        found.check_ends(dir.path(), gap)?;
        Ok(found)
    }

    /// Checks that the log reaches its mark, and has every entry that was not purged. A gap among
    /// purged files is no error, because their removals may reach the disk in any order.
    fn check_ends(&self, dir: &Path, gap: Option<String>) -> Result<(), LogError> {
        let end = self.contents.position();
        let wanted = next_index(self.contents.state.purged);
        let first = self.contents.first_index();
        if first > wanted {
            let hole = gap.unwrap_or_else(|| format!("entry {} is missing", first - 1));
            return Err(hole_in(dir, hole));
        }
        match self.mark.filter(|mark| mark.bytes > end.bytes) {
            None => Ok(()),
            Some(mark) => Err(LogError::Shortened {
                path: dir.to_owned(),
                mark: Mark::path(dir),
                end: end.bytes,
                last: end.last.map(|last| last.index()),
                synced: mark.bytes,
                synced_last: mark.last.map(|last| last.index()),
            }),
        }
    }

    /// Whether any bytes follow the last complete record, apart from padding.
    pub(super) fn is_torn(&self) -> bool {
        let end = self.contents.position().bytes;
        let tail = self.tail.iter().filter(|_| !self.is_padded);
        let mut files = tail.chain(&self.incomplete);
        files.any(|file| file.len > 0 && file.end() > end)
    }

    /// Cuts off a torn end, and syncs the rest.
    pub(super) fn repair(&self, dir: &Location) -> io::Result<()> {
        let end = self.contents.position();
        for file in &self.incomplete {
            dir.with_path(&file.path).remove_file()?;
            dir.sync_dir()?;
            report_truncation(file, 0, end);
        }
        if let Some(file) = &self.tail
            && self.mark.is_none_or(|mark| mark.bytes < file.end())
        {
            let intact = end.bytes.saturating_sub(file.begin);
            rewrite(dir, file, intact)?;
            if !self.is_padded {
                report_truncation(file, intact, end);
            }
        }
        Ok(())
    }
}

fn hole_in(dir: &Path, hole: String) -> LogError {
    let path = dir.to_owned();
    LogError::Hole { path, hole }
}

fn describe_gap(file: &LogFile, next: &LogFile) -> String {
    format!(
        "{} ends at byte {} of the log and {} begins at byte {}",
        file.path.display(),
        file.end(),
        next.path.display(),
        next.begin
    )
}

fn report_truncation(file: &LogFile, start: u64, log_end: Position) {
    if start < file.len {
        let index = log_end.last.map(|last| last.index());
        quorate_base::log::warn!(file = %file.path.display(), start, end = file.len, index,
            "torn end of the raft log dropped; nothing in it was acknowledged");
    }
}

/// Atomically replaces `file` with its first `len` bytes. The result is synced to disk, even if the
/// original file never was.
fn rewrite(dir: &Location, file: &LogFile, len: u64) -> io::Result<()> {
    // Through memory, because a copy by the kernel could share the blocks that were never written.
    let mut bytes = Vec::new();
    let original = dir.with_path(&file.path);
    original
        .open(Opening::Read)?
        .take(len)
        .read_to_end(&mut bytes)?;
    if offset(bytes.len()) != len {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    let temporary = dir.join(TEMP_FILE);
    let mut new = temporary.open(Opening::Create)?;
    if let Err(error) = new.write_all(&bytes).and_then(|()| new.sync_all()) {
        temporary.discard();
        let (file, mib) = (file.path.display(), len.div_ceil(1 << 20));
        let text = format!("copy {file}, which needs {mib} MiB of free space: {error}");
        return Err(io::Error::new(error.kind(), text));
    }
    temporary.rename(&original)?;
    dir.sync_dir()
}
