//! Response types for guests and their network interfaces.
//!
//! This module does no I/O.

use serde::Deserialize;

use super::GUESTS;
use crate::common::answer::{States, is_reachable};
use crate::{Address, Instance, Kind, Reply, judge_status};

pub(super) const STATES: States = States {
    running: &["running", "unknown"],
    starting: &[],
    stopped: &["stopped"],
    ended: &[],
};

/// The envelope around every response of the API.
#[derive(Debug, Deserialize)]
pub(super) struct Data<T> {
    pub(super) data: T,
}

/// A virtual machine or container.
#[derive(Debug, Deserialize)]
pub(super) struct Guest {
    /// The guest's id, such as `qemu/100` or `lxc/101`.
    id: String,
    name: Option<String>,
    node: String,
    status: String,
    /// The guest's tags, separated by semicolons.
    tags: Option<String>,
    template: Option<u8>,
}

/// The settings of a guest. Each is a list such as `name=eth0,hwaddr=BC:24:11:00:00:01`.
#[derive(Debug, Deserialize)]
pub(super) struct Config {
    smbios1: Option<String>,
    net0: Option<String>,
}

impl Config {
    /// A new guest gets the lowest free number, but a new UUID or, as a container, a new MAC address.
    pub(super) fn serial(&self) -> Option<&str> {
        let fields = [(&self.smbios1, "uuid="), (&self.net0, "hwaddr=")];
        fields.into_iter().find_map(|(list, name)| {
            let mut pairs = list.as_deref()?.split(',');
            pairs.find_map(|pair| pair.strip_prefix(name))
        })
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct Agent {
    pub(super) result: Vec<Interface>,
}

/// A network interface of a virtual machine or container. The QEMU guest agent reports it for a
/// virtual machine, and the Proxmox host reports it for a container.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Interface {
    name: String,
    ip_addresses: Option<Vec<Ip>>,
    inet: Option<String>,
    inet6: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Ip {
    ip_address: String,
}

/// Name prefixes of the network interfaces that container tools, such as Docker, create inside a
/// Proxmox guest. Other machines cannot reach these interfaces.
const CONTAINER_PREFIXES: &[&str] = &[
    "br-", "cali", "cilium", "cni", "docker", "flannel", "veth", "virbr",
];

#[derive(Debug, Deserialize)]
struct Failure {
    message: Option<String>,
}

/// Classifies the response to a request for a virtual machine's addresses. If the QEMU guest agent
/// is not running, Proxmox responds with status 500. This case is not treated as an error. Older
/// Proxmox versions do not state the cause, so a 500 with no explanation is not an error either.
pub(super) fn classify_guest(reply: &Reply) -> Option<Kind> {
    let has_no_agent = |text: String| {
        text.contains("not running") || text.contains("No QEMU guest agent configured")
    };
    if reply.status == 500
        && let Ok(Failure { message }) = serde_json::from_slice(&reply.body)
        && message.is_none_or(has_no_agent)
    {
        return None;
    }
    judge_status(reply)
}

impl Guest {
    /// Converts to an [`Instance`] without addresses, marked as excluded if it is not running or
    /// lacks the tag.
    pub(super) fn instance(self, tag: &str) -> Instance {
        let tags = self.tags.unwrap_or_default();
        let tags = tags.split([';', ',', ' ']).filter(|tag| !tag.is_empty());
        Instance {
            id: Some(self.id),
            zone: Some(self.node),
            name: self.name,
            dropped: (self.template == Some(1)).then(|| "is a template".to_owned()),
            ..Instance::from_call(GUESTS)
        }
        .with_plain_tags(tags.map(str::to_owned).collect(), Some(tag))
        .kept_if_running(self.status, &STATES)
    }
}

impl Interface {
    /// Returns this interface's addresses, except those that other machines cannot reach.
    pub(super) fn addresses(self) -> impl Iterator<Item = Address> {
        let is_inner = CONTAINER_PREFIXES
            .iter()
            .any(|name| self.name.starts_with(name));
        let reported = self.ip_addresses.into_iter().flatten();
        let reported = reported.map(|ip| ip.ip_address);
        let all = reported.chain(self.inet).chain(self.inet6);
        let ips = all.filter_map(|text| text.split('/').next()?.parse().ok());
        let ips = ips.filter(move |ip| !is_inner && is_reachable(ip));
        let name = self.name;
        ips.map(move |ip| Address::of(ip).in_network(&name))
    }
}
