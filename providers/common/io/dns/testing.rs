//! A resolver with fixed answers, for the tests of any crate.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use hickory_net::NetError;

use super::{Dns, DnsError, Question, Record, RecordData, RecordKind};
use crate::BoxFuture;

/// How long the addresses of [`FakeDns`] are valid.
const FAKE_TTL: Duration = Duration::from_mins(1);

/// A resolver with fixed answers. It reports any unlisted name as nonexistent.
#[derive(Debug, Clone, Default)]
pub struct FakeDns {
    names: BTreeMap<String, Vec<IpAddr>>,
    records: BTreeMap<Question, Vec<Record>>,
    failing: BTreeSet<Question>,
}

impl FakeDns {
    /// Adds a name with its addresses.
    #[must_use]
    pub fn with(mut self, host: &str, addresses: impl IntoIterator<Item = IpAddr>) -> Self {
        self.names
            .insert(host.to_owned(), addresses.into_iter().collect());
        self
    }

    /// Adds the records that answer a query.
    #[must_use]
    pub fn with_records(mut self, question: Question, records: Vec<Record>) -> Self {
        self.records.insert(question, records);
        self
    }

    /// Adds a query that fails.
    #[must_use]
    pub fn with_failure(mut self, question: Question) -> Self {
        self.failing.insert(question);
        self
    }

    fn answer(&self, question: Question) -> Result<Vec<Record>, DnsError> {
        let found = self.records.get(&question).cloned();
        let found = found.or_else(|| self.records_of_name(&question));
        match found.filter(|records| !records.is_empty()) {
            Some(records) => Ok(records),
            None if self.failing.contains(&question) => Err(DnsError::Unavailable {
                host: question.name,
                source: NetError::Message("the name server fails"),
            }),
            None if self.knows(&question) => Err(DnsError::NoAddress {
                host: question.name,
            }),
            None => Err(DnsError::NoName {
                host: question.name,
            }),
        }
    }

    /// Returns `true` if the fake name server has an entry of any record type for the queried name.
    fn knows(&self, question: &Question) -> bool {
        let known = self.records.keys().chain(&self.failing);
        let mut known = known.filter(|known| known.server == question.server);
        known.any(|known| known.name == question.name) || self.names.contains_key(&question.name)
    }

    /// The addresses of a name, as records.
    fn records_of_name(&self, question: &Question) -> Option<Vec<Record>> {
        let is_wanted = |ip: &&IpAddr| RecordKind::of(**ip) == question.kind;
        let record = |ip: &IpAddr| Record {
            ttl: FAKE_TTL,
            data: RecordData::Address(*ip),
        };
        let ips = self.names.get(&question.name)?.iter().filter(is_wanted);
        Some(ips.map(record).collect())
    }
}

impl Dns for FakeDns {
    fn ask(&self, question: Question) -> BoxFuture<'_, Result<Vec<Record>, DnsError>> {
        Box::pin(std::future::ready(self.answer(question)))
    }
}
