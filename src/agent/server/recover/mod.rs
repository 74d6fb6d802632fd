//! Recovers a server whose cluster has lost its quorum. The recovery rewrites the server's data
//! directory while raft is not running.
//!
//! An operator can run `operator raft recover` ([`plan`], [`apply`]), or create Consul's
//! `raft/peers.json` file, which the agent reads at its next start. Either way, the plan is first
//! written to disk and then executed in idempotent [`Step`]s. A crash does no harm, because the
//! agent completes an unfinished recovery at startup.
//!
//! `autopilot::majorities_meet` decides whether the cluster keeps its id;
//! see ADR 12.

mod backup;
pub(crate) mod former;
mod peers_json;
mod steps;

pub use crate::error::interrupted::{BrokenOff, Left};
pub use crate::error::recover::RecoverError;
pub use steps::{Done, Recovery, Step};
pub(crate) use steps::{Intent, is_begun};

use std::path::{Path, PathBuf};

use quorate_autojoin::bootstrap::Ledger;
use quorate_base::datadir::DataDir;
use quorate_base::host::Location;
use quorate_base::log::warn;
use quorate_base::types::{ClusterId, RaftId};
use quorate_raft::offline::{self, Stored, StoredPeer};

use super::bootstrap;

/// Name of the record of a succession that this server has to finish after a restart.
pub(crate) const SUCCESSION: &str = "succession";

/// What a stopped server has on disk, and what a recovery would do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// The data directory.
    pub dir: PathBuf,
    /// The cluster id on disk.
    pub cluster: ClusterId,
    /// This server's entry in the raft configuration.
    pub own: StoredPeer,
    /// The raft data.
    pub stored: Stored,
    /// The directory where the recovery will store its backup.
    pub backup: PathBuf,
    /// If an earlier recovery was interrupted, the cluster id that it was going to assign.
    pub begun: Option<ClusterId>,
}

impl Plan {
    /// The other servers of the raft configuration.
    pub fn others(&self) -> impl Iterator<Item = &StoredPeer> {
        let own = self.own.id;
        self.stored.peers.iter().filter(move |peer| peer.id != own)
    }

    /// The number of log entries that this server does not know to be committed.
    pub fn uncertain(&self) -> u64 {
        let last = self.stored.last.map_or(0, |(index, _)| index);
        last.saturating_sub(self.stored.committed.unwrap_or(0))
    }
}

/// Describes what a quorum recovery would do to a stopped server's data directory. Changes nothing.
/// Does blocking I/O.
///
/// # Errors
/// See [`RecoverError`]: an agent uses the directory, or there is nothing to recover.
pub fn plan(dir: &Path) -> Result<Plan, RecoverError> {
    let open = DataDir::inspect(dir).map_err(RecoverError::opening)?;
    let found = survey(&open, dir)?;
    let begun = Recovery::begun(&open)?.map(|intent| intent.to);
    if begun.is_none() {
        found.check()?;
    }
    let own = found.own()?;
    Ok(Plan {
        dir: dir.to_owned(),
        backup: dir.join(backup_name(found.cluster, found.stored.last)),
        cluster: found.cluster,
        own,
        stored: found.stored,
        begun,
    })
}

/// Creates a new cluster that has this server as its only voter and keeps all of this server's
/// data. If an earlier recovery was interrupted, finishes that recovery instead. Does blocking I/O.
///
/// # Errors
/// See [`BrokenOff`].
pub fn apply(dir: &Path) -> Result<Done, BrokenOff> {
    let record = steps::record_of(dir);
    let was_begun = record.exists();
    let begun = Recovery::begin(dir).map_err(|error| BrokenOff {
        error: Box::new(error),
        left: match (was_begun, record.exists()) {
            (true, _) => Left::Earlier,
            // `begin` failed, but had already created the marker file of an unfinished recovery.
            (false, true) => Left::Begun {
                asking: vec![record],
            },
            (false, false) => Left::Nothing,
        },
    });
    begun?.finish()
}

/// Takes back data that was set aside, if the operator has asked for that.
/// Deletes a `peers.json` that was created before the server's first start, so that it is not
/// mistaken for raft data. Call this at startup before loading the raft id. Does blocking I/O.
///
/// # Errors
/// See [`RecoverError`]; the agent must not start then.
pub(crate) fn before_ids(dir: &DataDir) -> Result<(), RecoverError> {
    let Some(path) = dir.path() else {
        return Ok(());
    };
    former::take_back(dir, path)?;
    peers_json::remove_before_first_start(path)
}

/// Called at an agent's start before raft is opened: finishes an interrupted recovery, and applies
/// `peers.json`. Does blocking I/O.
///
/// # Errors
/// See [`RecoverError`]; the agent must not start then.
pub(crate) fn at_start(dir: &DataDir) -> Result<(), RecoverError> {
    let Some(path) = dir.path() else {
        return Ok(());
    };
    if let Some(recovery) = Recovery::resume(dir, path)? {
        warn!(target: "agent.server", "finishing a recovery");
        recovery.finish()?;
    }
    peers_json::apply(dir, path)
}

/// The on-disk state that a recovery starts from.
struct Survey {
    raft_id: RaftId,
    cluster: ClusterId,
    stored: Stored,
    has_log: bool,
}

impl Survey {
    fn own(&self) -> Result<StoredPeer, RecoverError> {
        let own = self.stored.peer(self.raft_id).cloned();
        own.ok_or(RecoverError::NotAPeer { id: self.raft_id })
    }

    /// Refuses a server that is the only voter: it has not lost its quorum, unless it lost its log.
    fn check(&self) -> Result<(), RecoverError> {
        if self.has_log && self.stored.voters() == [self.raft_id].into() {
            return Err(RecoverError::Alone);
        }
        Ok(())
    }
}

/// Returns the name of the backup directory. The name includes the index of the `last` log entry, so
/// that a later recovery gets its own backup.
fn backup_name(cluster: ClusterId, last: Option<offline::EntryId>) -> String {
    let last = last.map_or(0, |(index, _)| index);
    format!("recovery-backup-{cluster}-{last}")
}

fn load_raft_id(dir: &DataDir, path: &Path) -> Result<RaftId, RecoverError> {
    let raft_id = dir.known_raft_id().map_err(RecoverError::DataDir)?;
    raft_id.ok_or_else(|| RecoverError::NotAServer { dir: path.into() })
}

fn load_ledger(dir: &DataDir) -> Result<Ledger, RecoverError> {
    let ledger = dir.load(bootstrap::RECORD).map_err(RecoverError::DataDir)?;
    Ok(ledger.unwrap_or_default())
}

fn survey(dir: &DataDir, path: &Path) -> Result<Survey, RecoverError> {
    let raft_id = load_raft_id(dir, path)?;
    let ledger = load_ledger(dir)?;
    let stored = offline::look(&Location::real(path), raft_id).map_err(RecoverError::Raft)?;
    // Check whether the cluster was ever formed. `ledger` normally records this, but can be
    // outdated if the server crashed right after raft's first commit. So check the raft log too.
    // Any entry past index 0 counts, because a leader wrote the entry and may have acknowledged it
    // to a client.
    let has_been_led = stored.last.is_some_and(|(index, _term)| index > 0);
    let cluster_exists = ledger.cluster().is_some() || stored.committed.is_some() || has_been_led;
    let cluster = ledger
        .raft_cluster()
        .filter(|_| cluster_exists && stored.last.is_some());
    let cluster = cluster.ok_or_else(|| RecoverError::NoCluster {
        dir: path.to_owned(),
    })?;
    Ok(Survey {
        raft_id,
        cluster,
        stored,
        has_log: offline::missing_log(path).is_none(),
    })
}
