//! Errors from opening the on-disk log, with recovery advice for the operator.

use std::io;
use std::path::{Path, PathBuf};

use quorate_base::datadir::Reset;
use quorate_base::types::RaftId;

/// Why the log cannot be opened. Its files are unchanged, unless an I/O error interrupted a repair.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LogError {
    /// A log file was written by another raft node. This means that data directories were mixed up.
    /// Using the file would make this node treat the other node's votes and entries as its own.
    #[error(
        "the raft log in {path} belongs to raft node {owner}, not to {own}; give this agent its \
         own complete data directory, or, {}",
        rejoin(path)
    )]
    Foreign {
        /// The log directory, or the affected file.
        path: PathBuf,
        /// The raft node that owns the log.
        owner: RaftId,
        /// The raft node that tried to open the log.
        own: RaftId,
    },
    /// An I/O operation failed, or another process holds the log's lock.
    #[error("open the raft log in {path}")]
    Open {
        /// The directory.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// A file has a corrupt record, other than a torn write at the end of the log.
    #[error(
        "the raft log file {file} is damaged at byte {at}: {reason}; {}",
        rejoin(file)
    )]
    Damaged {
        /// The file.
        file: PathBuf,
        /// Byte offset at which the file's last valid record ends.
        at: u64,
        /// What is wrong with the next record.
        reason: &'static str,
    },
    /// Part of the log is missing.
    #[error(
        "the raft log in {path} has a gap: {hole}; restore the missing file, or {}",
        rejoin(path)
    )]
    Hole {
        /// The directory.
        path: PathBuf,
        /// What is missing.
        hole: String,
    },
    /// The log is shorter than it was at the last fsync, so votes or entries that this server
    /// acknowledged are lost. Without them it could vote twice in a term, or elect a leader that
    /// lacks committed entries.
    #[error(
        "the raft log in {path} ends at byte {end}{}, but had been synced up to byte {synced}{}: \
         data that this server acknowledged is missing; {}, or, if there is no other server, \
         remove {} to continue without that data",
        index(*last),
        index(*synced_last),
        rejoin(path),
        mark.display()
    )]
    Shortened {
        /// The directory.
        path: PathBuf,
        /// The file that records the synced position.
        mark: PathBuf,
        /// The end of the log, in bytes from its start.
        end: u64,
        /// Index of the last entry, according to the last log file.
        last: Option<u64>,
        /// The log's length in bytes at the last recorded fsync.
        synced: u64,
        /// The last entry at the synced position.
        synced_last: Option<u64>,
    },
    /// Snapshots exist, but the log is missing. The log also stores this server's vote, so the vote
    /// is lost too.
    #[error(
        "snapshots exist, but the raft log in {path} is missing; restore it, or {}; if no other \
         server has the data, run `quorate operator raft recover` to continue from the snapshot",
        rejoin(path)
    )]
    Gone {
        /// The directory of the log.
        path: PathBuf,
    },
    /// A file has an intact entry that this version does not know.
    #[error(
        "a newer version wrote the raft log file {file}; keep the data, and start that version"
    )]
    Newer {
        /// The file.
        file: PathBuf,
    },
}

impl LogError {
    /// Returns a function that wraps an I/O error on `path`, for `map_err`.
    pub(crate) fn io(path: &Path) -> impl Fn(io::Error) -> Self + Copy {
        move |source| Self::Open {
            path: path.to_owned(),
            source,
        }
    }
}

/// The remedy when a server has lost data. It deletes nothing, because the others may have lost
/// theirs too.
fn rejoin(path: &Path) -> String {
    let reset = Reset::of_raft_file(path);
    format!("if other servers have the data, {reset}, so that it rejoins as a new server")
}

fn index(index: Option<u64>) -> String {
    index.map_or_else(String::new, |index| format!(" (index {index})"))
}
