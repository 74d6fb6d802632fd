//! Errors from reading and writing snapshots, with advice for the operator.

use std::io;
use std::path::PathBuf;

use quorate_base::datadir::Reset;
use quorate_base::types::{join_with, remedy};

/// A snapshot that cannot be read or written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// An I/O operation failed.
    #[error("{operation} {path}")]
    Io {
        /// The operation, such as `read` or `rename`.
        operation: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The data is not a snapshot, has an unsupported version, or fails its checksum.
    #[error("snapshot is damaged: {reason}")]
    Damaged {
        /// What is wrong with the snapshot.
        reason: String,
    },
    /// The state cannot be written as a snapshot.
    #[error("encode the snapshot: {reason}")]
    Encode {
        /// The cause.
        reason: String,
    },
    /// Entries are missing between the newest readable snapshot and the start of the log. The
    /// operator must either put back a newer snapshot file, or reset this server and let it rejoin
    /// the cluster.
    #[error(
        "the raft log in {} begins after index {purged} and no snapshot in {dir} covers it{}; \
         restore the snapshot file, or, if other servers have the data, {}, so that it \
         rejoins as a new server",
        dir.with_file_name("log").display(),
        not_readable(damaged),
        Reset::of_raft_file(dir)
    )]
    Gap {
        /// The directory of the snapshots.
        dir: PathBuf,
        /// Index of the last entry purged from the log.
        purged: u64,
        /// The files that could not be read, newest first.
        damaged: Vec<PathBuf>,
    },
}

impl SnapshotError {
    /// Converts a write failure to an I/O error whose message gives the file, cause and remedy.
    pub(crate) fn into_io(self) -> io::Error {
        let text = format!("write a snapshot: {self}");
        let Self::Io { source, .. } = &self else {
            return io::Error::other(text);
        };
        let hint = remedy(source);
        io::Error::new(source.kind(), format!("{text}: {source}; {hint}"))
    }
}

fn not_readable(damaged: &[PathBuf]) -> String {
    if damaged.is_empty() {
        return String::new();
    }
    let names = damaged.iter().map(|path| path.display());
    format!("; damaged: {}", join_with(names, ", "))
}
