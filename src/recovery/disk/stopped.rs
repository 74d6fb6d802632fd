//! Reads the data directory of a server that does not run, and orders its recovery. The functions do
//! blocking I/O.

use std::io::ErrorKind;
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::Path;

use quorate_autojoin::bootstrap::Ledger;
use quorate_base::datadir::{DataDir, failed};
use quorate_base::host::Location;
use quorate_base::types::{ClusterId, RaftId};
use quorate_formation::bootstrap;
use quorate_raft::offline::{self, Stored, StoredPeer};

use super::RecoverError;
use super::intent::{Intent, RECORD};

/// What a stopped server has on disk.
#[derive(Debug)]
pub struct Stopped {
    pub raft_id: RaftId,
    pub cluster: ClusterId,
    pub stored: Stored,
    /// Whether it has left its cluster, which went on without it.
    pub has_left: bool,
    /// The recovery that its next start will carry out.
    pub pending: Option<Intent>,
}

impl Stopped {
    pub(super) fn read(dir: &DataDir, path: &Path) -> Result<Self, RecoverError> {
        let raft_id = dir.known_raft_id()?;
        let raft_id = raft_id.ok_or_else(|| RecoverError::NotAServer { dir: path.into() })?;
        let ledger: Ledger = dir.load(bootstrap::RECORD)?.unwrap_or_default();
        let stored = offline::look(&Location::real(path), raft_id)?;
        // The ledger is outdated if the server crashed right after raft's first commit. Any entry past
        // index 0 counts too, because a leader wrote it and may have acknowledged it to a client.
        let has_been_led = stored.last.is_some_and(|(index, _term)| index > 0);
        let was_formed = ledger.cluster().is_some() || stored.committed.is_some() || has_been_led;
        let cluster = if was_formed && stored.last.is_some() {
            ledger.raft_cluster()
        } else {
            None
        };
        Ok(Self {
            raft_id,
            cluster: cluster.ok_or_else(|| RecoverError::NoCluster { dir: path.into() })?,
            stored,
            has_left: dir.has_left().unwrap_or(false),
            pending: Intent::load(dir)?,
        })
    }

    fn intent(&self, path: &Path) -> Result<Intent, RecoverError> {
        if let Some(pending) = &self.pending {
            return Ok(pending.clone());
        }
        let id = self.raft_id;
        // The only voter has not lost its quorum, unless it has lost its log.
        if self.stored.voters() == [id].into() && offline::missing_log(path).is_none() {
            return Err(RecoverError::Alone);
        }
        let own = self.stored.peer(id).ok_or(RecoverError::NotAPeer { id })?;
        let last = self.stored.last;
        Ok(Intent::alone(self.cluster, id, own.peer.clone(), last))
    }
}

/// Returns what is on disk, and what [`apply`] would store. Changes nothing.
///
/// # Errors
/// See [`RecoverError`]: an agent uses the directory, or there is nothing to recover.
pub fn plan(path: &Path) -> Result<(Stopped, Intent), RecoverError> {
    let stopped = Stopped::read(&DataDir::inspect(path)?, path)?;
    let intent = stopped.intent(path)?;
    Ok((stopped, intent))
}

/// Makes the server's next start continue its cluster, with this server as the only voter.
///
/// # Errors
/// See [`RecoverError`]. The server's data is unchanged in any case.
pub fn apply(path: &Path) -> Result<Intent, RecoverError> {
    // This also keeps `DataDir::open` from creating the directory.
    let owner = path.metadata().map_err(failed("stat", path))?;
    let dir = DataDir::open(Location::real(path))?;
    let intent = Stopped::read(&dir, path)?.intent(path)?;
    let stored = intent.store(&dir);
    // Root may run this, and the agent's account has to use the record, or what is left of a failed write.
    // Any other user may not give a file away, and has no need to.
    for ending in ["record", "record.tmp"] {
        let file = path.join(RECORD).with_extension(ending);
        let found = file.symlink_metadata();
        if found.is_ok_and(|found| found.uid() != owner.uid())
            && let Err(error) = lchown(&file, Some(owner.uid()), Some(owner.gid()))
            && error.kind() != ErrorKind::PermissionDenied
        {
            return Err(failed("change the owner of", file)(error).into());
        }
    }
    Ok(stored.map(|()| intent)?)
}

/// A server with both of the ids that `peers.json` accepts.
pub fn describe(StoredPeer { id, peer, .. }: &StoredPeer) -> String {
    let name = &peer.name;
    let addr = peer.rpc_addr;
    let node_id = peer.node_id;
    format!("{name} at {addr} (node id {node_id}, raft id {id})")
}
