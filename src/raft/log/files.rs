//! Lists and parses the log's files.
//!
//! A file is named after its byte offset in the log. Every file starts with a checkpoint record of
//! the log's state, including the id of the raft node that owns the log.

use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use quorate_base::host::{Location, Opening};
use quorate_base::types::RaftId;

use super::super::type_config::Entry;
use super::LogError;
use super::codec::{Action, Record, Stored as _, Unreadable};
use super::contents::{Contents, Place, Selection};
use super::torn::has_lost_sector;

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
pub(super) fn list(dir: &Location) -> io::Result<Vec<LogFile>> {
    let mut files = Vec::new();
    for entry in dir.list()? {
        let name = entry.path().file_name().unwrap_or_default();
        let Some(begin) = name.to_str().and_then(parse_name) else {
            continue;
        };
        files.push(LogFile {
            path: entry.path().to_owned(),
            begin,
            len: entry.status()?.0,
        });
    }
    files.sort_by_key(|file| file.begin);
    Ok(files)
}

/// The file that begins at this byte of the log.
pub(super) fn path(dir: &Location, begin: u64) -> Location {
    let mut digits = format!("{begin:020}");
    for at in [17, 14, 11, 8, 5, 2] {
        digits.insert(at, '_');
    }
    dir.join(format!("r-{digits}.wal"))
}

/// Reads a name such as `r-00_000_000_000_008_388_608.wal`.
fn parse_name(name: &str) -> Option<u64> {
    let digits = name.strip_prefix("r-")?.strip_suffix(".wal")?;
    let begin = digits.replace('_', "").parse().ok();
    begin.filter(|_| digits.len() == 26)
}

/// Why a record cannot be read.
#[derive(Debug)]
pub(super) struct Damage {
    /// Where the record begins, in bytes.
    pub(super) at: usize,
    /// The bytes look like an interrupted write: a partial record, or a lost sector.
    is_torn: bool,
    error: Unreadable,
}

impl Damage {
    /// Converts this into a `LogError` about the file at `path`.
    pub(super) fn in_file(&self, path: &Path) -> LogError {
        if self.error == Unreadable::Newer {
            return LogError::Newer {
                file: path.to_owned(),
            };
        }
        LogError::Damaged {
            file: path.to_owned(),
            at: u64::try_from(self.at).unwrap_or(u64::MAX),
            reason: self.error.describe(),
        }
    }
}

/// Iterates over a file's records and their lengths. Stops after yielding the first error.
fn records(bytes: &[u8]) -> impl Iterator<Item = Result<(Record, usize), Damage>> {
    let mut rest = bytes;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let mut next = rest;
        let at = bytes.len().saturating_sub(rest.len());
        let read = Record::decode(&mut next).map_err(|error| Damage {
            at,
            is_torn: match error {
                Unreadable::Truncated => true,
                Unreadable::Newer => false,
                Unreadable::Checksum | Unreadable::Malformed => {
                    has_lost_sector(bytes, at..bytes.len().saturating_sub(next.len()))
                }
            },
            error,
        });
        let len = rest.len().saturating_sub(next.len());
        rest = if read.is_ok() { next } else { &[] };
        Some(read.map(|record| (record, len)))
    })
}

pub(super) fn begins_with_record(bytes: &[u8]) -> bool {
    matches!(records(bytes).next(), Some(Ok(_)))
}

/// Applies the records of the file at `path`, and returns its torn end, if it has one.
///
/// # Errors
/// `Damaged`, or `Foreign` if `own` is given and another raft node wrote the file.
pub(super) fn replay(
    contents: &mut Contents,
    bytes: &[u8],
    path: &Path,
    own: Option<RaftId>,
) -> Result<Option<Damage>, LogError> {
    for read in records(bytes) {
        match read {
            Ok((record, len)) => contents.apply(record, len),
            Err(damage) if damage.is_torn => return Ok(Some(damage)),
            Err(damage) => return Err(damage.in_file(path)),
        }
        if let (Some(owner), Some(own)) = (contents.state.owner, own)
            && owner != own
        {
            let path = path.to_owned();
            return Err(LogError::Foreign { path, owner, own });
        }
    }
    Ok(None)
}

/// Returns the selected entries. Blocks, unless all are cached.
pub(super) fn read_entries(dir: &Location, selection: Selection) -> io::Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for places in selection.on_disk.chunk_by(|a, b| a.0 == b.0) {
        let (Some((begin, first)), Some((_, last))) = (places.first(), places.last()) else {
            continue;
        };
        let path = path(dir, *begin);
        let named = |error: io::Error| {
            let text = format!("read the raft log file {}: {error}", path.path().display());
            io::Error::new(error.kind(), text)
        };
        let mut bytes = vec![0; len(&(first.start..last.end))];
        let mut file = path.open(Opening::Read).map_err(named)?;
        file.seek(SeekFrom::Start(first.start - begin))
            .and_then(|_| file.read_exact(&mut bytes))
            .map_err(named)?;
        for (_, place) in places {
            let record = bytes.get(len(&(first.start..place.start))..);
            entries.push(decode_entry(record.unwrap_or_default()).map_err(named)?);
        }
    }
    entries.extend(selection.cached);
    Ok(entries)
}

fn len(place: &Place) -> usize {
    usize::try_from(place.end - place.start).unwrap_or_default()
}

fn decode_entry(mut bytes: &[u8]) -> io::Result<Entry> {
    match Record::decode(&mut bytes) {
        Ok(Record::Action(Action::Append(entry))) => Ok(entry),
        Ok(_) => Err(io::Error::other("the record is not an entry")),
        Err(error) => Err(io::Error::other(error.describe())),
    }
}
