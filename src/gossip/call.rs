//! The TCP connections that the gossip state machine asks its I/O driver to open.

use std::net::SocketAddr;

use quorate_base::types::NodeId;

use super::identity::Identity;

/// An outgoing push/pull (an exchange of member lists over TCP) for the driver to perform.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Call {
    /// Exchanges member lists with whichever agent listens at this address.
    Exchange(SocketAddr),
    /// Exchanges member lists with this specific member. Fails if a different agent answers at the
    /// address.
    ExchangeWith(SocketAddr, NodeId),
    /// Tests whether a suspected member is alive, with a ping over TCP.
    CheckSuspect(Identity),
    /// Checks whether a member still answers at its old address. This agent saved that address
    /// before restarting. The check runs when the member shows up at a new address, before the new
    /// address is accepted.
    CheckOldAddress(SocketAddr, NodeId),
}

/// Identifies who answered when this agent tried to exchange member lists with an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Partner {
    /// Another member; lists were exchanged.
    Other(NodeId),
    /// This agent itself.
    Own,
}

/// The peers to exchange member lists with, the next time this agent's periodic work runs. Each
/// field holds only the most recently recorded peer. A flood of datagrams therefore cannot cause a
/// flood of connections.
#[derive(Debug, Default)]
pub(crate) struct FollowUps {
    /// An agent that sent us a datagram but is not in our member list. We must have missed the
    /// gossip about its joining.
    pub(crate) unknown: Option<SocketAddr>,
    /// A peer that belongs to another cluster, or that uses the same node id as this agent.
    /// Exchanging member lists with the peer lets both sides report the conflict.
    pub(crate) conflicting: Option<SocketAddr>,
    /// A member with the same name as this agent. Exchanging member lists with that member lets
    /// both sides report the duplicate name.
    pub(crate) same_name: Option<(SocketAddr, NodeId)>,
}
