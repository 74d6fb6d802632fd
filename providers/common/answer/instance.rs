//! The instances that a provider found, with all their addresses.
//!
//! This module does no I/O. A provider reports every instance that it found, and marks those that
//! must not be used, such as stopped machines. [`crate::AddressPolicy`] then chooses the addresses,
//! in the same way for all providers.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use super::{Gap, Host, Phase};
use crate::ResolveError;
use crate::grammar::sanitized;

/// Maximum length of an instance's id or description in a message, in characters. AWS and Azure ids
/// can be 200 characters long.
const LABEL_CHARS_MAX: usize = 300;

/// One item that a provider found: a machine, pod, task, DNS record or line of a file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Instance {
    /// The vendor's id.
    pub id: Option<String>,
    /// The availability zone, as the vendor names it.
    pub zone: Option<String>,
    /// A readable name.
    pub name: Option<String>,
    /// The instance's state as the cloud's API reports it, such as `running`.
    pub state: Option<String>,
    /// What `state` means.
    #[doc(hidden)]
    pub phase: Phase,
    /// Tags, labels or metadata.
    pub tags: BTreeMap<String, String>,
    /// All its addresses, in the vendor's order.
    pub addresses: Vec<Address>,
    /// The port that an agent connects to when joining this instance, if the provider knows it.
    pub port: Option<u16>,
    /// The API operation that returned this instance, such as `DescribeInstances`.
    pub call: &'static str,
    /// The reason for excluding this instance from the result, such as `is stopped`. `None` if the
    /// provider does not exclude it.
    pub dropped: Option<String>,
}

impl Instance {
    /// Creates an empty instance. `call` names the API operation that returned it.
    pub fn from_call(call: &'static str) -> Self {
        Self {
            call,
            ..Self::default()
        }
    }

    /// Sets the vendor's id.
    #[must_use]
    pub fn with_id(mut self, id: impl Into<String>) -> Self {
        self.id = Some(id.into());
        self
    }

    /// Adds an address.
    #[must_use]
    pub fn with_address(mut self, address: Address) -> Self {
        self.addresses.push(address);
        self
    }

    /// Marks the instance as excluded, so that its addresses are not used. Messages print `why`
    /// after the instance's name, so pass a phrase such as `is stopped`.
    #[must_use]
    pub fn drop_because(mut self, why: impl Into<String>) -> Self {
        self.dropped = Some(shown(&why.into()));
        self
    }

    /// Sets tags that have no values, and drops the instance if `wanted` is not among them.
    #[doc(hidden)]
    #[must_use]
    pub fn with_plain_tags(mut self, tags: Vec<String>, wanted: Option<&str>) -> Self {
        self.tags = tags.into_iter().map(|tag| (tag, String::new())).collect();
        if wanted.is_some_and(|tag| !self.tags.contains_key(tag)) {
            return self.drop_because("lacks the tag");
        }
        self
    }

    /// Drops the instance unless it has the tag `key=value`. An empty `value` matches any value.
    #[doc(hidden)]
    #[must_use]
    pub fn kept_if_tagged(self, [key, value]: [&str; 2]) -> Self {
        match self.tags.get(key) {
            Some(found) if value.is_empty() || found == value => self,
            _ => self.drop_because("lacks the tag"),
        }
    }

    /// The instance's name in messages: the id, or else the name, or else the first address.
    pub fn label(&self) -> String {
        let first = self
            .addresses
            .first()
            .map(|address| address.host.to_string());
        let known = self.id.clone().or_else(|| self.name.clone()).or(first);
        known.map_or_else(|| "without a name".to_owned(), |label| shown(&label))
    }
}

/// One address of an instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    /// The address, or a name that still has to be resolved.
    pub host: Host,
    /// Public or private; `None` for a name.
    pub kind: Option<AddressKind>,
    /// Names and ids of this address's network. A query's `network=` may match any of them.
    pub networks: Vec<String>,
    /// If `true`, the address is used only when the query names its network with `network=`.
    /// Providers set this for a machine's secondary interfaces.
    pub is_spare: bool,
}

impl Address {
    /// An address that is private according to the vendor.
    pub const fn private(ip: IpAddr) -> Self {
        let kind = match ip {
            IpAddr::V4(_) => AddressKind::PrivateV4,
            IpAddr::V6(_) => AddressKind::PrivateV6,
        };
        Self::new(Host::Ip(ip), Some(kind))
    }

    /// An address that is public according to the vendor.
    pub const fn public(ip: IpAddr) -> Self {
        let kind = match ip {
            IpAddr::V4(_) => AddressKind::PublicV4,
            IpAddr::V6(_) => AddressKind::PublicV6,
        };
        Self::new(Host::Ip(ip), Some(kind))
    }

    /// Creates an address that is classified as public or private by its IP range. Use this if the
    /// cloud's API does not say which it is.
    pub const fn of(ip: IpAddr) -> Self {
        if is_private(ip) {
            Self::private(ip)
        } else {
            Self::public(ip)
        }
    }

    /// A host name. A dot at its end is kept, and means that the name is fully qualified.
    pub fn name(name: &str) -> Self {
        Self::new(Host::Name(name.to_owned()), None)
    }

    /// An address or name of unknown kind.
    pub fn from_host(host: Host) -> Self {
        match host {
            Host::Ip(ip) => Self::of(ip),
            Host::Name(name) => Self::name(&name),
        }
    }

    const fn new(host: Host, kind: Option<AddressKind>) -> Self {
        Self {
            host,
            kind,
            networks: Vec::new(),
            is_spare: false,
        }
    }

    /// Records a name or id of the network that this address is in. A query can then select the
    /// address with `network=`.
    #[must_use]
    pub fn in_network(mut self, network: impl Into<String>) -> Self {
        self.networks.push(network.into());
        self
    }

    /// Like [`Address::in_network`], for any number of names and ids.
    #[doc(hidden)]
    #[must_use]
    pub fn in_networks(self, networks: impl IntoIterator<Item: Into<String>>) -> Self {
        networks.into_iter().fold(self, Self::in_network)
    }

    /// Like [`Address::spare`], if `is_spare`.
    #[doc(hidden)]
    #[must_use]
    pub const fn spare_if(mut self, is_spare: bool) -> Self {
        self.is_spare |= is_spare;
        self
    }

    /// Marks the address as ignored unless the query selects its network with `network=`.
    #[must_use]
    pub const fn spare(mut self) -> Self {
        self.is_spare = true;
        self
    }
}

/// The kind of an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum AddressKind {
    /// A private IPv4 address.
    PrivateV4,
    /// A private IPv6 address.
    PrivateV6,
    /// A public IPv4 address.
    PublicV4,
    /// A public IPv6 address.
    PublicV6,
}

impl AddressKind {
    /// Every kind.
    pub const ALL: [Self; 4] = [
        Self::PrivateV4,
        Self::PrivateV6,
        Self::PublicV4,
        Self::PublicV6,
    ];

    /// Its name in a query.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::PrivateV4 => "private_v4",
            Self::PrivateV6 => "private_v6",
            Self::PublicV4 => "public_v4",
            Self::PublicV6 => "public_v6",
        }
    }
}

/// Returns `false` for loopback and link-local addresses. A VM's guest OS reports these along with
/// its other addresses, but other machines cannot use them.
#[doc(hidden)]
pub const fn is_reachable(ip: &IpAddr) -> bool {
    let is_local = match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    !is_local && !ip.is_loopback()
}

/// Whether the internet does not route `ip`: it is loopback, link-local, or in a range of private networks.
pub const fn is_private(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => {
            // VPNs and Kubernetes networks also use the ranges for carrier-grade NAT (RFC 6598),
            // for benchmarks (RFC 2544), and the reserved one (RFC 1112).
            let is_borrowed = matches!(
                ip.octets(),
                [100, 64..=127, ..] | [198, 18 | 19, ..] | [240..=255, ..]
            );
            ip.is_private() || ip.is_loopback() || ip.is_link_local() || is_borrowed
        }
        IpAddr::V6(ip) => ip.is_loopback() || ip.is_unique_local() || ip.is_unicast_link_local(),
    }
}

/// Truncates untrusted text, such as a name from a vendor's API, to one line for use in a message.
pub(super) fn shown(text: &str) -> String {
    sanitized(text, LABEL_CHARS_MAX)
}

/// Collects the instances and errors that a provider reports while a lookup runs.
#[derive(Debug, Default)]
pub struct Seen {
    /// All instances found, including those marked as excluded.
    pub instances: Vec<Instance>,
    /// The parts that could not be read.
    pub gaps: Vec<Gap>,
    /// How long the results stay valid, such as a DNS TTL; `None` if unknown.
    pub fresh_for: Option<Duration>,
}

impl Seen {
    /// Adds an instance.
    pub fn add(&mut self, instance: Instance) {
        self.instances.push(instance);
    }

    /// Adds the instance of one record. A malformed record becomes a gap, so that the others count.
    #[doc(hidden)]
    pub fn add_record(&mut self, record: Result<Instance, ResolveError>) {
        match record {
            Ok(instance) => self.add(instance),
            Err(error) => self.gap(format!("a record of {}", error.operation()), error),
        }
    }

    /// Marks the result as incomplete because `part`, such as `zone eu-1`, could not be read.
    pub fn gap(&mut self, part: impl Into<String>, error: ResolveError) {
        let part = shown(&part.into());
        self.gaps.push(Gap { part, error });
    }

    /// Limits how long the results stay valid, for example to a DNS record's TTL. After several
    /// calls, the shortest duration applies.
    pub fn fresh_for(&mut self, time: Duration) {
        self.fresh_for = self.fresh_for.into_iter().chain([time]).min();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_kind_is_derived_from_range() {
        let rows = [
            ("10.1.2.3", AddressKind::PrivateV4),
            ("172.31.0.1", AddressKind::PrivateV4),
            ("172.32.0.1", AddressKind::PublicV4),
            ("100.64.0.1", AddressKind::PrivateV4),
            ("100.128.0.1", AddressKind::PublicV4),
            ("127.0.0.1", AddressKind::PrivateV4),
            ("198.51.100.1", AddressKind::PublicV4),
            ("fd00::1", AddressKind::PrivateV6),
            ("fe80::1", AddressKind::PrivateV6),
            ("2001:db8::1", AddressKind::PublicV6),
        ];
        for (ip, wanted) in rows {
            assert_eq!(Address::of(ip.parse().unwrap()).kind, Some(wanted), "{ip}");
        }
    }

    #[test]
    fn labels_are_sanitised_and_truncated() {
        let instance = Instance::from_call("list").with_id("i-1\n10.6.6.6\u{202e}\u{1b}[2J");
        assert_eq!(instance.label(), "i-110.6.6.6[2J");
        let dropped = instance.drop_because("is off\n10.6.6.6");
        assert_eq!(dropped.dropped.as_deref(), Some("is off10.6.6.6"));
        let mut seen = Seen::default();
        let error = ResolveError::new(crate::Kind::Denied, "a", "list");
        seen.gap(format!("zone {}\n", "z".repeat(1_000)), error);
        let part = &seen.gaps[0].part;
        assert!(part.ends_with("zz...") && part.len() < 310, "{part:?}");
    }

    #[test]
    fn name_keeps_trailing_dot() {
        for name in ["a.example.", "a.example"] {
            assert_eq!(Address::name(name).host, Host::Name(name.to_owned()));
        }
    }
}
