//! Response types for lists, search results and tokens.
//!
//! This module does no I/O.

use std::net::IpAddr;

use serde::Deserialize;

use super::INSTANCES;
use crate::common::answer::States;
use crate::{Address, Instance};

pub(super) const STATES: States = States {
    running: &["running"],
    starting: &["pending", "starting", "restarting"],
    stopped: &["stopping", "stopped", "failed"],
    ended: &["deleting"],
};

#[derive(Debug, Deserialize)]
pub(super) struct Page<T> {
    #[serde(alias = "instance_groups", alias = "memberships")]
    instances: Vec<T>,
    next: Option<Link>,
}

#[derive(Debug, Deserialize)]
struct Link {
    href: String,
}

#[derive(Debug, Deserialize)]
pub(super) struct Id {
    pub(super) id: String,
}

#[derive(Debug, Deserialize)]
pub(super) struct Membership {
    pub(super) instance: Option<Id>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Machine {
    id: String,
    crn: String,
    name: String,
    status: String,
    zone: Option<Zone>,
    vpc: Option<Id>,
    primary_network_interface: Option<Interface>,
    /// Newer instances have attachments in place of interfaces.
    primary_network_attachment: Option<Interface>,
    network_interfaces: Option<Vec<Interface>>,
    network_attachments: Option<Vec<Interface>>,
}

#[derive(Debug, Deserialize)]
struct Zone {
    name: String,
}

#[derive(Debug, Deserialize)]
struct Interface {
    primary_ip: Ip,
    subnet: Option<Id>,
}

#[derive(Debug, Deserialize)]
struct Ip {
    address: IpAddr,
}

#[derive(Debug, Deserialize)]
pub(super) struct SearchResult {
    pub(super) items: Vec<Item>,
    pub(super) search_cursor: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Item {
    crn: String,
    tags: Vec<String>,
}

impl<T> Page<T> {
    /// Splits this page into its entries and the link to the next page.
    pub(super) fn split(self) -> (Vec<T>, Option<String>) {
        (self.instances, self.next.map(|link| link.href))
    }
}

impl Item {
    /// Returns the resource's cloud resource name (CRN) if the resource has `tag`. IBM tags are
    /// case-insensitive.
    pub(super) fn with_tag(self, tag: &str) -> Option<String> {
        let has = self.tags.iter().any(|one| one.eq_ignore_ascii_case(tag));
        has.then_some(self.crn)
    }
}

impl Machine {
    /// Converts to an [`Instance`], marked as excluded if it is not running or lacks the query's
    /// tag. `tagged` lists the resource names (CRNs) with that tag; `None` skips the tag check.
    pub(super) fn instance(self, tagged: Option<&[String]>) -> Instance {
        let lacks_tag = tagged.is_some_and(|all| !all.contains(&self.crn));
        let dropped = lacks_tag.then(|| "lacks the tag".to_owned());
        let primary = self
            .primary_network_interface
            .or(self.primary_network_attachment);
        let others = [self.network_interfaces, self.network_attachments]
            .into_iter()
            .flatten()
            .flatten();
        let mut addresses: Vec<Address> = Vec::new();
        for interface in primary.into_iter().chain(others) {
            let is_primary = addresses.is_empty();
            // Every interface is in the same VPC, so its id selects only the primary one.
            let vpc = self.vpc.iter().filter(|_| is_primary);
            let networks = vpc.chain(&interface.subnet).map(|network| &network.id);
            let address = Address::private(interface.primary_ip.address);
            let address = address.in_networks(networks).spare_if(!is_primary);
            if !addresses.iter().any(|known| known.host == address.host) {
                addresses.push(address);
            }
        }
        Instance {
            id: Some(self.id),
            name: Some(self.name),
            zone: self.zone.map(|zone| zone.name),
            addresses,
            dropped,
            ..Instance::from_call(INSTANCES)
        }
        .kept_if_running(self.status, &STATES)
    }
}
