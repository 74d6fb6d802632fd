//! Resolves host names to addresses. Used by the `dns` and `srv` providers, and for plain host
//! names in `retry_join`.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::time::timeout;

use crate::host_port;
use crate::io::{DnsError, Known, Question, Record, RecordKind};
use crate::keys::{Key, check_number};
use crate::provider::{Limits, Lookup};
use crate::{Answer, Contact, Gap, Host, Io, Kind, ResolveError};

/// How many names are looked up at the same time. The limit protects the name servers of small
/// networks.
pub const CONCURRENT_LOOKUPS: usize = 16;

/// IPv4 and IPv6.
const BOTH: [RecordKind; 2] = [RecordKind::A, RecordKind::Aaaa];

/// The option `resolver=`: the name server to query instead of the system's.
pub const RESOLVER: Key = Key::optional(
    "resolver",
    "name server to ask, `ip` or `ip:port`; default: the system's",
)
.checked(check_resolver);

/// The option `type=`: whether to look up IPv4 addresses, IPv6 addresses or both.
pub const TYPE: Key =
    Key::optional("type", "`A`, `AAAA` or `A+AAAA` (default)").choices(&["A", "AAAA", "A+AAAA"]);

/// The option `min_records=`. A lookup is incomplete if it finds fewer DNS records than this
/// minimum.
pub const MIN_RECORDS: Key = Key::optional(
    "min_records",
    "the result is incomplete with fewer records than this; 0 accepts an empty result",
)
.checked(|text| check_number(text, 0..=65_535));

/// Looks up the DNS records of one type. If `resolver=` is set, asks that name server.
pub async fn ask(
    lookup: Lookup<'_>,
    name: &str,
    kind: RecordKind,
) -> Result<Vec<Record>, DnsError> {
    let server = lookup.query.value(RESOLVER.name).and_then(server);
    let name = name.to_owned();
    let question = Question { name, kind, server };
    lookup.io.dns().ask(question).await
}

/// Resolves a host name to its IPv4 and IPv6 addresses. `type=A` or `type=AAAA` selects one family.
pub async fn addresses(lookup: Lookup<'_>, name: &str) -> Known {
    let kinds: &[RecordKind] = match lookup.query.value(TYPE.name) {
        Some("A") => &[RecordKind::A],
        Some("AAAA") => &[RecordKind::Aaaa],
        _ => &BOTH,
    };
    let server = lookup.query.value(RESOLVER.name).and_then(server);
    lookup.io.dns().known(name, kinds, server).await
}

/// Returns all addresses of a host name. If `host` is already an IP address, returns it unchanged.
pub(crate) async fn lookup(host: &str, io: &Io, limits: &Limits) -> Result<Answer, ResolveError> {
    let known = match host.parse::<IpAddr>() {
        Ok(ip) => Known {
            ips: vec![ip],
            ..Known::default()
        },
        Err(_name) => {
            let known = timeout(limits.deadline, io.dns().known(host, &BOTH, None));
            known.await.map_err(|_elapsed| {
                let error = unresolved(host, Kind::Timeout);
                error.with("deadline", &format!("{:?}", limits.deadline))
            })?
        }
    };
    let mut answer = Answer {
        fresh_for: known.ttl,
        ..Answer::default()
    };
    if let Some(error) = known.error {
        // Both error kinds allow a retry. A name that does not exist now may be created later.
        let kind = if error.is_absence() {
            Kind::Absent
        } else {
            Kind::Unavailable
        };
        let error = unresolved(host, kind).with_source(error);
        if known.ips.is_empty() {
            return Err(error);
        }
        let part = format!("name {host}");
        answer.gaps.push(Gap { part, error });
    }
    let make = |ip| Contact {
        name: Some(host.to_owned()),
        ..Contact::new(Host::Ip(ip))
    };
    answer.contacts = known.ips.into_iter().map(make).collect();
    answer.sort_and_dedup();
    Ok(answer)
}

fn unresolved(host: &str, kind: Kind) -> ResolveError {
    ResolveError::new(kind, "dns", "look up").with("host", host)
}

/// The smallest TTL of the records.
pub fn shortest(records: &[Record]) -> Option<Duration> {
    records.iter().map(|record| record.ttl).min()
}

/// The error for a failed DNS query.
pub fn failed(lookup: Lookup<'_>, name: &str, error: DnsError) -> ResolveError {
    let (kind, cause) = match error {
        DnsError::NoName { .. } => (Kind::Absent, "there is no such name"),
        DnsError::NoAddress { .. } => (Kind::Absent, "the name has no such record"),
        DnsError::Unavailable { .. } => (
            Kind::Unavailable,
            "the name servers failed or did not respond",
        ),
    };
    lookup
        .error(kind, "look up")
        .with("name", name)
        .with("cause", cause)
        .with_source(error)
}

/// The value of `min_records`, if the query has it.
pub fn min_records(lookup: Lookup<'_>) -> Option<usize> {
    lookup.query.value(MIN_RECORDS.name)?.parse().ok()
}

/// Returns an error if the lookup found fewer DNS records than `min_records=` requires.
pub fn too_few(lookup: Lookup<'_>, found: usize) -> Option<ResolveError> {
    let wanted = min_records(lookup).filter(|wanted| found < *wanted)?;
    let error = lookup.error(Kind::Answer, "look up");
    let counts = format!("{found} records, but `min_records` requires {wanted}");
    Some(error.with("reply", &counts))
}

/// Checks a comma-separated list of host names.
pub fn check_names(list: &str) -> Result<(), String> {
    let is_good = |name: &str| host_port::is_name(name.strip_suffix('.').unwrap_or(name));
    match list.split(',').map(str::trim).find(|name| !is_good(name)) {
        Some(wrong) => Err(format!("has `{wrong}`, which is not a host name")),
        None => Ok(()),
    }
}

fn check_resolver(text: &str) -> Result<(), String> {
    let invalid = || format!("must be an IP address with an optional port, not `{text}`");
    server(text).map(drop).ok_or_else(invalid)
}

fn server(text: &str) -> Option<SocketAddr> {
    const PORT: u16 = 53;
    let alone = text.parse::<IpAddr>().map(|ip| SocketAddr::new(ip, PORT));
    text.parse().or(alone).ok()
}
