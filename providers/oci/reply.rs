//! Response types for instances, their network interfaces, and errors.
//!
//! This module does no I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::Deserialize;
use serde_json::Value;

use super::INSTANCES;
use crate::common::answer::States;
use crate::{Address, Instance, Kind, Reply, judge_status};

/// An instance is shut down while an image is made of it, and then restarts.
pub(super) const STATES: States = States {
    running: &["RUNNING", "MOVING"],
    starting: &["PROVISIONING", "STARTING", "CREATING_IMAGE"],
    stopped: &["STOPPING", "STOPPED"],
    ended: &["TERMINATING", "TERMINATED"],
};

/// The defined tags of one namespace.
type Namespace = BTreeMap<String, Value>;

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Machine {
    id: String,
    display_name: Option<String>,
    lifecycle_state: String,
    availability_domain: Option<String>,
    freeform_tags: Option<BTreeMap<String, String>>,
    defined_tags: Option<BTreeMap<String, Namespace>>,
}

/// Links a network interface to the instance that it is attached to.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Attachment {
    instance_id: String,
    lifecycle_state: String,
    /// `None` while the interface is being attached.
    vnic_id: Option<String>,
}

/// A virtual network interface.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Vnic {
    is_primary: Option<bool>,
    private_ip: Option<IpAddr>,
    public_ip: Option<IpAddr>,
    ipv6_addresses: Option<Vec<IpAddr>>,
    subnet_id: Option<String>,
}

/// Returns the kind of error in a response, or `None` for success. Oracle reports a missing
/// permission as `NotAuthorizedOrNotFound`, so that code counts as "permission denied".
pub(super) fn classify(reply: &Reply) -> Option<Kind> {
    let by_status = judge_status(reply)?;
    let is_denied = reply.field("/code").as_deref() == Some("NotAuthorizedOrNotFound");
    Some(if is_denied { Kind::Denied } else { by_status })
}

impl Machine {
    /// Converts to an [`Instance`] without addresses, marked as excluded if it is not running or
    /// lacks the tag. An empty tag value matches any value.
    pub(super) fn instance(self, wanted: [&str; 2]) -> Instance {
        let mut tags = self.freeform_tags.unwrap_or_default();
        for (space, pairs) in self.defined_tags.into_iter().flatten() {
            for (name, found) in pairs {
                let text = found
                    .as_str()
                    .map_or_else(|| found.to_string(), str::to_owned);
                tags.insert(format!("{space}.{name}"), text);
            }
        }
        Instance {
            id: Some(self.id),
            zone: self.availability_domain,
            name: self.display_name,
            tags,
            ..Instance::from_call(INSTANCES)
        }
        .kept_if_tagged(wanted)
        .kept_if_running(self.lifecycle_state, &STATES)
    }
}

impl Attachment {
    /// Returns the network interface's id if the interface is attached to `instance`.
    pub(super) fn of(&self, instance: &str) -> Option<&str> {
        let is_there = self.instance_id == instance && self.lifecycle_state == "ATTACHED";
        self.vnic_id.as_deref().filter(|_id| is_there)
    }
}

impl Vnic {
    /// Returns this network interface's addresses. Unless this is the machine's primary interface,
    /// the addresses are used only when `network=` selects them.
    pub(super) fn addresses(self) -> impl Iterator<Item = Address> {
        let private = self.private_ip.map(Address::private);
        let public = self.public_ip.map(Address::public);
        let v6 = self.ipv6_addresses.into_iter().flatten().map(Address::of);
        let is_spare = self.is_primary == Some(false);
        let subnet = self.subnet_id;
        let all = private.into_iter().chain(public).chain(v6);
        all.map(move |address| address.in_networks(subnet.as_deref()).spare_if(is_spare))
    }
}
