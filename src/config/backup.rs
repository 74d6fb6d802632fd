//! The settings of scheduled backups.

use std::time::Duration;

use quorate_autojoin::backup::Location;

use super::GossipKey;

/// The block `backup`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupConfig {
    pub(crate) url: Option<Location>,
    pub interval: Duration,
    pub retain: usize,
    pub key: Option<GossipKey>,
    pub old_keys: Vec<GossipKey>,
    /// `backup.restore_at_bootstrap`.
    pub restores: bool,
    pub(crate) of_consul: Destinations,
    /// Why destinations of `snapshot_agent` get no backups.
    pub ignored: Vec<String>,
}

/// The destinations of Consul's `snapshot_agent`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Destinations(pub(crate) Vec<Location>);

impl BackupConfig {
    /// Where backups go. New servers restore from the first place.
    pub fn locations(&self) -> impl Iterator<Item = &Location> {
        self.url.iter().chain(&self.of_consul.0)
    }
}

impl Default for BackupConfig {
    fn default() -> Self {
        Self {
            url: None,
            interval: Duration::from_hours(1),
            retain: 30,
            key: None,
            old_keys: Vec::new(),
            restores: false,
            of_consul: Destinations::default(),
            ignored: Vec::new(),
        }
    }
}
