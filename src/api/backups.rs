//! What the leader reports about its scheduled backups. A [`Report`] is sent between agents, and is
//! also the body of `/v1/operator/backups`.

use quorate_backup::Machine;
pub use quorate_backup::Purpose;
pub use quorate_backup::bucket::StoredBackup;
pub use quorate_backup::recovery::{Choice, Source};
use quorate_base::types::RaftId;
use serde::{Deserialize, Serialize};

use crate::node::{Chunks, Pending};

/// An agent's backups and recovery, as the operator's commands use them.
pub trait Recovery: Send + Sync {
    /// Plans a recovery on this server, and with the plan's `digest` carries it out.
    fn recover(&self, choice: Choice, digest: Option<String>) -> Pending<'_, RecoveryReport>;

    /// Drops the recovery that was stored while this server was stopped. Returns whether there was one.
    fn cancel_stored_plan(&self) -> Pending<'_, bool>;

    /// Lists the backups in this server's store.
    fn stored_backups(&self) -> Pending<'_, Vec<StoredBackup>>;

    /// Decrypts one of them.
    fn read_backup(&self, url: String) -> Pending<'_, Chunks>;
}

/// The body of `/v1/operator/raft/recover`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RecoveryReport {
    /// The plan, or what applying it has done.
    pub lines: Vec<String>,
    /// Applies the plan. `None` if there is none.
    pub digest: Option<String>,
    /// What has to happen before there can be a plan.
    pub obstacle: Option<String>,
}

/// What one server tells another about itself and its backups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupView {
    pub raft_id: RaftId,
    pub machine: Option<Machine>,
    /// Its first place for backups.
    pub backup_url: Option<String>,
    /// Whether it would take part in a restore.
    pub restores: bool,
    pub finding: BackupAvailability,
    /// The name of the last backup that it has verified there as the leader.
    pub verified: Option<String>,
}

/// What a new server has found in the store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupAvailability {
    /// It has not read the store yet.
    #[default]
    Unread,
    /// It has found no backup, and knows of none.
    Empty,
    /// It has found a backup.
    Backup,
    /// It knows that there is a backup, but cannot find or use it, and so proposes no cluster.
    OutOfReach,
}

impl BackupAvailability {
    pub const fn knows_of_backup(self) -> bool {
        matches!(self, Self::Backup | Self::OutOfReach)
    }
}

/// The scheduled backups. It has no destinations if the leader takes none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Report {
    pub interval_seconds: u64,
    pub destinations: Vec<Destination>,
}

/// One place for backups.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Destination {
    #[serde(rename = "URL")]
    pub url: String,
    /// `None` until this leader has verified a backup there.
    pub verified: Option<Verified>,
    /// Why the last attempt has failed.
    pub error: Option<String>,
}

/// The last backup that was read back.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Verified {
    #[serde(rename = "URL")]
    pub url: String,
    pub bytes: u64,
    /// How long ago the state was last known to equal this backup.
    pub age_seconds: u64,
}
