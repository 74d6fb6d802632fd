//! The TCP connections that the gossip state machine asks its I/O driver to open.

use std::net::SocketAddr;

use super::identity::Identity;
use crate::types::NodeId;

/// An outgoing push/pull (an exchange of member lists over TCP) for the driver to perform.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Call {
    /// A push/pull with any agent at this address.
    Exchange(SocketAddr),
    /// A push/pull with this specific member. Fails if another agent now has the address.
    ExchangeWith(SocketAddr, NodeId),
    /// A push/pull with a suspected member, to find out whether it is alive.
    CheckSuspect(Identity),
    /// Checks whether a member still runs at its old address, before a new address is accepted for
    /// that member. The old address is the one that this agent saved before restarting.
    CheckOldAddress(SocketAddr, NodeId),
}

/// The agent at the other end of a push/pull.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Partner {
    /// Another member; lists were exchanged.
    Other(NodeId),
    /// This agent itself.
    Own,
}

/// Agents to exchange member lists with (push/pull) at the next tick. Each field keeps only the
/// latest agent, so that a flood of datagrams does not become a flood of connections.
#[derive(Debug, Default)]
pub(crate) struct FollowUps {
    /// The sender of a datagram, if that sender is not in the member list. This agent must have
    /// missed the gossip that introduced it.
    pub(crate) unknown: Option<SocketAddr>,
    /// An agent from another cluster, or with this agent's node id. The push/pull lets both sides
    /// report the conflict.
    pub(crate) conflicting: Option<SocketAddr>,
    /// A member with the same name as this agent. The push/pull lets both sides report the
    /// conflict.
    pub(crate) same_name: Option<(SocketAddr, NodeId)>,
}
