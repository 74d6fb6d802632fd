//! One answer of a provider, as the machines that exist and the addresses of those that run.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _, stream};
use quorate_providers::{Fate, Host, Instance, Io, Limits, Query, ResolveError};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

/// The time limits for the provider, and for the host names in its answer. Both fit into one enrolment.
const LOOKUP_DEADLINE: Duration = Duration::from_secs(18);
const NAMES_DEADLINE: Duration = Duration::from_secs(4);
/// Maximum number of concurrent DNS lookups, as for `retry_join`.
const NAMES_AT_ONCE: usize = 16;
/// Maximum length of an id, name or zone, in bytes: that of a value in a node's metadata.
const TEXT_BYTES_MAX: usize = 512;

/// What a provider's list says about one machine. It is sent to that machine, and stored there.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ListedMachine {
    pub(crate) provider: String,
    /// The provider's id, or else the first address or host name.
    pub(crate) id: String,
    /// Empty if the provider lists none.
    pub(crate) zone: String,
}

/// A machine that runs and matches the query.
#[derive(Debug, Clone)]
pub(crate) struct RunningMachine {
    pub(crate) machine: ListedMachine,
    /// The provider's name for it, or else its id.
    pub(super) name: String,
}

#[derive(Debug, Default)]
pub(crate) struct MachineList {
    /// Includes the machines that are stopped.
    ids: BTreeSet<String>,
    running: BTreeMap<IpAddr, Vec<RunningMachine>>,
    /// Why a part of the list is missing.
    pub(super) gap: Option<ResolveError>,
}

impl MachineList {
    pub(crate) async fn read(query: &Query, io: &Io) -> Result<Self, ResolveError> {
        let limits = Limits {
            deadline: LOOKUP_DEADLINE,
            ..Limits::default()
        };
        let lookup = quorate_providers::resolve_within(query, io, &limits);
        // The box keeps the providers' deeply nested futures out of the types of all callers.
        let answer = lookup.boxed().await?;
        let mut list = Self {
            gap: answer.gaps.into_iter().next().map(|gap| gap.error),
            ..Self::default()
        };
        let mut lookups = Vec::new();
        for (instance, fate) in answer.seen {
            let Some(found) = RunningMachine::new(query, &instance) else {
                continue;
            };
            list.ids.insert(found.machine.id.clone());
            if !matches!(fate, Fate::Kept(_)) {
                continue;
            }
            for address in instance.addresses {
                match address.host {
                    Host::Ip(ip) => list.add(ip, &found),
                    Host::Name(name) => lookups.push(addresses_of(name, found.clone(), io)),
                }
            }
        }
        let lookups = stream::iter(lookups).buffer_unordered(NAMES_AT_ONCE);
        let resolved: Vec<_> = lookups.take_until(sleep(NAMES_DEADLINE)).collect().await;
        for (found, addresses) in resolved {
            for ip in addresses {
                list.add(ip, &found);
            }
        }
        Ok(list)
    }

    fn add(&mut self, ip: IpAddr, new: &RunningMachine) {
        let holders = self.running.entry(ip.to_canonical()).or_default();
        // Two are enough to tell that an address is shared, as that of a container bridge is.
        if holders.len() < 2 && holders.iter().all(|old| old.machine.id != new.machine.id) {
            holders.push(new.clone());
        }
    }

    /// Up to two running machines that have this address.
    pub(crate) fn at(&self, ip: IpAddr) -> &[RunningMachine] {
        self.running.get(&ip).map_or(&[], Vec::as_slice)
    }

    /// Whether a machine exists, running or not.
    pub(crate) fn has(&self, id: &str) -> bool {
        self.ids.contains(id)
    }

    pub(super) fn len(&self) -> usize {
        self.ids.len()
    }
}

impl RunningMachine {
    fn new(query: &Query, instance: &Instance) -> Option<Self> {
        let first_address = || Some(instance.addresses.first()?.host.to_string());
        let id = plain(instance.id.as_deref()).or_else(first_address)?;
        Some(Self {
            name: plain(instance.name.as_deref()).unwrap_or_else(|| id.clone()),
            machine: ListedMachine {
                provider: query.provider().to_owned(),
                id,
                zone: plain(instance.zone.as_deref()).unwrap_or_default(),
            },
        })
    }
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
    let answer = quorate_providers::lookup(&name, io).boxed().await;
    let contacts = answer.unwrap_or_default().contacts.into_iter();
    let addresses = contacts.filter_map(|contact| match contact.host {
        Host::Ip(ip) => Some(ip),
        Host::Name(_) => None,
    });
    (machine, addresses.collect())
}
