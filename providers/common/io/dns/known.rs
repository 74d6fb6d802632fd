//! The possibly partial result of resolving a name.
//!
//! This module does no I/O. IPv4 and IPv6 addresses come from separate queries. If only one query
//! fails, the result holds both its error and the other query's addresses.

use std::net::IpAddr;
use std::time::Duration;

use super::{DnsError, Record, RecordData, RecordKind};

/// The known addresses of a name.
#[derive(Debug, Clone, Default)]
pub struct Known {
    /// Its addresses.
    pub ips: Vec<IpAddr>,
    /// How long the addresses stay valid. This is the smallest TTL of their DNS records, or `None`
    /// if unknown.
    pub ttl: Option<Duration>,
    /// Why addresses are missing. It can be set while `ips` is not empty, for example if the A
    /// query succeeded and the AAAA query failed.
    pub error: Option<DnsError>,
}

impl Known {
    /// Merges the results of a name's A and AAAA queries. A failure such as a timeout is always
    /// stored in `error`. A "no such record" response is stored only if neither query found an
    /// address.
    pub(super) fn merged(outcomes: Vec<Result<Vec<Record>, DnsError>>) -> Self {
        let mut known = Self::default();
        let mut absent = None;
        for outcome in outcomes {
            match outcome {
                Ok(records) => known.add(&records),
                Err(error) if error.is_absence() => absent = Some(error),
                Err(error) => known.error = Some(error),
            }
        }
        if known.ips.is_empty() && known.error.is_none() {
            known.error = absent;
        }
        known
    }

    fn add(&mut self, records: &[Record]) {
        let ttls = records.iter().map(|record| record.ttl);
        self.ttl = self.ttl.into_iter().chain(ttls).min();
        self.ips.extend(records.iter().filter_map(Record::ip));
    }
}

impl Record {
    /// The address in the record, if it has one.
    #[doc(hidden)]
    pub const fn ip(&self) -> Option<IpAddr> {
        match self.data {
            RecordData::Address(ip) => Some(ip),
            RecordData::Srv { .. } => None,
        }
    }
}

impl RecordKind {
    /// The record type for an address.
    pub(super) const fn of(ip: IpAddr) -> Self {
        match ip {
            IpAddr::V4(_) => Self::A,
            IpAddr::V6(_) => Self::Aaaa,
        }
    }
}
