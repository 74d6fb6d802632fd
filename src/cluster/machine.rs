//! What the agent knows about its own machine. The agent's cloud tasks keep it up to date.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use quorate_autojoin::cloud::{
    META_CLOUD, META_INSTANCE, META_RECONNECT, META_REGION, META_SCOPE, META_ZONE,
};
use quorate_base::types::Locality;
use quorate_config::CloudConfig;
use quorate_discovery::{MachineId, Place};

/// Where this agent runs, from its cloud and its settings.
#[derive(Debug)]
pub struct Location {
    pub place: Place,
    pub locality: Option<Locality>,
    /// The entries for the node's metadata.
    pub meta: BTreeMap<String, String>,
}

impl Location {
    pub fn new(config: &CloudConfig, cloud: &str, place: Place) -> Self {
        let region = config
            .region
            .clone()
            .unwrap_or_else(|| place.region.clone());
        let zone = config.zone.clone().unwrap_or_else(|| place.zone.clone());
        let timeout = config
            .reconnect_timeout
            .map(|timeout| format!("{}ms", timeout.as_millis()));
        let of_cloud = [
            (META_CLOUD, cloud),
            (META_REGION, &region),
            (META_ZONE, &zone),
            (META_INSTANCE, &place.machine.id),
            (META_SCOPE, &place.machine.scope),
        ];
        let of_cloud = of_cloud
            .into_iter()
            .filter(|(_, value)| config.enabled && !value.is_empty());
        let meta = of_cloud.chain(timeout.as_deref().map(|timeout| (META_RECONNECT, timeout)));
        Self {
            meta: meta
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            locality: Some(Locality { region, zone })
                .filter(|locality| *locality != Locality::default()),
            place,
        }
    }
}

/// What the agent knows about its own machine.
#[derive(Debug)]
pub struct OwnMachine {
    pub location: ArcSwap<Location>,
    pub is_ending: AtomicBool,
}

impl OwnMachine {
    pub fn new(config: &CloudConfig) -> Self {
        Self {
            location: ArcSwap::from_pointee(Location::new(config, "", Place::default())),
            is_ending: AtomicBool::new(false),
        }
    }

    pub fn location(&self) -> Arc<Location> {
        self.location.load_full()
    }

    /// Its id is empty while it is unknown.
    pub fn id(&self) -> MachineId {
        self.location().place.machine.clone()
    }

    /// Whether the machine ends soon, so that the agent should leave even if it is told to stop.
    pub fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::Relaxed)
    }
}
