//! Learns this machine's zone and id from a provider's list, where the machine cannot ask its cloud.
//!
//! A list may be filtered and still look complete. So the backups never learn of such a machine, and
//! no list confirms that a server is gone.

use std::net::IpAddr;
use std::time::Duration;

use quorate_base::types::{ExponentialBackoff, Warning, WarningCode};
use quorate_config::{JoinSource, Mode};
use quorate_directory::{Asker, Directory};
use quorate_discovery::{Place, Query};
use quorate_enrol::Joiner;
use quorate_state::enrolment::ListedMachine;
use tokio::time::sleep;

use super::{Placement, publish_place, trouble};

/// The first and the longest pause while the list lacks this server. A new machine is listed late.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
const LONGEST_PAUSE: Duration = Duration::from_mins(2);

const ADVICE: &str = "Set `cloud.provider` if this machine is in AWS, Azure, Google Cloud or \
    Kubernetes. Elsewhere, a server needs a provider in `retry_join` that lists it, and a client a \
    lasting token whose rule has `machines`. Or set `locality.zone`, or remove `cloud.enabled`.";

/// `no_cloud` says why the machine's own cloud cannot be asked.
pub(super) async fn learn_place(placement: &Placement, joiner: Option<&Joiner>, no_cloud: &str) {
    let config = &placement.config;
    let entries = config.retry_join.iter().chain(config.start_join.iter());
    let queries: Vec<_> = entries
        .filter(|entry| JoinSource::is_query(entry))
        .collect();
    if let Some(joiner) = joiner {
        follow_enrolment(placement, joiner, no_cloud).await;
    } else if config.mode == Mode::Server && !queries.is_empty() {
        find_server(placement, &queries).await;
    } else if !config.enrolment.secure_join.lists_machines() {
        // A server with such a rule needs the setting to remove terminated clients.
        report(placement, Err(Warning::new(no_cloud, ADVICE)));
    }
}

async fn follow_enrolment(placement: &Placement, joiner: &Joiner, no_cloud: &str) {
    let mut changes = joiner.stored.context.subscribe();
    changes.mark_changed();
    while changes.changed().await.is_ok() {
        let machine = changes.borrow_and_update().machine.clone();
        if !joiner.stored.awaits_keys() {
            let found = machine.ok_or_else(|| Warning::new(no_cloud, ADVICE));
            report(placement, found);
        }
    }
}

async fn find_server(placement: &Placement, entries: &[&str]) {
    let address = placement.config.advertise_addr;
    let mut backoff = ExponentialBackoff::new(FIRST_PAUSE, LONGEST_PAUSE);
    loop {
        // The join loads a plug-in that was missing at the start.
        let queries: Vec<_> = entries
            .iter()
            .filter_map(|entry| Query::parse(entry).ok())
            .collect();
        let found = listed_server(&placement.directory, &queries, address).await;
        let is_found = found.is_ok();
        report(placement, found);
        if is_found {
            return;
        }
        sleep(backoff.next_pause()).await;
    }
}

/// Looks once for the machine at `address`.
pub(crate) async fn listed_server(
    directory: &Directory,
    queries: &[Query],
    address: IpAddr,
) -> Result<ListedMachine, Warning> {
    let line = format!("no provider in `retry_join` lists one running machine at {address}");
    let mut warning = Warning::new(line, ADVICE);
    for query in queries {
        let list = Box::pin(directory.list(query, Asker::Server { servers: 1 })).await;
        let Some(list) = list.last else { continue };
        if let [own] = list.machines().await.at(address) {
            return Ok(own.machine.clone());
        }
        if let Some(error) = list.error() {
            let what = "the place of this machine cannot be read";
            warning = trouble(what, error, "The agent keeps trying.");
        }
    }
    Err(warning)
}

fn report(placement: &Placement, found: Result<ListedMachine, Warning>) {
    if let Ok(machine) = &found {
        let mut place = Place::default();
        place.zone.clone_from(&machine.zone);
        place.machine.id.clone_from(&machine.id);
        publish_place(placement, &machine.provider, &place);
    }
    // A machine that has its zone from the settings need not be listed.
    let warning = found
        .err()
        .filter(|_| placement.config.cloud.zone.is_none());
    let warnings = &placement.warnings;
    warnings.set(WarningCode::CloudMetadataUnread, warning);
}
