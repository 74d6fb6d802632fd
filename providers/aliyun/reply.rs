//! Response types for a page of instances and for errors.
//!
//! This module does no I/O.

use std::net::IpAddr;

use serde::Deserialize;

use super::OPERATION;
use crate::common::answer::States;
use crate::{Address, Instance, Kind, Reply, judge_status};

pub(super) const STATES: States = States {
    running: &["Running"],
    starting: &["Pending", "Starting"],
    stopped: &["Stopping", "Stopped"],
    ended: &["Deleted"],
};

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Page {
    pub(super) instances: List,
    pub(super) next_token: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct List {
    pub(super) instance: Vec<Machine>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Machine {
    instance_id: String,
    instance_name: Option<String>,
    status: String,
    zone_id: Option<String>,
    vpc_attributes: Option<Vpc>,
    inner_ip_address: Option<Addresses>,
    public_ip_address: Option<Addresses>,
    eip_address: Option<Elastic>,
    tags: Option<Tags>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Vpc {
    #[serde(rename = "VpcId")]
    id: Option<String>,
    v_switch_id: Option<String>,
    private_ip_address: Option<Addresses>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Addresses {
    ip_address: Option<Vec<String>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Elastic {
    ip_address: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Tags {
    tag: Option<Vec<Tag>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Tag {
    tag_key: String,
    tag_value: Option<String>,
}

/// Classifies a response by the error code in its body, because the HTTP status is too general.
pub(super) fn classify(reply: &Reply) -> Option<Kind> {
    let by_status = judge_status(reply)?;
    let code = reply.field("/Code").unwrap_or_default();
    let begins = |known: &&str| code.starts_with(known);
    let rows: [(&[&str], Kind); 3] = [
        (&["Throttling"], Kind::Throttled),
        (&["Forbidden", "NoPermission"], Kind::Denied),
        (
            &[
                "InvalidAccessKey",
                "InvalidSecurityToken",
                "MissingSecurityToken",
                "SignatureDoesNotMatch",
                "IncompleteSignature",
            ],
            Kind::Credentials,
        ),
    ];
    let known = rows.into_iter().find(|(codes, _)| codes.iter().any(begins));
    Some(known.map_or(by_status, |(_, kind)| kind))
}

/// Whether the response to a dry run reports that the request would be permitted.
pub(super) fn is_permitted(reply: &Reply) -> bool {
    reply.field("/Code").as_deref() == Some("DryRunOperation")
}

impl Machine {
    /// Converts this machine to an [`Instance`]. Marks it as excluded if it is not running or lacks
    /// the `wanted` tag. An empty value matches any value.
    pub(super) fn instance(self, wanted: [&str; 2]) -> Instance {
        let tags = self.tags.and_then(|tags| tags.tag).into_iter().flatten();
        let tags = tags.map(|tag| (tag.tag_key, tag.tag_value.unwrap_or_default()));
        let mut addresses = Vec::new();
        if let Some(vpc) = self.vpc_attributes {
            let ids: Vec<String> = [vpc.id, vpc.v_switch_id].into_iter().flatten().collect();
            let make = |ip| Address::private(ip).in_networks(&ids);
            addresses.extend(ips(vpc.private_ip_address).map(make));
        }
        addresses.extend(ips(self.inner_ip_address).map(Address::private));
        addresses.extend(ips(self.public_ip_address).map(Address::public));
        let elastic = self
            .eip_address
            .and_then(|eip| eip.ip_address?.parse().ok());
        addresses.extend(elastic.map(Address::public));
        Instance {
            id: Some(self.instance_id),
            zone: self.zone_id,
            name: self.instance_name,
            tags: tags.collect(),
            addresses,
            ..Instance::from_call(OPERATION)
        }
        .kept_if_tagged(wanted)
        .kept_if_running(self.status, &STATES)
    }
}

/// Parses a list of IP addresses, skipping the empty strings that the API may include.
fn ips(list: Option<Addresses>) -> impl Iterator<Item = IpAddr> {
    let texts = list.and_then(|list| list.ip_address).into_iter().flatten();
    texts.filter_map(|text| text.parse().ok())
}
