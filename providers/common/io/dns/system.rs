//! Resolves names as every other program on the machine does.
//!
//! If the hosts file lists a name, no name server is asked, even if the file has only IPv4 or only
//! IPv6 addresses for it. Every lookup rereads the hosts file and `resolv.conf`, and nothing is
//! cached. Changes made by DHCP or a VPN therefore apply at once.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use hickory_proto::rr::RecordType;

use super::settings::Settings;
use super::{Dns, DnsError, Known, Question, Record, RecordData, RecordKind, hosts, search};
use crate::io::BoxFuture;

/// The resolver configured by `/etc/hosts` and `/etc/resolv.conf`.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemDns;

/// IPv4 and IPv6.
const ADDRESSES: [RecordKind; 2] = [RecordKind::A, RecordKind::Aaaa];

impl Dns for SystemDns {
    fn known<'a>(
        &'a self,
        host: &'a str,
        kinds: &'a [RecordKind],
        server: Option<SocketAddr>,
    ) -> BoxFuture<'a, Known> {
        Box::pin(async move { Known::merged(answers(host, kinds, server).await) })
    }

    fn ask(&self, question: Question) -> BoxFuture<'_, Result<Vec<Record>, DnsError>> {
        Box::pin(async move {
            let answers = answers(&question.name, &[question.kind], question.server).await;
            let host = question.name;
            let none = || Err(DnsError::NoAddress { host });
            answers.into_iter().next().unwrap_or_else(none)
        })
    }
}

async fn answers(
    host: &str,
    kinds: &[RecordKind],
    server: Option<SocketAddr>,
) -> Vec<Result<Vec<Record>, DnsError>> {
    match server {
        Some(server) => via_servers(host, kinds, &Settings::for_server(server)).await,
        None => via_system(&hosts::text(), host, kinds, Settings::from_system).await,
    }
}

/// Looks up `host` in the hosts file first, then asks the name servers. `file` is the content of
/// the hosts file.
pub(super) async fn via_system(
    file: &str,
    host: &str,
    kinds: &[RecordKind],
    settings: impl FnOnce() -> Settings,
) -> Vec<Result<Vec<Record>, DnsError>> {
    let ips = local_addresses(file, host);
    if !ips.is_empty() && kinds.iter().all(|kind| ADDRESSES.contains(kind)) {
        return vec![chosen(host, &ips, kinds)];
    }
    via_servers(host, kinds, &settings()).await
}

async fn via_servers(
    host: &str,
    kinds: &[RecordKind],
    settings: &Settings,
) -> Vec<Result<Vec<Record>, DnsError>> {
    let kinds: Vec<RecordType> = kinds.iter().copied().map(record_type).collect();
    search::ask(host, &kinds, settings).await
}

/// Resolves `host` without a name server. Returns no addresses unless `host` is in the hosts file,
/// is `localhost` or ends in `.localhost`.
fn local_addresses(file: &str, host: &str) -> Vec<IpAddr> {
    let ips = hosts::addresses(file, host);
    let last = host.trim_end_matches('.').rsplit('.').next();
    if ips.is_empty() && last.is_some_and(|label| label.eq_ignore_ascii_case("localhost")) {
        // `localhost` is loopback even if the hosts file lacks it (RFC 6761, section 6.3).
        return vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    }
    ips
}

/// Converts addresses from the hosts file to DNS records of the types in `kinds`. Their TTL is
/// zero, because the file may change at any time.
fn chosen(host: &str, ips: &[IpAddr], kinds: &[RecordKind]) -> Result<Vec<Record>, DnsError> {
    let wanted = ips
        .iter()
        .filter(|ip| kinds.contains(&RecordKind::of(**ip)));
    let record = |ip: &IpAddr| Record {
        ttl: Duration::ZERO,
        data: RecordData::Address(*ip),
    };
    let records: Vec<Record> = wanted.map(record).collect();
    if records.is_empty() {
        let host = host.to_owned();
        return Err(DnsError::NoAddress { host });
    }
    Ok(records)
}

const fn record_type(kind: RecordKind) -> RecordType {
    match kind {
        RecordKind::A => RecordType::A,
        RecordKind::Aaaa => RecordType::AAAA,
        RecordKind::Srv => RecordType::SRV,
    }
}
