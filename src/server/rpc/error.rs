//! RPC errors. They tell the caller whether the failed request may have run on the peer.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::{Conflict, HelloError, Refusal};

/// Whether a failed request may have run. The caller uses this to decide if a retry is safe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// The request was not run. It is safe to retry on the same agent or on another.
    NotSent,
    /// The request may have run, or may yet run.
    Unknown,
    /// The remote service received the request and refused it.
    Answered,
}

/// A failure to complete a request.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum RpcError {
    /// The connection could not be established.
    #[error("connect to {addr}")]
    Unreachable {
        /// The address dialled.
        addr: SocketAddr,
        /// The I/O error; `TimedOut` if there was no response.
        source: Arc<io::Error>,
    },
    /// The handshake failed: the other end is not a compatible agent.
    #[error("handshake with the agent at {addr}")]
    Hello {
        /// The address dialled.
        addr: SocketAddr,
        /// Why the handshake failed.
        source: HelloError,
    },
    /// The two agents belong to different clusters.
    #[error("{conflict}")]
    ClusterConflict {
        /// The names and ids of both agents.
        conflict: Arc<Conflict>,
        /// Whether the request may have run. This is normally `NotSent`. It is `Unknown` if the
        /// peer accepted the request, but its response carried a different cluster id.
        outcome: Outcome,
    },
    /// The connection was lost before the response arrived.
    #[error("connection to {addr} was lost")]
    Broken {
        /// The other agent.
        addr: SocketAddr,
        /// Whether the request may have run. `NotSent` if it was still queued, or if the other
        /// agent was shutting down and declined it.
        outcome: Outcome,
        /// The I/O error.
        source: Arc<io::Error>,
    },
    /// The request timed out.
    #[error("no answer from {addr} within {} ms", deadline.as_millis())]
    Deadline {
        /// The other agent.
        addr: SocketAddr,
        /// The request's timeout.
        deadline: Duration,
        /// `NotSent` if the request was still queued.
        outcome: Outcome,
    },
    /// The other agent has reached its limit of concurrent requests.
    #[error("the agent at {addr} has reached its limit of concurrent requests")]
    Busy {
        /// The other agent.
        addr: SocketAddr,
    },
    /// The request exceeds the maximum payload size of a frame.
    #[error("a request of {bytes} bytes to {addr} is larger than {max_bytes}")]
    Large {
        /// The intended receiver.
        addr: SocketAddr,
        /// Size of the payload.
        bytes: usize,
        /// The size limit.
        max_bytes: usize,
    },
    /// The remote service refused the request.
    #[error("the agent at {addr} refused")]
    Refused {
        /// The other agent.
        addr: SocketAddr,
        /// The service's reason.
        source: Refusal,
    },
}

impl RpcError {
    /// Whether the request may have run.
    pub const fn outcome(&self) -> Outcome {
        match self {
            Self::Unreachable { .. }
            | Self::Hello { .. }
            | Self::Busy { .. }
            | Self::Large { .. } => Outcome::NotSent,
            Self::ClusterConflict { outcome, .. }
            | Self::Broken { outcome, .. }
            | Self::Deadline { outcome, .. } => *outcome,
            Self::Refused { .. } => Outcome::Answered,
        }
    }
}
