//! A domain for which the agent is authoritative, and the names in it.

use std::net::IpAddr;

use hickory_proto::rr::rdata::SOA;
use hickory_proto::rr::{Name, RData, Record};
use quorate_base::types::Datacenter;
use quorate_config::Soa;

/// A DNS domain that the agent serves, such as `consul`. The zone stores suffixes such as
/// `node.dc1.consul` in parsed form, because a single response may need them for many names.
#[derive(Debug, Clone)]
pub struct Zone {
    name: Name,
    /// `node.<datacenter>.<domain>`.
    nodes: Name,
    /// `service.<datacenter>.<domain>`.
    services: Name,
    /// `addr.<datacenter>.<domain>`.
    addresses: Name,
    name_server: Name,
    mailbox: Name,
    /// Whether records prefer the addresses that are tagged for the WAN.
    pub(crate) is_translated: bool,
}

impl Zone {
    /// Builds the zone; `None` if its subdomains exceed the DNS limits of 63 bytes per label or 255
    /// bytes per name.
    pub fn new(domain: &str, datacenter: &Datacenter) -> Option<Self> {
        Self::of(host_name(domain)?, datacenter.as_str(), false)
    }

    /// The same domain, with the names of another datacenter.
    pub(crate) fn in_datacenter(&self, datacenter: &str, is_translated: bool) -> Option<Self> {
        Self::of(self.name.clone(), datacenter, is_translated)
    }

    fn of(name: Name, datacenter: &str, is_translated: bool) -> Option<Self> {
        let local = below(datacenter, &name)?;
        Some(Self {
            is_translated,
            nodes: below("node", &local)?,
            services: below("service", &local)?,
            addresses: below("addr", &local)?,
            name_server: below("ns", &name)?,
            mailbox: below("hostmaster", &name)?,
            name,
        })
    }

    /// The domain.
    pub(crate) const fn name(&self) -> &Name {
        &self.name
    }

    /// Returns the labels of `name` that precede this zone's domain, in lower case. For
    /// `Web.service.consul`, these are `web` and `service`. Returns `None` if `name` is outside the
    /// zone.
    pub(crate) fn labels(&self, name: &Name) -> Option<Vec<String>> {
        let mut labels = name.iter();
        for own in self.name.iter().rev() {
            if !labels.next_back()?.eq_ignore_ascii_case(own) {
                return None;
            }
        }
        let text = |label: &[u8]| String::from_utf8_lossy(label).to_ascii_lowercase();
        Some(labels.map(text).collect())
    }

    /// The DNS name of a node, such as `web1.node.dc1.consul`; `None` if it would be too long.
    pub(crate) fn node(&self, node: &str) -> Option<Name> {
        below(node, &self.nodes)
    }

    /// The DNS name of a service, such as `web.service.dc1.consul`; `None` if it would be too long.
    pub(crate) fn service(&self, service: &str) -> Option<Name> {
        below(service, &self.services)
    }

    /// The name that encodes an IP address, such as `7f000001.addr.dc1.consul`.
    pub(crate) fn address(&self, address: IpAddr) -> Option<Name> {
        let digits = match address {
            IpAddr::V4(address) => format!("{:08x}", address.to_bits()),
            IpAddr::V6(address) => format!("{:032x}", address.to_bits()),
        };
        below(&digits, &self.addresses)
    }

    /// Builds the zone's SOA record. The current time in seconds serves as the serial number,
    /// because the servers share no common version number for the catalog.
    pub(crate) fn soa(&self, soa: &Soa, now_ms: u64) -> Record {
        let signed = |seconds: u32| i32::try_from(seconds).unwrap_or(i32::MAX);
        let data = SOA::new(
            self.name_server.clone(),
            self.mailbox.clone(),
            u32::try_from(now_ms / 1_000).unwrap_or(u32::MAX),
            signed(soa.refresh),
            signed(soa.retry),
            signed(soa.expire),
            soa.min_ttl,
        );
        Record::from_rdata(self.name.clone(), soa.min_ttl, RData::SOA(data))
    }
}

/// Parses a host name, with or without a trailing dot, as an absolute name; `None` if it is
/// invalid.
pub(crate) fn host_name(text: &str) -> Option<Name> {
    below(text.strip_suffix('.').unwrap_or(text), &Name::root())
}

/// Prepends the dot-separated `labels` to `base`.
fn below(labels: &str, base: &Name) -> Option<Name> {
    let mut name = Name::new();
    for label in labels.split('.') {
        name = name.append_label(label.as_bytes()).ok()?;
    }
    name.append_name(base).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn zone(domain: &str) -> Option<Zone> {
        Zone::new(domain, &"dc1".parse().unwrap())
    }

    #[test]
    fn domain_match_is_case_insensitive() {
        let zone = zone("consul.").unwrap();
        let labels = |name: &str| zone.labels(&host_name(name).unwrap());
        assert_eq!(labels("WEB.Service.CONSUL").unwrap(), ["web", "service"]);
        assert_eq!(labels("consul."), Some(Vec::new()));
        assert_eq!(labels("web.service.consul.example"), None);
        assert_eq!(labels("notconsul"), None);
    }

    #[test]
    fn invalid_dns_name_is_none() {
        assert!(zone(&["a".repeat(63).as_str(); 4].join(".")).is_none());
        let zone = zone("consul").unwrap();
        assert!(zone.node(&"n".repeat(64)).is_none());
        assert!(zone.node("a..b").is_none());
        assert_eq!(
            zone.node("a.b").unwrap().to_string(),
            "a.b.node.dc1.consul."
        );
    }

    #[test]
    fn address_is_written_in_hexadecimal_digits() {
        let zone = zone("consul").unwrap();
        let name = |address: &str| zone.address(address.parse().unwrap()).unwrap().to_string();
        assert_eq!(name("127.0.11.71"), "7f000b47.addr.dc1.consul.");
        assert_eq!(
            name("2001:db8::5"),
            "20010db8000000000000000000000005.addr.dc1.consul."
        );
    }
}
