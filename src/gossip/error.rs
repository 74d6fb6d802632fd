//! Gossip errors. If a join fails, no member list was merged. If gossip fails to start, no port
//! stays bound.

use std::io;
use std::net::{IpAddr, SocketAddr};

use super::conflict::Conflict;
use super::key::Fingerprint;

/// An error from a gossip operation.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum GossipError {
    /// The gossip address could not be bound.
    #[error(
        "listening for gossip over {protocol} at {addr}: stop whatever uses that address, or \
         choose another one with `bind_addr` and `ports.serf_lan`"
    )]
    Bind {
        /// `TCP` or `UDP`.
        protocol: &'static str,
        /// The address.
        addr: SocketAddr,
        /// The I/O error.
        source: io::Error,
    },
    /// The advertised address is one that other agents cannot connect to, such as `0.0.0.0`.
    #[error(
        "advertising {addr}: other agents cannot connect to this address; set `advertise_addr`"
    )]
    Advertise {
        /// The address.
        addr: SocketAddr,
    },
    /// The metadata that this agent announces about itself is too large for a datagram. The
    /// previous metadata remains in effect.
    #[error("this agent's gossip metadata is {bytes} bytes; the limit is {max}")]
    Large {
        /// Size of the announcement, in bytes.
        bytes: usize,
        /// The maximum size, in bytes.
        max: usize,
    },
    /// The TCP connection could not be established.
    #[error("dial tcp {addr}")]
    Connect {
        /// The address.
        addr: SocketAddr,
        /// The I/O error.
        source: io::Error,
    },
    /// The exchange timed out.
    #[error("{step} {addr} timed out")]
    Timeout {
        /// The address.
        addr: SocketAddr,
        /// The step, such as `connecting to`.
        step: &'static str,
    },
    /// This agent tried to reach a specific member, but a different agent answered at that address.
    #[error("{addr} now belongs to a different agent")]
    Elsewhere {
        /// The address.
        addr: SocketAddr,
    },
    /// The connection failed before the exchange completed.
    #[error("{operation} {addr}")]
    Stream {
        /// The address.
        addr: SocketAddr,
        /// What was being done, such as `reading from`.
        operation: &'static str,
        /// The I/O error.
        source: io::Error,
    },
    /// The program at the address does not speak this protocol.
    #[error("{addr} answers with a malformed {what}; is it the gossip port of a quorate agent?")]
    Malformed {
        /// The address.
        addr: SocketAddr,
        /// What was being read.
        what: &'static str,
    },
    /// The two agents have different keys.
    #[error(
        "gossip key mismatch with {addr} (mine {mine}); if both are of one cluster, set the same `encrypt` or secret file on both"
    )]
    KeyMismatch {
        /// The address.
        addr: SocketAddr,
        /// Fingerprint of this agent's key.
        mine: Fingerprint,
    },
    /// The other agent requires encryption, and this one does not encrypt.
    #[error(
        "{addr} accepts encrypted gossip only; correct `retry_join` if that is another cluster. \
         If the servers have a secret file, this agent has read \
         no `secure_join` block: add one, in a file that ends in .hcl, and restart it. Otherwise set \
         their key as `encrypt`, leave `encrypt_verify_outgoing` on, and restart it"
    )]
    KeyMissing {
        /// The address.
        addr: SocketAddr,
    },
    /// This agent requires encryption, but the other agent does not encrypt.
    #[error(
        "{addr} does not encrypt gossip, but this agent requires it; if both are of one cluster, set `encrypt` there and restart it"
    )]
    KeyAbsentThere {
        /// The address.
        addr: SocketAddr,
    },
    /// This agent's settings exclude the address.
    #[error("{addr} is in none of the networks of `serf_lan_allowed_cidrs` on this agent")]
    NotAllowed {
        /// The address.
        addr: SocketAddr,
    },
    /// The other agent does not admit this agent's address.
    #[error(
        "{addr} does not admit the address {own}: without credentials an agent admits only private \
         networks and the machines that it is told to join, and with `serf_lan_allowed_cidrs` only \
         the networks in that setting"
    )]
    NotAllowedThere {
        /// The address.
        addr: SocketAddr,
        /// This agent's address, as the other one sees it.
        own: IpAddr,
    },
    /// The operating system failed to provide random bytes for a nonce.
    #[error("encrypting gossip for {addr}: failed to generate a random nonce")]
    Randomness {
        /// The address.
        addr: SocketAddr,
    },
    /// One agent refused the other because of a conflict, such as a duplicate node name. No member
    /// list was merged.
    #[error("{conflict}")]
    Refused {
        /// The address.
        addr: SocketAddr,
        /// The conflict as this agent sees it.
        conflict: Box<Conflict>,
    },
    /// The remote agent has just started and has no cluster yet. It postpones incoming joins until
    /// it has tried its own join addresses, such as those in `retry_join`.
    #[error("{addr} has just started and is still trying its own join addresses")]
    Early {
        /// The remote agent's address.
        addr: SocketAddr,
    },
    /// The remote agent is leaving the cluster.
    #[error("{addr} is leaving and no longer accepts joins")]
    LeavingThere {
        /// The address.
        addr: SocketAddr,
    },
    /// This agent left or was stopped.
    #[error("cannot join: this agent has left or was stopped")]
    Stopped,
    /// No member has this name.
    #[error("No node found with name '{name}'")]
    UnknownName {
        /// The name as given.
        name: String,
    },
}

/// The step of a [`GossipError::Timeout`] that happened before there was a connection.
pub(super) const CONNECTING: &str = "connecting to";

impl GossipError {
    /// Whether no TCP connection could be established.
    pub fn is_unanswered(&self) -> bool {
        match self {
            Self::Connect { .. } => true,
            Self::Timeout { step, .. } => *step == CONNECTING,
            _ => false,
        }
    }
}
