//! Describes the state in which an interrupted cluster recovery left the disk, and tells the
//! operator how to continue.

use std::fmt;
use std::path::PathBuf;

use quorate_base::types::{chain, join_with};

use super::recover::RecoverError;

/// A recovery that failed before it completed.
#[derive(Debug)]
pub struct BrokenOff {
    /// The error.
    pub error: Box<RecoverError>,
    /// What is on disk now.
    pub left: Left,
}

/// What an interrupted recovery leaves on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Left {
    /// The old cluster, unchanged.
    Nothing,
    /// This recovery attempt changed nothing on disk. An earlier attempt was interrupted and is
    /// still unfinished.
    Earlier,
    /// The recovery stopped before it changed the cluster's data. It had already written the file
    /// `recovery.record`, so the agent runs the recovery at its next start.
    Begun {
        /// The files that trigger the recovery: `recovery.record`, and `peers.json` if it was used.
        asking: Vec<PathBuf>,
    },
    /// The recovery stopped halfway, leaving a mix of old and new cluster data. The file
    /// `recovery.record` still exists.
    Half {
        /// The directory with the backup of the old cluster.
        backup: PathBuf,
    },
    /// The new cluster's data is complete, but the file `recovery.record` has yet to be removed.
    Noted {
        /// The path of `recovery.record`.
        record: PathBuf,
    },
    /// The recovery finished and deleted its marker file, `recovery.record`. The deletion may not
    /// be durable yet, so a power failure could bring the file back.
    Done,
}

impl fmt::Display for Left {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nothing => f.write_str(
                "nothing was changed: correct this and run --apply again, or start the server as it was",
            ),
            Self::Earlier => f.write_str(
                "this changed nothing, and an earlier recovery is still unfinished: correct this and \
                 run --apply again, or start the server",
            ),
            Self::Begun { asking } => write!(
                f,
                "the recovery has begun, but nothing is changed yet: correct this, then run \
                 --apply again or start the server, which runs the recovery; to cancel the \
                 recovery instead, remove {}",
                join_with(asking.iter().map(|path| path.display()), " and ")
            ),
            Self::Half { backup } => write!(
                f,
                "the recovery is half done and cannot be cancelled: correct this, then run \
                 --apply again or start the server, which finishes it; the previous data is backed \
                 up in {}",
                backup.display()
            ),
            Self::Noted { record } => write!(
                f,
                "the recovery is done, but {} is still there: correct this, then run --apply again or \
                 start the server, which removes it",
                record.display()
            ),
            Self::Done => f.write_str("the recovery is done despite this error: start the server"),
        }
    }
}

/// Formats one line with the error, the state left on disk, and advice for the operator.
impl fmt::Display for BrokenOff {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", chain(&*self.error), self.left)
    }
}

impl std::error::Error for BrokenOff {}
