//! What can be wrong with the log on disk, and what to do about it.

use std::io;
use std::path::PathBuf;

use crate::types::RaftId;

/// Why the log cannot be opened. Its files are unchanged, unless an I/O error interrupted a repair.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LogError {
    /// The directory's name is not UTF-8, which the log's library asks for.
    #[error("the path {path:?} of the raft log is not UTF-8; choose another with -data-dir")]
    Path {
        /// The directory.
        path: PathBuf,
    },
    /// The log, or a file of it, was written by another raft node: somebody mixed up data
    /// directories. Using it would make this node claim the other node's votes and entries.
    #[error(
        "the raft log in {path} belongs to raft node {owner}, not to {own}; give this agent its \
         own complete data directory, or an empty one"
    )]
    Foreign {
        /// The directory, or the file in it.
        path: PathBuf,
        /// The raft node that owns the log.
        owner: RaftId,
        /// The raft node that tried to open it.
        own: RaftId,
    },
    /// The operating system refused, or another process holds the lock.
    #[error("open the raft log in {path}")]
    Open {
        /// The directory.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// A file has a corrupt record that a torn write does not explain.
    #[error("the raft log file {file} is damaged at byte {at}: {reason}; {}", ANEW)]
    Damaged {
        /// The file.
        file: PathBuf,
        /// Where its last whole record ends, in bytes.
        at: u64,
        /// What is wrong with the next record.
        reason: &'static str,
    },
    /// A part of the log is not there.
    #[error(
        "the raft log in {path} has a hole: {hole}; bring the missing file back, or {}",
        ANEW
    )]
    Hole {
        /// The directory.
        path: PathBuf,
        /// What is missing.
        hole: String,
    },
    /// The log ends before its sync mark, so votes or entries that this server acknowledged are
    /// gone. Without them it could vote twice in a term, or elect a leader that lacks committed
    /// entries.
    #[error(
        "the raft log in {path} ends at byte {end}{}, but had been synced up to byte {synced}{}: \
         data that this server acknowledged is missing; {}, or, if there is no other server, \
         remove {} to continue without that data",
        index(*last),
        index(*synced_last),
        ANEW,
        mark.display()
    )]
    Shortened {
        /// The directory.
        path: PathBuf,
        /// The file that says up to where the log was synced.
        mark: PathBuf,
        /// Where the log ends, in bytes since its beginning.
        end: u64,
        /// The log's last entry, as far as its last file tells.
        last: Option<u64>,
        /// Up to where the log was synced, in bytes since its beginning.
        synced: u64,
        /// The last entry at the synced position.
        synced_last: Option<u64>,
    },
    /// There are snapshots, but the log that belongs to them is gone, and the votes with it.
    #[error(
        "snapshots exist, but the raft log in {path} is gone; bring it back, or {}",
        ANEW
    )]
    Gone {
        /// The directory of the log.
        path: PathBuf,
    },
}

/// The remedy when a server has lost data that other servers still have.
const ANEW: &str = "empty the whole data directory, and the server comes back as a new one and \
    gets its state from the others";

fn index(index: Option<u64>) -> String {
    index.map_or_else(String::new, |index| format!(" (index {index})"))
}
