//! The readiness report for operators. It says why the agent is or is not ready, and for how long
//! that has been so. It also gives the status of each `retry_join` entry.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::types::Reason;

use super::{BootstrapProgress, Finding, Listing, Readiness, Source, Warning, WarningCode};

/// Explains why the agent is or is not ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// The reason code and its message.
    pub said: Readiness,
    /// How long the agent has been reporting the current reason code. The time keeps running if
    /// only the message text changes.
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

/// Extra diagnostics that the `/v1/agent/why` endpoint returns alongside the readiness [`Report`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Details {
    /// The addresses from the last successful lookup of each `retry_join` entry, or `None` if no
    /// lookup has succeeded. The order matches [`Report::sources`].
    pub listings: Vec<Option<Listing>>,
    /// This server's progress in bootstrapping a cluster. It is `None` if a cluster already exists,
    /// or if the agent is a client.
    pub founding: Option<BootstrapProgress>,
    #[doc(hidden)]
    pub findings: Vec<Finding>,
    #[doc(hidden)]
    pub warnings: BTreeMap<WarningCode, Warning>,
    /// The addresses beyond loopback at which the API serves every caller.
    #[doc(hidden)]
    pub open_api: Vec<String>,
}

impl Details {
    /// The observed cause of the reason.
    #[doc(hidden)]
    pub fn cause(&self) -> Option<WarningCode> {
        self.findings.first()?.problem.cause
    }
}

impl Report {
    /// Whether the agent is ready to serve requests.
    pub fn is_ready(&self) -> bool {
        self.said.reason == Reason::Ready
    }

    /// Formats the readiness status as `code: message`. The line is shown to health probes, in the
    /// log, and to a service manager such as systemd.
    pub fn line(&self) -> String {
        format!("{}: {}", self.said.reason, self.said.line)
    }
}
