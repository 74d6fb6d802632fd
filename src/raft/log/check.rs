//! Validates the log files at startup, and ensures that everything in them has reached the disk.
//!
//! This covers three cases that the `raft-log` crate does not:
//!
//! - A log that ends before its recorded sync position (see `mark`) has lost acknowledged data and
//!   is not opened.
//! - A torn write at the end is truncated here, so that its byte range can be logged.
//! - Data written after the last fsync may exist only in the page cache, and after a failed fsync
//!   it never reaches the disk. Reading cannot detect that, and openraft treats all it reads as
//!   durable. So the last file is rewritten, unless the sync mark shows that it was fully synced.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::Path;

use super::error::LogError;
use super::files::{self, Contents, LogFile};
use super::mark::{Mark, Position};
use crate::types::RaftId;

/// The name of a temporary copy of the last log file. The copy is renamed over the original, so
/// that the rewrite is atomic.
const TEMP_FILE: &str = "tail.tmp";

/// The last log file, with its raw bytes and a summary of its records.
type Tail = (LogFile, Vec<u8>, Contents);

/// The result of inspecting the log directory.
struct Examined {
    /// How much of the log had been synced, according to the `synced` file; `None` if that file is
    /// missing or invalid.
    mark: Option<Position>,
    /// The last file that contains a complete record.
    tail: Option<Tail>,
    /// Later files that contain no complete record.
    incomplete: Vec<LogFile>,
    /// The end of the last complete record.
    end: Position,
}

/// Validates a log without modifying it. The log must not be open.
///
/// # Errors
/// As [`prepare`], except that a log written by another raft node is not an error.
pub(super) fn check(dir: &Path) -> Result<(), LogError> {
    examine(dir, None).map(drop)
}

/// Prepares the log for opening: validates it, cuts off a partly written last record, and syncs the
/// rest to disk. Returns the position at which the log ends. The log must not be open.
///
/// # Errors
/// See [`LogError`]. After any error but `Open`, the files are unchanged.
pub(super) fn prepare(dir: &Path, own: RaftId) -> Result<Position, LogError> {
    let open = LogError::io(dir);
    let Examined {
        mark,
        tail,
        incomplete,
        end,
    } = examine(dir, Some(own))?;
    for file in &incomplete {
        remove_incomplete(dir, file).map_err(open)?;
    }
    if let Some((file, bytes, contents)) = &tail
        && mark.is_none_or(|mark| mark.bytes < file.end())
    {
        let intact = bytes.get(..contents.end).unwrap_or(bytes);
        rewrite(dir, file, intact).map_err(open)?;
        report_truncation(file, contents);
    }
    Ok(end)
}

fn examine(dir: &Path, own: Option<RaftId>) -> Result<Examined, LogError> {
    let open = LogError::io(dir);
    let mark = Mark::read(dir).map_err(open)?;
    let mut whole = files::list(dir).map_err(open)?;
    let mut incomplete = Vec::new();
    let mut tail = None;
    while let Some(file) = whole.pop() {
        let bytes = fs::read(&file.path).map_err(open)?;
        let contents = files::read(&bytes);
        if contents.end > 0 || contents.damage.as_ref().is_some_and(|bad| !bad.is_torn) {
            tail = Some((file, bytes, contents));
            break;
        }
        // This file has no complete record, so the log ends in an earlier file.
        incomplete.push(file);
    }
    if let Some((file, _, contents)) = &tail {
        check_chain(dir, &whole, file, own)?;
        if let Some(damage) = contents.damage.as_ref().filter(|damage| !damage.is_torn) {
            return Err(damage.in_file(&file.path));
        }
    }
    let end = tail
        .as_ref()
        .map_or_else(Position::default, |(file, _, contents)| Position {
            bytes: file.begin.saturating_add(offset(contents.end)),
            last: contents.last,
        });
    if let Some(mark) = mark.filter(|mark| mark.bytes > end.bytes) {
        return Err(shortened(dir, end, mark));
    }
    Ok(Examined {
        mark,
        tail,
        incomplete,
        end,
    })
}

fn offset(len: usize) -> u64 {
    u64::try_from(len).unwrap_or(u64::MAX)
}

fn shortened(dir: &Path, end: Position, mark: Position) -> LogError {
    LogError::Shortened {
        path: dir.to_owned(),
        mark: Mark::path(dir),
        end: end.bytes,
        last: end.last.map(|last| last.index()),
        synced: mark.bytes,
        synced_last: mark.last.map(|last| last.index()),
    }
}

/// Checks that each log file ends where the next begins. If `own` is given, also checks that the
/// files were written by that raft node.
fn check_chain(
    dir: &Path,
    before: &[LogFile],
    tail: &LogFile,
    own: Option<RaftId>,
) -> Result<(), LogError> {
    let next = before.iter().skip(1).chain([tail]);
    for (file, next) in before.iter().zip(next) {
        if file.end() != next.begin {
            let hole = format!(
                "{} ends at byte {} of the log and {} begins at byte {}",
                file.path.display(),
                file.end(),
                next.path.display(),
                next.begin
            );
            let path = dir.to_owned();
            return Err(LogError::Hole { path, hole });
        }
    }
    let Some(own) = own else { return Ok(()) };
    for file in before.iter().chain([tail]) {
        let path = file.path.clone();
        match first_owner(&path).map_err(LogError::io(&file.path))? {
            Some(owner) if owner != own => return Err(LogError::Foreign { path, owner, own }),
            _ => {}
        }
    }
    Ok(())
}

/// Reads the first record of a log file to get the id of the raft node that wrote the file.
fn first_owner(path: &Path) -> io::Result<Option<RaftId>> {
    /// An upper bound for the size of a file's first record, in bytes.
    const HEAD: u64 = 512;
    let mut head = Vec::new();
    File::open(path)?.take(HEAD).read_to_end(&mut head)?;
    Ok(files::read(&head).owner)
}

/// Locates the corruption after the `raft-log` crate has refused to open the log.
pub(super) fn find_damage(dir: &Path) -> Option<LogError> {
    files::list(dir).ok()?.iter().find_map(|file| {
        let contents = files::read(&fs::read(&file.path).ok()?);
        contents.damage.map(|bad| bad.in_file(&file.path))
    })
}

fn remove_incomplete(dir: &Path, file: &LogFile) -> io::Result<()> {
    fs::remove_file(&file.path)?;
    File::open(dir)?.sync_all()?;
    log_truncation(&file.path, 0, file.len, None);
    Ok(())
}

fn report_truncation(file: &LogFile, contents: &Contents) {
    let start = offset(contents.end);
    if start < file.len {
        let last = contents.last.map(|last| last.index());
        log_truncation(&file.path, start, file.len, last);
    }
}

fn log_truncation(file: &Path, start: u64, end: u64, index: Option<u64>) {
    tracing::warn!(file = %file.display(), start, end, index,
        "torn end of the raft log dropped; nothing in it was acknowledged");
}

/// Atomically replaces the contents of `file` with `bytes`. Those bytes are the part to keep, from
/// the start of the file. The result is synced to disk, even if the original file never was.
fn rewrite(dir: &Path, file: &LogFile, bytes: &[u8]) -> io::Result<()> {
    let temporary = dir.join(TEMP_FILE);
    let mut new = File::create(&temporary)?;
    new.write_all(bytes)?;
    new.sync_all()?;
    fs::rename(&temporary, &file.path)?;
    File::open(dir)?.sync_all()
}
