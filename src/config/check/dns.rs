//! Checks the settings of DNS.

use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use super::address::Addresses;
use super::value::{COUNT_MAX, Plain as _};
use super::{Checker, address};
use crate::config::{DnsConfig, RecursorStrategy, Soa};

/// The default port of a recursor.
const DNS_PORT: u16 = 53;

impl Checker<'_> {
    pub(super) fn dns(&mut self, addresses: &Addresses) -> DnsConfig {
        let strategy = self.parse("dns_config.recursor_strategy", |word| {
            RecursorStrategy::from_word(word).ok_or("is not known; take sequential or random")
        });
        DnsConfig {
            addrs: addresses.dns.clone(),
            port: addresses.dns_port,
            domain: self
                .domain("domain")
                .unwrap_or_else(|| "consul.".to_owned()),
            alt_domain: self.domain("alt_domain"),
            recursors: self.recursors(),
            allow_stale: self.get("dns_config.allow_stale"),
            max_stale: self.get("dns_config.max_stale"),
            node_ttl: self.get("dns_config.node_ttl"),
            service_ttl: self.service_ttl(),
            only_passing: self.get("dns_config.only_passing"),
            udp_answer_limit: self.number("dns_config.udp_answer_limit", 0..=COUNT_MAX),
            a_record_limit: self.number("dns_config.a_record_limit", 0..=COUNT_MAX),
            enable_truncate: self.get("dns_config.enable_truncate"),
            disable_compression: self.get("dns_config.disable_compression"),
            enable_additional_node_meta_txt: self.get("dns_config.enable_additional_node_meta_txt"),
            recursor_timeout: self.get("dns_config.recursor_timeout"),
            recursor_strategy: strategy.unwrap_or(RecursorStrategy::Sequential),
            soa: Soa {
                refresh: self.number("dns_config.soa.refresh", 0..=COUNT_MAX),
                retry: self.number("dns_config.soa.retry", 0..=COUNT_MAX),
                expire: self.number("dns_config.soa.expire", 0..=COUNT_MAX),
                min_ttl: self.number("dns_config.soa.min_ttl", 0..=COUNT_MAX),
            },
        }
    }

    fn domain(&mut self, key: &'static str) -> Option<String> {
        self.parse(key, |text| {
            let name = text.trim_matches('.').to_lowercase();
            let is_good = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
            let is_label =
                |label: &str| (1..=63).contains(&label.len()) && label.chars().all(is_good);
            if name.split('.').all(is_label) {
                Ok(format!("{name}."))
            } else {
                Err("is not a valid domain; use letters, digits, - and _, separated by dots")
            }
        })
    }

    /// The recursors, with templates filled and host names resolved.
    fn recursors(&mut self) -> Vec<SocketAddr> {
        let mut found = Vec::new();
        for value in self.elements("recursors") {
            let filled = self.machine.fill(value.as_str().unwrap_or_default());
            for text in self
                .keep("recursors", &value, filled)
                .unwrap_or_default()
                .split_whitespace()
            {
                let bare = address::parse_ip(text).map(|ip| SocketAddr::new(ip, DNS_PORT));
                let written = bare.or_else(|_| text.parse()).ok();
                match written.or_else(|| self.resolve_recursor(text)) {
                    Some(addr) if addr.ip().is_unspecified() => {
                        self.refuse(
                            "recursors",
                            &value,
                            "cannot be reached; write the address of a name server",
                        );
                    }
                    Some(addr) if !found.contains(&addr) => found.push(addr),
                    _ => {}
                }
            }
        }
        found
    }

    /// Resolves `host` or `host:port`, preferring IPv4 as Consul does. A failure is only a warning:
    /// this agent may be the machine's name server, and then has to start without one.
    fn resolve_recursor(&mut self, text: &str) -> Option<SocketAddr> {
        if self.machine.is_any {
            return None;
        }
        let found = if text.contains(':') {
            text.to_socket_addrs()
        } else {
            (text, DNS_PORT).to_socket_addrs()
        };
        let found = found.inspect_err(|why| {
            self.report.warn(format!(
                "recursors: {text:?} is left out until a reload: {why}; write its IP address"
            ));
        });
        found.ok()?.min_by_key(SocketAddr::is_ipv6)
    }

    fn service_ttl(&mut self) -> BTreeMap<String, Duration> {
        let mut times = BTreeMap::new();
        for (name, value) in self.pairs("dns_config.service_ttl") {
            let time = self.keep("dns_config.service_ttl", &value, Duration::read(&value));
            times.extend(time.map(|time| (name, time)));
        }
        times
    }
}
