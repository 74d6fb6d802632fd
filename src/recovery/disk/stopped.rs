//! Reads the data directory of a server that does not run, and orders its recovery. The functions do
//! blocking I/O.

use std::io::ErrorKind;
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::{Path, PathBuf};

use quorate_autojoin::bootstrap::Ledger;
use quorate_base::datadir::{DataDir, failed};
use quorate_base::host::Location;
use quorate_base::types::{ClusterId, RaftId};
use quorate_formation::bootstrap;
use quorate_raft::offline::{self, Stored, StoredPeer};

use super::{Intent, RecoverError, StoredPlan, backup, stored_plan};

/// What a stopped server has on disk.
#[derive(Debug)]
pub struct Stopped {
    pub raft_id: RaftId,
    pub cluster: ClusterId,
    pub stored: Stored,
    /// Whether it has left its cluster, which went on without it.
    pub has_left: bool,
    /// The folder of its raft log, if that is gone.
    pub missing_log: Option<PathBuf>,
    /// Whether it can start as a member of its cluster, which the check of a recovery needs.
    pub can_start: bool,
    /// Whether a recovery is stored already, or has begun.
    pub has_plan: bool,
}

/// The flags of the command.
#[derive(Debug, Clone, Copy, Default)]
pub struct Flags {
    pub is_forced: bool,
    pub is_drill: bool,
}

impl Stopped {
    pub(super) fn read(dir: &DataDir, location: &Location) -> Result<Self, RecoverError> {
        let path = location.path();
        let raft_id = dir.known_raft_id()?;
        let raft_id = raft_id.ok_or_else(|| RecoverError::NotAServer { dir: path.into() })?;
        let ledger: Ledger = dir.load(bootstrap::RECORD)?.unwrap_or_default();
        let stored = offline::look(location, raft_id)?;
        // The ledger is outdated if the server crashed right after raft's first commit. Any entry past
        // index 0 counts too, because a leader wrote it and may have acknowledged it to a client.
        let has_been_led = stored.last.is_some_and(|(index, _term)| index > 0);
        let was_formed = ledger.cluster().is_some() || stored.committed.is_some() || has_been_led;
        let cluster = if was_formed && stored.last.is_some() {
            ledger.raft_cluster()
        } else {
            None
        };
        let missing_log = offline::missing_log(location);
        Ok(Self {
            raft_id,
            cluster: cluster.ok_or_else(|| RecoverError::NoCluster { dir: path.into() })?,
            stored,
            has_left: dir.has_left().unwrap_or(false),
            can_start: missing_log.is_none() && ledger.cluster().is_some(),
            missing_log,
            has_plan: StoredPlan::load(dir)?.is_some() || Intent::load(dir)?.is_some(),
        })
    }

    /// The folder in the data directory that gets a copy of the data before a recovery.
    pub fn backup_folder(&self) -> String {
        backup::name(self.cluster, self.stored.last)
    }

    fn is_only_voter(&self) -> bool {
        self.stored.voters() == [self.raft_id].into()
    }

    fn own(&self) -> Result<&StoredPeer, RecoverError> {
        let id = self.raft_id;
        self.stored.peer(id).ok_or(RecoverError::NotAPeer { id })
    }

    pub(super) const fn plan(&self, flags: Flags) -> StoredPlan {
        StoredPlan {
            cluster: self.cluster,
            raft_id: self.raft_id,
            is_forced: flags.is_forced,
            is_drill: flags.is_drill,
            from_file: None,
        }
    }

    /// The recovery that a start carries out at once. `None` if the plan has to be checked first.
    pub(super) fn without_check(&self, plan: &StoredPlan) -> Result<Option<Intent>, RecoverError> {
        // A cluster keeps its id only if the servers that are left out can have no quorum.
        let keeps_id = plan
            .from_file
            .as_ref()
            .is_some_and(|file| file.to == file.from);
        if !keeps_id && !plan.is_drill {
            if self.can_start {
                return Ok(None);
            }
            if !plan.is_forced && !self.is_only_voter() {
                return Err(RecoverError::Unchecked);
            }
        }
        if let Some(intent) = &plan.from_file {
            return Ok(Some(intent.clone()));
        }
        let peer = self.own()?.peer.clone();
        let mut intent = Intent::alone(self.cluster, self.raft_id, peer, self.stored.last);
        if plan.is_drill {
            intent.to = ClusterId::random(rand::random());
        }
        Ok(Some(intent))
    }

    /// Fails unless this server can go on alone.
    fn check(&self, flags: Flags) -> Result<(), RecoverError> {
        // The only voter has not lost its quorum, unless it has lost its log.
        if self.is_only_voter() && self.missing_log.is_none() && !flags.is_drill && !self.has_plan {
            return Err(RecoverError::Alone);
        }
        self.own().map(drop)
    }
}

/// Returns what is on disk, if [`apply`] can recover it. Changes nothing.
///
/// # Errors
/// See [`RecoverError`]: an agent uses the directory, or there is nothing to recover.
pub fn plan(path: &Path, flags: Flags) -> Result<Stopped, RecoverError> {
    let stopped = Stopped::read(&DataDir::inspect(path)?, &Location::real(path))?;
    stopped.check(flags).map(|()| stopped)
}

/// Makes the server's next start continue its cluster, with this server as the only voter.
///
/// # Errors
/// See [`RecoverError`]. The server's data is unchanged in any case.
pub fn apply(path: &Path, flags: Flags) -> Result<(), RecoverError> {
    // This also keeps `DataDir::open` from creating the directory.
    let owner = path.metadata().map_err(failed("stat", path))?;
    let location = Location::real(path);
    let dir = DataDir::open(location.clone())?;
    // A recovery that has begun can only be finished.
    if Intent::load(&dir)?.is_some() {
        return Ok(());
    }
    let stopped = Stopped::read(&dir, &location)?;
    stopped.check(flags)?;
    let plan = stopped.plan(flags);
    stopped.without_check(&plan)?;
    let stored = plan.store(&dir);
    // Root may run this, and the agent's account has to use the record, or what is left of a failed write.
    // Any other user may not give a file away, and has no need to.
    for ending in ["record", "record.tmp"] {
        let file = path.join(stored_plan::RECORD).with_extension(ending);
        let found = file.symlink_metadata();
        if found.is_ok_and(|found| found.uid() != owner.uid())
            && let Err(error) = lchown(&file, Some(owner.uid()), Some(owner.gid()))
            && error.kind() != ErrorKind::PermissionDenied
        {
            return Err(failed("change the owner of", file)(error).into());
        }
    }
    Ok(stored?)
}

/// Removes the stored recovery and `peers.json`. Returns whether there was either.
///
/// # Errors
/// See [`RecoverError`]: an agent uses the directory, or the recovery has begun to change the data.
pub fn cancel(path: &Path) -> Result<bool, RecoverError> {
    path.metadata().map_err(failed("stat", path))?;
    let dir = DataDir::open(Location::real(path))?;
    let had_intent = match Intent::load(&dir)? {
        Some(intent) if path.join(&intent.backup).exists() => return Err(RecoverError::Begun),
        Some(_) => Intent::remove(&dir).map(|()| true)?,
        None => false,
    };
    Ok(StoredPlan::cancel(&dir)? || had_intent)
}

/// A server with both of the ids that `peers.json` accepts.
pub fn describe(StoredPeer { id, peer, .. }: &StoredPeer) -> String {
    let name = &peer.name;
    let addr = peer.rpc_addr;
    let node_id = peer.node_id;
    format!("{name} at {addr} (node id {node_id}, raft id {id})")
}
