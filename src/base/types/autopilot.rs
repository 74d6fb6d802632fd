//! The operator's settings for how the leader adds and removes servers.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The autopilot settings, with the same names and defaults as in Consul. Autopilot promotes
/// healthy servers to voters and removes dead servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutopilotConfig {
    /// Whether to remove a dead server from the raft configuration once it has been replaced or is
    /// no longer needed. Default true.
    pub cleanup_dead_servers: bool,
    /// A server counts as unhealthy if the leader has not heard from it for longer than this.
    /// Default 200 ms.
    pub last_contact_threshold: Duration,
    /// A server counts as unhealthy if it is more than this many log entries behind the leader.
    /// Default 250.
    pub max_trailing_logs: u64,
    /// Dead servers are not removed if that would leave fewer voters than this. Default 0.
    pub min_quorum: u64,
    /// How long a new server has to be healthy before it is promoted to voter. Default 10 s.
    pub server_stabilization_time: Duration,
    /// The node metadata that holds a server's zone. If empty, every server votes.
    pub redundancy_zone_tag: String,
    /// Stored for compatibility with Consul's tools, but ignored. Default false.
    pub disable_upgrade_migration: bool,
    /// Stored for compatibility with Consul's tools, but ignored. Default empty.
    pub upgrade_version_tag: String,
}

impl Default for AutopilotConfig {
    fn default() -> Self {
        Self {
            cleanup_dead_servers: true,
            last_contact_threshold: Duration::from_millis(200),
            max_trailing_logs: 250,
            min_quorum: 0,
            server_stabilization_time: Duration::from_secs(10),
            redundancy_zone_tag: String::new(),
            disable_upgrade_migration: false,
            upgrade_version_tag: String::new(),
        }
    }
}
