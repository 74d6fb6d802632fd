//! Settings of DNS.

use serde_json::{Value, json};

use super::setting::Group::Dns;
use super::setting::{Kind, Setting};
use super::shown;

/// This group's rows in the table of settings.
pub(super) const ROWS: &[Setting] = &[
    Setting::new(
        "domain",
        Kind::Text,
        Dns,
        |c| json!(c.dns.domain),
        "Domain that DNS answers for.",
    )
    .flag("domain")
    .default("consul."),
    Setting::new(
        "alt_domain",
        Kind::Text,
        Dns,
        |c| json!(c.dns.alt_domain),
        "One more domain that DNS answers for.",
    )
    .flag("alt-domain"),
    Setting::new(
        "recursors",
        Kind::List,
        Dns,
        |c| json!(c.dns.recursors),
        "Name servers for all other names: IP addresses, templates or host names, with a port if \
         it isn't 53. Host names are resolved at start and reload. Without recursors, \
         other names are refused.",
    )
    .flag("recursor")
    .reloaded(),
    Setting::new(
        "dns_config.allow_stale",
        Kind::Switch,
        Dns,
        |c| json!(c.dns.allow_stale),
        "Any server may answer, not only the leader.",
    )
    .default("true")
    .reloaded(),
    Setting::new(
        "dns_config.max_stale",
        Kind::Duration,
        Dns,
        |c| shown(c.dns.max_stale),
        "How old the data of the answering server may be; if it is older, the leader is asked.",
    )
    .default("87600h")
    .reloaded(),
    Setting::new(
        "dns_config.node_ttl",
        Kind::Duration,
        Dns,
        |c| shown(c.dns.node_ttl),
        "TTL of a node's records: how long clients may cache them.",
    )
    .default("0s")
    .reloaded(),
    Setting::new(
        "dns_config.service_ttl",
        Kind::Map,
        Dns,
        |c| {
            let times = c.dns.service_ttl.iter();
            Value::Object(
                times
                    .map(|(name, time)| (name.clone(), shown(*time)))
                    .collect(),
            )
        },
        "TTL of a service's records, by the name of the service. \"web*\" means all services whose \
         names begin with web, and \"*\" all others.",
    )
    .reloaded(),
    Setting::new(
        "dns_config.only_passing",
        Kind::Switch,
        Dns,
        |c| json!(c.dns.only_passing),
        "Leave out instances with a warning too, not only critical ones.",
    )
    .default("false")
    .reloaded(),
    Setting::new(
        "dns_config.udp_answer_limit",
        Kind::Integer,
        Dns,
        |c| json!(c.dns.udp_answer_limit),
        "The most answers over UDP to a client that does not state a size (EDNS).",
    )
    .default("3")
    .reloaded(),
    Setting::new(
        "dns_config.a_record_limit",
        Kind::Integer,
        Dns,
        |c| json!(c.dns.a_record_limit),
        "The most addresses in any answer. 0: no limit.",
    )
    .default("0")
    .reloaded(),
    Setting::new(
        "dns_config.enable_truncate",
        Kind::Switch,
        Dns,
        |c| json!(c.dns.enable_truncate),
        "Mark incomplete answers over UDP as truncated, so that clients repeat the query over TCP.",
    )
    .default("false")
    .reloaded(),
    Setting::new(
        "dns_config.disable_compression",
        Kind::Switch,
        Dns,
        |c| json!(c.dns.disable_compression),
        "Write every name in an answer in full, without compression.",
    )
    .default("false")
    .reloaded(),
    Setting::new(
        "dns_config.recursor_timeout",
        Kind::Duration,
        Dns,
        |c| shown(c.dns.recursor_timeout),
        "How long to wait for a recursor before the next one is asked.",
    )
    .default("2s")
    .reloaded(),
    Setting::new(
        "dns_config.recursor_strategy",
        Kind::Text,
        Dns,
        |c| json!(c.dns.recursor_strategy.as_str()),
        "Which recursor is asked first: sequential (the first of the list) or random.",
    )
    .default("sequential")
    .reloaded(),
    Setting::new(
        "dns_config.enable_additional_node_meta_txt",
        Kind::Switch,
        Dns,
        |c| json!(c.dns.enable_additional_node_meta_txt),
        "Add node_meta as additional TXT records to answers about nodes and to SRV answers.",
    )
    .default("true")
    .reloaded(),
    Setting::new(
        "dns_config.soa.refresh",
        Kind::Integer,
        Dns,
        |c| json!(c.dns.soa.refresh),
        "Refresh time in the SOA record, in seconds.",
    )
    .default("3600")
    .reloaded(),
    Setting::new(
        "dns_config.soa.retry",
        Kind::Integer,
        Dns,
        |c| json!(c.dns.soa.retry),
        "Retry time in the SOA record, in seconds.",
    )
    .default("600")
    .reloaded(),
    Setting::new(
        "dns_config.soa.expire",
        Kind::Integer,
        Dns,
        |c| json!(c.dns.soa.expire),
        "Expiry time in the SOA record, in seconds.",
    )
    .default("86400")
    .reloaded(),
    Setting::new(
        "dns_config.soa.min_ttl",
        Kind::Integer,
        Dns,
        |c| json!(c.dns.soa.min_ttl),
        "How long clients may cache that a name does not exist, in seconds.",
    )
    .default("0")
    .reloaded(),
];
