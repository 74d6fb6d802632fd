//! The result of a lookup: the addresses found ("contacts"), and the pages, zones or other parts
//! that could not be read ("gaps").
//!
//! This module does no I/O. An answer with gaps is partial. If nothing could be read, the lookup
//! fails instead. An agent may join a cluster through the addresses in a partial answer. But the
//! agent must consider the gaps before it bootstraps a new cluster, because an unread page or zone
//! may list the servers of an existing cluster.

mod empty;
mod instance;
mod notes;
mod starting;
mod state;

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

pub use instance::is_reachable;
pub use instance::{Address, AddressKind, Instance, Seen, is_private};
pub use notes::Notes;
pub use starting::Starting;
pub use state::Phase;
pub use state::{NOT_READY, States};

use crate::ResolveError;

/// The IP address or unresolved host name of a discovered machine.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Host {
    /// An IP address.
    Ip(IpAddr),
    /// A host name. A trailing dot makes it fully qualified, so no DNS search domain is appended.
    Name(String),
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(ip) => ip.fmt(f),
            Self::Name(name) => f.write_str(name),
        }
    }
}

/// An address that a lookup returns, with what the provider knows about the machine behind it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Contact {
    /// The address or name.
    pub host: Host,
    /// The port, if the provider knows it.
    pub port: Option<u16>,
    /// The vendor's id of the machine.
    pub instance: Option<String>,
    /// The availability zone, as the vendor names it.
    pub zone: Option<String>,
    /// A readable name.
    pub name: Option<String>,
    /// Tags, labels or metadata of the machine.
    pub tags: BTreeMap<String, String>,
}

impl Contact {
    /// A contact without details.
    pub const fn new(host: Host) -> Self {
        Self {
            host,
            port: None,
            instance: None,
            zone: None,
            name: None,
            tags: BTreeMap::new(),
        }
    }
}

impl fmt::Display for Contact {
    /// Writes `host`, `host:port`, or `[v6]:port`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.host, self.port) {
            (host, None) => host.fmt(f),
            (Host::Ip(IpAddr::V6(ip)), Some(port)) => write!(f, "[{ip}]:{port}"),
            (host, Some(port)) => write!(f, "{host}:{port}"),
        }
    }
}

/// A page, zone or other part that a lookup could not read. It makes the answer incomplete.
#[derive(Debug, Clone)]
pub struct Gap {
    /// What the lookup could not read, such as `page 3` or `instance i-0a1b`.
    pub part: String,
    /// Why it is missing.
    pub error: ResolveError,
}

/// Whether an instance's addresses are in a lookup's answer, and if not, why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fate {
    /// These addresses are in the answer.
    Kept(Vec<Contact>),
    /// The instance was excluded. The string says why, such as `is stopped`.
    Dropped(String),
    /// The instance matches the query, but its only address is invalid, such as 0.0.0.0. This marks
    /// the answer as incomplete.
    Unreachable(String),
}

/// The result of a lookup.
#[derive(Debug, Clone, Default)]
pub struct Answer {
    /// The addresses that the lookup found, sorted. Each combination of host and port appears once.
    pub contacts: Vec<Contact>,
    /// What the lookup could not read, such as a page or zone; empty if the answer is complete.
    pub gaps: Vec<Gap>,
    /// Every instance that was found, in the provider's order, and whether it was included in the
    /// answer or excluded.
    pub seen: Vec<(Instance, Fate)>,
    /// How long the answer stays valid, such as the smallest TTL of its DNS records. Repeating the
    /// lookup sooner gives the same answer. `None` if unknown; zero if it may change at any time.
    pub fresh_for: Option<Duration>,
}

impl Answer {
    /// Whether every part could be read.
    pub const fn is_complete(&self) -> bool {
        self.gaps.is_empty()
    }

    /// Sorts `contacts`, and keeps one entry for each combination of host and port.
    pub(crate) fn sort_and_dedup(&mut self) {
        self.contacts.sort_unstable();
        self.contacts
            .dedup_by(|a, b| (&a.host, a.port) == (&b.host, b.port));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn contact(ip: &str, port: Option<u16>) -> Contact {
        Contact {
            port,
            ..Contact::new(Host::Ip(ip.parse().unwrap()))
        }
    }

    #[test]
    fn contacts_are_sorted_numerically_and_deduplicated() {
        let mut answer = Answer {
            contacts: vec![
                contact("10.0.0.10", None),
                contact("10.0.0.9", None),
                contact("10.0.0.10", None),
                contact("10.0.0.10", Some(8301)),
            ],
            ..Answer::default()
        };
        answer.sort_and_dedup();
        let rendered: Vec<String> = answer.contacts.iter().map(Contact::to_string).collect();
        assert_eq!(rendered, ["10.0.0.9", "10.0.0.10", "10.0.0.10:8301"]);
    }

    #[test]
    fn ipv6_with_port_is_bracketed() {
        assert_eq!(
            contact("2001:db8::5", Some(8301)).to_string(),
            "[2001:db8::5]:8301"
        );
        assert_eq!(contact("2001:db8::5", None).to_string(), "2001:db8::5");
    }
}
