//! The type parameters for openraft, and aliases for the types derived from them.
//!
//! openraft is configured to allow only one leader per term (`leader_id_std`). Log ids therefore
//! compare by term and index alone, as in the raft paper.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use quorate_base::host::Location;
use serde::{Deserialize, Serialize};

use super::delays::StoredDelay;
use super::error::ErrorMessage;
pub(super) use quorate_base::types::encoded_len;
use quorate_base::types::{NodeId, RaftId};
use quorate_state::parts::Growth;
use quorate_state::{Applied, Command, State};

/// A node's details in the raft configuration. The configuration maps each raft id to a `Peer`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// The id of the agent that runs this raft node. A server has two ids: this `NodeId`, and the
    /// `RaftId` by which raft knows it. Wiping the server's data always changes its `RaftId`. The
    /// `NodeId` stays the same only if it is configured or derived from the host.
    pub node_id: NodeId,
    /// The agent's name, for display only.
    pub name: String,
    /// The address at which the node receives raft messages; port 8300 by default.
    pub rpc_addr: SocketAddr,
}

/// A command in the raft log.
///
/// `Debug` and `Display` hide the command's contents, because openraft prints entries in its
/// tracing output. The `Arc` keeps clones cheap, since every reader of the raft log gets its own
/// clone of an entry.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Proposal(pub(super) Arc<Command>);

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("command")
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("command")
    }
}

/// The result of a command, and how the command has changed the state's size.
pub(super) type Written = (Applied, Growth);

openraft::declare_raft_types!(
    /// Our instantiation of openraft.
    pub(super) TypeConfig:
        D = Proposal,
        R = Written,
        NodeId = RaftId,
        Node = Peer,
        Term = u64,
        LeaderId = openraft::impls::leader_id_std::LeaderId<u64, RaftId>,
        ErrorSource = ErrorMessage,
);

/// Term and index of a log entry.
pub(super) type LogId = openraft::alias::LogIdOf<TypeConfig>;
/// A log entry.
pub(super) type Entry = openraft::alias::EntryOf<TypeConfig>;
/// The payload of a log entry.
pub(super) type Payload = openraft::alias::PayloadOf<TypeConfig>;
/// A term, the candidate voted for, and whether a quorum granted the vote.
pub(super) type Vote = openraft::alias::VoteOf<TypeConfig>;
/// A raft configuration and its position in the log.
pub(super) type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
/// The last log id and the raft configuration included in a snapshot.
pub(super) type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;
/// A snapshot's metadata and state. Cheap to clone.
pub(super) type Snapshot = openraft::alias::SnapshotOf<TypeConfig, SnapshotData>;

/// What a snapshot holds, apart from its metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Contents {
    pub(super) state: State,
    /// They are no part of the state, because each server times them by itself.
    pub(super) lock_delays: Vec<StoredDelay>,
    /// The first entries of the latest terms. They show a receiver whether the snapshot has its entries.
    pub(super) term_starts: Vec<LogId>,
}

impl From<State> for Contents {
    fn from(state: State) -> Self {
        Self {
            state,
            lock_delays: Vec::new(),
            term_starts: Vec::new(),
        }
    }
}

/// Where a snapshot's contents are.
#[derive(Debug, Clone)]
pub(super) enum SnapshotData {
    Memory(Box<Contents>),
    File(Location),
}

pub(super) fn index_and_term(log_id: &LogId) -> (u64, u64) {
    (log_id.index(), log_id.committed_leader_id().term)
}
