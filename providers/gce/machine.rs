//! Converts a Compute Engine instance to an [`Instance`] with its addresses. This does no I/O.

use std::collections::{BTreeMap, HashSet};
use std::net::IpAddr;

use serde::Deserialize;

use crate::{Address, Instance, Kind, ResolveError};

use super::NAME;
use super::keys::{STATES, Settings};

/// The zone and name of each instance in a managed instance group.
pub(super) type Members = HashSet<(String, String)>;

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
    Ok(instance.with_state(machine.status, &STATES))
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
        instance.addresses.push(address.spare_if(is_spare));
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
