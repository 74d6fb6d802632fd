//! Resolves host names, and sends other queries to name servers.
//!
//! This module has its own resolver, because operators expect `resolv.conf` to be followed.
//! Resolver libraries use their own server order, cache and timeouts instead.
//!
//! Errors distinguish three cases: the name does not exist, the name has no record of the requested
//! type, or the query failed. A failed query must never be taken as proof that a record is absent.

mod exchange;
mod hosts;
mod known;
mod search;
mod settings;
mod system;
mod testing;
#[cfg(test)]
mod tests;

pub use known::Known;
pub use system::SystemDns;
pub use testing::FakeDns;

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::future::join_all;
use hickory_net::NetError;

use super::BoxFuture;

/// Why a name has no address.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum DnsError {
    /// The name does not exist (NXDOMAIN).
    #[error("no name `{host}`")]
    NoName {
        /// The name.
        host: String,
    },
    /// The name exists, but has no address or no record of the requested type.
    #[error("no record of the requested type for `{host}`")]
    NoAddress {
        /// The name.
        host: String,
    },
    /// The name servers could not be asked, or failed.
    #[error("querying the name servers for `{host}`")]
    Unavailable {
        /// The name.
        host: String,
        /// The error of the last query.
        source: NetError,
    },
}

impl DnsError {
    /// Returns `true` if the name or record is known not to exist, and `false` if the query merely
    /// failed.
    pub const fn is_absence(&self) -> bool {
        matches!(self, Self::NoName { .. } | Self::NoAddress { .. })
    }
}

/// A query to name servers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Question {
    /// The name to look up. Unless it ends with a dot, the search domains in `resolv.conf` are
    /// tried too.
    pub name: String,
    /// The record type.
    pub kind: RecordKind,
    /// The name server to ask instead of the system's.
    pub server: Option<SocketAddr>,
}

/// The supported record types.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum RecordKind {
    /// IPv4 addresses.
    A,
    /// IPv6 addresses.
    Aaaa,
    /// Services: names with ports.
    Srv,
}

/// A record in an answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// How long the record is valid. Zero if from the hosts file, which may change at any time.
    pub ttl: Duration,
    /// Its content.
    pub data: RecordData,
}

/// The content of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum RecordData {
    /// An address.
    Address(IpAddr),
    /// A service.
    Srv {
        /// Lower values are tried first.
        priority: u16,
        /// This target's relative share of traffic among SRV records with the same priority.
        weight: u16,
        /// The port.
        port: u16,
        /// The host, without a dot at the end.
        target: String,
    },
}

/// A resolver of host names. Dropping a future ends its lookup.
pub trait Dns: fmt::Debug + Send + Sync {
    /// Resolves `host` for all record types in `kinds` at once. With separate calls, the A and AAAA
    /// records could come from different search domains. If `server` is given, only that name
    /// server is asked, and the hosts file is ignored.
    fn known<'a>(
        &'a self,
        host: &'a str,
        kinds: &'a [RecordKind],
        server: Option<SocketAddr>,
    ) -> BoxFuture<'a, Known> {
        Box::pin(async move {
            let ask = |kind: &RecordKind| {
                self.ask(Question {
                    name: host.to_owned(),
                    kind: *kind,
                    server,
                })
            };
            Known::merged(join_all(kinds.iter().map(ask)).await)
        })
    }

    /// Sends a query. If there is no record of the type, the result is [`DnsError::NoAddress`] or
    /// [`DnsError::NoName`], never an empty list.
    fn ask(&self, question: Question) -> BoxFuture<'_, Result<Vec<Record>, DnsError>>;
}
