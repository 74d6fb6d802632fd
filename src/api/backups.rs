//! What the leader reports about its scheduled backups. A [`Report`] is sent between agents, and is
//! also the body of `/v1/operator/backups`.

use serde::{Deserialize, Serialize};

use crate::backup::{Machine, Name};
use crate::types::{ClusterId, RaftId};

/// An operator's `replace-cluster`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Replacement {
    pub(crate) old: ClusterId,
    /// The backup to restore instead of the newest.
    pub(crate) backup: Option<Name>,
    pub(crate) clients_follow: bool,
    /// Whether to go on although the cloud still has the old machines.
    pub(crate) is_forced: bool,
}

/// What follows from a [`Replacement`] that the store has taken.
#[derive(Debug, Clone)]
pub(crate) enum Replaced {
    /// The servers restore the backup at this URL.
    Restores(String),
    /// The servers keep their own data. The text is for the operator.
    Continues(String),
}

/// What one server tells another about itself and its backups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BackupView {
    pub(crate) raft_id: RaftId,
    pub(crate) machine: Option<Machine>,
    /// Its first place for backups.
    pub(crate) backup_url: Option<String>,
    /// Its `backup.restore_at_bootstrap`.
    pub(crate) restores: bool,
    pub(crate) finding: BackupAvailability,
    /// The name of the last backup that it has verified there as the leader.
    pub(crate) verified: Option<String>,
}

/// What a new server has found in the store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum BackupAvailability {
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
    pub(crate) const fn knows_of_backup(self) -> bool {
        matches!(self, Self::Backup | Self::OutOfReach)
    }
}

/// The scheduled backups. It has no destinations if the leader takes none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Report {
    pub(crate) interval_seconds: u64,
    pub(crate) destinations: Vec<Destination>,
}

/// One place for backups.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Destination {
    #[serde(rename = "URL")]
    pub(crate) url: String,
    /// `None` until this leader has verified a backup there.
    pub(crate) verified: Option<Verified>,
    /// Why the last attempt has failed.
    pub(crate) error: Option<String>,
}

/// The last backup that was read back.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Verified {
    #[serde(rename = "URL")]
    pub(crate) url: String,
    pub(crate) bytes: u64,
    /// How long ago the state was last known to equal this backup.
    pub(crate) age_seconds: u64,
}
