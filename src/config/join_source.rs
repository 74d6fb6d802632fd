//! Classifies a `retry_join` or `start_join` entry as either an address or a `provider=...` string.
//! Both configuration validation and the running agent use this module.

use crate::types::{Address, AddressError};

/// An entry of `retry_join` or `start_join`. It has no `Debug`, because a `provider=...` string may
/// contain credentials.
pub(crate) enum JoinSource<'a> {
    /// A `provider=...` string for cloud discovery. It has not been parsed or validated yet.
    Query(&'a str),
    /// An IP address or a DNS name.
    Address(Address),
}

impl<'a> JoinSource<'a> {
    /// Whether `entry` is a cloud discovery query. Like Consul, this only checks whether the entry
    /// contains `provider=`.
    pub(super) fn is_query(entry: &str) -> bool {
        entry.contains("provider=")
    }

    /// Fails if the entry is neither a `provider=...` string nor a valid address.
    pub(crate) fn parse(entry: &'a str) -> Result<Self, AddressError> {
        if Self::is_query(entry) {
            return Ok(Self::Query(entry));
        }
        entry.parse().map(Self::Address)
    }
}
