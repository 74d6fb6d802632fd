//! The TCP connections that the state machine asks its driver to open.

use std::net::SocketAddr;

use super::identity::Identity;
use crate::types::NodeId;

/// A push/pull to carry out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Call {
    /// A push/pull with any agent at this address.
    Exchange(SocketAddr),
    /// A push/pull with this member, and not with another agent that has its address now.
    ExchangeWith(SocketAddr, NodeId),
    /// A push/pull with a suspected member, to find out whether it is alive.
    CheckSuspect(Identity),
    /// A push/pull with a member at the address that it had before this agent restarted.
    CheckHome(SocketAddr, NodeId),
}

/// The agent that answered a push/pull.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Partner {
    /// Another member; lists were exchanged.
    Other(NodeId),
    /// This agent itself.
    Own,
}

/// Agents to call at the next tick. Only the latest of each kind is kept, so that a flood of
/// datagrams does not become a flood of connections.
#[derive(Debug, Default)]
pub(crate) struct FollowUps {
    /// The sender of a datagram that is not in the list: its announcement was missed.
    pub(crate) unknown: Option<SocketAddr>,
    /// An agent of another cluster, or with this agent's node id: both sides should report it.
    pub(crate) conflicting: Option<SocketAddr>,
    /// The member that has this agent's name: both sides should report the conflict.
    pub(crate) same_name: Option<(SocketAddr, NodeId)>,
}
