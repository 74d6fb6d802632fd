//! Response types for a page of instances.
//!
//! This module does no I/O. The API returns empty strings for missing values.

use serde::Deserialize;

use crate::common::answer::States;
use crate::{Address, Instance};

/// The words of `power_status`, and those of `status`, which is all that bare metal has.
pub(super) const STATES: States = States {
    running: &["running", "active"],
    starting: &["pending", "resizing"],
    stopped: &["stopped", "suspended"],
    ended: &[],
};

#[derive(Debug, Deserialize)]
pub(super) struct Page {
    #[serde(alias = "bare_metals")]
    pub(super) instances: Vec<Machine>,
    pub(super) meta: Meta,
}

#[derive(Debug, Deserialize)]
pub(super) struct Meta {
    pub(super) links: Links,
}

#[derive(Debug, Deserialize)]
pub(super) struct Links {
    pub(super) next: String,
}

#[derive(Debug, Deserialize)]
pub(super) struct Machine {
    id: String,
    label: Option<String>,
    region: String,
    /// Absent for bare metal, which has only `status`.
    power_status: Option<String>,
    status: Option<String>,
    tags: Option<Vec<String>>,
    internal_ip: Option<String>,
    main_ip: Option<String>,
    v6_main_ip: Option<String>,
}

/// The VPCs of a bare metal server.
#[derive(Debug, Deserialize)]
pub(super) struct Vpcs {
    vpcs: Vec<Vpc>,
}

#[derive(Debug, Deserialize)]
struct Vpc {
    id: String,
    ip_address: String,
}

impl Vpcs {
    pub(super) fn addresses(self) -> impl Iterator<Item = Address> {
        let address =
            |vpc: Vpc| Some(Address::private(vpc.ip_address.parse().ok()?).in_network(vpc.id));
        self.vpcs.into_iter().filter_map(address)
    }
}

impl Machine {
    /// Converts this machine to an [`Instance`]. Marks it as excluded if it is not running or does
    /// not match `tag` and `region`. The request already had these filters, but the API silently
    /// ignores filters that it does not know.
    pub(super) fn instance(self, call: &'static str, [tag, region]: [Option<&str>; 2]) -> Instance {
        let state = match self.power_status {
            // An instance is switched off until it is installed.
            Some(state) if state == "running" || self.status.as_deref() != Some("pending") => state,
            _ => self.status.unwrap_or_else(|| "unknown".to_owned()),
        };
        let is_elsewhere = region.is_some_and(|region| region != self.region);
        let dropped = is_elsewhere.then(|| format!("is in the region {}", self.region));
        // An instance without a public address has 0.0.0.0.
        let parse = |text: Option<String>| text.filter(|text| text != "0.0.0.0")?.parse().ok();
        let private = parse(self.internal_ip).map(Address::private);
        let public = [self.main_ip, self.v6_main_ip].into_iter();
        let public = public.filter_map(parse).map(Address::public);
        Instance {
            id: Some(self.id),
            zone: Some(self.region),
            name: self.label,
            addresses: private.into_iter().chain(public).collect(),
            dropped,
            ..Instance::from_call(call)
        }
        .with_plain_tags(self.tags.unwrap_or_default(), tag)
        .kept_if_running(state, &STATES)
    }
}
