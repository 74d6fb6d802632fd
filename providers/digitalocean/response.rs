//! Response types for a page of droplets, and the conversion of droplets to instances.
//!
//! This module does no I/O. A droplet may lack its region or its networks while it is being created
//! or moved.

use std::net::IpAddr;

use serde::Deserialize;

use super::OPERATION;
use super::keys::STATES;
use crate::{Address, Instance, Query};

/// One page of the list.
#[derive(Debug, Deserialize)]
pub(super) struct Page {
    pub(super) droplets: Vec<Droplet>,
    pub(super) links: Option<Links>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Links {
    pages: Option<PageLinks>,
}

#[derive(Debug, Deserialize)]
struct PageLinks {
    next: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Droplet {
    id: u64,
    name: Option<String>,
    status: Option<String>,
    region: Option<Region>,
    networks: Option<Networks>,
    tags: Option<Vec<String>>,
    vpc_uuid: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Region {
    slug: String,
}

#[derive(Debug, Deserialize)]
struct Networks {
    v4: Option<Vec<Network>>,
    v6: Option<Vec<Network>>,
}

#[derive(Debug, Deserialize)]
struct Network {
    ip_address: Option<String>,
    #[serde(rename = "type")]
    kind: Option<String>,
}

impl Links {
    /// The link to the next page; `None` on the last one.
    pub(super) fn next(self) -> Option<String> {
        self.pages?.next.filter(|link| !link.is_empty())
    }
}

impl Droplet {
    /// Converts this droplet to an [`Instance`]. The instance is marked as excluded if its region
    /// or status does not match `query`. The API itself filters by tag.
    pub(super) fn instance(self, query: &Query) -> Instance {
        let region = self.region.map(|region| region.slug);
        let status = self
            .status
            .unwrap_or_else(|| "of no known state".to_owned());
        let dropped = match (query.value("region"), &region) {
            (Some(wanted), Some(found)) if wanted != found => {
                Some(format!("is in the region {found}"))
            }
            (Some(_), None) => Some("is in no region".to_owned()),
            _ => STATES.exclusion_reason(&status, query.value("status")),
        };
        let networks = self.networks.into_iter();
        let all = networks
            .flat_map(|both| [both.v4, both.v6])
            .flatten()
            .flatten();
        let vpc = self.vpc_uuid.as_deref();
        let tags = self.tags.into_iter().flatten();
        Instance {
            id: Some(self.id.to_string()),
            zone: region,
            name: self.name,
            // Tags have no values: `role:server` is one name, and the colon is only a convention.
            tags: tags.map(|tag| (tag, String::new())).collect(),
            addresses: all.filter_map(|network| network.address(vpc)).collect(),
            dropped,
            ..Instance::from_call(OPERATION)
        }
        .with_state(status, &STATES)
    }
}

impl Network {
    /// Parses the IP address. If it is private, records `vpc` as its network, so that a query can
    /// select it with `network=`.
    fn address(&self, vpc: Option<&str>) -> Option<Address> {
        let ip: IpAddr = self.ip_address.as_ref()?.parse().ok()?;
        if self.kind.as_deref() != Some("private") {
            return Some(Address::public(ip));
        }
        Some(Address::private(ip).in_networks(vpc))
    }
}
