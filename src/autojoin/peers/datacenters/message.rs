//! What servers tell each other about datacenters. These types are sent and stored: never change a
//! field, and add variants only at the end.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::types::{ClusterId, Datacenter, Member, MemberStatus};
use serde::{Deserialize, Serialize};

/// What a server says about itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    pub name: Datacenter,
    pub cluster: ClusterId,
    /// Its server port, as other datacenters reach it.
    pub addr: SocketAddr,
    /// The number of its cluster's removal. A higher one than the receiver's ends that removal.
    pub removal: u64,
    /// The lost clusters whose name an operator has given to this one.
    pub replaces: Vec<ClusterId>,
}

/// A row of a server's table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    pub name: Datacenter,
    pub(crate) cluster: ClusterId,
    /// When the cluster was pinned to the name, in milliseconds since the Unix epoch.
    pub(crate) since_ms: u64,
    pub(crate) servers: Vec<Member>,
    /// For how long none of them has answered; `None` while one does.
    pub silent_hours: Option<u32>,
}

/// A server's table.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listing {
    /// The servers of its own cluster, each with its [`Claim::addr`] as the gossip address.
    pub(crate) servers: Vec<Member>,
    pub links: Vec<Link>,
    pub(crate) removals: BTreeMap<ClusterId, u64>,
}

/// Why a server does not deal with another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    #[error("ports.serf_wan is -1")]
    Closed,
    #[error("the server is in no cluster yet")]
    NoCluster,
    #[error(
        "the gossip keys differ, and the servers do not both use mutual TLS with verify_server_hostname"
    )]
    Key,
    /// With the number of the removal.
    #[error("an operator has removed the other cluster; `quorate join -wan` lets it back in")]
    Removed(u64),
    /// With the cluster that has the name.
    #[error("that name belongs to cluster {0}")]
    Conflict(ClusterId),
    #[error("the limit of {} datacenters is reached", super::DATACENTERS_MAX)]
    Full,
    #[error("the caller has no certificate for the servers of the datacenter that it names")]
    Certificate,
}

/// A datacenter as the API shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listed {
    pub name: Datacenter,
    /// To its nearest server; `None` while none has answered.
    pub round_trip: Option<Duration>,
    pub servers: Vec<Member>,
}

impl Listed {
    pub fn is_silent(&self) -> bool {
        let mut servers = self.servers.iter();
        servers.all(|it| it.status != MemberStatus::Alive)
    }
}
