//! The readiness report for operators. It says why the agent is or is not ready, and for how long
//! that has been so. It also gives the status of each `retry_join` entry.

use std::time::Duration;

use super::{Founding, Listing, Said, Source};
use crate::types::Reason;

/// Explains why the agent is or is not ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// The reason code and its message.
    pub said: Said,
    /// How long the agent has reported the current reason code. A new message does not reset this.
    pub held: Duration,
    /// When the agent began to report the current reason code, in milliseconds since 1970.
    pub since_ms: u64,
    /// The agent is in a cluster.
    pub is_formed: bool,
    /// The agent's main loop has run recently.
    pub is_live: bool,
    /// The status of each join source.
    pub sources: Vec<Source>,
}

/// What `/v1/agent/why` shows in addition to a [`Report`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Details {
    /// The addresses from the last successful lookup of each `retry_join` entry, or `None` if no
    /// lookup has succeeded. The order matches [`Report::sources`].
    pub listings: Vec<Option<Listing>>,
    /// The progress of the bootstrap; `None` on a client, and once a cluster exists.
    pub founding: Option<Founding>,
}

impl Report {
    /// Whether the agent is ready to serve requests.
    pub fn is_ready(&self) -> bool {
        self.said.reason == Reason::Ready
    }

    /// Formats the status as `code: message`, for health probes, the log and the service manager.
    pub fn line(&self) -> String {
        format!("{}: {}", self.said.reason, self.said.line)
    }
}
