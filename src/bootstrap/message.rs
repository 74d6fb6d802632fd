//! The messages of the bootstrap protocol: requests and answers on the server port.
//!
//! They are encoded with postcard, so add new variants at the end and never change an existing
//! variant. A server reports only its own state, never another server's.

use serde::{Deserialize, Serialize};

use crate::types::{ClusterId, RaftId};

use super::{Ballot, Expectation, Proposal};

/// A request or notification to another server.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Asks for the receiver's bootstrap state.
    Ask,
    /// Asks a member of this proposal what became of it; sent by servers bound to it (rule 9). A
    /// member that has not promised records that it never will, and answers that the proposal is
    /// dead.
    AskAbout(Proposal),
    /// Asks the receiver to promise this proposal, and no other until it ends (rules 6 and 7).
    Prepare(Proposal),
    /// This proposal and all earlier ones of the same proposer are over and can never commit
    /// (rules 8 and 9).
    Over(Ballot),
}

/// The bootstrap state that a server reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Standing {
    /// The server is in no cluster, is bound to no proposal, and knows of no cluster.
    Blank,
    /// The server is proposing this cluster now. The proposal ends within the proposer's time
    /// limit.
    Proposing(ClusterId),
    /// The server has promised the proposal for this cluster.
    Promised(ClusterId),
    /// Raft runs here for this cluster, which is not known to have committed anything yet.
    Founding(ClusterId),
    /// The server is in this cluster, which has committed.
    InCluster(ClusterId),
    /// The server is in no cluster, but knows of this cluster and therefore never bootstraps.
    Heard(ClusterId),
    /// The server holds raft data, but no record of the cluster it belongs to. It takes no part in
    /// any bootstrap.
    Lost,
}

/// What has become of a proposal, as one server knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Fate {
    /// This server is not bound to the proposal and cannot tell what became of it.
    Unbound,
    /// The proposal binds this server.
    Pending,
    /// This member promised and then refused the proposal, and rejects its raft messages until it
    /// has committed elsewhere.
    Refused,
    /// This member has started raft for the proposal.
    Founding,
    /// The proposal has committed.
    Committed,
    /// The proposal can never commit.
    Dead,
}

/// The answer to any [`Message`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Answer {
    /// The answering server's raft id. If it is not the expected id, the server was wiped.
    pub from: RaftId,
    /// The answering server's state after handling the message.
    pub standing: Standing,
    /// The part of the answer that depends on the request.
    pub says: Says,
}

/// The part of an answer that depends on the question.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Says {
    /// The answer to `Ask` and `Over`.
    Noted,
    /// The answer to `AskAbout`.
    Fate(Fate),
    /// The server accepts a `Prepare`, and its promise is on disk.
    Yes {
        /// The cluster promised.
        cluster: ClusterId,
        /// How many servers may exist, as far as this server knows (rule 5).
        electorate: u64,
    },
    /// The server declines a `Prepare`.
    No {
        /// The cluster asked about.
        cluster: ClusterId,
        /// Why the server declined.
        why: No,
    },
}

/// Why a server does not promise (rule 7).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum No {
    /// The proposal is malformed.
    #[error("the proposal is malformed")]
    Malformed,
    /// This proposal or a later one of the same proposer is over.
    #[error("the proposal is over")]
    Over,
    /// The server promised this proposal and then refused it, because the proposer went silent.
    #[error("it refused the proposal, because the proposer was silent")]
    Refused,
    /// The server is bound to another proposal.
    #[error("it is taking part in the bootstrap of cluster {0}")]
    Bound(ClusterId),
    /// The server is already in a cluster.
    #[error("it is in cluster {0}")]
    InCluster(ClusterId),
    /// The server knows of an existing cluster (rule 1).
    #[error("it knows of cluster {0}")]
    Heard(ClusterId),
    /// The server expects a different number of servers.
    #[error("it says {0}")]
    Expects(Expectation),
    /// The proposal pairs this server's node id with another raft id, or the reverse.
    #[error("its raft id and node id do not match the proposal")]
    OtherDisk,
    /// The server has raft data but no ledger.
    #[error("it has raft data but no record of its cluster")]
    LedgerLost,
    /// The server's ledger cannot record another proposer.
    #[error("it remembers too many proposers")]
    Full,
    /// Gossip has not told the server of the proposer yet.
    #[error("it does not know the proposer")]
    Stranger,
}
