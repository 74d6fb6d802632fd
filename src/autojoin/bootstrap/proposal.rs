//! Defines a proposal to create a cluster: the new cluster's id and its initial voters.
//!
//! Rules 6 and 9 say what a proposal contains, and how many voters must
//! withdraw their support before the proposal is aborted.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use quorate_base::types::{ClusterId, NodeId, NodeName, RaftId};
use serde::{Deserialize, Serialize};

/// Maximum number of initial voters in a proposed cluster. Real clusters have at most about nine;
/// the limit keeps a peer from making this server store an arbitrarily long list.
pub const MEMBERS_MAX: usize = 64;

/// A server's ids and address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Server {
    /// The agent's node id. Servers with lower ids are preferred, both to propose a new cluster and
    /// as its initial voters.
    pub node_id: NodeId,
    /// The raft id. It is stored in the data directory, so a wiped server gets a new id.
    pub raft_id: RaftId,
    /// The node name.
    pub name: NodeName,
    /// The address for RPC requests and raft messages.
    pub rpc_addr: SocketAddr,
}

/// Identifies one bootstrap attempt, by the server that proposed it and a round number.
///
/// A server begins round `r + 1` only after round `r` was aborted. Its peers therefore need to
/// store only the highest aborted round, instead of a list of all failed attempts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ballot {
    /// The proposer's raft id.
    pub proposer: RaftId,
    /// 1 for the proposer's first bootstrap attempt, 2 for its second, and so on.
    pub round: u64,
}

/// One attempt to create a cluster. The proposal is immutable, and is sent to all servers that are
/// [in no cluster or bootstrap attempt](super::BootstrapState::Blank). See rule 6 of
/// `docs/internals/one-cluster.md`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Proposal {
    /// The id of the new cluster, unique to this proposal.
    pub cluster: ClusterId,
    /// The proposer and its round number.
    pub ballot: Ballot,
    /// The initial voters, including the proposer, in ascending order of node id. There are exactly
    /// `bootstrap_expect` of them, or one with `-bootstrap`.
    pub members: Vec<Server>,
}

impl Proposal {
    /// Whether the proposal is well formed. It must have 1 to [`MEMBERS_MAX`] members, sorted by
    /// node id and with distinct raft ids. The proposer must be one of them, and the round must not
    /// be zero.
    pub fn is_sound(&self) -> bool {
        let ascending = self.members.is_sorted_by(|a, b| a.node_id < b.node_id);
        let raft_ids: BTreeSet<RaftId> = self.members.iter().map(|m| m.raft_id).collect();
        ascending
            && raft_ids.len() == self.members.len()
            && self.members.len() <= MEMBERS_MAX
            && raft_ids.contains(&self.ballot.proposer)
            && self.ballot.round > 0
    }

    /// Whether the server is one of the proposed cluster's initial voters.
    pub fn has(&self, raft_id: RaftId) -> bool {
        self.members.iter().any(|m| m.raft_id == raft_id)
    }

    /// The server that proposed the cluster; `None` if the proposal is malformed.
    pub fn proposer(&self) -> Option<&Server> {
        self.members
            .iter()
            .find(|m| m.raft_id == self.ballot.proposer)
    }

    /// The proposed cluster's initial voters, except `besides`.
    pub fn others(&self, besides: RaftId) -> impl Iterator<Item = &Server> {
        self.members.iter().filter(move |m| m.raft_id != besides)
    }

    /// How many of the proposed cluster's initial voters make a majority.
    pub const fn quorum(&self) -> usize {
        self.members.len() / 2 + 1
    }

    /// Returns how many proposed voters must withdraw their support so that no quorum remains, for
    /// example two of three (rule 9 of `docs/internals/one-cluster.md`).
    pub const fn blocking(&self) -> usize {
        self.members.len().saturating_sub(self.quorum()) + 1
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{proposal, server};

    #[test]
    fn malformed_proposal_is_not_sound() {
        assert!(proposal(1, &[1, 2, 3]).is_sound());
        let rows = [
            proposal(1, &[]),
            proposal(1, &[2, 1]),
            proposal(1, &[1, 1]),
            proposal(1, &[2, 3]),
        ];
        for row in rows {
            assert!(!row.is_sound(), "{row:?}");
        }
        let mut twice = proposal(1, &[1, 2]);
        twice.members[1].raft_id = server(1).raft_id;
        assert!(!twice.is_sound());
        let mut zero = proposal(1, &[1, 2]);
        zero.ballot.round = 0;
        assert!(!zero.is_sound());
        let many: Vec<u128> = (1..=65).collect();
        assert!(!proposal(1, &many).is_sound());
    }

    #[test]
    fn blocking_refusals_prevent_quorum() {
        for (n, blocking) in [(1, 1), (2, 1), (3, 2), (4, 2), (5, 3), (7, 4)] {
            let ids: Vec<u128> = (1..=n).collect();
            let proposal = proposal(1, &ids);
            assert_eq!(proposal.blocking(), blocking, "{n}");
            assert!(ids.len() - blocking < proposal.quorum());
        }
    }
}
