//! Response types for the Linode API's lists of machines and VPC addresses.
//!
//! This module does no I/O.

use std::fmt::Write as _;
use std::net::IpAddr;

use serde::Deserialize;

use super::{LINODES, keys};
use crate::{Address, AddressKind, Instance, Query};

/// A page of any list.
#[derive(Debug, Deserialize)]
pub(super) struct Page<T> {
    pub(super) data: Vec<T>,
    #[serde(rename = "page")]
    pub(super) number: u64,
    pub(super) pages: u64,
}

#[derive(Debug, Deserialize)]
pub(super) struct Linode {
    id: u64,
    label: Option<String>,
    status: String,
    region: Option<String>,
    tags: Option<Vec<String>>,
    ipv4: Option<Vec<IpAddr>>,
    /// The IPv6 address with a prefix length, such as `2600:3c03::1/128`.
    ipv6: Option<String>,
}

/// One entry in the API's list of VPC addresses. Some fields are absent if the entry is an address
/// range or does not belong to a Linode.
#[derive(Debug, Deserialize)]
pub(super) struct VpcAddress {
    address: Option<IpAddr>,
    linode_id: Option<u64>,
    vpc_id: Option<u64>,
    subnet_id: Option<u64>,
    /// `false` if the address belongs to a configuration that the Linode has not booted.
    active: Option<bool>,
}

/// The addresses of one Linode.
#[derive(Debug, Deserialize)]
pub(super) struct Addresses {
    pub(super) ipv4: Ipv4Addresses,
}

#[derive(Debug, Deserialize)]
pub(super) struct Ipv4Addresses {
    #[serde(default)]
    pub(super) vpc: Vec<VpcAddress>,
}

/// Builds the JSON for the `X-Filter` header. Non-ASCII characters are escaped, because a header
/// cannot contain them.
pub(super) fn filter(query: &Query) -> String {
    let mut filter = serde_json::Map::new();
    for (key, field) in [("region", "region"), ("tag_name", "tags")] {
        if let Some(value) = query.value(key) {
            filter.insert(field.to_owned(), value.into());
        }
    }
    let mut text = String::new();
    for c in serde_json::Value::Object(filter).to_string().chars() {
        if c.is_ascii() {
            text.push(c);
        } else {
            for unit in c.encode_utf16(&mut [0; 2]) {
                // Writing to a string cannot fail.
                write!(text, "\\u{unit:04x}").unwrap_or_default();
            }
        }
    }
    text
}

impl Linode {
    /// Converts this Linode to an [`Instance`]. Marks it as excluded unless the option `status=`
    /// allows the Linode's state. That option defaults to `running`.
    pub(super) fn instance(self, query: &Query) -> Instance {
        let dropped = keys::STATES.exclusion_reason(&self.status, query.value("status"));
        let v6 = self.ipv6.as_deref().and_then(|text| text.split('/').next());
        let v6 = v6.and_then(|text| text.parse().ok()).map(Address::public);
        let v4 = self.ipv4.into_iter().flatten().map(Address::of);
        let tags = self.tags.into_iter().flatten();
        Instance {
            id: Some(self.id.to_string()),
            zone: self.region,
            name: self.label,
            tags: tags.map(|tag| (tag, String::new())).collect(),
            addresses: v4.chain(v6).collect(),
            dropped,
            ..Instance::from_call(LINODES)
        }
        .with_state(self.status, &keys::STATES)
    }
}

/// Adds a Linode's own entries of `addresses` to it. If it has another private address, its VPC
/// addresses are used only if `address_type=vpc_v4` or `network=` selects them.
pub(super) fn add_vpc(query: &Query, linode: &mut Instance, addresses: &[VpcAddress]) {
    let is_private = |address: &Address| address.kind == Some(AddressKind::PrivateV4);
    let id = linode.id.clone().unwrap_or_default();
    if keys::wants_vpc(query) {
        linode.addresses.retain(|address| !is_private(address));
    }
    let has_other = linode.addresses.iter().any(is_private);
    for found in addresses {
        let is_own = found.linode_id.is_some_and(|of| of.to_string() == id);
        let Some(ip) = found
            .address
            .filter(|_ip| is_own && found.active != Some(false))
        else {
            continue;
        };
        let networks = [found.vpc_id, found.subnet_id].into_iter().flatten();
        let address = Address::private(ip).in_networks(networks.map(|id| id.to_string()));
        linode.addresses.push(address.spare_if(has_other));
    }
}
