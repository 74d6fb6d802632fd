//! The readiness report for operators. It says why the agent is or is not ready, and for how long
//! that has been so. It also gives the status of each `retry_join` entry.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::types::{Reason, Warning, WarningCode};

use super::{BootstrapProgress, Finding, Readiness, Source};

/// Explains why the agent is or is not ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// The agent's node name.
    pub node: String,
    /// The reason code and its message.
    pub readiness: Readiness,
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
    /// This server's progress in bootstrapping a cluster. It is `None` if a cluster already exists,
    /// or if the agent is a client.
    pub founding: Option<BootstrapProgress>,
    /// The checks that have not passed, in order.
    pub findings: Vec<Finding>,
    pub warnings: BTreeMap<WarningCode, Warning>,
    /// The addresses beyond loopback at which the API serves every caller.
    pub open_api: Vec<String>,
    /// What keeps strangers out of the cluster, in one line.
    pub protection: String,
    /// The ids of the files' services whose present definition has not reached the catalog.
    pub unregistered: Vec<String>,
}

impl Report {
    /// The observed cause of the reason.
    pub fn cause(&self) -> Option<WarningCode> {
        self.findings.first()?.problem.cause
    }

    /// Whether the agent is ready to serve requests.
    pub fn is_ready(&self) -> bool {
        self.readiness.reason == Reason::Ready
    }

    /// Formats the readiness status as `code: message`. The line is shown to health probes, in the
    /// log, and to a service manager such as systemd.
    pub fn line(&self) -> String {
        format!("{}: {}", self.readiness.reason, self.readiness.line)
    }
}
