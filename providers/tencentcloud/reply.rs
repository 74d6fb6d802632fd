//! Response types for a page of instances and for errors.
//!
//! This module does no I/O.

use std::net::IpAddr;

use serde::Deserialize;

use super::OPERATION;
use crate::common::answer::States;
use crate::{Address, Instance, Kind, judge_status};

/// An instance in `SHUTDOWN` waits to be terminated, but still has its disk.
pub(super) const STATES: States = States {
    running: &[
        "RUNNING",
        "ENTER_SERVICE_LIVE_MIGRATE",
        "SERVICE_LIVE_MIGRATE",
        "EXIT_SERVICE_LIVE_MIGRATE",
    ],
    starting: &["PENDING", "STARTING", "REBOOTING"],
    stopped: &[
        "STOPPING",
        "STOPPED",
        "SHUTDOWN",
        "LAUNCH_FAILED",
        "ENTER_RESCUE_MODE",
        "RESCUE_MODE",
        "EXIT_RESCUE_MODE",
    ],
    ended: &["TERMINATING"],
};

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Envelope<T> {
    pub(super) response: T,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Page {
    pub(super) instance_set: Vec<Machine>,
    pub(super) total_count: usize,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Machine {
    pub(super) instance_id: String,
    instance_name: Option<String>,
    instance_state: String,
    placement: Option<Placement>,
    private_ip_addresses: Option<Vec<IpAddr>>,
    public_ip_addresses: Option<Vec<IpAddr>>,
    #[serde(rename = "IPv6Addresses")]
    v6_addresses: Option<Vec<IpAddr>>,
    virtual_private_cloud: Option<Network>,
    tags: Option<Vec<Tag>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Placement {
    zone: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Network {
    vpc_id: Option<String>,
    subnet_id: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Tag {
    key: String,
    value: String,
}

/// Classifies a response. The API reports errors in the body, with HTTP status 200.
pub(super) fn classify(reply: &crate::Reply) -> Option<Kind> {
    if let Some(kind) = judge_status(reply) {
        return Some(kind);
    }
    let code = reply.field("/Response/Error/Code")?;
    let begins = |known: &str| code.starts_with(known);
    Some(
        if begins("AuthFailure.UnauthorizedOperation") || begins("UnauthorizedOperation") {
            Kind::Denied
        } else if begins("AuthFailure") {
            Kind::Credentials
        } else if begins("RequestLimitExceeded") {
            Kind::Throttled
        } else if begins("InternalError") || begins("ResourceUnavailable") {
            Kind::Unavailable
        } else {
            Kind::Answer
        },
    )
}

impl Machine {
    /// Converts to an [`Instance`], marked as excluded if it is not running.
    pub(super) fn instance(self) -> Instance {
        let network = self.virtual_private_cloud;
        let networks = network.map(|network| [network.vpc_id, network.subnet_id]);
        let networks: Vec<String> = networks.into_iter().flatten().flatten().collect();
        let private = self.private_ip_addresses.into_iter().flatten();
        let private = private.map(|ip| Address::private(ip).in_networks(&networks));
        let public = self
            .public_ip_addresses
            .into_iter()
            .chain(self.v6_addresses);
        let public = public.flatten().map(Address::public);
        let tags = self.tags.into_iter().flatten();
        Instance {
            id: Some(self.instance_id),
            zone: self.placement.and_then(|placement| placement.zone),
            name: self.instance_name,
            tags: tags.map(|tag| (tag.key, tag.value)).collect(),
            addresses: private.chain(public).collect(),
            ..Instance::from_call(OPERATION)
        }
        .kept_if_running(self.instance_state, &STATES)
    }
}
