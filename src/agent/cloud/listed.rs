//! Learns this machine's zone and id from a provider's list, where the machine cannot ask its cloud.
//!
//! A list may be filtered and still look complete. So the backups never learn of such a machine, and
//! no list confirms that a server is gone.

use std::net::IpAddr;
use std::time::Duration;

use quorate_base::types::{ExponentialBackoff, Warning, WarningCode};
use quorate_config::JoinSource;
use quorate_enrol::{Joiner, read_list};
use quorate_providers::{Io, Place, Query};
use quorate_state::enrolment::ListedMachine;
use tokio::time::sleep;

use super::{Components, asked_pause, publish_place, trouble};

/// The first and the longest pause while the list lacks this server. A new machine is listed late.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
const LONGEST_PAUSE: Duration = Duration::from_mins(2);

const ADVICE: &str = "Set `cloud.provider` if this machine is in AWS, Azure, Google Cloud or \
    Kubernetes. Elsewhere, a server needs a provider in `retry_join` that lists it, and a client a \
    lasting token whose rule has `machines`. Or set `locality.zone`, or remove `cloud.enabled`.";

/// `no_cloud` says why the machine's own cloud cannot be asked.
pub(super) async fn learn_place(components: &Components, io: &Io, no_cloud: &str) {
    let entries = components
        .config
        .retry_join
        .iter()
        .chain(components.config.start_join.iter());
    let queries: Vec<_> = entries
        .filter(|entry| JoinSource::is_query(entry))
        .collect();
    if let Some(joiner) = &components.joiner {
        follow_enrolment(components, joiner, no_cloud).await;
    } else if components.is_server() && !queries.is_empty() {
        find_server(components, io, &queries).await;
    } else if !components.config.enrolment.secure_join.lists_machines() {
        // A server with such a rule needs the setting to remove terminated clients.
        report(components, Err(Warning::new(no_cloud, ADVICE)));
    }
}

async fn follow_enrolment(components: &Components, joiner: &Joiner, no_cloud: &str) {
    let mut changes = joiner.stored.context.subscribe();
    changes.mark_changed();
    while changes.changed().await.is_ok() {
        let machine = changes.borrow_and_update().machine.clone();
        if !joiner.stored.awaits_keys() {
            report(
                components,
                machine.ok_or_else(|| Warning::new(no_cloud, ADVICE)),
            );
        }
    }
}

async fn find_server(components: &Components, io: &Io, entries: &[&str]) {
    let address = components.config.advertise_addr;
    let mut backoff = ExponentialBackoff::new(FIRST_PAUSE, LONGEST_PAUSE);
    loop {
        let mut pause = backoff.next_pause();
        // The join loads a plug-in that was missing at the start.
        let queries: Vec<_> = entries
            .iter()
            .filter_map(|entry| Query::parse(entry).ok())
            .collect();
        let found = listed_server(io, &queries, address, &mut pause).await;
        let is_found = found.is_ok();
        report(components, found);
        if is_found {
            return;
        }
        sleep(pause).await;
    }
}

/// Looks once for the machine at `address`. Raises `pause` to the time that the providers ask for
/// before the next lookup.
pub(crate) async fn listed_server(
    io: &Io,
    queries: &[Query],
    address: IpAddr,
    pause: &mut Duration,
) -> Result<ListedMachine, Warning> {
    let line = format!("no provider in `retry_join` lists one running machine at {address}");
    let mut warning = Warning::new(line, ADVICE);
    for query in queries {
        *pause = quorate_providers::pace(query).interval.max(*pause);
        let (list, error) = read_list(query, io).await;
        if let [own] = list.at(address) {
            return Ok(own.machine.clone());
        }
        if let Some(error) = error {
            let what = "the place of this machine cannot be read";
            warning = trouble(what, &error, "The agent keeps trying.");
            *pause = asked_pause(&error).max(*pause);
        }
    }
    Err(warning)
}

fn report(components: &Components, found: Result<ListedMachine, Warning>) {
    if let Ok(machine) = &found {
        let mut place = Place::default();
        place.zone.clone_from(&machine.zone);
        place.machine.id.clone_from(&machine.id);
        publish_place(components, &machine.provider, &place);
    }
    // A machine that has its zone from the settings need not be listed.
    let warning = found
        .err()
        .filter(|_| components.config.cloud.zone.is_none());
    let warnings = &components.why.warnings;
    warnings.set(WarningCode::CloudPlaceUnknown, warning);
}
