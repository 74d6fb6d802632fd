//! Admission of raft messages: whether a message from a given cluster may reach this server's raft.
//!
//! Implements rules 8 and 9. Raft itself follows any leader with a high
//! enough term, so without this check the logs of two clusters could mix. The `raft` module checks
//! the receiver's raft id.

use quorate_base::types::{ClusterId, RaftId};

use super::{Ledger, LedgerState, Raft};

/// Says which cluster sent a raft message, and whether that cluster has committed an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct SenderCluster {
    /// The sender's [`Ledger::raft_cluster`].
    pub cluster: ClusterId,
    /// The sender knows that the cluster has committed its first entry, that is, the sender's
    /// [`Ledger::cluster`] is set.
    pub has_committed: bool,
}

/// Whether an incoming raft message is delivered or rejected.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Admission {
    /// Deliver the message.
    Open,
    /// This server joins the sender's cluster: write and sync this new bootstrap state, then
    /// deliver the message.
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
    /// This server has discovered a second cluster besides the sender's, so it joins neither.
    #[error("this server has also discovered cluster {0}")]
    Ambiguous(ClusterId),
    /// This server cannot accept the raft message, because the server is taking part in an
    /// unfinished bootstrap of the given cluster.
    #[error("this server is taking part in the bootstrap of cluster {0}")]
    Bound(ClusterId),
    /// This server has refused the attempt to bootstrap the sender's cluster (rule 9 of
    /// `docs/internals/one-cluster.md`).
    #[error("this server refused the bootstrap of cluster {0}")]
    Refused(ClusterId),
    /// The sender's cluster is not known to have committed an entry yet. Until that first commit,
    /// only the initial voters may accept the cluster's messages, and this server has not agreed to
    /// be a voter.
    #[error("this server is not a member of the proposed cluster {0}")]
    NotMember(ClusterId),
    /// This server has raft data, but no record of which cluster the data belongs to.
    #[error("this server has raft data but no record of its cluster")]
    LedgerLost,
}

/// Decides whether an incoming raft message may be delivered.
///
/// Until a new cluster has committed its first entry, only its initial voters accept its messages.
/// Each of those voters must have promised to support the bootstrap, and must not have withdrawn
/// that support since. Other servers accept the messages only after that commit (rules 8 and 9 of
/// `docs/internals/one-cluster.md`).
pub fn admit(ledger: &Ledger, own: RaftId, raft: Raft, sender: SenderCluster) -> Admission {
    match ledger.seat() {
        LedgerState::Member(cluster) if *cluster == sender.cluster => Admission::Open,
        LedgerState::Member(cluster) => Admission::Shut(Shut::OtherCluster(*cluster)),
        LedgerState::Founding(proposal) if proposal.cluster == sender.cluster => {
            if sender.has_committed {
                Admission::Adopt(ledger.with_cluster(sender.cluster))
            } else {
                Admission::Open
            }
        }
        LedgerState::Blank | LedgerState::Promised { .. } | LedgerState::Preparing(_)
            if raft != Raft::Pristine =>
        {
            Admission::Shut(Shut::LedgerLost)
        }
        LedgerState::Promised { proposal, refused } if proposal.cluster == sender.cluster => {
            let cluster = sender.cluster;
            match (sender.has_committed, refused) {
                (true, _) => Admission::Adopt(ledger.with_cluster(cluster)),
                (false, true) => Admission::Shut(Shut::Refused(cluster)),
                (false, false) if proposal.has(own) => {
                    Admission::Adopt(ledger.with_founding(proposal))
                }
                (false, false) => Admission::Shut(Shut::NotMember(cluster)),
            }
        }
        LedgerState::Promised { proposal, .. }
        | LedgerState::Founding(proposal)
        | LedgerState::Preparing(proposal)
        | LedgerState::Wiping(proposal) => Admission::Shut(Shut::Bound(proposal.cluster)),
        LedgerState::Blank => blank(ledger, sender),
    }
}

/// Decides whether to accept a raft message while this server has no cluster and is not
/// bootstrapping. The server joins the sender's cluster if that cluster has committed an entry and
/// no other cluster is known.
fn blank(ledger: &Ledger, sender: SenderCluster) -> Admission {
    let other = ledger
        .heard()
        .iter()
        .find(|heard| **heard != sender.cluster);
    match other {
        _ if !sender.has_committed => Admission::Shut(Shut::NotMember(sender.cluster)),
        Some(other) => Admission::Shut(Shut::Ambiguous(*other)),
        None => Admission::Adopt(ledger.with_cluster(sender.cluster)),
    }
}
