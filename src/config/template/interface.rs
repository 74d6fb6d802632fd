//! Addresses of network interfaces, and address ranges with a special meaning.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

pub(crate) use nix::net::if_::InterfaceFlags as Flags;

use crate::network::parse_network;

/// An address of an interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Interface {
    /// Name of the interface.
    pub(crate) name: String,
    /// The address.
    pub(crate) addr: IpAddr,
    /// The prefix length.
    pub(crate) bits: u32,
    /// Properties of the interface.
    pub(crate) flags: Flags,
    /// Whether the default route uses this interface.
    pub(crate) is_default: bool,
}

/// Ranges of RFC 6890 that go-sockaddr treats as private.
pub(crate) const PRIVATE: &[&str] = &[
    "0.0.0.0/8",
    "10.0.0.0/8",
    "100.64.0.0/10",
    "127.0.0.0/8",
    "169.254.0.0/16",
    "172.16.0.0/12",
    "192.0.0.0/24",
    "192.0.2.0/24",
    "192.88.99.0/24",
    "192.168.0.0/16",
    "198.18.0.0/15",
    "198.51.100.0/24",
    "203.0.113.0/24",
    "240.0.0.0/4",
    "::1/128",
    "::/128",
    "64:ff9b::/96",
    "::ffff:0:0/96",
    "100::/64",
    "2001::/16",
    "2002::/16",
    "fc00::/7",
    "fe80::/10",
];

/// Ranges that routers do not forward, according to go-sockaddr.
pub(super) const NOT_FORWARDED: &[&str] = &[
    "0.0.0.0/8",
    "127.0.0.0/8",
    "169.254.0.0/16",
    "192.0.0.0/24",
    "192.0.2.0/24",
    "198.51.100.0/24",
    "203.0.113.0/24",
    "240.0.0.0/4",
    "::1/128",
    "::/128",
    "::ffff:0:0/96",
    "2001:db8::/32",
    "2001:10::/28",
    "fe80::/10",
];

/// Whether an address is in one of the ranges.
pub(crate) fn is_in(addr: IpAddr, ranges: &[impl AsRef<str>]) -> bool {
    let mut networks = ranges
        .iter()
        .flat_map(|range| parse_network(range.as_ref()));
    networks.any(|network| network.contains(&addr))
}

/// Converts an IP address to an integer. Also returns the address width: 32 or 128 bits.
pub(super) fn number(addr: IpAddr) -> (u128, u32) {
    match addr {
        IpAddr::V4(addr) => (addr.to_bits().into(), Ipv4Addr::BITS),
        IpAddr::V6(addr) => (addr.to_bits(), Ipv6Addr::BITS),
    }
}

/// Converts an integer to an IP address of `width` bits. Excess high bits are discarded.
pub(super) fn address(number: u128, width: u32) -> IpAddr {
    let bits = u32::try_from(number & u128::from(u32::MAX)).unwrap_or_default();
    if width == Ipv4Addr::BITS {
        Ipv4Addr::from_bits(bits).into()
    } else {
        Ipv6Addr::from_bits(number).into()
    }
}

/// The network mask for a prefix length, in an address of `width` bits.
pub(super) fn mask(bits: u32, width: u32) -> u128 {
    let all = u128::MAX
        .checked_shr(u128::BITS - width)
        .unwrap_or_default();
    let hosts = all.checked_shr(bits).unwrap_or_default();
    all ^ hosts
}
