//! The interface through which the DNS server reads the agent's catalog and clock.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_api::warnings::Warnings;
use quorate_api::{LastResults, Reader};
use quorate_base::types::{Health, Locality};
use quorate_state::Instance;
use tokio_util::sync::CancellationToken;

/// What the DNS server needs from the agent.
#[derive(Clone)]
pub struct Backend {
    pub reader: Reader,
    /// If set, `reader` serves only what `is_near` and `dns_config.trusted_cidrs`, and this one the rest.
    pub remote_reader: Option<Reader>,
    pub is_near: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
    /// The agent's node name, which marks its own instances. Prepared queries sort by distance from it.
    pub node: String,
    /// The wall clock, in milliseconds since the Unix epoch.
    pub now_ms: Arc<dyn Fn() -> u64 + Send + Sync>,
    pub preference: Option<ZonePreference>,
    pub warnings: Warnings,
    /// What answers while no server does.
    pub last_results: LastResults,
    /// Cancelled when the agent stops.
    pub stopping: CancellationToken,
}

/// Makes answers prefer the instances in the agent's own zone.
#[derive(Clone)]
pub struct ZonePreference {
    /// The agent's place, once it is known.
    pub own: Arc<dyn Fn() -> Option<Locality> + Send + Sync>,
    /// How many nodes with a passing instance that zone needs.
    pub least: usize,
}

impl ZonePreference {
    /// Drops the instances of other zones, if enough remain.
    pub(super) fn narrow(&self, instances: &mut Vec<&Instance>) {
        let Some(own) = (self.own)().filter(|own| !own.zone.is_empty()) else {
            return;
        };
        let is_near = |instance: &Instance| {
            let place = instance.service.service.locality.as_ref();
            place.or(instance.node.info.locality.as_ref()) == Some(&own)
        };
        let passing = instances
            .iter()
            .filter(|instance| is_near(instance) && instance.health() == Health::Passing);
        let nodes: std::collections::HashSet<_> =
            passing.map(|instance| &instance.node.info.name).collect();
        if nodes.len() >= self.least.max(1) {
            instances.retain(|instance| is_near(instance));
        }
    }
}

impl std::fmt::Debug for Backend {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Backend").finish_non_exhaustive()
    }
}
