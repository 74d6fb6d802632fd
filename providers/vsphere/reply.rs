//! Response types for tagged objects, machines, and network interfaces of guests.
//!
//! This module does no I/O.

use serde::Deserialize;

use super::MACHINES;
use crate::common::answer::{States, is_reachable};
use crate::{Address, Instance, Kind, Reply, judge_status};

pub(super) const STATES: States = States {
    running: &["POWERED_ON"],
    starting: &[],
    stopped: &["POWERED_OFF", "SUSPENDED"],
    ended: &[],
};

#[derive(Debug, Deserialize)]
pub(super) struct Tagged {
    object_ids: Vec<Object>,
}

#[derive(Debug, Deserialize)]
struct Object {
    id: String,
    #[serde(rename = "type")]
    kind: String,
}

#[derive(Debug, Deserialize)]
pub(super) struct Machine {
    pub(super) vm: String,
    name: String,
    power_state: String,
}

/// A network interface of a guest.
#[derive(Debug, Deserialize)]
pub(super) struct Interface {
    /// Identifies the virtual machine's network adapter. `None` if the interface exists only inside
    /// the guest, like a container bridge.
    nic: Option<String>,
    ip: Option<Configured>,
}

#[derive(Debug, Deserialize)]
struct Configured {
    ip_addresses: Vec<Ip>,
}

#[derive(Debug, Deserialize)]
struct Ip {
    ip_address: String,
}

/// Returns the ids of the virtual machines in `tagged`. Skips other tagged objects, such as hosts
/// and folders.
pub(super) fn machines(tagged: Vec<Tagged>) -> Vec<String> {
    let objects = tagged.into_iter().flat_map(|tagged| tagged.object_ids);
    let machines = objects.filter(|object| object.kind == "VirtualMachine");
    machines.map(|object| object.id).collect()
}

/// Classifies the response to a request for a guest's addresses. A 503 with `SERVICE_UNAVAILABLE`
/// in the body means that `VMware` Tools is not running. That response is not treated as an error,
/// because a retry would not help.
pub(super) fn classify_guest(reply: &Reply) -> Option<Kind> {
    let lacks_tools = reply.field("/error_type").as_deref() == Some("SERVICE_UNAVAILABLE");
    if reply.status == 503 && lacks_tools {
        return None;
    }
    judge_status(reply)
}

impl Machine {
    /// Converts to an [`Instance`] without addresses, marked as excluded if it is not running.
    pub(super) fn instance(self) -> Instance {
        Instance {
            id: Some(self.vm),
            name: Some(self.name),
            ..Instance::from_call(MACHINES)
        }
        .kept_if_running(self.power_state, &STATES)
    }
}

impl Interface {
    /// Returns this interface's addresses, except those that other machines cannot reach.
    pub(super) fn addresses(self) -> impl Iterator<Item = Address> {
        let configured = self.ip.filter(|_ip| self.nic.is_some());
        let all = configured.into_iter().flat_map(|ip| ip.ip_addresses);
        let all = all.filter_map(|ip| ip.ip_address.parse().ok());
        all.filter(is_reachable).map(Address::of)
    }
}
