//! The messages for other datacenters. Never change a field, and add variants only at the end.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::Request;
use crate::api::wan::Failover;
use crate::peers::datacenters::{Claim, Listing, Rejection};
use crate::types::{ClusterId, Datacenter};

/// The datacenter that a request is for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Target {
    pub(crate) datacenter: String,
    /// Between datacenters, the receiver's cluster and the sender's. They stand in for the id in
    /// the frame. A client leaves them to its server.
    pub(crate) clusters: Option<(ClusterId, ClusterId)>,
}

/// A request that concerns several datacenters.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum WanRequest {
    /// Asks for the receiver's table of datacenters.
    Hello(Box<Hello>),
    /// Asks which datacenters there are.
    List,
    /// Asks for a part of what another server of the receiver's cluster holds. The sender cannot
    /// use that address itself, because private ranges overlap.
    Relay(Box<(SocketAddr, Part)>),
    Failover(Box<Failover>),
}

/// A part of a large result or of a snapshot.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Part {
    Result { id: u64, offset: usize },
    Snapshot(u64),
}

impl From<Part> for Request {
    fn from(part: Part) -> Self {
        match part {
            Part::Result { id, offset } => Self::Chunk { id, offset },
            Part::Snapshot(id) => Self::SnapshotChunk(id),
        }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Hello {
    pub(crate) claim: Claim,
    /// Whether the receiver should connect back.
    pub(crate) invites: bool,
    /// The digest of a listing that the sender already has.
    pub(crate) digest: u64,
    pub(crate) nonce: u64,
    /// The nonce, encrypted with the sender's gossip key if it has one.
    pub(crate) proof: Option<Vec<u8>>,
}

/// The response to a [`Hello`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Greeting {
    pub(crate) name: Datacenter,
    pub(crate) outcome: Result<Welcome, Rejection>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Welcome {
    pub(crate) claim: Claim,
    /// The nonce, encrypted with the gossip key. Only a sender that has proved the key gets it.
    pub(crate) proof: Option<Vec<u8>>,
    pub(crate) digest: u64,
    /// `None` if the sender has it.
    pub(crate) listing: Option<Listing>,
}
