//! Explains why this agent is not ready to serve requests. The explanation is a single reason code,
//! plus a message that names what is missing.
//!
//! This module does no I/O. After every change, the agent collects the [`Facts`] and runs one
//! ordered table of named checks. Each check passes, fails, or cannot tell yet. The first that does
//! not pass gives the reason, and the others are listed. An agent that passes all is ready.
//!
//! The order is: this machine, credentials, discovery, network, bootstrap, leader, catching up.

mod checks;
mod facts;
mod finding;
mod loopback;
mod report;
mod table;
pub mod testing;
#[cfg(test)]
mod tests;
mod words;

pub use facts::{Awaited, Facts, LookupNotes, ProbedServer, Stall};
pub use finding::{Finding, Problem};
pub use loopback::{loopback_warning, unbound_warning};
pub use report::Report;
pub use table::{Diagnosis, diagnose};

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use quorate_base::types::{NodeId, Reason};

use crate::join::Activity;
use serde::{Deserialize, Serialize};

/// The remedy if a certificate is rejected for its dates.
pub const CHECK_CLOCKS: &str = "Compare `date` on this machine and on the servers, and correct \
    the wrong clock; the agent then recovers by itself. If the clocks are right, renew the certificate.";

/// Explains why an agent is or is not ready, with a reason code and a message for the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Readiness {
    /// The reason.
    pub reason: Reason,
    /// A one-line explanation for the operator. It does not include the reason code.
    pub line: String,
    /// What the agent is waiting for or is blocked by: node names, addresses or `retry_join`
    /// entries.
    pub missing: Vec<String>,
}

impl Readiness {
    /// A reason with its default message.
    pub fn plain(reason: Reason) -> Self {
        Self::new(reason, reason.prose())
    }

    pub fn new(reason: Reason, line: impl Into<String>) -> Self {
        Self {
            reason,
            line: line.into(),
            missing: Vec::new(),
        }
    }

    /// Appends a detail to the message.
    fn and(mut self, detail: &str) -> Self {
        self.line = format!("{}; {detail}", self.line);
        self
    }
}

/// A voter of this server's cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Voter {
    /// The voter's name.
    pub name: String,
    /// The voter's IP address in the raft configuration.
    pub ip: IpAddr,
    /// The voter is alive in gossip.
    pub is_alive: bool,
}

/// The readiness status that a server reported to a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerReport {
    /// The server's address.
    pub by: String,
    /// The server's reason.
    pub readiness: Readiness,
}

impl ServerReport {
    /// Whether the server is ready to serve requests.
    pub fn is_ready(&self) -> bool {
        self.readiness.reason == Reason::Ready
    }

    /// Whether the server passes requests on to a leader, as it does while it waits for its vote.
    pub const fn has_leader(&self) -> bool {
        matches!(self.readiness.reason, Reason::Ready | Reason::Formed)
    }

    /// Whether the server is on its way into or out of the cluster. Its status then says nothing about
    /// the other servers.
    pub const fn is_in_transit(&self) -> bool {
        matches!(
            self.readiness.reason,
            Reason::Joining | Reason::Leaving | Reason::Removed
        )
    }

    /// Returns whether the reporting server lacks a leader. Merely waiting to bootstrap does not
    /// count.
    pub fn is_leaderless(&self) -> bool {
        matches!(
            self.readiness.reason,
            Reason::NoLeader | Reason::QuorumLost | Reason::PortUnreached
        )
    }
}

/// The status of a join source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    /// The source as configured, with secrets masked.
    pub name: String,
    /// What the source is doing.
    pub activity: Activity,
    /// How long the current attempt to join through this `retry_join` entry has been running. It is
    /// `None` between attempts.
    pub busy_for: Option<Duration>,
    /// Why the last attempt to join through this `retry_join` entry failed, if it did.
    pub failure: Option<Reason>,
    /// The full text of the last error. Empty if there was no error, or if the text adds nothing to
    /// `failure`.
    pub error: String,
    /// The agents that rejected this agent during its last attempt to join through this
    /// `retry_join` entry.
    pub refused: Vec<Refused>,
    /// The time since the last failed attempt to join through this `retry_join` entry.
    pub failed_ago: Option<Duration>,
    /// The time until the next attempt.
    pub next_in: Option<Duration>,
    /// The result of the last successful lookup, and the time since then.
    pub listing: Option<(Listing, Duration)>,
}

/// The addresses that a join source (a `retry_join` entry) returned in its last successful lookup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Listing {
    /// How many addresses the `retry_join` entry resolved to, including this agent's own address.
    pub count: usize,
    /// No part of the lookup failed.
    #[serde(rename = "Complete")]
    pub is_complete: bool,
    /// The parts of the lookup that failed.
    pub gaps: Vec<Gap>,
    /// The first few addresses in the result.
    pub addresses: Vec<String>,
}

/// A partial failure in looking up the addresses for a `retry_join` entry. For example, one page of
/// a cloud API's results failed to load while the other pages succeeded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Gap {
    /// The part, such as `page 3`.
    pub part: String,
    /// The kind of failure.
    pub kind: String,
    /// The full error message.
    pub error: String,
}

/// How far the servers have got in bootstrapping a new cluster, as seen by this server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct BootstrapProgress {
    /// How many servers are needed; `None` if this server has no `bootstrap_expect`.
    pub expect: Option<u32>,
    /// Names of the servers that are ready to bootstrap, including this server.
    pub here: Vec<String>,
    /// The servers, addresses and `retry_join` entries that have not answered yet. The bootstrap
    /// cannot continue until they do.
    pub silent: Vec<String>,
    /// The server that asks, or will soon ask, the other servers to form a new cluster.
    pub proposer: Option<String>,
    /// The id that the new cluster will have; `None` until a server has started the bootstrap.
    pub cluster: Option<String>,
}

/// The result of asking one server for its readiness status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerWord {
    /// The server's name.
    pub name: String,
    /// The server's node id.
    pub node_id: NodeId,
    /// The address that was queried.
    pub address: SocketAddr,
    /// The server's readiness status, or the error from requesting it.
    pub readiness: Result<Readiness, String>,
}

/// An address whose agent was reachable but refused the join.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refused {
    /// The address.
    pub address: String,
    /// The cause.
    pub reason: Reason,
    /// The full error message.
    pub error: String,
}
