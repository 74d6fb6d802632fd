//! Joins network interfaces with their machines to produce instances with addresses.
//!
//! This module does no I/O. Azure lists addresses on network interfaces, not on machines. A tag
//! matches if it is on either the machine or its interface. Tag names are case-insensitive, as in
//! Azure.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;

use crate::{Address, Instance, Kind, ResolveError, Seen};

use super::NAME;
use super::keys::{STATES, Settings, Wanted};
use super::nics::{Config, Id, Nic, PublicAddresses};

const OPERATION: &str = "network interfaces, list";

/// Machines by lowercase id. Azure's APIs capitalise the same id inconsistently.
pub(super) type Machines = HashMap<String, Instance>;

/// The interfaces and machines of a subscription or scale set.
#[derive(Debug)]
pub(super) struct Resources {
    nics: Vec<Nic>,
    pub(super) machines: Machines,
    pub(super) public: PublicAddresses,
    /// The API path that lists the public addresses.
    pub(super) public_path: String,
    /// Whether to ignore interfaces that belong to none of `machines`. Set when `nics` also
    /// contains the interfaces of unrelated machines.
    pub(super) only_known_machines: bool,
}

impl Resources {
    pub(super) fn new(nics: Vec<Nic>, public_path: String) -> Self {
        Self {
            nics,
            machines: Machines::new(),
            public: PublicAddresses::new(),
            public_path,
            only_known_machines: false,
        }
    }

    /// Returns `true` if any network interface has the wanted tag. Like go-discover, this ignores
    /// tags on the VMs themselves.
    pub(super) fn has_tagged_nic(&self, wanted: &Wanted) -> bool {
        self.nics.iter().any(|nic| nic_has_tag(nic, wanted))
    }

    /// Whether any of `machines` has the wanted tag, either itself or on one of its interfaces.
    pub(super) fn has_match(&self, wanted: &Wanted) -> bool {
        let tagged = self.nics.iter().filter(|nic| nic_has_tag(nic, wanted));
        let mut owners = tagged.filter_map(|nic| nic.properties.virtual_machine.as_ref());
        let is_known = |owner: &Id| self.machines.contains_key(&owner.id.to_ascii_lowercase());
        let mut machines = self.machines.values();
        owners.any(is_known) || machines.any(|machine| has_tag(&machine.tags, wanted))
    }
}

fn nic_has_tag(nic: &Nic, wanted: &Wanted) -> bool {
    nic.tags.as_ref().is_some_and(|tags| has_tag(tags, wanted))
}

/// Adds an instance for each machine, and for each interface without a machine.
///
/// Azure's lists silently omit what the caller may not read. So if one list refers to something that
/// the other lacks, this returns the permission that is probably missing.
pub(super) fn add(
    resources: Resources,
    settings: &Settings,
    seen: &mut Seen,
) -> Option<&'static str> {
    let mut missing = None;
    let is_of_set = matches!(settings.wanted, Wanted::Set { .. });
    let mut groups: BTreeMap<String, Vec<Nic>> = BTreeMap::new();
    // Also include machines that have no known network interface. Skip this for a tag search within
    // one resource group, because `machines` then also holds machines from outside that group.
    if is_of_set || settings.group.is_none() {
        let ids = resources.machines.keys().cloned();
        groups.extend(ids.map(|id| (id, Vec::new())));
    }
    for nic in resources.nics {
        let make = nic.properties.virtual_machine.as_ref();
        let id = make.map_or(&nic.id, |machine| &machine.id);
        let id = id.to_ascii_lowercase();
        if !resources.only_known_machines || resources.machines.contains_key(&id) {
            groups.entry(id).or_default().push(nic);
        }
    }
    for (id, nics) in groups {
        let machine = resources.machines.get(&id);
        let mut instance = describe(machine, &nics);
        let is_tagged = match add_nics(&nics, settings, &resources.public, &mut instance) {
            Ok(is_tagged) => is_tagged,
            Err(error) => {
                seen.gap(format!("instance {}", instance.label()), error);
                continue;
            }
        };
        let is_attached = |nic: &Nic| nic.properties.virtual_machine.is_some();
        let has_machine = machine.is_some() || nics.iter().any(is_attached);
        let is_unlisted = !is_tagged && has_machine && machine.is_none();
        if is_unlisted {
            missing.get_or_insert("Microsoft.Compute/virtualMachines/read");
        } else if is_tagged && nics.is_empty() {
            missing = Some("Microsoft.Network/networkInterfaces/read");
        }
        instance.dropped = match &instance.state {
            _ if is_unlisted => {
                Some("has an interface, but is not in the list of machines".to_owned())
            }
            _ if !is_tagged => Some("lacks the tag".to_owned()),
            _ if !has_machine => Some("is an interface without a machine".to_owned()),
            Some(state) if !settings.includes_state(state) => Some(format!("is {state}")),
            _ => None,
        };
        seen.add(instance);
    }
    missing
}

/// Builds an instance without addresses. If `machine` is `None`, infers the id, name and power
/// state from the network interfaces.
fn describe(machine: Option<&Instance>, nics: &[Nic]) -> Instance {
    let machine = machine.cloned().unwrap_or_default();
    let make = |nic: &Nic| {
        let owner = nic.properties.virtual_machine.as_ref();
        owner.map_or_else(|| nic.id.clone(), |owner| owner.id.clone())
    };
    let id = machine.id.or_else(|| nics.first().map(make));
    let own_name = id.as_deref().and_then(|id| id.rsplit('/').next());
    let name = machine.name.or_else(|| own_name.map(str::to_owned));
    // Infer the power state: Azure omits `primary` from the interfaces of a deallocated machine.
    let is_off = !nics.is_empty() && nics.iter().all(|nic| nic.properties.primary.is_none());
    let state = machine
        .state
        .or_else(|| is_off.then(|| "deallocated".to_owned()));
    Instance {
        id,
        name,
        zone: machine.zone,
        phase: STATES.phase(state.as_deref().unwrap_or_default()),
        state,
        tags: machine.tags,
        ..Instance::from_call(OPERATION)
    }
}

pub(super) fn has_tag(tags: &BTreeMap<String, String>, wanted: &Wanted) -> bool {
    match wanted {
        Wanted::Set { .. } => true,
        Wanted::Tag { name, value } => tags
            .iter()
            .any(|(known, text)| known.eq_ignore_ascii_case(name) && text == value),
    }
}

/// Copies the addresses and tags of `nics` to `instance`. Returns whether the machine or any of its
/// network interfaces matches the query.
fn add_nics(
    nics: &[Nic],
    settings: &Settings,
    public: &PublicAddresses,
    instance: &mut Instance,
) -> Result<bool, ResolveError> {
    let is_tag = matches!(settings.wanted, Wanted::Tag { .. });
    let is_tagged = has_tag(&instance.tags, &settings.wanted);
    let mut is_any_tagged = is_tagged;
    for nic in nics {
        let is_nic_tagged = is_tag && nic_has_tag(nic, &settings.wanted);
        let is_first = nics.len() == 1 || nic.properties.primary == Some(true);
        is_any_tagged |= is_nic_tagged;
        let is_spare = !(is_nic_tagged || is_tagged && is_first);
        for config in &nic.properties.ip_configurations {
            add_addresses(config, is_spare, public, instance)?;
        }
        for (name, value) in nic.tags.iter().flatten() {
            let known = instance.tags.entry(name.clone());
            known.or_insert_with(|| value.clone());
        }
    }
    Ok(is_any_tagged)
}

/// Adds the addresses of an IP configuration. A configuration has no addresses while it is being
/// created.
fn add_addresses(
    config: &Config,
    is_spare: bool,
    public: &PublicAddresses,
    instance: &mut Instance,
) -> Result<(), ResolveError> {
    let mut addresses = Vec::new();
    let text = config.properties.private_ip.as_deref().unwrap_or_default();
    if !text.is_empty() {
        let ip: IpAddr = text.parse().map_err(|_no_address| {
            ResolveError::new(Kind::Answer, NAME, OPERATION)
                .with("reply", "an invalid IP address")
                .with("instance", &instance.label())
        })?;
        addresses.push(Address::private(ip));
    }
    let outside = public.get(&config.id.to_ascii_lowercase());
    addresses.extend(outside.into_iter().flatten().copied().map(Address::public));
    let subnet = config.properties.subnet.as_ref();
    let names = subnet.map_or_default(|subnet| networks(&subnet.id));
    for address in addresses {
        let address = address.in_networks(&names).spare_if(is_spare);
        instance.addresses.push(address);
    }
    Ok(())
}

/// Returns the strings that `network=` can match for `subnet`: the id and name of the subnet, and
/// the id and name of its virtual network.
fn networks(subnet: &str) -> Vec<String> {
    let network = subnet.rsplit_once("/subnets/").map(|(network, _)| network);
    let ids = std::iter::once(subnet).chain(network);
    let names = ids.flat_map(|id| [id, id.rsplit('/').next().unwrap_or(id)]);
    names.map(str::to_owned).collect()
}
