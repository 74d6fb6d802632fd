//! Response types for instances and private networks.
//!
//! This module does no I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::Deserialize;

use super::OPERATION;
use crate::common::answer::States;
use crate::{Address, Instance};

pub(super) const STATES: States = States {
    running: &["running", "migrating"],
    starting: &["starting"],
    stopped: &["stopping", "stopped", "error"],
    ended: &["destroying", "destroyed", "expunging"],
};

#[derive(Debug, Deserialize)]
pub(super) struct List {
    pub(super) instances: Vec<Machine>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Machine {
    id: String,
    name: Option<String>,
    state: String,
    labels: Option<BTreeMap<String, String>>,
    manager: Option<Id>,
    private_networks: Option<Vec<Id>>,
    public_ip: Option<String>,
    ipv6_address: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Id {
    id: String,
}

/// A private network. It lists DHCP leases only if Exoscale manages its addresses.
#[derive(Debug, Deserialize)]
pub(super) struct Network {
    id: String,
    name: String,
    leases: Option<Vec<Lease>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Lease {
    instance_id: Option<String>,
    ip: IpAddr,
}

impl Machine {
    /// The id of the instance, and the id of its pool.
    pub(super) fn pool(&self) -> (&str, Option<&str>) {
        (&self.id, self.manager.as_ref().map(|pool| pool.id.as_str()))
    }

    /// The ids of the instance's private networks.
    pub(super) fn networks(&self) -> Vec<String> {
        let all = self.private_networks.iter().flatten();
        all.map(|network| network.id.clone()).collect()
    }

    /// The instance with its public addresses, marked as excluded if it is not running.
    pub(super) fn instance(self, zone: &str) -> Instance {
        let public = [self.public_ip, self.ipv6_address].into_iter();
        let public = public.filter_map(|text| text?.parse().ok());
        Instance {
            id: Some(self.id),
            zone: Some(zone.to_owned()),
            name: self.name,
            tags: self.labels.unwrap_or_default(),
            addresses: public.map(Address::public).collect(),
            ..Instance::from_call(OPERATION)
        }
        .kept_if_running(self.state, &STATES)
    }
}

impl Network {
    /// Adds each address leased in this private network to the instance that holds the lease.
    pub(super) fn add_addresses(&self, instances: &mut [Instance]) {
        for lease in self.leases.iter().flatten() {
            if let Some(owner) = instances.iter_mut().find(|one| one.id == lease.instance_id) {
                let address = Address::private(lease.ip).in_network(&self.id);
                owner.addresses.push(address.in_network(&self.name));
            }
        }
    }
}
