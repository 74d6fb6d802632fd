//! The DNS settings.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use super::macros::{with_unset, words};

with_unset! {
    /// The DNS settings. Unless noted, each field holds the `dns_config` setting of the same name.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct DnsConfig {
        /// The listening addresses: `addresses.dns`, or `client_addr`.
        pub addrs: Vec<IpAddr>,
        /// The port for UDP and TCP: `ports.dns`. `None` if it is off, 0 for any free port.
        pub port: Option<u16>,
        /// The DNS domain that the agent answers queries for. It is in lower case and ends with a
        /// dot.
        pub domain: String = "consul.".to_owned(),
        /// A second domain, in the same form.
        pub alt_domain: Option<String>,
        /// Upstream DNS servers for names outside `domain` and `alt_domain`.
        pub recursors: Vec<SocketAddr>,
        /// `dns_config.trusted_cidrs`.
        pub trusted: Vec<ipnet::IpNet>,
        /// Whether followers may answer as well as the leader.
        pub allow_stale: bool,
        /// The maximum staleness of a follower's data when that follower answers a DNS query.
        pub max_stale: Duration,
        /// Whether answers come from the agent's cache.
        pub use_cache: bool,
        /// The maximum age of a cached result; zero for no limit.
        pub cache_max_age: Duration,
        /// Whether a service lookup prefers the instances in this agent's zone.
        pub prefer_zone: bool,
        /// How many nodes in the zone need a passing instance for that.
        pub prefer_zone_min: usize,
        /// The TTL of answers about nodes.
        pub node_ttl: Duration,
        /// Maps a service name to the TTL of its DNS answers. A key such as `web*` matches by
        /// prefix. The key `*` matches all remaining services.
        pub service_ttl: BTreeMap<String, Duration>,
        /// Omit service instances whose health status is `warning`. Instances that are `critical`
        /// are always omitted.
        pub only_passing: bool,
        /// Maximum number of records in a UDP response to a client that does not support EDNS.
        pub udp_answer_limit: usize,
        /// Maximum number of addresses in a response; 0 for no limit.
        pub a_record_limit: usize,
        /// Set the TC bit on incomplete UDP responses, so that clients retry over TCP.
        pub enable_truncate: bool,
        /// Do not compress names in answers.
        pub disable_compression: bool,
        /// Whether DNS responses include node metadata as additional TXT records.
        pub enable_additional_node_meta_txt: bool,
        /// The time limit for one recursor.
        pub recursor_timeout: Duration,
        /// Which recursor is queried first.
        pub recursor_strategy: RecursorStrategy = RecursorStrategy::Sequential,
        /// The values of the SOA record.
        pub soa: Soa,
    }
}

/// The values of the SOA record, in seconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Soa {
    /// `dns_config.soa.refresh`.
    pub refresh: u32,
    /// `dns_config.soa.retry`.
    pub retry: u32,
    /// `dns_config.soa.expire`.
    pub expire: u32,
    /// `dns_config.soa.min_ttl`: the TTL of negative responses.
    pub min_ttl: u32,
}

words! {
    /// Which recursor is queried first.
    RecursorStrategy {
        /// The first one in the list.
        Sequential = "sequential",
        /// A random one.
        Random = "random",
    }
}
