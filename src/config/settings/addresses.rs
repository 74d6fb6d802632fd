//! Settings for listening addresses and ports.

use serde_json::json;

use super::setting::Group::Addresses;
use super::setting::{Kind, Setting};

/// This group's rows in the table of settings.
pub(super) const ROWS: &[Setting] = &[
    Setting::new(
        "bind_addr",
        Kind::Text,
        Addresses,
        |c| json!(c.bind_addr),
        "IP address that gossip and the server port listen on. With -dev, 127.0.0.1. All addresses \
         may be templates such as {{ GetPrivateIP }} or {{ GetInterfaceIP \"eth0\" }}.",
    )
    .flag("bind")
    .default("0.0.0.0"),
    Setting::new(
        "advertise_addr",
        Kind::Text,
        Addresses,
        |c| json!(c.advertise_addr),
        "IP address at which other agents reach this one. Without it, bind_addr; if that is \
         0.0.0.0, the machine's only private IPv4 address; if ::, its only public IPv6 address.",
    )
    .flag("advertise"),
    Setting::new(
        "advertise_addr_ipv4",
        Kind::Text,
        Addresses,
        |c| json!(c.tagged_addresses.get("lan_ipv4")),
        "IPv4 address that the catalogue shows as lan_ipv4, if it differs from advertise_addr.",
    ),
    Setting::new(
        "advertise_addr_ipv6",
        Kind::Text,
        Addresses,
        |c| json!(c.tagged_addresses.get("lan_ipv6")),
        "IPv6 address that the catalogue shows as lan_ipv6, if it differs from advertise_addr.",
    ),
    Setting::new(
        "advertise_addr_wan",
        Kind::Text,
        Addresses,
        |c| json!(c.tagged_addresses.get("wan")),
        "Address of this node for other networks, which the catalogue shows as wan. Without it, \
         advertise_addr.",
    )
    .flag("advertise-wan"),
    Setting::new(
        "advertise_addr_wan_ipv4",
        Kind::Text,
        Addresses,
        |c| json!(c.tagged_addresses.get("wan_ipv4")),
        "The same, shown as wan_ipv4.",
    ),
    Setting::new(
        "advertise_addr_wan_ipv6",
        Kind::Text,
        Addresses,
        |c| json!(c.tagged_addresses.get("wan_ipv6")),
        "The same, shown as wan_ipv6.",
    ),
    Setting::new(
        "tagged_addresses",
        Kind::Map,
        Addresses,
        |c| json!(c.tagged_addresses),
        "More addresses of this node for the catalogue, with names of your choice.",
    ),
    Setting::new(
        "client_addr",
        Kind::Text,
        Addresses,
        |c| json!(joined(&c.client_addrs)),
        "IP addresses that the HTTP API and DNS listen on, separated by spaces.",
    )
    .flag("client")
    .default("127.0.0.1"),
    Setting::new(
        "serf_lan",
        Kind::Text,
        Addresses,
        |c| json!(c.serf_lan_addr),
        "IP address that gossip listens on. Without it, bind_addr.",
    )
    .flag("serf-lan-bind"),
    Setting::new(
        "ports.server",
        Kind::Integer,
        Addresses,
        |c| json!(c.ports.server),
        "Port for requests and raft between agents. 0: any free port.",
    )
    .flag("server-port")
    .default("8300"),
    Setting::new(
        "ports.serf_lan",
        Kind::Integer,
        Addresses,
        |c| json!(c.ports.serf_lan),
        "Port for gossip, over TCP and UDP. 0: any free port.",
    )
    .flag("serf-lan-port")
    .default("8301"),
    Setting::new(
        "ports.http",
        Kind::Integer,
        Addresses,
        |c| json!(c.ports.http.map_or(-1, i32::from)),
        "Port for the HTTP API. -1: none. 0: any free port.",
    )
    .flag("http-port")
    .default("8500"),
    Setting::new(
        "ports.https",
        Kind::Integer,
        Addresses,
        |c| json!(c.https_port.map_or(-1, i32::from)),
        "Port for the HTTP API over TLS. -1: none. Needs cert_file and key_file in tls.https or tls.defaults.",
    )
    .flag("https-port")
    .default("-1"),
    Setting::new(
        "ports.dns",
        Kind::Integer,
        Addresses,
        |c| json!(c.dns.port.map_or(-1, i32::from)),
        "Port for DNS, over UDP and TCP. -1: none. 0: any free port.",
    )
    .flag("dns-port")
    .default("8600"),
    Setting::new(
        "addresses.http",
        Kind::Text,
        Addresses,
        |c| json!(joined(&c.http_addrs)),
        "IP addresses that the HTTP API listens on, and unix sockets such as \
         unix:///run/consul.sock, separated by spaces. Without it, client_addr.",
    ),
    Setting::new(
        "addresses.https",
        Kind::Text,
        Addresses,
        |c| json!(joined(&c.https_addrs)),
        "The same for the API over TLS.",
    ),
    Setting::new(
        "addresses.dns",
        Kind::Text,
        Addresses,
        |c| json!(joined(&c.dns.addrs)),
        "IP addresses that DNS listens on, separated by spaces. Without it, client_addr.",
    ),
];

/// Addresses as they are written in a file.
fn joined(addrs: &[impl ToString]) -> String {
    let addrs = addrs.iter().map(ToString::to_string);
    addrs.collect::<Vec<_>>().join(" ")
}
