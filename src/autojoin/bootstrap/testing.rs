//! Test fixtures for the bootstrap protocol. Test server `n` uses `n` as both its node id and its
//! raft id.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};

use quorate_base::types::{ClusterId, MemberStatus, NodeId, RaftId};

use super::{
    Ballot, BootstrapState, Contact, Expectation, Ledger, Own, Peer, Proposal, Raft, Safety,
    Server, View,
};

pub(super) fn server(n: u128) -> Server {
    let port = u16::try_from(8000 + n).unwrap();
    Server {
        node_id: NodeId::new(n),
        raft_id: RaftId::new(n),
        name: format!("s{n}").parse().unwrap(),
        rpc_addr: SocketAddr::from((Ipv4Addr::LOCALHOST, port)),
    }
}

pub(super) fn cluster(n: u128) -> ClusterId {
    ClusterId::new(n)
}

/// Builds a proposal to create cluster 100, as the first attempt by server `proposer`.
pub(super) fn proposal(proposer: u128, members: &[u128]) -> Proposal {
    Proposal {
        cluster: cluster(100),
        ballot: Ballot {
            proposer: RaftId::new(proposer),
            round: 1,
        },
        members: members.iter().map(|n| server(*n)).collect(),
    }
}

/// A live server with `bootstrap_expect = 3`. It has just reported being in no cluster or bootstrap
/// attempt.
pub(super) fn peer(n: u128) -> Peer {
    Peer {
        server: server(n),
        expectation: Expectation::Servers(3),
        announced: None,
        status: MemberStatus::Alive,
        contact: Contact::Answered,
        last_state: Some(BootstrapState::Blank),
    }
}

/// Builds the `View` of server number `own`. Every server in it has `bootstrap_expect = 3`, and is
/// in no cluster or bootstrap attempt.
pub(super) fn view(own: u128, others: &[u128]) -> View {
    View {
        own: Own {
            server: server(own),
            expectation: Expectation::Servers(3),
            safety: Safety::Majority,
            raft: Raft::Pristine,
        },
        ledger: Ledger::default(),
        peers: others.iter().map(|n| (NodeId::new(*n), peer(*n))).collect(),
        unreached: BTreeSet::new(),
        open_sources: BTreeSet::new(),
        partial_sources: BTreeSet::new(),
        awaited: BTreeSet::new(),
        unlisted_by: None,
        admitted: None,
        called: BTreeSet::new(),
        fates: BTreeMap::new(),
        is_overdue: false,
    }
}

impl View {
    pub(super) fn peer_mut(&mut self, n: u128) -> &mut Peer {
        self.peers.get_mut(&NodeId::new(n)).unwrap()
    }
}
