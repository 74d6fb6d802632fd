//! The sync mark: a file next to the log that records how much of the log is known to be on disk.
//!
//! If a log is cut off between two records, it still looks complete. The mark reveals the loss: a
//! log that ends before the mark is missing acknowledged data.
//!
//! The mark is a byte offset, counted from the creation of the log. It is updated after each fsync
//! of the log, before the write is acknowledged. The mark file itself is not synced. After a power
//! loss the mark may therefore be too low, but never too high.
//!
//! The file holds three big-endian `u64` values: the byte offset, the last entry's term, and that
//! entry's index plus one (zero if there is no entry). Each value is followed by its bitwise
//! complement. An invalid file is ignored, because the mark is only an extra check.

use std::io;
use std::path::{Path, PathBuf};

use quorate_base::host::{Location, OpenFile, Opening};

use super::super::type_config::LogId;

const FILE: &str = "synced";
const LEN: usize = 48;

/// A position in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Position {
    /// Byte offset from the start of the log, counting purged data.
    pub(super) bytes: u64,
    /// The last entry at this position.
    pub(super) last: Option<LogId>,
}

/// A handle to the `synced` file, which records how much of the log is durable.
#[derive(Debug)]
pub(super) struct Mark {
    path: PathBuf,
    file: Box<dyn OpenFile>,
}

impl Mark {
    /// The path of the file that records how much of the log in `dir` has been synced.
    pub(super) fn path(dir: &Path) -> PathBuf {
        dir.join(FILE)
    }

    /// Reads the synced position. Returns `None` if the file is missing or invalid.
    pub(super) fn read(dir: &Location) -> io::Result<Option<Position>> {
        let path = Self::path(dir.path());
        let bytes = match dir.join(FILE).read() {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        let position = decode(&bytes);
        if position.is_none() {
            quorate_base::log::warn!(path = %path.display(), "ignoring unreadable raft log sync mark");
        }
        Ok(position)
    }

    /// Opens or creates the `synced` file, which tracks how much of the log is durable. Writes
    /// `position` to that file and syncs it.
    pub(super) fn open(dir: &Location, position: Position) -> io::Result<Self> {
        let path = Self::path(dir.path());
        let mut file = dir.join(FILE).open(Opening::WriteOrCreate)?;
        file.set_len(u64::try_from(LEN).unwrap_or(u64::MAX))?;
        let mut mark = Self { path, file };
        mark.set(position)?;
        mark.file.sync_all()?;
        dir.sync_dir()?;
        Ok(mark)
    }

    /// Writes `position` to the `synced` file, which tracks how much of the log is durable. This
    /// write does no fsync.
    ///
    /// Fails if the `synced` file was unlinked. In that case someone has deleted the log under the
    /// running server, and further writes would be lost on exit.
    pub(super) fn set(&mut self, position: Position) -> io::Result<()> {
        if self.file.is_unlinked()? {
            let text = format!(
                "{} was removed while the server was running",
                self.path.display()
            );
            return Err(io::Error::new(io::ErrorKind::NotFound, text));
        }
        self.file.overwrite(&encode(position))
    }
}

fn encode(position: Position) -> [u8; LEN] {
    let (term, next) = position.last.map_or((0, 0), |last| {
        let next = last.index().saturating_add(1);
        (last.committed_leader_id().term, next)
    });
    let mut bytes = [0; LEN];
    let numbers = [position.bytes, !position.bytes, term, !term, next, !next];
    for (place, number) in bytes.as_chunks_mut().0.iter_mut().zip(numbers) {
        *place = number.to_be_bytes();
    }
    bytes
}

fn decode(bytes: &[u8]) -> Option<Position> {
    let (numbers, _) = bytes.as_chunks();
    let numbers: Vec<u64> = numbers.iter().copied().map(u64::from_be_bytes).collect();
    let &[bytes, not_bytes, term, not_term, next, not_next] = numbers.as_slice() else {
        return None;
    };
    let is_whole = bytes == !not_bytes && term == !not_term && next == !not_next;
    is_whole.then(|| Position {
        bytes,
        last: next
            .checked_sub(1)
            .map(|index| LogId::new_term_index(term, index)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position() -> Position {
        Position {
            bytes: 0x1234_5678,
            last: Some(LogId::new_term_index(3, 77)),
        }
    }

    #[test]
    fn mark_round_trips_and_rejects_corruption() {
        let bytes = encode(position());
        assert_eq!(decode(&bytes), Some(position()));
        assert_eq!(
            decode(&encode(Position::default())),
            Some(Position::default())
        );
        for bit in 0..LEN * 8 {
            let mut damaged = bytes;
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&damaged), None, "bit {bit}");
        }
        for len in 0..LEN {
            assert_eq!(decode(&bytes[..len]), None, "{len} bytes");
        }
    }

    #[test]
    fn removed_mark_fails_next_write() {
        let dir = tempfile::tempdir().unwrap();
        let at = Location::real(dir.path());
        let mut mark = Mark::open(&at, Position::default()).unwrap();
        mark.set(position()).unwrap();
        assert_eq!(Mark::read(&at).unwrap(), Some(position()));
        std::fs::remove_file(Mark::path(dir.path())).unwrap();
        let error = mark.set(position()).unwrap_err();
        assert!(error.to_string().contains("removed"), "{error}");
        assert_eq!(Mark::read(&at).unwrap(), None);
    }

    #[test]
    fn bytes_of_the_mark_are_pinned() {
        quorate_formats::pin_as("log-mark", |(bytes, last)| {
            encode(Position { bytes, last }).to_vec()
        });
    }
}
