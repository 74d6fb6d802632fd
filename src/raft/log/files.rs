//! Lists and parses the log's files.
//!
//! A file is named after its byte offset in the log. Every file except the first starts with a
//! checkpoint record of the log's state, including the id of the raft node that owns the log.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use raft_log::chunked_wal::Config;
use raft_log::codeq::Decode;
use raft_log::{RaftLogAction, RaftLogRecord, WALRecord};

use super::super::type_config::LogId;
use super::LogError;
use super::codec::Owner;
use super::torn::has_lost_sector;
use super::writer::LogTypes;
use crate::types::RaftId;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LogFile {
    pub(super) path: PathBuf,
    /// Byte offset of this file in the log.
    pub(super) begin: u64,
    /// The size of the file, in bytes.
    pub(super) len: u64,
}

impl LogFile {
    pub(super) const fn end(&self) -> u64 {
        self.begin.saturating_add(self.len)
    }
}

/// Lists the log's files, oldest first.
pub(super) fn list(dir: &Path) -> io::Result<Vec<LogFile>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        let Some(begin) = name
            .to_str()
            .and_then(|name| Config::parse_chunk_file_name(name).ok())
        else {
            continue;
        };
        files.push(LogFile {
            path: entry.path(),
            begin,
            len: entry.metadata()?.len(),
        });
    }
    files.sort_by_key(|file| file.begin);
    Ok(files)
}

/// The file that is being written.
pub(super) fn newest(dir: &Path) -> io::Result<PathBuf> {
    let newest = list(dir)?.pop().map(|file| file.path);
    newest.ok_or_else(|| io::ErrorKind::NotFound.into())
}

/// A summary of the records in one log file.
#[derive(Debug, Default)]
pub(super) struct Contents {
    /// Byte offset at which the last complete record ends.
    pub(super) end: usize,
    /// The log's last entry after replaying the records up to `end`.
    pub(super) last: Option<LogId>,
    /// The raft node that owns the log, if the file records it.
    pub(super) owner: Option<RaftId>,
    /// Why the record at `end` is unreadable; `None` if the whole file is valid.
    pub(super) damage: Option<Damage>,
}

/// Why a record cannot be read.
#[derive(Debug)]
pub(super) struct Damage {
    /// Where the record begins, in bytes.
    pub(super) at: usize,
    /// The bytes look like an interrupted write: a partial record, or a lost sector.
    pub(super) is_torn: bool,
    error: io::Error,
}

impl Damage {
    /// Converts this into a `LogError` that reports the file at `path` as damaged.
    pub(super) fn in_file(&self, path: &Path) -> LogError {
        LogError::Damaged {
            file: path.to_owned(),
            at: u64::try_from(self.at).unwrap_or(u64::MAX),
            reason: describe(&self.error),
        }
    }
}

/// Describes a bad record for an operator. The `raft-log` crate's own messages list function names
/// and checksums, which do not help.
fn describe(error: &io::Error) -> &'static str {
    if error.to_string().contains("checksum") {
        "the checksum of the record does not match"
    } else if error.kind() == io::ErrorKind::UnexpectedEof {
        "the record is truncated"
    } else {
        "the data is not a raft log record"
    }
}

/// A record in the format of the `raft-log` crate.
pub(super) type Record = RaftLogRecord<LogTypes>;

/// Iterates over a file's records. Stops after yielding the first error.
pub(super) fn records(bytes: &[u8]) -> impl Iterator<Item = Result<Record, Damage>> {
    let mut rest = bytes;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let mut next = rest;
        let at = bytes.len().saturating_sub(rest.len());
        let read = Record::decode(&mut next).map_err(|error| Damage {
            at,
            is_torn: error.kind() == io::ErrorKind::UnexpectedEof
                || has_lost_sector(bytes, at..bytes.len().saturating_sub(next.len())),
            error,
        });
        rest = if read.is_ok() { next } else { &[] };
        Some(read)
    })
}

/// Summarizes a file's records, stopping at the first unreadable record.
pub(super) fn read(bytes: &[u8]) -> Contents {
    let mut contents = Contents {
        end: bytes.len(),
        ..Contents::default()
    };
    for read in records(bytes) {
        match read {
            Ok(record) => apply(&mut contents, record),
            Err(damage) => {
                contents.end = damage.at;
                contents.damage = Some(damage);
            }
        }
    }
    contents
}

fn apply(found: &mut Contents, record: Record) {
    match record {
        WALRecord::Action(RaftLogAction::Append(id, _)) => found.last = Some(id.0),
        WALRecord::Action(RaftLogAction::PurgeUpto(id)) => found.last = found.last.max(Some(id.0)),
        WALRecord::Action(RaftLogAction::TruncateAfter(id)) => found.last = id.map(|id| id.0),
        WALRecord::Action(RaftLogAction::SaveVote(_) | RaftLogAction::Commit(_)) => {}
        WALRecord::Checkpoint(state) => {
            found.last = state.last().map(|id| id.0);
            found.owner = state.user_data.map(|Owner(owner)| owner).or(found.owner);
        }
    }
}
