//! The settings of scheduled backups.

use std::time::Duration;

use quorate_backup::Location;

use super::GossipKey;

/// The block `backup`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackupConfig {
    pub(crate) url: Option<Location>,
    pub interval: Duration,
    pub retain: usize,
    pub key: Option<GossipKey>,
    pub old_keys: Vec<GossipKey>,
    pub restore_at_bootstrap: Option<bool>,
    pub(crate) of_consul: Destinations,
    /// Why destinations of `snapshot_agent` get no backups.
    pub ignored: Vec<String>,
}

/// The destinations of Consul's `snapshot_agent`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Destinations(pub(crate) Vec<Location>);

impl BackupConfig {
    pub fn has_store(&self) -> bool {
        self.locations().next().is_some()
    }

    /// Whether the store may stop a server that has its disk. New servers ask the store in any case.
    pub fn obeys_store(&self) -> bool {
        self.restore_at_bootstrap == Some(true)
    }

    /// Whether new servers restore without an operator once the cloud reports the old ones as gone.
    pub fn restores_unattended(&self) -> bool {
        self.restore_at_bootstrap != Some(false)
    }

    /// Where backups go. New servers restore from the first place.
    pub fn locations(&self) -> impl Iterator<Item = &Location> {
        self.url.iter().chain(&self.of_consul.0)
    }
}
