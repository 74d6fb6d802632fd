//! Settings for listening addresses and ports.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use serde_json::{Value, json};

use super::field::Plain as _;
use super::needs::{HTTPS_CERTIFICATE, HTTPS_PORT};
use super::reader::Reader;
use super::setting::ANY_PORT;
use crate::http::UNIX;
use crate::{ApiAddress, ConfigError};

settings! {
    /// IP address that gossip and the server port listen on. Defaults to 127.0.0.1 with -dev. All
    /// addresses may be templates such as {{ GetPrivateIP }} or {{ GetInterfaceIP "eth0" }}.
    "bind_addr" => bind_addr = bind_addr, flag("bind"), default("0.0.0.0"), dev("127.0.0.1");

    /// IP address at which other agents reach this one. Defaults to bind_addr. If that is 0.0.0.0
    /// or ::, the agent picks one of the machine's addresses.
    "advertise_addr" => advertise_addr = advertise_addr, flag("advertise");

    /// IPv4 address that the catalog shows as lan_ipv4, if it differs from advertise_addr.
    "advertise_addr_ipv4" => tagged_addresses = |it| tag(it, "lan_ipv4"),
        written_as_string, show(|c| json!(c.tagged_addresses.get("lan_ipv4")));

    /// IPv6 address that the catalog shows as lan_ipv6, if it differs from advertise_addr.
    "advertise_addr_ipv6" => tagged_addresses = |it| tag(it, "lan_ipv6"),
        written_as_string, show(|c| json!(c.tagged_addresses.get("lan_ipv6")));

    /// Address of this node for other networks, which the catalog shows as wan. Defaults to
    /// advertise_addr.
    "advertise_addr_wan" => tagged_addresses = |it| tag(it, "wan"),
        flag("advertise-wan"), written_as_string, show(|c| json!(c.tagged_addresses.get("wan")));

    /// IPv4 address for other networks, which the catalog shows as wan_ipv4.
    "advertise_addr_wan_ipv4" => tagged_addresses = |it| tag(it, "wan_ipv4"),
        written_as_string, show(|c| json!(c.tagged_addresses.get("wan_ipv4")));

    /// IPv6 address for other networks, which the catalog shows as wan_ipv6.
    "advertise_addr_wan_ipv6" => tagged_addresses = |it| tag(it, "wan_ipv6"),
        written_as_string, show(|c| json!(c.tagged_addresses.get("wan_ipv6")));

    /// Additional addresses of this node for the catalog, with names of your choice.
    "tagged_addresses" => tagged_addresses = tagged_addresses;

    /// IP addresses that the HTTP API and DNS listen on, separated by spaces.
    "client_addr" => client_addrs = client_addrs,
        flag("client"), default("127.0.0.1"), written_as_string,
        show(|c| json!(joined(&c.client_addrs)));

    /// IP address that gossip listens on. Defaults to bind_addr.
    "serf_lan" => serf_lan_addr = |it| it.template(parse_ip),
        flag("serf-lan-bind"), show(|c| json!(c.gossip_bind().ip()));

    /// Port for RPC and raft traffic between agents. "auto" picks a free port.
    "ports.server" => ports.server = port, flag("server-port"), default("8300");

    /// Port for gossip, over TCP and UDP. "auto" picks a free port.
    "ports.serf_lan" => ports.serf_lan = port, flag("serf-lan-port"), default("8301");

    /// Port for the HTTP API. -1 or 0 disables it. "auto" picks a free port.
    "ports.http" => ports.http = optional_port,
        flag("http-port"), default("8500"), show(|c| shown(c.ports.http));

    /// Port for the HTTP API over TLS. -1 or 0 disables it. Needs cert_file and key_file in tls.https
    /// or tls.defaults.
    "ports.https" => https_port = https_port,
        flag("https-port"), default("-1"), show(|c| shown(c.https_port)),
        needs(&[HTTPS_CERTIFICATE]);

    /// Port for DNS, over UDP and TCP. -1 or 0 disables it. "auto" picks a free port.
    "ports.dns" => dns.port = optional_port,
        flag("dns-port"), default("8600"), show(|c| shown(c.dns.port));

    /// IP addresses that the HTTP API listens on, and unix sockets such as unix:///run/consul.sock,
    /// separated by spaces. Defaults to client_addr, or to its loopback part if HTTPS demands client
    /// certificates.
    "addresses.http" => http_addrs = |it| it.template(parse_api),
        written_as_string, show(|c| json!(joined(&c.api_addrs(false)))), weaker_if_empty;

    /// Like addresses.http, for the HTTPS API.
    "addresses.https" => https_addrs = |it| it.template(parse_api),
        written_as_string, show(|c| json!(joined(&c.api_addrs(true)))), weaker_if_empty,
        needs(&[HTTPS_PORT]);

    /// IP addresses that DNS listens on, separated by spaces. Defaults to client_addr.
    "addresses.dns" => dns.addrs = dns_addrs,
        written_as_string, show(|c| json!(joined(&c.dns.addrs))), weaker_if_empty;
}

fn bind_addr(it: &mut Reader<'_>) -> Option<IpAddr> {
    let machine = it.machine;
    it.parse_required(|given| match machine.expand(given)?.trim() {
        "" if given.contains("{{") => Err(machine.no_match_reason()),
        "" => Err("cannot be empty".to_owned()),
        text if text.starts_with("unix:") => Err("cannot be a unix socket".to_owned()),
        text if text.contains(char::is_whitespace) => {
            Err("cannot contain multiple addresses; client_addr can".to_owned())
        }
        text => parse_ip(text),
    })
}

fn advertise_addr(it: &mut Reader<'_>) -> Option<IpAddr> {
    let given = it.template(|text| {
        let addr = parse_ip(text)?;
        if addr.is_unspecified() {
            let why = "is not reachable by other agents: Advertise address cannot be \
                       0.0.0.0, :: or [::]";
            return Err(why.to_owned());
        }
        Ok(addr)
    });
    let bind = it.config.bind_addr;
    if given.is_some() || !bind.is_unspecified() {
        return given.or(Some(bind));
    }
    it.config.picks_address = true;
    let [only] = it.machine.default_addresses(bind)[..] else {
        return Some(bind);
    };
    let is_valid = !it.report.is_invalid("bind_addr") && !it.report.is_invalid(it.setting.key);
    if only.is_loopback() && is_valid {
        it.report.warn(
            "this machine has only loopback addresses, so other machines cannot reach this \
             agent until the network is up",
        );
    }
    Some(only)
}

/// Reads an `advertise_addr_*` setting. Returns a copy of the `tagged_addresses` map with the
/// address inserted under `name`.
fn tag(it: &mut Reader<'_>, name: &str) -> Option<BTreeMap<String, String>> {
    let addr = it.template(parse_ip)?;
    let mut all = it.config.tagged_addresses.clone();
    if name == "wan" {
        let version = if addr.is_ipv4() { 4 } else { 6 };
        all.insert(format!("wan_ipv{version}"), addr.to_string());
    }
    if name != "wan" || addr != it.config.advertise_addr {
        all.insert(name.to_owned(), addr.to_string());
    }
    Some(all)
}

/// Reads the `tagged_addresses` setting. The `advertise_addr_*` settings take precedence: for
/// example, `advertise_addr_ipv4` replaces the entry `lan_ipv4`.
fn tagged_addresses(it: &mut Reader<'_>) -> Option<BTreeMap<String, String>> {
    let mut all = it.map(|name, addr| {
        if name.contains(char::is_whitespace) {
            return Err(format!("has a name that contains whitespace: {name:?}"));
        }
        Ok(addr.to_owned())
    })?;
    all.retain(|name, _| name != "lan" && name != "wan");
    all.extend(it.config.tagged_addresses.clone());
    Some(all)
}

fn client_addrs(it: &mut Reader<'_>) -> Option<Vec<IpAddr>> {
    if it.text().is_none() {
        it.report
            .warn("client_addr is empty: the HTTP API and DNS are disabled");
    }
    it.template(parse_ips)
}

fn dns_addrs(it: &mut Reader<'_>) -> Option<Vec<IpAddr>> {
    it.template(parse_ips)
        .or_else(|| Some(it.config.client_addrs.clone()))
}

/// Reads a port. The operating system takes 0 for any free one.
fn port(it: &mut Reader<'_>) -> Option<u16> {
    if it.text() == Some(ANY_PORT) {
        Some(0)
    } else {
        u16::read(it)
    }
}

/// Reads a port that can be closed, which yields `None`.
fn optional_port(it: &mut Reader<'_>) -> Option<u16> {
    let (key, number) = (it.setting.key, it.value()?.to_i128());
    if number == Some(0) && key != "ports.https" {
        it.report.warn(format!(
            "{key} = 0 closes the port; write -1 to say so, or \"{ANY_PORT}\" for any free port"
        ));
    }
    number
        .is_none_or(|number| number > 0)
        .then(|| port(it).unwrap_or_default())
}

fn shown(port: Option<u16>) -> Value {
    match port {
        None => json!(-1),
        Some(0) => json!(ANY_PORT),
        Some(port) => json!(port),
    }
}

/// Reads `ports.https`. Without a certificate, the port stays closed. A missing certificate is an
/// error if plain HTTP is also disabled, and a warning otherwise.
fn https_port(it: &mut Reader<'_>) -> Option<u16> {
    const NO_CERTIFICATE: &str = "needs a certificate; set cert_file and key_file in tls.https";
    let port = optional_port(it)?;
    let tls = it.config.tls.of_https();
    // Only an enrolment that can work brings a certificate.
    super::enrolment::ignore_unusable(it);
    let has_certificate = tls.cert_file.is_some() || it.config.awaits_https_certificate();
    if !has_certificate && it.config.ports.http.is_none() {
        it.refuse(it.value()?, NO_CERTIFICATE);
    }
    Some(port)
}

/// Reports two listeners with the same address.
pub(super) fn check(it: &mut Reader<'_>) {
    if it.config.keeps_http_on_loopback() {
        it.report.warn(
            "plain HTTP serves only loopback, because HTTPS demands client certificates; set \
             addresses.http to serve other machines without them"
                .to_owned(),
        );
    }
    let config = &it.config;
    let on = |addrs: &[IpAddr], port: Option<u16>| -> Vec<SocketAddr> {
        let listener = |addr: &IpAddr| Some(SocketAddr::new(*addr, port?));
        addrs.iter().filter_map(listener).collect()
    };
    let [http, https] = [false, true].map(|is_tls| ips(&config.api_addrs(is_tls)));
    let all = [
        ("RPC", "ports.server", vec![config.server_bind()]),
        ("Serf LAN", "ports.serf_lan", vec![config.gossip_bind()]),
        ("HTTP", "ports.http", on(&http, config.ports.http)),
        ("HTTPS", "ports.https", on(&https, config.https_port)),
        ("DNS", "ports.dns", on(&config.dns.addrs, config.dns.port)),
    ];
    let all = all.map(|(name, key, addrs)| addrs.into_iter().map(move |addr| (name, key, addr)));
    let mut taken: Vec<(&str, &str, SocketAddr)> = Vec::new();
    for (name, key, addr) in all.into_iter().flatten() {
        let clash = taken.iter().find(|(_, _, other)| conflicts(*other, addr));
        if let Some((other, other_key, _)) = clash {
            it.report.error(ConfigError::Conflict {
                text: format!("{name} address {addr} already configured for {other}"),
                from: if key == *other_key {
                    "0.0.0.0 and :: include the other addresses; list only one".to_owned()
                } else {
                    format!("change {key} or {other_key}")
                },
            });
        }
        taken.push((name, key, addr));
    }
}

/// Returns whether listeners on `a` and `b` would compete for the same port. Port 0 means any free
/// port, so it never conflicts.
fn conflicts(a: SocketAddr, b: SocketAddr) -> bool {
    let is_wildcard = a.ip().is_unspecified() || b.ip().is_unspecified();
    a.port() != 0 && a.port() == b.port() && (is_wildcard || a.ip() == b.ip())
}

/// Parses the addresses of the API: IP addresses and unix sockets, separated by white space.
fn parse_api(text: &str) -> Result<Vec<ApiAddress>, String> {
    let parse = |word: &str| match word.strip_prefix(UNIX) {
        Some("") => Err("needs the path of a unix socket, as in unix:///run/api.sock".to_owned()),
        Some(path) => Ok(ApiAddress::Socket(path.into())),
        None => parse_ip(word).map(ApiAddress::Ip),
    };
    unique_words(text).map(parse).collect()
}

/// Returns the IP addresses in `addrs`, skipping unix sockets.
fn ips(addrs: &[ApiAddress]) -> Vec<IpAddr> {
    let ip = |addr: &ApiAddress| match addr {
        ApiAddress::Ip(addr) => Some(*addr),
        ApiAddress::Socket(_) => None,
    };
    addrs.iter().filter_map(ip).collect()
}

/// Parses IP addresses separated by white space.
fn parse_ips(text: &str) -> Result<Vec<IpAddr>, String> {
    unique_words(text).map(parse_ip).collect()
}

/// Splits `text` at whitespace and drops duplicate words. An address list can contain duplicates if
/// two `{{ ... }}` templates expand to the same address.
fn unique_words(text: &str) -> impl Iterator<Item = &str> {
    let mut seen = BTreeSet::new();
    text.split_whitespace()
        .filter(move |word| seen.insert(*word))
}

/// Parses an IP address. As in Consul, IPv6 may be in brackets.
pub(super) fn parse_ip(text: &str) -> Result<IpAddr, String> {
    let bare = text.strip_circumfix('[', ']').unwrap_or(text);
    let addr = bare.parse::<IpAddr>();
    addr.map_err(|_no_address| "must be an ip address".to_owned())
}

/// Joins addresses with spaces, as in a configuration file.
fn joined(addrs: &[impl ToString]) -> String {
    let addrs = addrs.iter().map(ToString::to_string);
    addrs.collect::<Vec<_>>().join(" ")
}
