//! Response types for servers. The API wraps each list in an object.
//!
//! This module does no I/O.

use serde::Deserialize;

use super::OPERATION;
use crate::common::answer::States;
use crate::{Address, Instance};

/// A server is in `maintenance` while it is created or started, but also during work on a running one.
pub(super) const STATES: States = States {
    running: &["started", "maintenance"],
    starting: &["maintenance"],
    stopped: &["stopped", "error"],
    ended: &[],
};

#[derive(Debug, Deserialize)]
pub(super) struct List {
    pub(super) servers: Servers,
}

#[derive(Debug, Deserialize)]
pub(super) struct Servers {
    pub(super) server: Vec<Server>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Server {
    uuid: String,
    hostname: Option<String>,
    state: String,
    zone: String,
    labels: Option<Labels>,
    #[serde(rename = "server_group")]
    group: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Labels {
    label: Vec<Label>,
}

#[derive(Debug, Deserialize)]
struct Label {
    key: String,
    value: String,
}

#[derive(Debug, Deserialize)]
pub(super) struct Details {
    server: Detailed,
}

#[derive(Debug, Deserialize)]
struct Detailed {
    networking: Networking,
}

#[derive(Debug, Deserialize)]
struct Networking {
    interfaces: Interfaces,
}

#[derive(Debug, Deserialize)]
struct Interfaces {
    interface: Vec<Interface>,
}

#[derive(Debug, Deserialize)]
struct Interface {
    /// `public`, `utility` or `private`.
    #[serde(rename = "type")]
    kind: String,
    network: String,
    ip_addresses: Ips,
}

#[derive(Debug, Deserialize)]
struct Ips {
    ip_address: Vec<Ip>,
}

#[derive(Debug, Deserialize)]
struct Ip {
    address: Option<String>,
    floating: Option<String>,
}

impl Server {
    /// The id of the server, and the id of its group.
    pub(super) fn group(&self) -> (&str, Option<&str>) {
        (&self.uuid, self.group.as_deref())
    }

    /// Converts to an [`Instance`] without addresses, marked as excluded if it is in another zone
    /// or not started.
    pub(super) fn instance(self, zone: Option<&str>) -> Instance {
        let is_elsewhere = zone.is_some_and(|zone| zone != self.zone);
        let dropped = is_elsewhere.then(|| format!("is in the zone {}", self.zone));
        let labels = self.labels.into_iter().flat_map(|all| all.label);
        Instance {
            id: Some(self.uuid),
            name: self.hostname,
            zone: Some(self.zone),
            tags: labels.map(|label| (label.key, label.value)).collect(),
            dropped,
            ..Instance::from_call(OPERATION)
        }
        .kept_if_running(self.state, &STATES)
    }
}

impl Details {
    /// Returns the server's addresses, except floating IPs. `UpCloud`'s built-in "utility" network
    /// is a fallback. An address there is used only if the server has no private network, or if
    /// `network=` selects that address.
    pub(super) fn addresses(self) -> Vec<Address> {
        let interfaces = self.server.networking.interfaces.interface;
        let has_private = interfaces.iter().any(|one| one.kind == "private");
        let mut found = Vec::new();
        for interface in interfaces {
            let all = interface.ip_addresses.ip_address.into_iter();
            let fixed = all.filter(|ip| ip.floating.as_deref() != Some("yes"));
            for ip in fixed.filter_map(|ip| ip.address?.parse().ok()) {
                let address = match interface.kind.as_str() {
                    "public" => Address::public(ip),
                    "utility" if has_private => Address::private(ip).spare(),
                    _ => Address::private(ip),
                };
                found.push(
                    address
                        .in_network(&interface.network)
                        .in_network(&interface.kind),
                );
            }
        }
        found
    }
}
