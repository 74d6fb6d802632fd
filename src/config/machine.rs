//! Reads this machine's host name and IP addresses, without sending anything over the network.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use aws_lc_rs::digest::{SHA512, digest};
use if_addrs::{IfAddr, get_if_addrs};
use nix::ifaddrs::getifaddrs;
use procfs_core::FromRead as _;
use procfs_core::net::RouteEntries;
use quorate_base::types::{NodeId, join_with, short_list};

use super::ConfigError;
use super::template::{self, Flags, Interface, is_in};

/// A machine's host name and network interfaces. They supply default values, and are used to expand
/// address templates such as `{{ GetPrivateIP }}`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Machine {
    /// The host name, if there is one.
    pub(super) host_name: Option<String>,
    /// The addresses of the machine's network interfaces, as the operating system lists them.
    pub(super) interfaces: Vec<Interface>,
    /// Whether this is the made-up machine that `quorate validate` uses. If so, an address template
    /// such as `{{ GetPrivateIP }}` produces an address even if no interface matches the template.
    pub(super) is_placeholder: bool,
}

impl Machine {
    /// This machine.
    pub(super) fn here() -> Self {
        let routes = RouteEntries::from_file("/proc/net/route").ok();
        let default = routes.as_ref().and_then(default_interface);
        let flags = flags();
        let found = get_if_addrs().into_iter().flatten();
        Self {
            host_name: quorate_base::host::host_name(),
            interfaces: found.map(|one| interface(one, default, &flags)).collect(),
            is_placeholder: false,
        }
    }

    /// A placeholder machine with a name, a private IPv4 address and a public IPv6 address. Used to
    /// validate files that are meant for another machine.
    pub(super) fn any() -> Self {
        let addrs: [IpAddr; 2] = [
            Ipv4Addr::new(10, 0, 0, 1).into(),
            Ipv6Addr::new(0x2a00, 0, 0, 0, 0, 0, 0, 1).into(),
        ];
        let interface = |addr| Interface {
            name: "eth0".to_owned(),
            addr,
            bits: 8,
            flags: Flags::IFF_UP,
            is_default: true,
        };
        Self {
            host_name: Some("node".to_owned()),
            interfaces: addrs.map(interface).to_vec(),
            is_placeholder: true,
        }
    }

    /// Expands each address template, such as `{{ GetPrivateIP }}`, in `text`. A template that
    /// matches no interface expands to nothing.
    ///
    /// # Errors
    /// Fails if a template is invalid. The message is worded to follow the prefix `KEY = VALUE`.
    pub(super) fn expand(&self, text: &str) -> Result<String, String> {
        if !text.contains("{{") {
            return Ok(text.to_owned());
        }
        let expanded = template::expand(text, &self.interfaces)?;
        let any = self.interfaces.first().filter(|_| self.is_placeholder);
        Ok(match any {
            Some(any) if expanded.trim().is_empty() => any.addr.to_string(),
            _ => expanded,
        })
    }

    /// Returns the error message to use when no network interface matches an address template such
    /// as `{{ GetPrivateIP }}`. The message is worded to come after the prefix `KEY = VALUE`.
    pub(super) fn no_match_reason(&self) -> String {
        let shown = |one: &Interface| format!("{} {}", one.name, one.addr);
        let addrs = join_with(self.interfaces.iter().map(shown), ", ");
        format!("matches no interface of this machine, which has {addrs}")
    }

    /// The addresses of which Consul advertises the only one, if `bind` is 0.0.0.0 or ::.
    pub(super) fn default_addresses(&self, bind: IpAddr) -> Vec<IpAddr> {
        if bind.is_ipv4() {
            self.private_v4()
        } else {
            self.public_v6()
        }
    }

    /// Consul's error for a machine that has none or several of [`Self::default_addresses`].
    pub(super) fn no_default_address(&self, bind: IpAddr) -> ConfigError {
        let found = self.default_addresses(bind);
        let text = match (bind.is_ipv4(), found.is_empty()) {
            (true, true) => "No private IPv4 address found",
            (true, false) => "Multiple private IPv4 addresses found",
            (false, true) => "No public IPv6 address found",
            (false, false) => "Multiple public IPv6 addresses found",
        };
        let listed = if found.is_empty() {
            String::new()
        } else {
            format!(" ({})", short_list(&found))
        };
        ConfigError::Address {
            text,
            hint: format!(
                "bind_addr is {bind}, so an advertise address is required{listed}: \
                 please configure one with 'bind' and/or 'advertise'"
            ),
        }
    }

    /// Returns the machine's private IPv4 addresses, sorted.
    ///
    /// Looks first in the RFC 1918 ranges, and in the RFC 6598 range that some clouds use
    /// internally. If that finds nothing, tries the other ranges that Consul treats as private,
    /// such as link-local addresses.
    fn private_v4(&self) -> Vec<IpAddr> {
        const PRIVATE: &[&str] = &[
            "10.0.0.0/8",
            "172.16.0.0/12",
            "192.168.0.0/16",
            "100.64.0.0/10",
        ];
        const RARE: &[&str] = &[
            "169.254.0.0/16",
            "192.0.0.0/24",
            "192.0.2.0/24",
            "127.0.0.0/8",
        ];
        // As in Consul, ignore the loopback interface unless the machine has no other address.
        let is_outer = |one: &Interface| !one.flags.contains(Flags::IFF_LOOPBACK);
        let is_isolated = self.addrs(is_outer).is_empty();
        let within = |ranges: &[&str]| {
            self.addrs(|one| (is_isolated || is_outer(one)) && is_in(one.addr, ranges))
        };
        let usual = within(PRIVATE);
        if usual.is_empty() {
            within(RARE)
        } else {
            usual
        }
    }

    /// The machine's public IPv6 addresses, sorted.
    fn public_v6(&self) -> Vec<IpAddr> {
        const OTHERS: &[&str] = &["::/127", "fc00::/7", "fe80::/10", "ff00::/8"];
        self.addrs(|one| one.addr.is_ipv6() && !is_in(one.addr, OTHERS))
    }

    fn addrs(&self, is_wanted: impl Fn(&Interface) -> bool) -> Vec<IpAddr> {
        let mut found = BTreeSet::new();
        for one in &self.interfaces {
            if one.flags.contains(Flags::IFF_UP) && is_wanted(one) {
                found.insert(one.addr);
            }
        }
        found.into_iter().collect()
    }
}

/// Returns the name of the interface that carries the default route. If there are several default
/// routes, the lowest metric wins.
fn default_interface(routes: &RouteEntries) -> Option<&str> {
    let defaults = routes.0.iter().filter(|route| route.mask.is_unspecified());
    Some(&defaults.min_by_key(|route| route.metrics)?.iface)
}

fn interface(
    one: if_addrs::Interface,
    default: Option<&str>,
    flags: &BTreeMap<String, Flags>,
) -> Interface {
    let (addr, bits) = match one.addr {
        IfAddr::V4(v4) => (v4.ip.into(), v4.prefixlen),
        IfAddr::V6(v6) => (v6.ip.into(), v6.prefixlen),
    };
    Interface {
        is_default: default == Some(one.name.as_str()),
        flags: flags.get(&one.name).copied().unwrap_or(Flags::IFF_UP),
        name: one.name,
        addr,
        bits: bits.into(),
    }
}

/// Maps the name of each network interface to its flags. This does not read `/sys/class/net`,
/// because that directory may list the interfaces of another network namespace.
fn flags() -> BTreeMap<String, Flags> {
    let found = getifaddrs().into_iter().flatten();
    found.map(|one| (one.interface_name, one.flags)).collect()
}

/// Derives a node id from this machine's id, in the same way as Consul. Returns `None` if no
/// machine id can be read.
pub fn host_node_id() -> Option<NodeId> {
    const FILES: [&str; 3] = [
        "/sys/class/dmi/id/product_uuid",
        "/etc/machine-id",
        "/proc/sys/kernel/random/boot_id",
    ];
    FILES
        .iter()
        .find_map(|path| derive_node_id(&fs::read_to_string(path).ok()?))
}

/// Derives a node id from a machine id. Formats the machine id as a lower-case UUID, hashes that
/// string with SHA-512, and takes the first 16 bytes.
fn derive_node_id(machine_id: &str) -> Option<NodeId> {
    let bits = u128::from_str_radix(&machine_id.trim().replace('-', ""), 16).ok()?;
    let hash = digest(&SHA512, NodeId::new(bits).to_string().as_bytes());
    Some(NodeId::new(u128::from_be_bytes(
        *hash.as_ref().first_chunk()?,
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_of_a_machine_id_give_the_same_node_id() {
        for text in [
            "8A0C4F7E-1111-2222-3333-444455556666\n",
            "8a0c4f7e111122223333444455556666",
        ] {
            assert_eq!(
                derive_node_id(text).unwrap().to_string(),
                "29068c51-f987-b1d7-8bd0-77ba07ad644f"
            );
        }
        assert_eq!(derive_node_id("uninitialized\n"), None);
    }

    #[test]
    fn default_route_has_lowest_metric() {
        let table = "\
Iface	Destination	Gateway 	Flags	RefCnt	Use	Metric	Mask		MTU	Window	IRTT
docker0	000011AC	00000000	0001	0	0	0	0000FFFF	0	0	0
wlan0	00000000	0102000A	0003	0	0	600	00000000	0	0	0
ens5	00000000	0102000A	0003	0	0	100	00000000	0	0	0
";
        let routes = |table: &str| RouteEntries::from_read(table.as_bytes()).unwrap();
        assert_eq!(default_interface(&routes(table)), Some("ens5"));
        assert_eq!(default_interface(&routes("")), None);
    }

    #[test]
    fn loopback_is_advertised_only_on_a_machine_without_another_address() {
        let machine = Machine::here();
        let loopback = IpAddr::from([127, 0, 0, 1]);
        let mut found = machine.interfaces.iter();
        let found = found.find(|one| one.addr == loopback).unwrap();
        assert_eq!(found.bits, 8);
        assert!(found.flags.contains(Flags::IFF_LOOPBACK));
        let mut alone = Machine {
            interfaces: vec![found.clone()],
            ..Machine::any()
        };
        assert_eq!(alone.private_v4(), [loopback]);
        alone.interfaces.extend(Machine::any().interfaces.pop());
        assert!(alone.private_v4().is_empty());
        assert!(machine.public_v6().iter().all(|addr| !addr.is_loopback()));
    }

    #[test]
    fn unmatched_template_lists_interfaces() {
        let text = "{{ GetInterfaceIP \"tailscale0\" }}";
        let any = Machine::any();
        assert_eq!(any.expand(text), Ok("10.0.0.1".to_owned()));
        let one = Machine {
            is_placeholder: false,
            ..any
        };
        assert_eq!(one.expand(text), Ok(String::new()));
        assert!(
            one.no_match_reason().contains("eth0 10.0.0.1"),
            "{}",
            one.no_match_reason()
        );
    }
}
