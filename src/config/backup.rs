//! The settings of scheduled backups.

use std::time::Duration;

use super::GossipKey;
use crate::backup::Location;

/// The block `backup`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BackupConfig {
    pub(crate) url: Option<Location>,
    pub(crate) interval: Duration,
    pub(crate) retain: usize,
    pub(crate) key: Option<GossipKey>,
    pub(crate) old_keys: Vec<GossipKey>,
    /// `backup.restore_at_bootstrap`.
    pub(crate) restores: bool,
    pub(crate) of_consul: Destinations,
    /// Why destinations of `snapshot_agent` get no backups.
    pub(crate) ignored: Vec<String>,
}

/// The destinations of Consul's `snapshot_agent`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Destinations(pub(crate) Vec<Location>);

impl BackupConfig {
    /// Where backups go. New servers restore from the first place.
    pub(crate) fn locations(&self) -> impl Iterator<Item = &Location> {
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
