//! Opens a raft node's log and snapshots, and checks that they belong together.

use std::io;

use openraft::storage::{RaftLogReader as _, RaftLogStorage as _};
use quorate_base::host::Location;
use quorate_base::types::RaftId;

use super::error::RaftError;
use super::log::{Closed, LogError, LogStore};
use super::snapshot::SnapshotStore;
use super::type_config::{Vote, index_and_term};

/// Opens the raft log and the snapshot store. They live in `raft/log` and `raft/snapshots`, or only
/// in memory if there is no directory. This function blocks.
///
/// # Errors
/// `Log`, `Snapshot` or `Restore`. `Log` is also returned if snapshots exist but the log is
/// missing.
pub(super) fn open_stores(
    dir: Option<Location>,
    local_id: RaftId,
) -> Result<(LogStore, Closed, SnapshotStore), RaftError> {
    let Some(dir) = dir.map(|dir| dir.join("raft")) else {
        let (log, closed) = LogStore::in_memory();
        return Ok((log, closed, SnapshotStore::open(None, None)?));
    };
    let (log, snapshots) = (dir.join("log"), dir.join("snapshots"));
    if !LogStore::is_on_disk(&log)? && SnapshotStore::is_on_disk(&snapshots)? {
        return Err(LogError::Gone {
            path: log.path().to_owned(),
        }
        .into());
    }
    // The log and the snapshots hold every secret of the cluster.
    dir.create_private_dir().map_err(LogError::io(dir.path()))?;
    let (log, closed) = LogStore::open_at(&log, local_id)?;
    let state = log.state().map_err(|error| RaftError::restore(&error))?;
    match SnapshotStore::open(Some(snapshots), state.purged) {
        Ok(snapshots) => Ok((log, closed, snapshots)),
        Err(error) => {
            // Unlock the directory, so that the caller can try again.
            drop(log);
            closed.join();
            Err(error.into())
        }
    }
}

/// Raises the saved term to that of the last entry. A server that was recovered from a snapshot has
/// lost its vote with its log, and would otherwise lead again in a term that is over.
pub(super) async fn restore_term(log: &mut LogStore, local_id: RaftId) -> io::Result<()> {
    let (_index, term) = log.state()?.last.as_ref().map_or((0, 0), index_and_term);
    let saved = log.read_vote().await?.map_or(0, |vote| vote.leader_id.term);
    if saved < term {
        log.save_vote(&Vote::new(term, local_id)).await?;
    }
    Ok(())
}
