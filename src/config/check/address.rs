//! Checks addresses and ports.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::str::FromStr;

use super::Checker;
use super::value::plain_text;
use crate::config::error::ConfigError;
use crate::config::http::UNIX;
use crate::config::{ApiAddress, Ports};
use crate::tls;

/// The checked settings.
pub(super) struct Addresses {
    pub(super) bind: IpAddr,
    pub(super) advertise: IpAddr,
    pub(super) clients: Vec<IpAddr>,
    pub(super) serf_lan: IpAddr,
    pub(super) http: Vec<ApiAddress>,
    pub(super) https: Vec<ApiAddress>,
    pub(super) dns: Vec<IpAddr>,
    pub(super) dns_port: Option<u16>,
    pub(super) ports: Ports,
    pub(super) https_port: Option<u16>,
}

impl Checker<'_> {
    pub(super) fn addresses(&mut self) -> Addresses {
        let bind = self.bind_addr();
        let mistakes = self.report.errors.len();
        let advertise = match (self.advertise_addr(), bind) {
            (Some(advertise), _) => advertise,
            (None, Some(bind)) if self.report.errors.len() == mistakes => {
                self.choose_advertise(bind)
            }
            (None, _) => Ipv4Addr::UNSPECIFIED.into(),
        };
        let clients = self.client_addrs();
        let [http, https] = ["addresses.http", "addresses.https"].map(|key| {
            let own = self.filled(key, parse_api);
            own.unwrap_or_else(|| clients.iter().copied().map(ApiAddress::Ip).collect())
        });
        let dns = self.filled("addresses.dns", parse_ips);
        let dns = dns.unwrap_or_else(|| clients.clone());
        let bind = bind.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        let addresses = Addresses {
            bind,
            serf_lan: self.filled("serf_lan", parse_ip).unwrap_or(bind),
            advertise,
            clients,
            http,
            https,
            dns,
            dns_port: self.optional_port("ports.dns"),
            ports: Ports {
                server: self.port("ports.server"),
                serf_lan: self.port("ports.serf_lan"),
                http: self.optional_port("ports.http"),
            },
            https_port: self.optional_port("ports.https").filter(|port| *port > 0),
        };
        self.check_clashes(&addresses);
        addresses
    }

    fn bind_addr(&mut self) -> Option<IpAddr> {
        let value = self.find("bind_addr")?.clone();
        let filled = self.machine.fill(value.as_str().unwrap_or_default());
        let parsed = filled.and_then(|text| match text.trim() {
            "" if value.as_str().is_some_and(|text| text.contains("{{")) => {
                Err(self.machine.lacks())
            }
            "" => Err("cannot be empty".to_owned()),
            text if text.starts_with("unix:") => Err("cannot be a unix socket".to_owned()),
            text if text.contains(char::is_whitespace) => {
                Err("cannot contain multiple addresses; client_addr can".to_owned())
            }
            text => parse_ip(text),
        });
        self.keep("bind_addr", &value, parsed)
    }

    fn advertise_addr(&mut self) -> Option<IpAddr> {
        self.filled("advertise_addr", |text| {
            let addr = parse_ip(text.trim())?;
            if addr.is_unspecified() {
                let why = "is no address that others can reach: Advertise address cannot be \
                           0.0.0.0, :: or [::]";
                return Err(why.to_owned());
            }
            Ok(addr)
        })
    }

    /// The address to advertise if none was given.
    fn choose_advertise(&mut self, bind: IpAddr) -> IpAddr {
        if !bind.is_unspecified() {
            return bind;
        }
        let (found, none, several) = if bind.is_ipv4() {
            (
                self.machine.private_v4(),
                "No private IPv4 address found",
                "Multiple private IPv4 addresses found",
            )
        } else {
            (
                self.machine.public_v6(),
                "No public IPv6 address found",
                "Multiple public IPv6 addresses found",
            )
        };
        if let [addr] = found.as_slice() {
            if addr.is_loopback() {
                self.report.warn(
                    "this machine has only loopback addresses, so other machines cannot reach this \
                     agent; restart it when the network is up",
                );
            }
            return *addr;
        }
        let text = if found.is_empty() { none } else { several };
        let addrs: Vec<String> = found.iter().map(ToString::to_string).collect();
        let listed = if addrs.is_empty() {
            String::new()
        } else {
            format!(" ({})", addrs.join(", "))
        };
        self.report.error(ConfigError::Address {
            text,
            hint: format!(
                "bind_addr is {bind}, so others need to be told which address to use{listed}: \
                 please configure one with 'bind' and/or 'advertise'"
            ),
        });
        bind
    }

    /// The addresses that the catalogue shows beside the advertised one. Consul's names for them,
    /// such as `lan_ipv4`, override equal names in `tagged_addresses`.
    pub(super) fn tagged_addresses(&mut self, advertise: IpAddr) -> BTreeMap<String, String> {
        let mut all = BTreeMap::new();
        for (name, value) in self.pairs("tagged_addresses") {
            if name.contains(char::is_whitespace) {
                self.refuse(
                    "tagged_addresses",
                    &value,
                    format!("has a name with a blank, {name:?}"),
                );
            } else if name != "lan" && name != "wan" {
                all.insert(name, plain_text(&value));
            }
        }
        for (key, name) in [
            ("advertise_addr_ipv4", "lan_ipv4"),
            ("advertise_addr_ipv6", "lan_ipv6"),
            ("advertise_addr_wan", "wan"),
            ("advertise_addr_wan_ipv4", "wan_ipv4"),
            ("advertise_addr_wan_ipv6", "wan_ipv6"),
        ] {
            let Some(addr) = self.filled(key, |text| parse_ip(text.trim())) else {
                continue;
            };
            let is_wan = name == "wan";
            if is_wan {
                let family = if addr.is_ipv4() {
                    "wan_ipv4"
                } else {
                    "wan_ipv6"
                };
                all.insert(family.to_owned(), addr.to_string());
            }
            if !is_wan || addr != advertise {
                all.insert(name.to_owned(), addr.to_string());
            }
        }
        all
    }

    fn client_addrs(&mut self) -> Vec<IpAddr> {
        let addrs = self.filled("client_addr", parse_ips);
        if self.text("client_addr").is_none() {
            self.report
                .warn("client_addr is empty: there is neither an HTTP API nor DNS");
        }
        addrs.unwrap_or_default()
    }

    /// A port that may be off: -1 or any other negative number.
    fn optional_port(&mut self, key: &'static str) -> Option<u16> {
        let number = self.find(key)?.to_i128()?;
        (number >= 0).then(|| self.port(key))
    }

    fn port(&mut self, key: &'static str) -> u16 {
        self.number(key, 0..=i64::from(u16::MAX))
    }

    /// HTTPS needs a certificate. Without one the port stays closed, with a warning; if it would be
    /// the only API, that is an error.
    pub(super) fn check_https(&mut self, tls: &tls::Settings, addresses: &Addresses) {
        const LACKS: &str = "needs a certificate; set cert_file and key_file in tls.https";
        let is_ready = addresses.https_port.is_none() || tls.cert_file.is_some();
        let Some(value) = self.find("ports.https").filter(|_| !is_ready).cloned() else {
            return;
        };
        if addresses.ports.http.is_none() {
            self.refuse("ports.https", &value, LACKS);
        } else {
            let text = format!("nothing is served over HTTPS: ports.https {LACKS}");
            self.report.warn(text);
        }
    }

    /// Reports two listeners with the same address.
    fn check_clashes(&mut self, addresses: &Addresses) {
        let Addresses {
            bind,
            serf_lan,
            ports,
            ..
        } = addresses;
        let mut taken: Vec<(&'static str, &'static str, SocketAddr)> = Vec::new();
        let on = |name, key, addrs: &[IpAddr], port: Option<u16>| {
            let port = port.into_iter();
            let listeners = port.flat_map(|port| {
                let addrs = addrs.iter();
                addrs.map(move |addr| (name, key, SocketAddr::new(*addr, port)))
            });
            listeners.collect::<Vec<_>>()
        };
        let all = [
            on("RPC", "ports.server", &[*bind], Some(ports.server)),
            on(
                "Serf LAN",
                "ports.serf_lan",
                &[*serf_lan],
                Some(ports.serf_lan),
            ),
            on("HTTP", "ports.http", &ips(&addresses.http), ports.http),
            on(
                "HTTPS",
                "ports.https",
                &ips(&addresses.https),
                addresses.https_port,
            ),
            on("DNS", "ports.dns", &addresses.dns, addresses.dns_port),
        ];
        for (name, key, addr) in all.into_iter().flatten() {
            let clash = taken.iter().find(|(_, _, other)| is_same(*other, addr));
            if let Some((other, other_key, _)) = clash {
                self.report.error(ConfigError::Conflict {
                    text: format!("{name} address {addr} already configured for {other}"),
                    from: if key == *other_key {
                        "0.0.0.0 and :: include the other addresses; list only one".to_owned()
                    } else {
                        format!("give {key} or {other_key} another port")
                    },
                });
            }
            taken.push((name, key, addr));
        }
    }
}

/// Whether two listeners would conflict. Port 0 never does.
fn is_same(a: SocketAddr, b: SocketAddr) -> bool {
    let is_any = a.ip().is_unspecified() || b.ip().is_unspecified();
    a.port() != 0 && a.port() == b.port() && (is_any || a.ip() == b.ip())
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

/// The IP addresses among the API's addresses, without the unix sockets.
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

/// The words of a text, each once: two templates may produce the same address.
fn unique_words(text: &str) -> impl Iterator<Item = &str> {
    let mut seen = BTreeSet::new();
    text.split_whitespace()
        .filter(move |word| seen.insert(*word))
}

/// Parses an IP address. As in Consul, IPv6 may be in brackets.
pub(super) fn parse_ip(text: &str) -> Result<IpAddr, String> {
    let bare = text
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'));
    let addr = IpAddr::from_str(bare.unwrap_or(text));
    addr.map_err(|_no_address| "must be an ip address".to_owned())
}
