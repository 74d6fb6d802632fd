//! Settings of DNS.

use std::net::{SocketAddr, ToSocketAddrs as _};

use super::addresses::parse_ip;
use super::needs::{DNS_CACHE, PREFER_ZONE, RECURSORS, ZONE};
use super::reader::{Reader, duration};
use crate::RecursorStrategy;
use crate::network::parse_network;

/// The default port of a recursor.
const DNS_PORT: u16 = 53;

settings! {
    /// Domain served by the DNS interface.
    "domain" => dns.domain = |it| it.parse(domain), flag("domain"), default("consul.");

    /// Additional domain served by the DNS interface.
    "alt_domain" => dns.alt_domain = |it| it.parse(domain), flag("alt-domain");

    /// Upstream DNS servers for names outside the domain: IP addresses, templates or host names,
    /// with a port if it isn't 53. Host names are resolved at start and reload. Without recursors,
    /// other names are refused.
    "recursors" => dns.recursors = recursors, flag("recursor"), reloaded;

    /// Networks whose queries an agent answers with the token that the cluster has issued to it, such
    /// as 10.0.0.0/8. Whoever is in them can look up all names. Loopback always counts, and on a
    /// client so do private networks.
    "dns_config.trusted_cidrs" => dns.trusted = |reader| reader.list(parse_network),
        reloaded;

    /// Allow any server to answer DNS queries, not only the leader. While none answers, names
    /// that resolved in the last five minutes get their last answer.
    "dns_config.allow_stale" => dns.allow_stale, default("true"), reloaded;

    /// Maximum staleness of a follower's data. Beyond it, the query is sent to the leader. It also
    /// limits the age of a last answer.
    "dns_config.max_stale" => dns.max_stale, default("87600h"), reloaded;

    /// Answer DNS queries from the agent's cache, which keeps working while no server can be
    /// reached.
    "dns_config.use_cache" => dns.use_cache, default("false"), reloaded;

    /// Maximum age of a cached result. An older one is read from a server again. 0 means no limit.
    "dns_config.cache_max_age" => dns.cache_max_age, default("0s"), reloaded, needs(&[DNS_CACHE]);

    /// TTL of a node's records: how long clients may cache them.
    "dns_config.node_ttl" => dns.node_ttl, default("0s"), reloaded;

    /// TTL of a service's records, by the name of the service. "web*" means all services whose
    /// names begin with web, and "*" all others.
    "dns_config.service_ttl" => dns.service_ttl = |it| it.map(|_, text| duration(text)), reloaded;

    /// Exclude instances in the warning state as well as critical ones.
    "dns_config.only_passing" => dns.only_passing, default("false"), reloaded;

    /// Answer a service lookup only with the instances in this agent's zone, if at least
    /// prefer_zone_min nodes there have a passing instance. Needs cloud.enabled or locality.zone.
    "dns_config.prefer_zone" => dns.prefer_zone, default("false"), needs(&[ZONE]);

    /// With prefer_zone: how many nodes in this agent's zone must have a passing instance of the
    /// service. With fewer, the answer has instances from all zones.
    "dns_config.prefer_zone_min" => dns.prefer_zone_min, default("2"), needs(&[PREFER_ZONE]);

    /// Maximum number of records in a UDP response to a client without EDNS.
    "dns_config.udp_answer_limit" => dns.udp_answer_limit, default("3"), reloaded;

    /// Maximum number of addresses in a response. 0 means no limit.
    "dns_config.a_record_limit" => dns.a_record_limit, default("0"), reloaded;

    /// Mark incomplete answers over UDP as truncated, so that clients repeat the query over TCP.
    "dns_config.enable_truncate" => dns.enable_truncate, default("false"), reloaded;

    /// Disable name compression in DNS responses.
    "dns_config.disable_compression" => dns.disable_compression, default("false"), reloaded;

    /// How long to wait for a recursor before trying the next one.
    "dns_config.recursor_timeout" => dns.recursor_timeout, default("2s"), reloaded, zero_is_default,
        needs(&[RECURSORS]);

    /// Which recursor is tried first: sequential (in list order) or random.
    "dns_config.recursor_strategy" => dns.recursor_strategy = |it| it.parse(strategy),
        default("sequential"), reloaded, needs(&[RECURSORS]);

    /// Add node_meta as additional TXT records to answers about nodes and to SRV answers.
    "dns_config.enable_additional_node_meta_txt" => dns.enable_additional_node_meta_txt,
        default("true"), reloaded;

    /// Refresh time in the SOA record, in seconds.
    "dns_config.soa.refresh" => dns.soa.refresh, default("3600"), reloaded;

    /// Retry time in the SOA record, in seconds.
    "dns_config.soa.retry" => dns.soa.retry, default("600"), reloaded;

    /// Expiry time in the SOA record, in seconds.
    "dns_config.soa.expire" => dns.soa.expire, default("86400"), reloaded;

    /// How long clients may cache that a name does not exist, in seconds.
    "dns_config.soa.min_ttl" => dns.soa.min_ttl, default("0"), reloaded;
}

fn domain(text: &str) -> Result<String, &'static str> {
    let name = text.trim_matches('.').to_lowercase();
    let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    let is_label = |label: &str| (1..=63).contains(&label.len()) && label.chars().all(is_valid);
    if name.split('.').all(is_label) {
        Ok(format!("{name}."))
    } else {
        Err("is not a valid domain; use letters, digits, - and _, separated by dots")
    }
}

fn strategy(word: &str) -> Result<RecursorStrategy, &'static str> {
    RecursorStrategy::from_word(word).ok_or("is not valid; use sequential or random")
}

/// Reads `recursors`, the list of upstream DNS servers. Expands address templates and resolves host
/// names.
fn recursors(it: &mut Reader<'_>) -> Option<Vec<SocketAddr>> {
    let mut found = Vec::new();
    for value in it.elements()? {
        let expanded = it.accept(value, it.machine.expand(value.as_str().unwrap_or_default()));
        for text in expanded.unwrap_or_default().split_whitespace() {
            let bare = parse_ip(text).map(|ip| SocketAddr::new(ip, DNS_PORT));
            let written = bare.or_else(|_| text.parse()).ok();
            match written.or_else(|| resolve_recursor(it, text)) {
                Some(addr) if addr.ip().is_unspecified() => {
                    it.refuse(value, "cannot be reached; use the address of a name server");
                }
                Some(addr) if !found.contains(&addr) => found.push(addr),
                _ => {}
            }
        }
    }
    Some(found)
}

/// Resolves `host` or `host:port`, preferring IPv4 as Consul does. A failure is only a warning,
/// because this agent may itself be the machine's DNS server. On such a machine, names cannot be
/// resolved until the agent has started.
fn resolve_recursor(it: &mut Reader<'_>, text: &str) -> Option<SocketAddr> {
    if it.machine.is_placeholder {
        return None;
    }
    let found = if text.contains(':') {
        text.to_socket_addrs()
    } else {
        (text, DNS_PORT).to_socket_addrs()
    };
    let found = found.inspect_err(|why| {
        it.report.warn(format!(
            "recursors: {text:?} is ignored until the next reload: {why}; use its IP address"
        ));
    });
    found.ok()?.min_by_key(SocketAddr::is_ipv6)
}
