//! The messages for other datacenters. Never change a field, and add variants only at the end.

use std::net::SocketAddr;

use quorate_api::wan::Failover;
use quorate_autojoin::peers::datacenters::{Claim, Listing, Rejection};
use quorate_base::types::{ClusterId, Datacenter};
use serde::{Deserialize, Serialize};

use super::Request;

/// The datacenter that a request is for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    pub datacenter: String,
    /// Between datacenters, the receiver's cluster and the sender's. They stand in for the id in
    /// the frame. A client leaves them to its server.
    pub clusters: Option<(ClusterId, ClusterId)>,
}

/// A request that concerns several datacenters.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum WanRequest {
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
pub enum Part {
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
pub struct Hello {
    pub claim: Claim,
    /// Whether the receiver should connect back.
    pub invites: bool,
    /// The digest of a listing that the sender already has.
    pub digest: u64,
    pub nonce: u64,
    /// The nonce, encrypted with the sender's gossip key if it has one.
    pub proof: Option<Vec<u8>>,
}

/// The response to a [`Hello`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Greeting {
    pub name: Datacenter,
    pub outcome: Result<Welcome, Rejection>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Welcome {
    pub claim: Claim,
    /// The nonce, encrypted with the gossip key. Only a sender that has proved the key gets it.
    pub proof: Option<Vec<u8>>,
    pub digest: u64,
    /// `None` if the sender has it.
    pub listing: Option<Listing>,
}
