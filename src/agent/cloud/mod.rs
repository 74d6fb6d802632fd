//! Carries out what follows from the agent's cloud: publishes the machine's place, acts on its
//! notices, and on the leader removes members whose machines are gone. [`quorate_autojoin::cloud`] decides.
//!
//! All of it runs beside the agent, so a slow or wrong cloud delays nothing else.

mod census;
mod failed;
pub(crate) mod late_plugin;
pub(crate) mod listed;
mod notices;

use std::sync::Arc;
use std::time::Duration;

use quorate_backup::Machine;
use quorate_base::host::lock;
use quorate_base::log::info;
use quorate_base::types::{FleetInterval, Warning, WarningCode, chain};
use quorate_directory::retry_after;
use quorate_providers::{Kind, MachineId, OwnCloud, Place, Query, ResolveError};
use tokio::time::sleep;

use crate::components::Components;
use crate::machine::Location;

/// The pause before the place is read again after a failure. In Kubernetes the whole fleet asks one API.
const PLACE_RETRY: FleetInterval = FleetInterval {
    least: Duration::from_secs(16),
    per_second: 2,
};

/// Runs until the agent stops. `queries` are those of `retry_join`, which may have credentials.
pub(crate) async fn run(components: Arc<Components>, queries: Vec<Query>) {
    let config = &components.config.cloud;
    let mut cloud = None;
    let mut no_cloud = None;
    if config.enabled {
        let named = config.provider.as_deref();
        match components.directory.own_cloud(named, &queries).await {
            Ok(found) => cloud = Some(found),
            Err(error) if config.provider.is_none() => no_cloud = Some(chain(&error)),
            Err(error) => {
                let advice = "Correct or remove `cloud.provider`.";
                let warning = Warning::new(chain(&error), advice);
                components.warn(WarningCode::CloudMetadataUnread, Some(warning));
            }
        }
    }
    let with_cloud = async {
        if let Some(cloud) = &cloud {
            tokio::join!(
                learn_place(&components, cloud),
                notices::run(&components, cloud),
                census::run(&components)
            );
        } else if let Some(no_cloud) = &no_cloud {
            listed::learn_place(&components, no_cloud).await;
        }
    };
    tokio::join!(
        Box::pin(with_cloud),
        Box::pin(failed::run(&components, cloud.as_ref()))
    );
}

async fn learn_place(components: &Components, cloud: &OwnCloud) {
    let mut place = Place::default();
    for failures in 0.. {
        let read = cloud.place(&mut place).await;
        if publish_place(components, cloud.name(), &place) {
            let (cloud, MachineId { scope, id }) = (cloud.name().to_owned(), place.machine.clone());
            let machine = Some(Machine { cloud, scope, id }).filter(|it| !it.id.is_empty());
            *lock(&components.backups.machine) = machine;
        }
        let warning = read.as_ref().err().map(|error| {
            let effect = "The agent keeps trying. Until then its zone or its instance is unknown.";
            trouble("the place of this machine cannot be read", error, effect)
        });
        components.warn(WarningCode::CloudMetadataUnread, warning);
        let Err(error) = read else { return };
        let pause = PLACE_RETRY.backoff(components.peers.fleet(), failures);
        let pause = pause.mul_f64(rand::random_range(0.5..=1.0));
        sleep(pause.max(retry_after(&error))).await;
    }
}

/// Puts a place into the node's metadata, and returns whether it is new.
fn publish_place(components: &Components, cloud: &str, place: &Place) -> bool {
    if *place == components.machine.location().place {
        return false;
    }
    info!(target: "agent.cloud", cloud, region = place.region, zone = place.zone,
        instance = place.machine.id, "learnt the place of this machine");
    let location = Location::new(&components.config.cloud, cloud, place.clone());
    components.machine.location.store(location.into());
    components.services.look_again();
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
