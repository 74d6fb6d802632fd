//! Lists Compute Engine instances and extracts their addresses.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::Deserialize;

use crate::{Address, Instance, Kind, ResolveError, Seen};

use super::NAME;
use super::groups::Members;
use super::keys::Settings;
use super::lists::{self, List};
use super::session::Session;
use super::zones;

/// The API operation that lists instances across all zones.
const OPERATION: &str = "instances.aggregatedList";

/// The fields that are requested for an instance.
pub(super) const FIELDS: &str = "id,name,status,labels,tags/items,networkInterfaces(network,subnetwork,networkIP,ipv6Address,accessConfigs/natIP,ipv6AccessConfigs/externalIpv6)";

/// An instance as the API describes it.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Machine {
    id: String,
    name: String,
    status: String,
    #[serde(default)]
    labels: BTreeMap<String, String>,
    #[serde(default)]
    tags: Tags,
    #[serde(default)]
    network_interfaces: Vec<Nic>,
}

#[derive(Debug, Default, Deserialize)]
struct Tags {
    #[serde(default)]
    items: Vec<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Nic {
    #[serde(default)]
    network: String,
    #[serde(default)]
    subnetwork: String,
    #[serde(rename = "networkIP")]
    network_ip: Option<String>,
    ipv6_address: Option<String>,
    #[serde(default)]
    access_configs: Vec<Access>,
    #[serde(default)]
    ipv6_access_configs: Vec<Access>,
}

/// A network interface's external addresses. A field is `None` if no address is assigned.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Access {
    #[serde(rename = "natIP")]
    nat_ip: Option<String>,
    external_ipv6: Option<String>,
}

/// If `zone_pattern` matches at most this many zones, each is queried separately. Otherwise the
/// provider first tries to list all zones' instances at once. A region has three or four zones.
const ZONES_MAX: usize = 10;

/// The all-zones instance listing may take 70% of the remaining time. In very large projects that
/// listing times out, and the other 30% is used to query each zone separately.
const TIMEOUT_TENTHS: u32 = 7;

/// Adds the matching instances.
pub(super) async fn read(
    session: &Session<'_>,
    settings: &Settings,
    members: Option<&Members>,
    seen: &mut Seen,
) -> Result<(), ResolveError> {
    if settings.has_pattern() {
        match zones::wanted(session, settings).await {
            Ok(zones) if zones.len() <= ZONES_MAX => {
                let io = session.rest().lookup().io;
                io.searched(&format!("zones {} (by `zone_pattern`)", zones.join(", ")));
                return zones::read(session, zones, settings, members, seen).await;
            }
            Err(error) if error.kind() == Kind::Query => return Err(error),
            // The zones were listed, and none matches.
            Err(error) if error.kind() == Kind::Absent && !error.is_not_found() => {
                return Err(error);
            }
            // Fall back to listing instances across all zones. Either too many zones match, or the
            // request for zone names failed. That request needs a permission of its own.
            Ok(_) | Err(_) => {}
        }
    }
    let known = seen.instances.len();
    let outcome = read_aggregated(&session.tenths(TIMEOUT_TENTHS), settings, members, seen).await;
    match outcome {
        Err(error) if error.kind() == Kind::Timeout && seen.instances.len() == known => {
            let zones = zones::wanted(session, settings).await;
            let zones = zones.map_err(|_less_specific| error)?;
            zones::read(session, zones, settings, members, seen).await
        }
        outcome => outcome,
    }
}

/// Adds instances to `seen` using `instances.aggregatedList`, which covers all zones at once.
async fn read_aggregated(
    session: &Session<'_>,
    settings: &Settings,
    members: Option<&Members>,
    seen: &mut Seen,
) -> Result<(), ResolveError> {
    let list = List {
        operation: OPERATION,
        name: "instances",
        fields: FIELDS,
        filter: settings.filter.as_deref(),
        kind: "compute#instanceAggregatedList",
    };
    lists::read(session, list, settings, seen, |scope, found, seen| {
        let zone = scope.strip_prefix("zones/").unwrap_or(scope);
        for machine in found.instances {
            seen.add(instance(OPERATION, machine, zone, settings, members)?);
        }
        Ok(())
    })
    .await
}

/// Converts `machine` to an [`Instance`]. `call` names the API operation that returned `machine`.
pub(super) fn instance(
    call: &'static str,
    machine: Machine,
    zone: &str,
    settings: &Settings,
    members: Option<&Members>,
) -> Result<Instance, ResolveError> {
    let mut instance = Instance::from_call(call).with_id(machine.id);
    for (index, nic) in machine.network_interfaces.iter().enumerate() {
        add_addresses(nic, index > 0, &mut instance)?;
    }
    let lacks = settings.lacks_tag(&machine.tags.items);
    instance.zone = Some(zone.to_owned());
    instance.tags = machine.labels;
    if !machine.tags.items.is_empty() {
        // Report network tags as the label `tags.items`. No real label has a dot in its name.
        let tags = machine.tags.items.join(",");
        instance.tags.insert("tags.items".to_owned(), tags);
    }
    let member = (zone.to_owned(), machine.name.clone());
    instance.dropped = if !settings.includes_zone(zone) {
        Some(format!("is in {zone}, which does not match `zone_pattern`"))
    } else if members.is_some_and(|members| !members.contains(&member)) {
        Some("is not in the instance group".to_owned())
    } else if let Some(tag) = lacks {
        Some(format!("does not have exactly the tag `{tag}`"))
    } else if !settings.includes_state(&machine.status) {
        Some(format!("is {}", machine.status))
    } else {
        None
    };
    instance.name = Some(machine.name);
    instance.state = Some(machine.status);
    Ok(instance)
}

/// Adds the addresses of an interface, internal ones first.
fn add_addresses(nic: &Nic, is_spare: bool, instance: &mut Instance) -> Result<(), ResolveError> {
    let given = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
    let internal = [given(&nic.network_ip), given(&nic.ipv6_address)];
    let external_v4 = nic
        .access_configs
        .iter()
        .map(|access| given(&access.nat_ip));
    let external_v6 = nic.ipv6_access_configs.iter();
    let external_v6 = external_v6.map(|access| given(&access.external_ipv6));
    let (label, call) = (instance.label(), instance.call);
    let mut add = |text: &str, of: fn(IpAddr) -> Address| -> Result<(), ResolveError> {
        let ip = text.parse().map_err(|_no_address| {
            ResolveError::new(Kind::Answer, NAME, call)
                .with("reply", "an invalid IP address")
                .with("instance", &label)
        })?;
        let mut address = of(ip);
        for network in [&nic.network, &nic.subnetwork] {
            let name = network.rsplit('/').next().unwrap_or_default();
            if !name.is_empty() {
                address = address.in_network(name).in_network(network.as_str());
            }
        }
        let address = if is_spare { address.spare() } else { address };
        instance.addresses.push(address);
        Ok(())
    };
    for text in internal.into_iter().flatten() {
        add(&text, Address::private)?;
    }
    for text in external_v4.chain(external_v6).flatten() {
        add(&text, Address::public)?;
    }
    Ok(())
}
