//! Response types for instances, private addresses, and an instance's metadata.
//!
//! This module does no I/O.

use std::net::IpAddr;

use serde::Deserialize;

use super::SERVERS;
use crate::common::answer::States;
use crate::{Address, Instance};

pub(super) const STATES: States = States {
    running: &["running"],
    starting: &["starting"],
    stopped: &["stopping", "stopped", "stopped in place", "locked"],
    ended: &[],
};

#[derive(Debug, Deserialize)]
pub(super) struct Servers {
    pub(super) servers: Vec<Server>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Server {
    id: String,
    name: Option<String>,
    state: String,
    zone: Option<String>,
    tags: Option<Vec<String>>,
    /// The address in Scaleway's legacy private network. `None` if the instance uses routed IPs
    /// instead.
    private_ip: Option<IpAddr>,
    public_ips: Option<Vec<PublicIp>>,
    private_nics: Option<Vec<Nic>>,
}

#[derive(Debug, Deserialize)]
struct PublicIp {
    address: IpAddr,
}

#[derive(Debug, Deserialize)]
struct Nic {
    id: String,
    private_network_id: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Ips {
    pub(super) ips: Vec<Ip>,
}

/// An address that IPAM assigned.
#[derive(Debug, Deserialize)]
pub(super) struct Ip {
    /// The address with a prefix length, such as `172.16.0.2/22`.
    address: String,
    resource: Option<Resource>,
}

#[derive(Debug, Deserialize)]
struct Resource {
    id: Option<String>,
}

/// What the metadata service reports about this machine.
#[derive(Debug, Deserialize)]
pub(super) struct InstanceMetadata {
    pub(super) zone: String,
}

/// The region of a zone: `fr-par-1` is in `fr-par`.
pub(super) fn region_of(zone: &str) -> String {
    let region = zone.rsplit_once('-').map_or(zone, |(region, _)| region);
    region.to_owned()
}

impl Server {
    /// Returns this server's region, which is needed to fetch its private addresses from Scaleway's
    /// IP address management API. Returns `None` if the server is not in a private network.
    pub(super) fn region(&self) -> Option<String> {
        let nics = self.private_nics.as_ref()?;
        let zone = self.zone.as_deref().filter(|_zone| !nics.is_empty())?;
        Some(region_of(zone))
    }

    /// Converts to an [`Instance`], marked as excluded if it is not running or lacks the tag.
    pub(super) fn instance(self, tag: Option<&str>, addresses: &[Ip]) -> Instance {
        let mut found: Vec<Address> = self.private_ip.map(Address::private).into_iter().collect();
        for (index, nic) in self.private_nics.into_iter().flatten().enumerate() {
            let own = addresses.iter().filter(|ip| ip.belongs_to(&nic.id));
            for ip in own.filter_map(Ip::ip) {
                let address = Address::private(ip).in_networks(nic.private_network_id.as_deref());
                found.push(address.spare_if(index > 0));
            }
        }
        let public = self.public_ips.into_iter().flatten();
        found.extend(public.map(|public| Address::public(public.address)));
        Instance {
            id: Some(self.id),
            zone: self.zone,
            name: self.name,
            addresses: found,
            ..Instance::from_call(SERVERS)
        }
        .with_plain_tags(self.tags.unwrap_or_default(), tag)
        .kept_if_running(self.state, &STATES)
    }
}

impl Ip {
    fn belongs_to(&self, nic: &str) -> bool {
        let id = self.resource.as_ref().and_then(|of| of.id.as_deref());
        id == Some(nic)
    }

    fn ip(&self) -> Option<IpAddr> {
        self.address.split('/').next()?.parse().ok()
    }
}
