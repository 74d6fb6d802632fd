//! The settings that concern the machine's place and its cloud.

use std::path::PathBuf;
use std::time::Duration;

/// The blocks `cloud` and `locality`, and the settings that belong with them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CloudConfig {
    pub enabled: bool,
    pub provider: Option<String>,
    pub azure_scheduled_events: bool,
    /// `locality.region`.
    pub region: Option<String>,
    /// `locality.zone`.
    pub zone: Option<String>,
    /// `advertise_reconnect_timeout`.
    pub reconnect_timeout: Option<Duration>,
    pub provider_dir: Option<PathBuf>,
}
