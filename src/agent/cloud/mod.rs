//! Carries out what follows from the agent's cloud: publishes the machine's place, acts on its
//! notices, and on the leader removes members whose machines are gone. [`quorate_autojoin::cloud`] decides.
//!
//! All of it runs beside the agent, so a slow or wrong cloud delays nothing else.

mod census;
mod failed;
mod late_plugin;
pub(crate) mod listed;
mod notices;

use std::sync::Arc;
use std::time::Duration;

use quorate_api::warnings::Warnings;
use quorate_backup::Machine;
use quorate_base::host::{Host, lock};
use quorate_base::log::info;
use quorate_base::types::{FleetInterval, Warning, WarningCode, chain};
use quorate_cluster::Cluster;
use quorate_cluster::machine::{Location, OwnMachine};
use quorate_config::Config;
use quorate_directory::{Directory, retry_after};
use quorate_discovery::{Kind, MachineId, OwnCloud, Place, Query, ResolveError};
use quorate_enrol::Joiner;
use quorate_services::Services;
use tokio::time::sleep;

use crate::shutdown::Departure;

/// The pause before the place is read again after a failure. In Kubernetes the whole fleet asks one API.
const PLACE_RETRY: FleetInterval = FleetInterval {
    least: Duration::from_secs(16),
    per_second: 2,
};

/// Finds out where this machine is, and publishes that in the node's metadata.
pub(crate) struct Placement {
    pub(crate) config: Arc<Config>,
    pub(crate) directory: Directory,
    pub(crate) machine: Arc<OwnMachine>,
    pub(crate) services: Services,
    pub(crate) warnings: Warnings,
}

/// Starts the tasks of the cloud. `queries` are those of `retry_join`, which may have credentials.
pub(crate) fn start(
    cluster: &Cluster,
    placement: Placement,
    queries: Vec<Query>,
    joiner: Option<Arc<Joiner>>,
    departure: Departure,
    host: Arc<dyn Host>,
) {
    let tasks = cluster.tasks.clone();
    if let Some(waiting) = late_plugin::watch(&placement.config, tasks.clone()) {
        tasks.spawn("plug-in", waiting);
    }
    let cluster = cluster.clone();
    tasks.spawn("cloud", async move {
        let cloud = find_cloud(&placement, &queries).await;
        let with_cloud = async {
            match &cloud {
                Found::Cloud(cloud) => {
                    tokio::join!(
                        learn_place(&cluster, &placement, cloud),
                        notices::run(&cluster, &placement, &departure, &*host, cloud),
                        census::run(&cluster, &placement.warnings)
                    );
                }
                Found::Undetected(why) => {
                    listed::learn_place(&placement, joiner.as_deref(), why).await;
                }
                Found::Nothing => {}
            }
        };
        let asked = match &cloud {
            Found::Cloud(cloud) => Some(&**cloud),
            Found::Undetected(_) | Found::Nothing => None,
        };
        tokio::join!(
            Box::pin(with_cloud),
            Box::pin(failed::run(&cluster, &placement, asked))
        );
    });
}

/// The result of looking for this machine's cloud.
enum Found {
    Cloud(Box<OwnCloud>),
    /// No setting names a cloud, and none was detected, for this reason.
    Undetected(String),
    /// `cloud.enabled` is off, or the named cloud cannot be asked.
    Nothing,
}

async fn find_cloud(placement: &Placement, queries: &[Query]) -> Found {
    let config = &placement.config.cloud;
    if !config.enabled {
        return Found::Nothing;
    }
    let named = config.provider.as_deref();
    match placement.directory.own_cloud(named, queries).await {
        Ok(cloud) => Found::Cloud(Box::new(cloud)),
        Err(error) if named.is_none() => Found::Undetected(chain(&error)),
        Err(error) => {
            let warning = Warning::new(chain(&error), "Correct or remove `cloud.provider`.");
            placement
                .warnings
                .set(WarningCode::CloudMetadataUnread, Some(warning));
            Found::Nothing
        }
    }
}

async fn learn_place(cluster: &Cluster, placement: &Placement, cloud: &OwnCloud) {
    let mut place = Place::default();
    for failures in 0.. {
        let read = cloud.place(&mut place).await;
        if publish_place(placement, cloud.name(), &place)
            && let Some(local) = cluster.local()
        {
            let (cloud, MachineId { scope, id }) = (cloud.name().to_owned(), place.machine.clone());
            let machine = Some(Machine { cloud, scope, id }).filter(|it| !it.id.is_empty());
            *lock(&local.backups.machine) = machine;
        }
        let warning = read.as_ref().err().map(|error| {
            let effect = "The agent keeps trying. Until then its zone or its instance is unknown.";
            trouble("the place of this machine cannot be read", error, effect)
        });
        placement
            .warnings
            .set(WarningCode::CloudMetadataUnread, warning);
        let Err(error) = read else { return };
        let pause = PLACE_RETRY.backoff(cluster.peers.fleet(), failures);
        let pause = pause.mul_f64(rand::random_range(0.5..=1.0));
        sleep(pause.max(retry_after(&error))).await;
    }
}

/// Puts a place into the node's metadata, and returns whether it is new.
fn publish_place(placement: &Placement, cloud: &str, place: &Place) -> bool {
    if *place == placement.machine.location().place {
        return false;
    }
    info!(target: "agent.cloud", cloud, region = place.region, zone = place.zone,
        instance = place.machine.id, "learnt the place of this machine");
    let location = Location::new(&placement.config.cloud, cloud, place.clone());
    placement.machine.location.store(location.into());
    placement.services.look_again();
    true
}

/// A warning with the cloud's own error, and with its remedy if the provider knows one.
fn trouble(what: &str, error: &ResolveError, effect: &str) -> Warning {
    let is_refusal = matches!(error.kind(), Kind::Denied | Kind::Credentials);
    let general = is_refusal.then_some("Check this machine's credentials and their permissions.");
    let remedy = error.remedy().or(general);
    let advice = remedy.map_or_else(|| effect.to_owned(), |remedy| format!("{remedy} {effect}"));
    Warning::new(format!("{what}: {}", chain(error)), advice)
}
