//! What a member announces about itself, and its status in gossip.

use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{ClusterId, Datacenter, NodeId, NodeName, RaftId};

/// The information that an agent publishes about itself through gossip. Other members forward it,
/// but never change it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// The member's node id.
    pub node_id: NodeId,
    /// The member's node name.
    pub name: NodeName,
    /// The datacenter the member is in.
    pub datacenter: Datacenter,
    /// When the member's process started, in milliseconds since the Unix epoch. Every restart
    /// raises this value, so announcements from the new process supersede those from the old
    /// process.
    pub generation: u64,
    /// How many times the member has changed this announcement since its process started.
    pub version: u64,
    /// The member's gossip address, for both UDP and TCP.
    pub gossip_addr: SocketAddr,
    /// Version of the program, such as `0.1.0`.
    pub build: String,
    /// The cluster the member belongs to, if it has joined one.
    pub cluster: Option<ClusterId>,
    /// Server or client.
    pub role: Role,
}

impl Announcement {
    /// Returns the server-specific part of the announcement, or `None` if the member is a client.
    pub const fn server(&self) -> Option<&ServerRole> {
        match &self.role {
            Role::Server(server) => Some(server),
            Role::Client => None,
        }
    }

    /// Whether this announcement is newer than another from the same member.
    pub fn is_newer(&self, other: &Self) -> bool {
        (self.generation, self.version) > (other.generation, other.version)
    }
}

/// The mode of an agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// Holds no replicated state, and forwards requests to servers.
    Client,
    /// Takes part in consensus.
    Server(ServerRole),
}

/// The additional fields in a server's announcement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerRole {
    /// The server's raft id, which is tied to its data directory.
    pub raft_id: RaftId,
    /// The address for RPCs and raft messages; port 8300 by default.
    pub rpc_addr: SocketAddr,
    /// `bootstrap_expect`, if it was given.
    pub expect: Option<u32>,
    /// Whether the server was started with `-bootstrap`.
    pub bootstrap: bool,
}

/// How gossip sees a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum MemberStatus {
    /// The member responds to probes.
    Alive,
    /// The member announced that it is about to leave.
    Leaving,
    /// The member left, voluntarily or through `force-leave`.
    Left,
    /// The member stopped responding without announcing a leave.
    Failed,
}

impl MemberStatus {
    /// Returns the numeric code for this status in Consul's API.
    pub const fn code(self) -> u8 {
        match self {
            Self::Alive => 1,
            Self::Leaving => 2,
            Self::Left => 3,
            Self::Failed => 4,
        }
    }

    /// The status as the `members` command prints it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Alive => "alive",
            Self::Leaving => "leaving",
            Self::Left => "left",
            Self::Failed => "failed",
        }
    }
}

/// A member as gossip sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The member's latest announcement about itself. Copies of the member list share this
    /// allocation.
    pub info: Arc<Announcement>,
    /// The member's status.
    pub status: MemberStatus,
}
