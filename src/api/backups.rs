//! What the leader reports about its scheduled backups. A [`Report`] is sent between agents, and is
//! also the body of `/v1/operator/backups`.

pub use quorate_backup::bucket::StoredBackup;
use quorate_backup::{Machine, Name};
use quorate_base::types::{ClusterId, RaftId};
use serde::{Deserialize, Serialize};

/// An operator's `replace-cluster`.
#[derive(Debug, Clone, Copy)]
pub struct Replacement {
    pub old: ClusterId,
    /// The backup to restore instead of the newest.
    pub backup: Option<Name>,
    pub clients_follow: bool,
    /// Whether to go on although the cloud still has the old machines.
    pub is_forced: bool,
}

/// What follows from a [`Replacement`] that the store has taken.
#[derive(Debug, Clone)]
pub enum Replaced {
    /// The servers restore the backup at this URL.
    Restores(String),
    /// The servers keep their own data. The text is for the operator.
    Continues(String),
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
