//! The name servers, search list and options of resolv.conf(5).

use std::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::time::Duration;

use hickory_proto::rr::Name;
use resolv_conf::{Config, ScopedIp};

use crate::io::Environment;

/// The path of the file.
const PATH: &str = "/etc/resolv.conf";

/// The default port of name servers.
const PORT: u16 = 53;

/// Only this many name servers from `resolv.conf` are used. The C library has the same limit.
const SERVERS_MAX: usize = 3;

/// How names are resolved.
#[derive(Debug, Clone)]
pub(super) struct Settings {
    /// The name servers, in order.
    pub(super) servers: Vec<SocketAddr>,
    /// The search list for unqualified names.
    pub(super) search: Vec<Name>,
    /// The time limit for one server.
    pub(super) timeout: Duration,
    /// The other options.
    pub(super) options: Config,
}

impl Settings {
    /// Reads `resolv.conf`. If it is missing or lists no name server, localhost is used.
    pub(super) fn from_system() -> Self {
        let text = std::fs::read(PATH).unwrap_or_default();
        Self::from_text(&String::from_utf8_lossy(&text), &Environment::Process)
    }

    /// Settings for one server, without a search list.
    pub(super) fn for_server(server: SocketAddr) -> Self {
        Self {
            servers: vec![server],
            search: Vec::new(),
            ..Self::from_config(Config::default())
        }
    }

    /// Parses the content of `resolv.conf`, with overrides from environment variables.
    pub(super) fn from_text(text: &str, environment: &Environment) -> Self {
        let mut text = text.to_owned();
        for (keyword, variable) in [("search", "LOCALDOMAIN"), ("options", "RES_OPTIONS")] {
            if let Some(value) = environment.value(variable) {
                text.extend(["\n", keyword, " ", &value]);
            }
        }
        // Invalid lines are ignored, as by the C library.
        let (config, _mistakes) = Config::parse_with_errors(text.as_bytes());
        Self::from_config(config)
    }

    fn from_config(mut config: Config) -> Self {
        // Apply the limits that resolv.conf(5) documents.
        config.ndots = config.ndots.min(15);
        config.attempts = config.attempts.clamp(1, 5);
        config.timeout = config.timeout.clamp(1, 30);
        let servers = config.get_nameservers_or_local();
        let servers = servers.iter().take(SERVERS_MAX).filter_map(socket_addr);
        Self {
            servers: servers.collect(),
            search: search(&config, Config::get_system_domain),
            timeout: Duration::from_secs(u64::from(config.timeout)),
            options: config,
        }
    }
}

/// Returns the search domains from the last `search` or `domain` line of `resolv.conf`. If there is
/// no such line, uses the domain part of this machine's host name.
fn search(config: &Config, of_host: impl FnOnce(&Config) -> Option<String>) -> Vec<Name> {
    let mut domains: Vec<String> = config.get_last_search_or_domain().cloned().collect();
    if config.get_search().is_none() && config.get_domain().is_none() {
        domains.extend(of_host(config));
    }
    let name = |domain: &String| Name::from_str_relaxed(domain).ok();
    domains.iter().filter_map(name).collect()
}

fn socket_addr(server: &ScopedIp) -> Option<SocketAddr> {
    match server {
        ScopedIp::V4(ip) => Some(SocketAddr::new(IpAddr::V4(*ip), PORT)),
        ScopedIp::V6(ip, zone) => scoped(*ip, zone.as_deref()),
    }
}

/// Builds the socket address of an IPv6 name server. `zone` is the interface name or index that a
/// link-local address needs, such as `eth0` in `fe80::1%eth0`.
fn scoped(ip: Ipv6Addr, zone: Option<&str>) -> Option<SocketAddr> {
    let index = match zone {
        None => 0,
        Some(zone) => zone.parse().ok().or_else(|| {
            let number = std::fs::read_to_string(format!("/sys/class/net/{zone}/ifindex"));
            number.ok()?.trim().parse().ok()
        })?,
    };
    Some(SocketAddr::V6(SocketAddrV6::new(ip, PORT, 0, index)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(text: &str) -> Settings {
        Settings::from_text(text, &Environment::fixed([]))
    }

    fn shown(names: &[Name]) -> Vec<String> {
        names.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn host_domain_is_used_only_without_search_list() {
        let rows: [(&str, &[&str]); 5] = [
            ("search staging.example corp", &["staging.example", "corp"]),
            ("domain corp\nsearch staging.example", &["staging.example"]),
            ("search staging.example\ndomain corp", &["corp"]),
            ("search .", &["."]),
            ("nameserver 127.0.0.1", &["prod.example"]),
        ];
        for (text, wanted) in rows {
            let (config, _) = Config::parse_with_errors(text.as_bytes());
            let found = search(&config, |_| Some("prod.example".to_owned()));
            assert_eq!(shown(&found), wanted, "{text}");
        }
    }

    #[test]
    fn name_servers_default_to_localhost() {
        let rows: [(&str, &[&str]); 4] = [
            ("", &["127.0.0.1:53", "[::1]:53"]),
            (
                "nameserver 10.0.0.3\nnameserver 10.0.0.1\nnameserver fd00::2",
                &["10.0.0.3:53", "10.0.0.1:53", "[fd00::2]:53"],
            ),
            (
                "nameserver fe80::1%1\nnameserver fe80::1%lo",
                &["[fe80::1%1]:53", "[fe80::1%1]:53"],
            ),
            (
                "nameserver 10.0.0.1\nnameserver 10.0.0.2\nnameserver 10.0.0.3\nnameserver 10.0.0.4",
                &["10.0.0.1:53", "10.0.0.2:53", "10.0.0.3:53"],
            ),
        ];
        for (text, wanted) in rows {
            let servers = settings(text).servers;
            let found: Vec<String> = servers.iter().map(ToString::to_string).collect();
            assert_eq!(found, wanted, "{text}");
        }
    }

    #[test]
    fn last_resolver_option_wins() {
        let usual = settings("");
        assert_eq!((usual.options.ndots, usual.options.attempts), (1, 2));
        assert_eq!(usual.timeout, Duration::from_secs(5));
        let other = settings("options ndots:5 timeout:1\noptions timeout:99 rotate attempts:9");
        assert_eq!((other.options.ndots, other.options.attempts), (5, 5));
        assert_eq!(other.timeout, Duration::from_secs(30));
        assert!(other.options.rotate && !usual.options.rotate);
        let variables = [
            ("LOCALDOMAIN", "a.example b.example"),
            ("RES_OPTIONS", "ndots:2"),
        ];
        let own = Settings::from_text(
            "search corp\noptions ndots:5",
            &Environment::fixed(variables),
        );
        assert_eq!(shown(&own.search), ["a.example", "b.example"]);
        assert_eq!(own.options.ndots, 2);
    }
}
