//! The requests and responses of the bootstrap protocol, sent on the server port.
//!
//! They are encoded with postcard, so add new variants at the end and never change an existing
//! variant. A server reports only its own state, never another server's.

use quorate_base::types::{ClusterId, RaftId};
use serde::{Deserialize, Serialize};

use super::{Ballot, Expectation, Proposal};

/// A request or notification to another server.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Asks for the receiver's bootstrap state.
    Ask,
    /// Asks a proposed voter what became of this proposal for a new cluster (rule 9 of
    /// `docs/internals/one-cluster.md`). If the voter has not agreed to the proposal yet, it
    /// records that it will never agree, and responds with [`ProposalStatus::Dead`].
    AskAbout(Proposal),
    /// Asks the receiver to support this proposal for a new cluster. By agreeing, the receiver
    /// promises to decline competing proposals (rules 6 and 7 of
    /// `docs/internals/one-cluster.md`).
    Prepare(Proposal),
    /// Announces that this bootstrap attempt was aborted and can never form a cluster. The same
    /// holds for the proposer's earlier attempts (rules 8 and 9 of
    /// `docs/internals/one-cluster.md`).
    Over(Ballot),
}

/// The bootstrap state that a server reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum BootstrapState {
    /// The server is in no cluster, is not taking part in any proposal, and knows of no cluster.
    Blank,
    /// The server has proposed this cluster and is waiting for other servers to agree. It aborts
    /// the proposal if they take too long.
    Proposing(ClusterId),
    /// The server has promised to support the attempt to bootstrap this cluster.
    Promised(ClusterId),
    /// The server has started raft for this cluster, but knows of no committed entry yet.
    Founding(ClusterId),
    /// The server belongs to the given cluster, and that cluster has committed its first entry.
    InCluster(ClusterId),
    /// The server is in no cluster, but knows of this cluster and therefore never bootstraps.
    Heard(ClusterId),
    /// The server holds raft data, but no record of the cluster it belongs to. It takes no part in
    /// any bootstrap.
    Lost,
}

impl BootstrapState {
    /// The proposed cluster, if the server takes part in a bootstrap attempt.
    pub(super) const fn attempt(self) -> Option<ClusterId> {
        match self {
            Self::Proposing(cluster) | Self::Promised(cluster) | Self::Founding(cluster) => {
                Some(cluster)
            }
            Self::Blank | Self::InCluster(_) | Self::Heard(_) | Self::Lost => None,
        }
    }
}

/// The status of a bootstrap proposal, as far as one server knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ProposalStatus {
    /// This server is not taking part in the bootstrap proposal and does not know its outcome.
    Unbound,
    /// This server proposed the cluster or agreed to it, and is waiting for the outcome.
    Pending,
    /// This server agreed to the proposed cluster, then withdrew its support. It rejects the
    /// cluster's raft messages until the other voters have committed an entry.
    Refused,
    /// This member has started raft for the bootstrap proposal.
    Founding,
    /// The bootstrap proposal has committed.
    Committed,
    /// The bootstrap proposal can never commit.
    Dead,
}

/// The response to any [`Message`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Answer {
    /// The responder's raft id. An unexpected id means that the server's data directory was wiped.
    pub from: RaftId,
    /// The responder's state after handling the message.
    pub standing: BootstrapState,
    /// The request-specific part of the response.
    pub body: Body,
}

/// The request-specific part of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Body {
    /// Acknowledges `Ask` or `Over`.
    Noted,
    /// The response to `AskAbout`.
    Fate(ProposalStatus),
    /// The server accepts a `Prepare`. It has recorded on disk that it supports this proposed
    /// cluster and no other.
    Yes {
        /// The cluster id of the accepted proposal.
        cluster: ClusterId,
        /// The responder's estimate of how many servers may exist, including `retry_join` addresses
        /// that the responder has not reached. The proposer uses this total to work out how many
        /// servers must agree (rule 5 of `docs/internals/one-cluster.md`).
        electorate: u64,
    },
    /// The server declines a `Prepare`.
    No {
        /// The cluster id of the declined proposal.
        cluster: ClusterId,
        /// Why the server declined.
        why: No,
    },
}

/// Why a server declines a [`Message::Prepare`] (rule 7 of `docs/internals/one-cluster.md`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum No {
    /// The bootstrap proposal is malformed.
    #[error("the proposal is malformed")]
    Malformed,
    /// This bootstrap proposal, or a later round from the same proposer, was already aborted.
    #[error("the proposal was already aborted")]
    Over,
    /// The server agreed to this proposal earlier, but withdrew its support when the proposer
    /// stopped responding.
    #[error("it refused the proposal, because the proposer stopped responding")]
    Refused,
    /// The server is taking part in another bootstrap proposal.
    #[error("it is taking part in the bootstrap of cluster {0}")]
    Bound(ClusterId),
    /// The server is already in a cluster.
    #[error("it is in cluster {0}")]
    InCluster(ClusterId),
    /// The server knows of an existing cluster (rule 1 of `docs/internals/one-cluster.md`).
    #[error("it knows of cluster {0}")]
    Heard(ClusterId),
    /// The server's bootstrap setting, such as `bootstrap_expect`, does not match the size of the
    /// proposed cluster.
    #[error("it is configured with {0}")]
    Expects(Expectation),
    /// The bootstrap proposal lists this server with a wrong id: either the node id or the raft id
    /// matches, but not both.
    #[error("its raft id and node id do not match the proposal")]
    OtherDisk,
    /// The server has raft data, but no record of which cluster the data belongs to.
    #[error("it has raft data but no record of its cluster")]
    LedgerLost,
    /// The server has reached its limit of proposers. It keeps a record on disk for every server
    /// whose bootstrap attempt was aborted, and cannot add another record.
    #[error("it has reached its limit of recorded proposers")]
    Full,
    /// The proposer is not in the server's gossip member list yet.
    #[error("it does not know the proposer")]
    Stranger,
}
