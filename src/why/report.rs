//! The report for operators: the reason, since when it applies, and the status of each source.

use std::time::Duration;

use super::{Founding, Listing, Said, Source};
use crate::types::Reason;

/// The answer to why the agent is or is not ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// The reason in words.
    pub said: Said,
    /// How long this reason code has applied, even if its message changed.
    pub held: Duration,
    /// When the reason began to apply, in milliseconds since 1970.
    pub since_ms: u64,
    /// The agent is in a cluster.
    pub is_formed: bool,
    /// The agent's main loop has run recently.
    pub is_live: bool,
    /// The sources of addresses.
    pub sources: Vec<Source>,
}

/// What `/v1/agent/why` shows in addition to a [`Report`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Details {
    /// The last answer of each source, in the order of [`Report::sources`]; none if it gave none.
    pub listings: Vec<Option<Listing>>,
    /// The bootstrap that the agent waits for; none on a client, and once there is a cluster.
    pub founding: Option<Founding>,
}

impl Report {
    /// The agent serves requests.
    pub fn is_ready(&self) -> bool {
        self.said.reason == Reason::Ready
    }

    /// Code and line, as probes, the log and a service manager show them.
    pub fn line(&self) -> String {
        format!("{}: {}", self.said.reason, self.said.line)
    }
}
