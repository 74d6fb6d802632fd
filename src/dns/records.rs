//! Builds DNS records from catalog entries. Pure functions; the caller decides the order of the
//! instances.

use std::collections::{BTreeMap, HashSet};
use std::net::IpAddr;
use std::time::Duration;

use hickory_proto::rr::rdata::{CNAME, NS, SRV, TXT};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use quorate_base::types::{CLOUD_NOTICE, Check, Health, STANDBY};
use quorate_state::{Instance, NodeInfo};

use super::zone::{Zone, host_name};

/// Maximum length of one string in a TXT record, in bytes. Longer values are split.
const TEXT_BYTES_MAX: usize = 255;

/// Maximum number of NS records in a response, as in Consul. A few are enough, because every server
/// can answer any query.
const NAME_SERVERS_MAX: usize = 3;

/// A DNS query, with the settings needed to build the records of its response.
#[derive(Debug, Clone, Copy)]
pub(super) struct Question<'a> {
    /// The domain that the name is in.
    pub(super) zone: &'a Zone,
    /// The queried name in its original case, which the response preserves.
    pub(super) name: &'a Name,
    /// The requested record type.
    pub(super) kind: RecordType,
    /// The name of the port that SRV records show, instead of the default port.
    pub(super) port: Option<&'a str>,
    /// The TTL of the records, in seconds. It is that of nodes, until a service lookup sets its own.
    pub(super) ttl: u32,
    /// Maximum number of answer records to build.
    pub(super) max_answers: usize,
    /// Whether to put node metadata into the response's additional section, as TXT records.
    pub(super) adds_metadata: bool,
}

/// The records that answer a query.
#[derive(Debug, Default)]
pub(super) struct Records {
    pub(super) answers: Vec<Record>,
    pub(super) authorities: Vec<Record>,
    pub(super) additionals: Vec<Record>,
    /// Host names that these records point to. The caller must resolve the names and add the
    /// resulting addresses to the response.
    pub(super) hosts: Vec<Name>,
}

/// The address of an instance or a node: an IP address or a host name.
#[derive(Clone, Copy)]
enum Endpoint<'a> {
    Address(IpAddr),
    Host(&'a str),
}

impl<'a> Endpoint<'a> {
    fn read(text: &'a str) -> Self {
        let address = |ip: IpAddr| Self::Address(ip.to_canonical());
        text.parse().map_or(Self::Host(text), address)
    }

    /// The tagged address that answers an A or AAAA query, if `find` has a valid one.
    fn tagged(question: &Question<'_>, find: impl Fn(&str) -> Option<&'a String>) -> Option<Self> {
        let (lan, wan) = match question.kind {
            RecordType::A => ("lan_ipv4", "wan_ipv4"),
            RecordType::AAAA => ("lan_ipv6", "wan_ipv6"),
            _ => return None,
        };
        let read = |tag| {
            let address = find(tag)?.parse::<IpAddr>().ok()?.to_canonical();
            is_wanted(question.kind, address).then_some(Self::Address(address))
        };
        if !question.zone.is_translated {
            return read(lan);
        }
        // `wan` comes first, because `wan_ipv4` defaults to the LAN address.
        match find("wan").map(|text| Self::read(text)) {
            Some(host @ Self::Host(name)) if !name.is_empty() => Some(host),
            // So does an agent's `wan`.
            _ if find("wan") == find(lan) => read(wan).or_else(|| read("wan")),
            _ => read("wan").or_else(|| read(wan)),
        }
    }

    fn of_node(node: &'a NodeInfo, question: &Question<'_>) -> Self {
        let tagged = Self::tagged(question, |tag| node.tagged_addresses.get(tag));
        tagged.unwrap_or_else(|| Self::read(&node.address))
    }

    /// The instance's own address if it has one, otherwise its node's address.
    fn of(instance: &'a Instance, question: &Question<'_>) -> Self {
        let service = &instance.service.service;
        let find = |tag: &str| Some(&service.tagged_addresses.get(tag)?.address);
        if let Some(tagged) = Self::tagged(question, find) {
            return tagged;
        }
        let node = || Self::of_node(&instance.node.info, question);
        if service.address.is_empty() {
            return node();
        }
        let (own, asked) = (Self::read(&service.address), question.name);
        // If the service's address is the queried name, use the node's address to avoid a CNAME
        // loop.
        let is_loop = matches!(own, Self::Host(host) if host_name(host).as_ref() == Some(asked));
        if is_loop { node() } else { own }
    }
}

/// The health that an instance would have if its machine did not drain.
pub(super) fn health_without_drain(instance: &Instance) -> Health {
    let is_drain = |check: &Check| check.id == CLOUD_NOTICE && check.kind != STANDBY;
    let others = instance
        .checks
        .iter()
        .filter(|entry| !is_drain(&entry.check));
    others
        .map(|entry| entry.check.status)
        .max()
        .unwrap_or(Health::Passing)
}

/// Whether an instance of this `health` may be returned.
pub(super) const fn is_served(health: Health, only_passing: bool) -> bool {
    match health {
        Health::Passing => true,
        Health::Warning => !only_passing,
        Health::Critical => false,
    }
}

/// The TTL for a service's records. An exact name match wins, then the longest matching wildcard
/// pattern, such as `web*`.
pub(super) fn ttl(times: &BTreeMap<String, Duration>, service: &str) -> Duration {
    let fit = |pattern: &str| match pattern.strip_suffix('*') {
        Some(begin) => {
            let own = service.get(..begin.len())?;
            own.eq_ignore_ascii_case(begin).then_some(begin.len())
        }
        None => pattern.eq_ignore_ascii_case(service).then_some(usize::MAX),
    };
    let fitting = times
        .iter()
        .filter_map(|(name, time)| Some((fit(name)?, *time)));
    let best = fitting.max_by_key(|(length, _)| *length);
    best.map_or(Duration::ZERO, |(_, time)| time)
}

/// Builds one A or AAAA record for each distinct IP address among the service instances.
///
/// An instance may have a host name instead of an IP address. Such an instance needs a CNAME, and
/// DNS forbids other records next to a CNAME. The instance is therefore used only if there are no
/// address records.
pub(super) fn addresses<'a>(
    instances: impl Iterator<Item = &'a Instance>,
    question: &Question<'_>,
) -> Records {
    let mut records = Records::default();
    let most = instances
        .size_hint()
        .1
        .unwrap_or(0)
        .min(question.max_answers);
    records.answers.reserve_exact(most);
    let mut seen = HashSet::with_capacity(most);
    let mut host = None;
    for instance in instances {
        match Endpoint::of(instance, question) {
            Endpoint::Address(address) => {
                if is_wanted(question.kind, address) && seen.insert(address) {
                    let record = address_record(question.name.clone(), address, question.ttl);
                    records.answers.push(record);
                }
            }
            Endpoint::Host(name) => host = host.or(Some(name)),
        }
        if records.answers.len() >= question.max_answers {
            break;
        }
    }
    if let Some(host) = host.filter(|_| records.answers.is_empty()) {
        records.add_alias(host, question);
    }
    records
}

/// Builds one SRV record for each distinct combination of node, address and port. Also adds address
/// records for the SRV targets.
pub(super) fn targets<'a>(
    instances: impl Iterator<Item = &'a Instance>,
    question: &Question<'_>,
) -> Records {
    let mut records = Records::default();
    let (mut seen, mut named) = (HashSet::new(), HashSet::new());
    for instance in instances {
        let service = &instance.service.service;
        let node = instance.node.info.name.as_str();
        let Some(port) = service.port_named(question.port) else {
            continue;
        };
        if !seen.insert((node, service.address.as_str(), port)) {
            continue;
        }
        let (target, address) = match Endpoint::of(instance, question) {
            Endpoint::Host(host) => (host_name(host), None),
            Endpoint::Address(address) => {
                let by_node = service.address.is_empty().then_some(node);
                let by_node = by_node.and_then(|node| question.zone.node(node));
                let name = by_node.or_else(|| question.zone.address(address));
                (name, Some(address))
            }
        };
        let Some(target) = target else { continue };
        let data = SRV::new(1, weight(instance), port, target.clone());
        let name = question.name.clone();
        let record = Record::from_rdata(name, question.ttl, RData::SRV(data));
        records.answers.push(record);
        if named.insert(target.clone()) {
            match address {
                Some(address) => {
                    let record = address_record(target.clone(), address, question.ttl);
                    records.additionals.push(record);
                    if question.adds_metadata && service.address.is_empty() {
                        records.additionals.extend(metadata(
                            &instance.node.info,
                            &target,
                            question.ttl,
                        ));
                    }
                }
                None => records.hosts.push(target),
            }
        }
        if records.answers.len() >= question.max_answers {
            break;
        }
    }
    records
}

/// The SRV weight of an instance, capped at 16 bits. The catalog can hold larger weights.
fn weight(instance: &Instance) -> u16 {
    let weights = instance.service.service.weights;
    let weight = match health_without_drain(instance) {
        Health::Passing => weights.passing,
        Health::Warning => weights.warning,
        Health::Critical => 0,
    };
    u16::try_from(weight).unwrap_or(u16::MAX)
}

/// Builds the records for a node lookup: the node's address, and its metadata as TXT records.
pub(super) fn of_node(node: &NodeInfo, question: &Question<'_>) -> Records {
    let mut records = Records::default();
    match Endpoint::of_node(node, question) {
        Endpoint::Address(address) => records = of_address(address, question),
        Endpoint::Host(host) if question.kind != RecordType::TXT => {
            records.add_alias(host, question);
        }
        Endpoint::Host(_) => {}
    }
    let texts = metadata(node, question.name, question.ttl);
    // Node metadata is served as TXT records. As in Consul, an ANY query gets these records even if
    // the answer also has a CNAME.
    if matches!(question.kind, RecordType::TXT | RecordType::ANY) {
        records.answers.extend(texts);
    } else if question.adds_metadata {
        records.additionals.extend(texts);
    }
    records
}

/// One TXT record for each metadata entry of a node.
fn metadata(node: &NodeInfo, owner: &Name, ttl: u32) -> impl Iterator<Item = Record> {
    node.meta.iter().filter_map(move |(name, value)| {
        let text = text(name, value);
        let mut parts: Vec<&[u8]> = text.as_bytes().chunks(TEXT_BYTES_MAX).collect();
        if parts.is_empty() {
            parts.push(b"");
        }
        // This fails only for a text that no DNS message could hold.
        let text = TXT::try_new(parts.into_iter()).ok()?;
        Some(Record::from_rdata(owner.clone(), ttl, RData::TXT(text)))
    })
}

/// Formats a metadata entry for a TXT record as `name=value` (RFC 1464). If the name starts with
/// `rfc1035-`, returns only the value, as Consul does.
fn text(name: &str, value: &str) -> String {
    let is_bare = name
        .get(..8)
        .is_some_and(|begin| begin.eq_ignore_ascii_case("rfc1035-"));
    if is_bare {
        return value.to_owned();
    }
    let quoted = name.replace('`', "``").replace('=', "`=");
    let inner = quoted.trim_matches(' ');
    let before = quoted.len() - quoted.trim_start_matches(' ').len();
    let after = quoted.len() - inner.len() - before;
    let space = |count| "` ".repeat(count);
    let value = value.replace('`', "``");
    format!("{}{inner}{}={value}", space(before), space(after))
}

/// Builds the A or AAAA record for a name that encodes an IP address, such as
/// `7f000001.addr.consul`.
pub(super) fn of_address(address: IpAddr, question: &Question<'_>) -> Records {
    let mut records = Records::default();
    if is_wanted(question.kind, address) {
        let record = address_record(question.name.clone(), address, question.ttl);
        records.answers.push(record);
    }
    records
}

/// Builds NS and address records for the first [`NAME_SERVERS_MAX`] usable servers.
pub(super) fn name_servers(servers: &[&Instance], question: &Question<'_>) -> Records {
    let mut records = Records::default();
    for server in servers {
        let node = &server.node.info;
        let address = node.address.parse().ok();
        let (Some(name), Some(address)) = (question.zone.node(node.name.as_str()), address) else {
            continue;
        };
        let data = RData::NS(NS(name.clone()));
        let record = Record::from_rdata(question.zone.name().clone(), question.ttl, data);
        records.answers.push(record);
        let record = address_record(name, address, question.ttl);
        records.additionals.push(record);
        if records.answers.len() == NAME_SERVERS_MAX {
            break;
        }
    }
    records
}

impl Records {
    fn add_alias(&mut self, host: &str, question: &Question<'_>) {
        let Some(host) = host_name(host) else { return };
        let data = RData::CNAME(CNAME(host.clone()));
        let record = Record::from_rdata(question.name.clone(), question.ttl, data);
        self.answers.push(record);
        self.hosts.push(host);
    }
}

fn is_wanted(kind: RecordType, address: IpAddr) -> bool {
    match kind {
        RecordType::ANY => true,
        RecordType::A => address.is_ipv4(),
        RecordType::AAAA => address.is_ipv6(),
        _ => false,
    }
}

fn address_record(name: Name, address: IpAddr, ttl: u32) -> Record {
    Record::from_rdata(name, ttl, RData::from(address))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_pattern_determines_ttl() {
        let times = [("*", 1), ("web*", 2), ("web-a*", 3), ("Web-ab", 4)];
        let times = times.map(|(name, seconds)| (name.to_owned(), Duration::from_secs(seconds)));
        let times = BTreeMap::from(times);
        for (service, seconds) in [("db", 1), ("web", 2), ("web-a", 3), ("web-ab", 4)] {
            assert_eq!(
                ttl(&times, service),
                Duration::from_secs(seconds),
                "{service}"
            );
        }
        assert_eq!(ttl(&BTreeMap::new(), "web"), Duration::ZERO);
    }

    #[test]
    fn metadata_is_quoted_as_rfc_1464_says() {
        assert_eq!(text("rack", "a=b"), "rack=a=b");
        assert_eq!(text(" a=`b  ", "`"), "` a`=``b` ` =``");
        assert_eq!(text("rfc1035-note", "v=spf1 -all"), "v=spf1 -all");
    }
}
