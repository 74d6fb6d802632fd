//! Response types for guests and their network interfaces.
//!
//! This module does no I/O.

use serde::Deserialize;

use super::GUESTS;
use crate::answer::is_reachable;
use crate::{Address, Instance, Kind, Reply, escape, judge_status};

/// The envelope around every response of the API.
#[derive(Debug, Deserialize)]
pub(super) struct Data<T> {
    pub(super) data: T,
}

/// A virtual machine or container.
#[derive(Debug, Deserialize)]
pub(super) struct Guest {
    /// The guest's id, such as `qemu/100` or `lxc/101`.
    pub(super) id: String,
    name: Option<String>,
    node: String,
    status: String,
    /// The guest's tags, separated by semicolons.
    tags: Option<String>,
    template: Option<u8>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Agent {
    pub(super) result: Vec<Interface>,
}

/// A network interface, reported by the guest agent or by the host.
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

/// Prefixes of interfaces that belong to containers within the guest. Their addresses cannot be
/// reached from outside.
const CONTAINER_PREFIXES: &[&str] = &[
    "br-", "cali", "cilium", "cni", "docker", "flannel", "veth", "virbr",
];

#[derive(Debug, Deserialize)]
struct Failure {
    message: Option<String>,
}

/// Classifies the response to a request for a virtual machine's addresses. Proxmox reports a
/// missing guest agent with status 500, which is not treated as an error. Older versions give no
/// reason in the body, so a 500 without a reason is also taken as a missing guest agent.
pub(super) fn judge_machine(reply: &Reply) -> Option<Kind> {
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
    pub(super) fn is_container(&self) -> bool {
        self.id.starts_with("lxc/")
    }

    /// The API path that returns the guest's addresses.
    pub(super) fn path(&self) -> String {
        let (kind, number) = self.id.split_once('/').unwrap_or_default();
        let below = if self.is_container() {
            "interfaces"
        } else {
            "agent/network-get-interfaces"
        };
        let [node, kind, number] = [&self.node, kind, number].map(escape);
        format!("api2/json/nodes/{node}/{kind}/{number}/{below}")
    }

    /// Converts to an [`Instance`] without addresses, marked as excluded if it is not running or
    /// lacks the tag.
    pub(super) fn instance(self, tag: &str) -> Instance {
        let tags = self.tags.unwrap_or_default();
        let tags = tags.split([';', ',', ' ']).filter(|tag| !tag.is_empty());
        let tags: Vec<String> = tags.map(str::to_owned).collect();
        let dropped = if !tags.iter().any(|found| found == tag) {
            Some("lacks the tag".to_owned())
        } else if self.template == Some(1) {
            Some("is a template".to_owned())
        } else if self.status != "running" {
            Some(format!("is {}", self.status))
        } else {
            None
        };
        Instance {
            id: Some(self.id),
            zone: Some(self.node),
            name: self.name,
            state: Some(self.status),
            tags: tags.into_iter().map(|tag| (tag, String::new())).collect(),
            dropped,
            ..Instance::from_call(GUESTS)
        }
    }
}

impl Interface {
    /// The interface's addresses that can be reached from outside.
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
