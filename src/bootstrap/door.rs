//! Admission of raft messages: whether a message from a given cluster may reach this server's raft.
//!
//! Implements [rules 8 and 9](crate::docs::one_cluster). Raft itself follows any leader with a high
//! enough term, so without this check the logs of two clusters could mix. The `raft` module checks
//! the receiver's raft id.

use crate::types::{ClusterId, RaftId};

use super::{Ledger, Raft, Seat};

/// What the envelope of a raft message says.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Speech {
    /// The sender's [`Ledger::raft_cluster`].
    pub cluster: ClusterId,
    /// The sender knows that the cluster has committed: it has a [`Ledger::cluster`].
    pub has_committed: bool,
}

/// What becomes of a raft message.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Admission {
    /// Deliver the message.
    Open,
    /// Write and sync this ledger, then deliver the message.
    Adopt(Ledger),
    /// Reject the message.
    Shut(Shut),
}

/// Why a raft message is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Shut {
    /// This server is in another cluster.
    #[error("this server is in cluster {0}")]
    OtherCluster(ClusterId),
    /// This server also knows of another cluster, and joins neither.
    #[error("this server knows of cluster {0}, too")]
    Ambiguous(ClusterId),
    /// This server is bound to a proposal that the message is not part of.
    #[error("this server is taking part in the bootstrap of cluster {0}")]
    Bound(ClusterId),
    /// This member has refused the proposal (rule 9).
    #[error("this server refused the bootstrap of cluster {0}")]
    Refused(ClusterId),
    /// This server has not promised the proposal as a member, and it is not known to have
    /// committed.
    #[error("this server is not a member of the proposed cluster {0}")]
    NotMember(ClusterId),
    /// This server has raft data, but no ledger that says which cluster it belongs to.
    #[error("this server has raft data but no record of its cluster")]
    LedgerLost,
}

/// Decides about a raft message.
///
/// A member that promised admits the proposal's messages (rule 8). A member that refused (rule 9),
/// a witness and a blank server admit them only after the cluster has committed.
pub fn admit(ledger: &Ledger, own: RaftId, raft: Raft, speech: Speech) -> Admission {
    match ledger.seat() {
        Seat::Member(cluster) if *cluster == speech.cluster => Admission::Open,
        Seat::Member(cluster) => Admission::Shut(Shut::OtherCluster(*cluster)),
        Seat::Founding(proposal) if proposal.cluster == speech.cluster => {
            if speech.has_committed {
                Admission::Adopt(ledger.with_cluster(speech.cluster))
            } else {
                Admission::Open
            }
        }
        Seat::Blank | Seat::Promised { .. } | Seat::Preparing(_) if raft != Raft::Pristine => {
            Admission::Shut(Shut::LedgerLost)
        }
        Seat::Promised { proposal, refused } if proposal.cluster == speech.cluster => {
            let cluster = speech.cluster;
            match (speech.has_committed, refused) {
                (true, _) => Admission::Adopt(ledger.with_cluster(cluster)),
                (false, true) => Admission::Shut(Shut::Refused(cluster)),
                (false, false) if proposal.has(own) => {
                    Admission::Adopt(ledger.with_founding(proposal))
                }
                (false, false) => Admission::Shut(Shut::NotMember(cluster)),
            }
        }
        Seat::Promised { proposal, .. }
        | Seat::Founding(proposal)
        | Seat::Preparing(proposal)
        | Seat::Wiping(proposal) => Admission::Shut(Shut::Bound(proposal.cluster)),
        Seat::Blank => blank(ledger, speech),
    }
}

/// A blank server adopts the committed cluster that adds it, unless it knows of another cluster.
fn blank(ledger: &Ledger, speech: Speech) -> Admission {
    let other = ledger
        .heard()
        .iter()
        .find(|heard| **heard != speech.cluster);
    match other {
        _ if !speech.has_committed => Admission::Shut(Shut::NotMember(speech.cluster)),
        Some(other) => Admission::Shut(Shut::Ambiguous(*other)),
        None => Admission::Adopt(ledger.with_cluster(speech.cluster)),
    }
}
