//! Identifies this agent to its RPC peers, and rejects peers from other clusters.
//!
//! If two agents have different cluster ids, they refuse to talk. Each of them logs the conflict,
//! and reports it with the names and ids involved. An agent that has no cluster id yet may talk to
//! any agent.

use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use quorate_base::host::{LogLimiter, Refusal, lock};
use quorate_base::tls::Tls;
use quorate_base::types::{ClusterId, Datacenter, NodeId, NodeName, Reason};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::Instant;

/// The identity that an agent sends in the handshake of an RPC connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerIdentity {
    /// The agent's node id.
    pub node_id: NodeId,
    /// The agent's name.
    pub name: NodeName,
    /// The agent's datacenter.
    pub datacenter: Datacenter,
    /// The agent's cluster, if it has joined one.
    pub cluster: Option<ClusterId>,
    /// The start time of the agent's process, in milliseconds since the Unix epoch, or 0 if
    /// unknown. This distinguishes a restarted agent from its earlier run.
    pub generation: u64,
}

impl fmt::Display for PeerIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}) of ", self.name, self.node_id)?;
        match self.cluster {
            Some(cluster) => write!(f, "cluster {cluster}"),
            None => f.write_str("no cluster"),
        }
    }
}

/// The agent at the other end of a connection, as of the handshake.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remote {
    /// The identity that the peer sent in the handshake.
    pub party: PeerIdentity,
    /// The peer's socket address. For an inbound connection, this is its source address.
    pub addr: SocketAddr,
}

/// The sender of a request.
#[derive(Debug, Clone)]
pub struct Caller {
    /// The agent at the other end.
    pub remote: Arc<Remote>,
    /// The cluster id sent with this request. It can differ from the id in the handshake, because
    /// the sender may have joined a cluster since then.
    pub cluster: Option<ClusterId>,
    /// Whether the caller may act as a server. This is true if the caller presented a server
    /// certificate, or if this agent does not require such a certificate.
    pub may_be_server: bool,
    pub certified: Certified,
}

/// What a caller's certificate proves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Certified {
    /// A server of the datacenter that the caller names, which may be another one.
    Server,
    /// The enrolled node whose name the caller gives.
    Node,
    Nothing,
}

/// A connection or request between agents that have different cluster ids.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cluster-conflict: {own} met {other} at {addr}")]
pub struct Conflict {
    /// This agent's identity when the cluster ids were found to differ.
    pub own: PeerIdentity,
    /// The other agent's identity when the cluster ids were found to differ.
    pub other: PeerIdentity,
    /// The other agent's address.
    pub addr: SocketAddr,
}

/// This agent's identity on RPC connections.
#[derive(Debug, Clone)]
pub struct Identity {
    node_id: NodeId,
    name: NodeName,
    datacenter: Datacenter,
    generation: u64,
    cluster: watch::Receiver<Option<ClusterId>>,
    log: Arc<Mutex<LogLimiter<NodeId>>>,
    tls: Tls,
    pub(super) peers: Peers,
}

/// Whose server certificates an agent accepts when it connects.
#[derive(Debug, Clone)]
pub(super) enum Peers {
    Own,
    /// Those of this datacenter, or of any.
    Datacenter(Option<Datacenter>),
}

impl Identity {
    /// Creates an identity. The cluster id is read from the `cluster` channel for every frame, so
    /// even open connections pick up a new id.
    pub fn new(
        node_id: NodeId,
        name: NodeName,
        datacenter: Datacenter,
        cluster: watch::Receiver<Option<ClusterId>>,
    ) -> Self {
        Self {
            node_id,
            name,
            datacenter,
            generation: 0,
            cluster,
            log: Arc::default(),
            tls: Tls::default(),
            peers: Peers::Own,
        }
    }

    /// Sets the generation: the start time of the process, in milliseconds since 1970.
    #[must_use]
    pub fn in_life(mut self, generation: u64) -> Self {
        self.generation = generation;
        self
    }

    /// Sets the TLS certificates. Without them, connections are plaintext.
    #[must_use]
    pub fn proven_by(mut self, tls: Tls) -> Self {
        self.tls = tls;
        self
    }

    /// The same agent with the same certificates, but in no cluster.
    pub(super) fn without_cluster(&self) -> Self {
        Self {
            cluster: watch::channel(None).1,
            ..self.clone()
        }
    }

    /// The current TLS configuration.
    pub(super) const fn tls(&self) -> &Tls {
        &self.tls
    }

    /// The current cluster id.
    pub(super) fn cluster(&self) -> Option<ClusterId> {
        *self.cluster.borrow()
    }

    /// The identity to send in a handshake, with the current cluster id.
    pub(super) fn party(&self) -> PeerIdentity {
        PeerIdentity {
            node_id: self.node_id,
            name: self.name.clone(),
            datacenter: self.datacenter.clone(),
            cluster: self.cluster(),
            generation: self.generation,
        }
    }

    /// Refuses the other agent if both sides have a cluster id and the ids differ.
    ///
    /// # Errors
    ///
    /// The conflict, which has already been logged.
    pub(super) fn admit(
        &self,
        remote: &Remote,
        theirs: Option<ClusterId>,
    ) -> Result<(), Arc<Conflict>> {
        let ours = self.cluster();
        match (ours, theirs) {
            (Some(own), Some(other)) if own != other => Err(self.conflict(remote, ours, theirs)),
            _ => Ok(()),
        }
    }

    /// Reports a conflict with a peer in a different cluster. This is called both when
    /// this agent refuses the peer and when the peer refuses this agent.
    pub(super) fn conflict(
        &self,
        remote: &Remote,
        ours: Option<ClusterId>,
        theirs: Option<ClusterId>,
    ) -> Arc<Conflict> {
        let conflict = Arc::new(Conflict {
            own: PeerIdentity {
                cluster: ours,
                ..self.party()
            },
            other: PeerIdentity {
                cluster: theirs,
                ..remote.party.clone()
            },
            addr: remote.addr,
        });
        let refusal = Refusal {
            what: "refused an agent of another cluster",
            node: Some(remote.party.name.as_str()),
            addr: remote.addr,
            reason: Reason::ClusterConflict.code(),
            error: &conflict,
        };
        let mut log = lock(&self.log);
        refusal.log(&mut log, remote.party.node_id, Instant::now());
        conflict
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity(cluster: Option<u128>) -> Identity {
        let (_sender, cluster) = watch::channel(cluster.map(ClusterId::new));
        Identity::new(
            NodeId::new(1),
            "s1".parse().unwrap(),
            "dc1".parse().unwrap(),
            cluster,
        )
    }

    fn remote() -> Remote {
        Remote {
            party: PeerIdentity {
                node_id: NodeId::new(2),
                name: "s2".parse().unwrap(),
                datacenter: "dc1".parse().unwrap(),
                cluster: None,
                generation: 1,
            },
            addr: SocketAddr::from(([127, 0, 0, 1], 1)),
        }
    }

    #[test]
    fn only_two_different_clusters_conflict() {
        let rows = [
            (None, None, true),
            (None, Some(8), true),
            (Some(7), None, true),
            (Some(7), Some(7), true),
            (Some(7), Some(8), false),
        ];
        for (own, other, admitted) in rows {
            let got = identity(own).admit(&remote(), other.map(ClusterId::new));
            assert_eq!(got.is_ok(), admitted, "{own:?} {other:?}");
        }
    }

    #[test]
    fn conflict_names_both_sides() {
        let refused = identity(Some(7)).admit(&remote(), Some(ClusterId::new(8)));
        assert_eq!(
            refused.unwrap_err().to_string(),
            "cluster-conflict: \
             s1 (00000000-0000-0000-0000-000000000001) of \
             cluster 00000000-0000-0000-0000-000000000007 met \
             s2 (00000000-0000-0000-0000-000000000002) of \
             cluster 00000000-0000-0000-0000-000000000008 at 127.0.0.1:1"
        );
    }
}
