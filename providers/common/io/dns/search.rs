//! Applies the search list to unqualified names, and asks several name servers in order.
//!
//! The search is that of the GNU C library, also after a failure; `tests/stand_ins/resolver.rs`
//! compares the two. A search that met a failure never reports the name as absent.

use std::hash::{BuildHasher as _, RandomState};
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use hickory_net::{DnsError as Fault, NetError};
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType};

use super::settings::Settings;
use super::{DnsError, Record, RecordData, exchange};

/// Why there is no record.
#[derive(Debug)]
enum Miss {
    /// The name does not exist.
    NoName,
    /// The name has no such record.
    NoRecord,
    /// No server answered the query.
    Unknown(NetError),
}

/// Resolves `host`, trying each search domain in turn. Stops when a query returns a record, and
/// then returns one result per record type, in the order of `kinds`. Otherwise returns one error.
pub(super) async fn ask(
    host: &str,
    kinds: &[RecordType],
    settings: &Settings,
) -> Vec<Result<Vec<Record>, DnsError>> {
    let owned = || host.to_owned();
    // The strict parser refuses underscores, which Docker puts into its names.
    let name = match Name::from_str_relaxed(host) {
        Ok(name) => name,
        Err(error) => {
            let (host, source) = (owned(), error.into());
            return vec![Err(DnsError::Unavailable { host, source })];
        }
    };
    let mut worst = Miss::NoName;
    let mut is_list_over = false;
    for candidate in candidates(&name, settings) {
        let has_domain = candidate.num_labels() > name.num_labels();
        if has_domain && is_list_over {
            continue;
        }
        let asked = kinds
            .iter()
            .map(|kind| ask_servers(&candidate, *kind, settings));
        let answers = join_all(asked).await;
        if answers.iter().any(Result::is_ok) {
            let into_error =
                |answer: Result<_, Miss>| answer.map_err(|miss| miss.into_error(owned()));
            return answers.into_iter().map(into_error).collect();
        }
        let misses: Vec<Miss> = answers.into_iter().filter_map(Result::err).collect();
        is_list_over |= has_domain && misses.iter().all(Miss::ends_search_list);
        worst = misses.into_iter().fold(worst, Miss::worse);
    }
    vec![Err(worst.into_error(owned()))]
}

/// Expands `name` with the search list into fully qualified names, in the order to try them.
pub(super) fn candidates(name: &Name, settings: &Settings) -> Vec<Name> {
    let mut whole = name.clone();
    whole.set_fqdn(true);
    if name.is_fqdn() {
        return vec![whole];
    }
    let mut names = Vec::new();
    for domain in &settings.search {
        let Ok(mut longer) = name.clone().append_domain(domain) else {
            continue;
        };
        longer.set_fqdn(true);
        if longer != whole && !names.contains(&longer) {
            names.push(longer);
        }
    }
    let dots = u32::from(name.num_labels()).saturating_sub(1);
    let at = if dots >= settings.options.ndots {
        0
    } else {
        names.len()
    };
    if dots > 0 || !settings.options.no_tld_query {
        names.insert(at, whole);
    }
    names
}

/// Asks one server after another, until one answers the query.
async fn ask_servers(
    name: &Name,
    kind: RecordType,
    settings: &Settings,
) -> Result<Vec<Record>, Miss> {
    if kind == RecordType::AAAA && settings.options.no_aaaa {
        return Err(Miss::NoRecord);
    }
    let mut last = NetError::NoConnections;
    for _attempt in 0..settings.options.attempts {
        for server in server_order(settings) {
            match exchange::ask(server, name, kind, settings).await {
                Err(error) => last = error,
                Ok(reply) => match extract_records(&reply, kind) {
                    Err(Miss::Unknown(error)) => last = error,
                    known => return known,
                },
            }
        }
    }
    Err(Miss::Unknown(last))
}

/// Returns the name servers in the order to try them. With `options rotate` in `resolv.conf`, the
/// order starts at a random server.
fn server_order(settings: &Settings) -> impl Iterator<Item = SocketAddr> {
    let count = u64::try_from(settings.servers.len().max(1)).unwrap_or(1);
    // Get a random number from `RandomState`: each `RandomState::new()` has a different seed.
    let chance = || RandomState::new().hash_one(0_u8) % count;
    let first = if settings.options.rotate { chance() } else { 0 };
    let first = usize::try_from(first).unwrap_or_default();
    let servers = settings.servers.iter().copied();
    let before = servers.clone().take(first);
    servers.skip(first).chain(before)
}

/// Extracts the records of type `kind` from a response. If the server refused or failed, returns
/// `Miss::Unknown`, which tells the caller to try the next server.
fn extract_records(reply: &Message, kind: RecordType) -> Result<Vec<Record>, Miss> {
    match reply.metadata.response_code {
        ResponseCode::NoError => {}
        ResponseCode::NXDomain => return Err(Miss::NoName),
        code => return Err(Miss::Unknown(NetError::Dns(Fault::ResponseCode(code)))),
    }
    let matching = records(reply, kind);
    if !matching.is_empty() {
        return Ok(matching);
    }
    // Treat a referral to other servers as a failure: it does not prove that the record is absent.
    let head = &reply.metadata;
    let is_referral = !head.authoritative && !head.recursion_available && reply.answers.is_empty();
    if is_referral && !reply.authorities.is_empty() {
        return Err(Miss::Unknown(NetError::Message(
            "the server does not offer recursion",
        )));
    }
    Err(Miss::NoRecord)
}

/// Returns the records of type `kind` in `reply`, skipping others such as CNAME records.
fn records(reply: &Message, kind: RecordType) -> Vec<Record> {
    let of_kind = reply.answers.iter().filter(|one| one.record_type() == kind);
    let read = of_kind.filter_map(|record| {
        let ttl = Duration::from_secs(u64::from(record.ttl));
        data(&record.data).map(|data| Record { ttl, data })
    });
    read.collect()
}

fn data(data: &RData) -> Option<RecordData> {
    match data {
        RData::A(ip) => Some(RecordData::Address(ip.0.into())),
        RData::AAAA(ip) => Some(RecordData::Address(ip.0.into())),
        RData::SRV(srv) => Some(RecordData::Srv {
            priority: srv.priority,
            weight: srv.weight,
            port: srv.port,
            target: srv.target.to_ascii().trim_end_matches('.').to_owned(),
        }),
        _ => None,
    }
}

impl Miss {
    /// SERVFAIL concerns one domain. Silence or a refusal is likely to repeat for the others.
    const fn ends_search_list(&self) -> bool {
        !matches!(
            self,
            Self::NoName
                | Self::NoRecord
                | Self::Unknown(NetError::Dns(Fault::ResponseCode(ResponseCode::ServFail)))
        )
    }

    /// Of two misses, the one that leaves more doubt that the name is absent.
    fn worse(self, later: Self) -> Self {
        if matches!(self, Self::Unknown(_)) || matches!(later, Self::NoName) {
            self
        } else {
            later
        }
    }

    /// The public error for this host.
    fn into_error(self, host: String) -> DnsError {
        match self {
            Self::NoName => DnsError::NoName { host },
            Self::NoRecord => DnsError::NoAddress { host },
            Self::Unknown(source) => DnsError::Unavailable { host, source },
        }
    }
}
