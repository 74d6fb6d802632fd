//! Response types for a page of servers.
//!
//! This module does no I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::Deserialize;

use super::OPERATION;
use crate::common::answer::States;
use crate::{Address, Instance};

/// `REVERT_RESIZE` restarts the original server, and a `SOFT_DELETED` one can be restored.
pub(super) const STATES: States = States {
    running: &[
        "ACTIVE",
        "MIGRATING",
        "PASSWORD",
        "VERIFY_RESIZE",
        "UNKNOWN",
    ],
    starting: &[
        "BUILD",
        "REBOOT",
        "HARD_REBOOT",
        "REBUILD",
        "RESIZE",
        "REVERT_RESIZE",
    ],
    stopped: &[
        "SHUTOFF",
        "PAUSED",
        "SUSPENDED",
        "RESCUE",
        "SHELVED",
        "SHELVED_OFFLOADED",
        "SOFT_DELETED",
        "ERROR",
    ],
    ended: &["DELETED"],
};

#[derive(Debug, Deserialize)]
pub(super) struct Page {
    pub(super) servers: Vec<Server>,
    servers_links: Option<Vec<Link>>,
}

#[derive(Debug, Deserialize)]
struct Link {
    rel: String,
}

#[derive(Debug, Deserialize)]
pub(super) struct Groups {
    pub(super) server_groups: Vec<Group>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Group {
    pub(super) members: Vec<String>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Server {
    id: String,
    name: Option<String>,
    status: String,
    metadata: Option<BTreeMap<String, String>>,
    /// The server's addresses, by network name.
    addresses: Option<BTreeMap<String, Vec<Port>>>,
    #[serde(rename = "OS-EXT-AZ:availability_zone")]
    zone: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Port {
    addr: Option<IpAddr>,
    /// `fixed` or `floating`. Some clouds omit it.
    #[serde(rename = "OS-EXT-IPS:type")]
    kind: Option<String>,
}

impl Page {
    /// Returns the id of this page's last server, as the cursor for the next page. Returns `None`
    /// on the last page.
    pub(super) fn next(&self) -> Option<String> {
        let mut links = self.servers_links.iter().flatten();
        let is_next = links.any(|link| link.rel == "next");
        let last = self.servers.last().filter(|_last| is_next)?;
        Some(last.id.clone())
    }
}

impl Server {
    /// Converts this server to an [`Instance`]. Marks it as excluded if it is not running, or if
    /// its metadata lacks `key=value`.
    pub(super) fn instance(self, [key, value]: [&str; 2]) -> Instance {
        let tags = self.metadata.unwrap_or_default();
        let lacks_pair = !key.is_empty() && tags.get(key).is_none_or(|found| found != value);
        let dropped = lacks_pair.then(|| "lacks the metadata pair".to_owned());
        let networks = self.addresses.into_iter().flatten();
        let ports = networks.flat_map(|(network, ports)| {
            let named = move |port: Port| Some(port.address()?.in_network(&network));
            ports.into_iter().filter_map(named)
        });
        Instance {
            id: Some(self.id),
            zone: self.zone,
            name: self.name,
            tags,
            addresses: ports.collect(),
            dropped,
            ..Instance::from_call(OPERATION)
        }
        .kept_if_running(self.status, &STATES)
    }
}

impl Port {
    fn address(&self) -> Option<Address> {
        let ip = self.addr?;
        Some(match self.kind.as_deref() {
            // A floating IP is a public address that OpenStack forwards to one of the server's own
            // addresses.
            Some("floating") => Address::public(ip),
            _ => Address::of(ip),
        })
    }
}
