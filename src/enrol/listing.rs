//! Reads a provider's list of machines once. Its entries mean the same for all providers.

use std::net::IpAddr;
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _, stream};
use quorate_providers::internal::Presence;
use quorate_providers::{Fate, Host, Instance, Io, Limits, Notes, Query, ResolveError};
use quorate_state::enrolment::ListedMachine;
use tokio::time::sleep;

use super::machine_list::{MachineList, RunningMachine};

/// The time limits for the provider, and for the host names in its answer. Both fit into one enrolment.
const LOOKUP_DEADLINE: Duration = Duration::from_secs(18);
const NAMES_DEADLINE: Duration = Duration::from_secs(4);
/// Maximum number of concurrent DNS lookups, as for `retry_join`.
const NAMES_AT_ONCE: usize = 16;
/// Maximum length of an id, name or zone, in bytes: that of a value in a node's metadata.
const TEXT_BYTES_MAX: usize = 512;

/// Returns what could be read, and why the list is incomplete.
pub async fn read_list(query: &Query, io: &Io) -> (MachineList, Option<ResolveError>) {
    let limits = Limits {
        deadline: LOOKUP_DEADLINE,
        ..Limits::default()
    };
    let (mut list, notes) = (MachineList::default(), Notes::default());
    let io = &io
        .clone()
        .with_stopped_machines()
        .with_serials()
        .with_notes(&notes);
    // The box keeps the providers' deeply nested futures out of the types of all callers.
    let answer = match quorate_providers::internal::resolve_within(query, io, &limits)
        .boxed()
        .await
    {
        Ok(answer) => answer,
        Err(error) => return (list, Some(error)),
    };
    list.is_complete = answer.is_complete();
    let mut lookups = Vec::new();
    for (instance, fate) in answer.seen {
        let presence = instance.presence();
        let Some(found) = describe(query, &instance, &notes).filter(|_| presence != Presence::Gone)
        else {
            continue;
        };
        let entry = list.machines.entry(found.machine.id.clone()).or_default();
        if presence == Presence::Stopped {
            continue;
        }
        // A machine that reboots keeps its node's name, although it may have no address meanwhile.
        if entry.replace(found.clone()).is_none() {
            list.without_address.insert(found.machine.id.clone());
        }
        let is_kept = matches!(fate, Fate::Kept(_));
        for address in instance.addresses.into_iter().filter(|_| is_kept) {
            match address.host {
                Host::Ip(ip) => list.add_address(ip, &found),
                Host::Name(name) => lookups.push(addresses_of(name, found.clone(), io)),
            }
        }
    }
    let lookups = stream::iter(lookups).buffer_unordered(NAMES_AT_ONCE);
    let resolved: Vec<_> = lookups.take_until(sleep(NAMES_DEADLINE)).collect().await;
    for (found, addresses) in resolved {
        for ip in addresses {
            list.add_address(ip, &found);
        }
    }
    (list, answer.gaps.into_iter().next().map(|gap| gap.error))
}

fn describe(query: &Query, instance: &Instance, notes: &Notes) -> Option<RunningMachine> {
    let first_address = || Some(instance.addresses.first()?.host.to_string());
    let id = plain(instance.id.as_deref()).or_else(first_address)?;
    Some(RunningMachine {
        name: plain(instance.name.as_deref()).unwrap_or_else(|| id.clone()),
        serial: notes.serial(&id),
        machine: ListedMachine {
            provider: query.provider().to_owned(),
            id,
            zone: plain(instance.zone.as_deref()).unwrap_or_default(),
        },
    })
}

/// A text of the provider, if it is fit for records and messages.
fn plain(text: Option<&str>) -> Option<String> {
    let text = text.filter(|text| (1..=TEXT_BYTES_MAX).contains(&text.len()))?;
    (!text.contains(char::is_control)).then(|| text.to_owned())
}

/// A host name that does not resolve admits nobody, but its machine still counts as existing.
async fn addresses_of(
    name: String,
    machine: RunningMachine,
    io: &Io,
) -> (RunningMachine, Vec<IpAddr>) {
    let answer = quorate_providers::internal::lookup(&name, io).boxed().await;
    let contacts = answer.unwrap_or_default().contacts.into_iter();
    let addresses = contacts.filter_map(|contact| match contact.host {
        Host::Ip(ip) => Some(ip),
        Host::Name(_) => None,
    });
    (machine, addresses.collect())
}
