//! Conflicts that keep an agent from joining, such as a duplicate node name.
//!
//! The `table` module detects conflicts during a member list exchange. The response tells the
//! refused agent about the conflict, so that it can report why it cannot join. Error messages match
//! Consul's where an equivalent exists.

use std::fmt;
use std::net::SocketAddr;

use quorate_base::types::{Announcement, ClusterId, Datacenter, NodeId, NodeName, Reason};
use serde::{Deserialize, Serialize};

/// What two members disagree about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ConflictKind {
    /// The two members belong to different clusters.
    Cluster,
    /// An agent that belongs to no cluster yet has found members of two different clusters.
    AmbiguousCluster,
    /// Two live agents have the same node id.
    NodeId,
    /// Two live members have the same name.
    NodeName,
    /// The two members are in different datacenters.
    Datacenter,
}

impl ConflictKind {
    /// The reason that the refused agent reports.
    pub const fn reason(self) -> Reason {
        match self {
            Self::Cluster => Reason::ClusterConflict,
            Self::AmbiguousCluster => Reason::AmbiguousCluster,
            Self::NodeId => Reason::NodeIdConflict,
            Self::NodeName => Reason::NameConflict,
            Self::Datacenter => Reason::WrongDatacenter,
        }
    }

    /// The stable code of the reason.
    pub const fn code(self) -> &'static str {
        self.reason().code()
    }
}

/// One of the two agents in a conflict, such as a duplicate node name. Details may be unknown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerIdentity {
    /// The agent's gossip address, or the source address of its datagram.
    pub addr: SocketAddr,
    /// The agent's node id. `None` if the conflict was detected from a UDP datagram alone.
    pub node_id: Option<NodeId>,
    /// The agent's name. `None` if the conflict was detected from a UDP datagram alone.
    pub name: Option<NodeName>,
    /// The agent's datacenter. `None` if the conflict was detected from a UDP datagram alone.
    pub datacenter: Option<Datacenter>,
    /// The agent's cluster id. `None` if the agent has no cluster yet, or if the conflict was
    /// detected from a UDP datagram alone.
    pub cluster: Option<ClusterId>,
    /// A number that increases each time the agent restarts. `None` if the conflict was detected
    /// from a UDP datagram alone.
    pub generation: Option<u64>,
    /// Whether the agent is known to be a server. Not sent on the wire.
    #[serde(skip)]
    pub is_server: bool,
}

impl PeerIdentity {
    /// A party for which only the address is known.
    pub(crate) const fn unknown(addr: SocketAddr) -> Self {
        Self {
            addr,
            node_id: None,
            name: None,
            datacenter: None,
            cluster: None,
            generation: None,
            is_server: false,
        }
    }

    /// Formats the party as `'name' at address`, omitting the name if it is unknown.
    fn name_and_addr(&self) -> String {
        match &self.name {
            Some(name) => format!("'{name}' at {}", self.addr),
            None => format!("at {}", self.addr),
        }
    }
}

impl From<&Announcement> for PeerIdentity {
    fn from(info: &Announcement) -> Self {
        Self {
            addr: info.gossip_addr,
            node_id: Some(info.node_id),
            name: Some(info.name.clone()),
            datacenter: Some(info.datacenter.clone()),
            cluster: info.cluster,
            generation: Some(info.generation),
            is_server: info.server().is_some(),
        }
    }
}

/// The name in quotes, or the address if the name is unknown.
impl fmt::Display for PeerIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "'{name}'"),
            None => write!(f, "at {}", self.addr),
        }
    }
}

/// The member that refused this agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefusedBy {
    /// We were refused by the very agent that we conflict with. It replied, so it is known to be
    /// alive.
    Other,
    /// The refusal came from a member that merely knows the conflicting agent. For example, that
    /// member already lists an agent with our name.
    Third,
}

/// A conflict between two agents. One of them was refused because of the conflict.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conflict {
    /// What the two agents disagree about.
    pub kind: ConflictKind,
    /// The existing member with which the refused agent conflicts. This member may be the agent
    /// that detected the conflict, or any other member.
    pub ours: PeerIdentity,
    /// The agent that was refused.
    pub theirs: PeerIdentity,
    /// True if the refused agent conflicts with the agent that refused it. False if it conflicts
    /// with some other member of the cluster.
    pub own: bool,
    /// Who refused to admit this agent. `None` if it was this agent that refused a peer. Not sent
    /// on the wire.
    #[serde(skip)]
    pub refused_by: Option<RefusedBy>,
}

impl Conflict {
    /// Swaps `ours` and `theirs`. When a peer refuses this agent, the peer describes the conflict
    /// from its own side. Swapping converts that description to our side.
    pub(crate) fn swap_sides(self) -> Self {
        Self {
            kind: self.kind,
            ours: self.theirs,
            theirs: self.ours,
            own: true,
            refused_by: Some(if self.own {
                RefusedBy::Other
            } else {
                RefusedBy::Third
            }),
        }
    }

    /// Whether two conflicts have the same kind and parties. An unknown node id matches any node
    /// id.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        let key = |c: &Self| (c.kind, c.ours.addr, c.theirs.addr);
        let (mine, theirs) = (self.theirs.node_id, other.theirs.node_id);
        key(self) == key(other) && (mine == theirs || mine.is_none() || theirs.is_none())
    }

    /// Returns whether the other agent's node id is known, and not just its address.
    pub const fn is_named(&self) -> bool {
        self.theirs.node_id.is_some()
    }

    fn fmt_clusters(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // `cluster` is `None` in two cases. If the node id is known, the agent really has no
        // cluster. Otherwise we saw only a datagram from it, and do not know its cluster id.
        let cluster_of = |party: &PeerIdentity| match party.cluster {
            Some(id) => format!("cluster {id}"),
            None if party.node_id.is_some() => String::from("no cluster yet"),
            None => String::from("another cluster"),
        };
        let (ours, our_cluster) = (self.ours.name_and_addr(), cluster_of(&self.ours));
        let (theirs, their_cluster) = (self.theirs.name_and_addr(), cluster_of(&self.theirs));
        write!(f, "Member {theirs} belongs to {their_cluster}, ")?;
        match self.kind {
            ConflictKind::AmbiguousCluster => write!(
                f,
                "while {ours} already knows members of {our_cluster}; \
                 a new agent that finds two clusters joins neither"
            ),
            _ => write!(f, "{ours} to {our_cluster}"),
        }
    }

    /// Writes Consul's name conflict message, followed by the node ids of the two members.
    fn fmt_names(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.theirs.name.as_ref().map_or("", NodeName::as_str);
        let (mine, theirs) = (self.ours.addr, self.theirs.addr);
        let id = |party: &PeerIdentity| party.node_id.unwrap_or_default();
        write!(
            f,
            "Conflicting address for {name}. Mine: {mine} Theirs: {theirs} Old state: 0 (node ids {} \
             and {})",
            id(&self.ours),
            id(&self.theirs)
        )
    }

    fn fmt_node_ids(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = self.theirs.node_id.unwrap_or_default();
        write!(f, "Member {} has conflicting node ID '{id}' ", self.theirs)?;
        if self.own {
            write!(f, "with this agent's ID")?;
        } else {
            write!(f, "with member {}", self.ours)?;
        }
        write!(f, " ({} and {})", self.theirs.addr, self.ours.addr)
    }
}

/// Uses Consul's messages, extended with names, addresses and cluster ids.
impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            ConflictKind::Cluster | ConflictKind::AmbiguousCluster => self.fmt_clusters(f),
            ConflictKind::NodeId => self.fmt_node_ids(f),
            ConflictKind::NodeName => self.fmt_names(f),
            ConflictKind::Datacenter => {
                let [ours, theirs] = [&self.ours, &self.theirs]
                    .map(|party| party.datacenter.as_ref().map_or("", Datacenter::as_str));
                write!(
                    f,
                    "Member {} part of wrong datacenter '{theirs}'; {} is in '{ours}'",
                    self.theirs, self.ours
                )
            }
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn party(name: &str, port: u16) -> PeerIdentity {
        PeerIdentity {
            addr: SocketAddr::from(([10, 0, 0, 1], port)),
            node_id: Some(NodeId::new(u128::from(port))),
            name: Some(name.parse().unwrap()),
            datacenter: Some("dc2".parse().unwrap()),
            cluster: None,
            generation: Some(100),
            is_server: false,
        }
    }

    pub(crate) fn conflict(kind: ConflictKind, own: bool) -> Conflict {
        Conflict {
            kind,
            ours: party("y", 1),
            theirs: party("x", 2),
            own,
            refused_by: None,
        }
    }

    #[test]
    fn swap_sides_exchanges_parties() {
        for (own, by) in [(true, RefusedBy::Other), (false, RefusedBy::Third)] {
            let seen = conflict(ConflictKind::NodeId, own).swap_sides();
            assert_eq!((seen.ours, seen.theirs), (party("x", 2), party("y", 1)));
            assert_eq!(seen.refused_by, Some(by));
        }
    }

    #[test]
    fn conflict_texts_match_consul() {
        let id = "00000000-0000-0000-0000-000000000002";
        let rows = [
            (
                conflict(ConflictKind::NodeId, true),
                format!("Member 'x' has conflicting node ID '{id}' with this agent's ID"),
            ),
            (
                conflict(ConflictKind::NodeId, false),
                format!("Member 'x' has conflicting node ID '{id}' with member 'y'"),
            ),
            (
                conflict(ConflictKind::Datacenter, true),
                String::from("Member 'x' part of wrong datacenter 'dc2'"),
            ),
            (
                conflict(ConflictKind::NodeName, true),
                String::from("Conflicting address for x. Mine: 10.0.0.1:1 Theirs: 10.0.0.1:2 "),
            ),
        ];
        for (conflict, text) in rows {
            assert!(conflict.to_string().starts_with(&text), "{conflict}");
        }
    }
}
