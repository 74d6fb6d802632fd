//! Classifies a `retry_join` or `start_join` entry as either an address or a `provider=...` string.
//! Both configuration validation and the running agent use this module.

use quorate_base::types::{Address, AddressError};
use quorate_discovery::{QueryError, Registry};

/// An entry of `retry_join` or `start_join`. It has no `Debug`, because a `provider=...` string may
/// contain credentials.
pub enum JoinSource<'a> {
    /// A `provider=...` string for cloud discovery. It has not been parsed or validated yet.
    Query(&'a str),
    /// An IP address or a DNS name.
    Address(Address),
}

impl<'a> JoinSource<'a> {
    /// Whether `text` is a well-formed query whose provider is not built in.
    pub fn needs_plugin(text: &str) -> bool {
        matches!(
            Registry::builtin().parse(text),
            Err(QueryError::UnknownProvider { .. } | QueryError::GoneProvider { .. })
        )
    }

    /// Whether `entry` is a cloud discovery query. Like Consul, this only checks whether the entry
    /// contains `provider=`.
    pub fn is_query(entry: &str) -> bool {
        entry.contains("provider=")
    }

    /// Fails if the entry is neither a `provider=...` string nor a valid address.
    pub fn parse(entry: &'a str) -> Result<Self, AddressError> {
        if entry.starts_with(['[', '(']) && entry.contains(['\'', '"']) {
            return Err(AddressError {
                // The entry may contain credentials.
                text: "[...]".to_owned(),
                why: "is a whole list in one string; write each entry as a string of its own, as in [\"a\", \"b\"] (in a template, use a filter such as to_json)",
            });
        }
        if Self::is_query(entry) {
            return Ok(Self::Query(entry));
        }
        entry.parse().map(Self::Address)
    }

    /// Why an entry that has the form of an address cannot lead to another agent.
    pub(super) fn flaw(&self) -> Option<&'static str> {
        let Self::Address(address) = self else {
            return None;
        };
        let host = address.host();
        let is_number =
            |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        if let Some(addr) = address.to_socket_addr(0) {
            let is_no_host = addr.ip().is_unspecified() || addr.ip().is_multicast();
            is_no_host.then_some("is not the address of a host")
        } else if is_number(host) {
            Some("is only a number; write host:port, such as 10.0.0.1:8301")
        } else if host.split('.').all(is_number) {
            Some("is not an IP address: write four numbers from 0 to 255, without leading zeros")
        } else if host.contains("..") || host.starts_with('.') {
            Some("has an empty part; a template variable may be unset")
        } else {
            let is_unset = ["None", "null", "nil", "undefined"].contains(&host);
            is_unset.then_some("looks like a template variable that is unset")
        }
    }
}
