//! Classifies the entries of `retry_join` and `start_join`, for validation and for the agent.

use crate::types::{Address, AddressError};

/// One entry. It has no `Debug`, because a query may contain credentials.
pub(crate) enum JoinSource<'a> {
    /// A `provider=...` string, for a [`QueryCheck`](super::QueryCheck) or the providers to parse.
    Query(&'a str),
    /// An IP address or a DNS name.
    Address(Address),
}

impl<'a> JoinSource<'a> {
    /// As in Consul, every entry that contains `provider=` is a query.
    pub(super) fn is_query(entry: &str) -> bool {
        entry.contains("provider=")
    }

    /// Fails if the entry is neither a query nor a valid address.
    pub(crate) fn parse(entry: &'a str) -> Result<Self, AddressError> {
        if Self::is_query(entry) {
            return Ok(Self::Query(entry));
        }
        entry.parse().map(Self::Address)
    }
}
