//! Tracks the addresses discovered through the join sources, which are the `retry_join` and
//! `start_join` entries. Each address may be a server. A majority of these potential servers must
//! agree before a cluster is bootstrapped.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use crate::bootstrap::machines::{Addresses, Census, Claims};
use crate::gossip::members::alive;
use crate::types::{Address, Member, MemberStatus, NodeId};

/// Records which addresses the join sources resolved to, and which of those addresses responded.
/// Each address may be a server, so the bootstrap protocol checks this record before creating a
/// cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Evidence {
    /// The addresses that the join sources currently resolve to.
    pub(crate) listed: BTreeSet<SocketAddr>,
    /// Addresses at which an agent responded, including this agent itself.
    pub(crate) reached: BTreeSet<SocketAddr>,
    /// The machines that the sources have described, each with all its addresses.
    pub(crate) machines: BTreeSet<Addresses>,
    /// The names of the join sources that are not fully resolved yet.
    pub(crate) open_sources: BTreeSet<String>,
    /// The names of the providers whose last answer lacked a part, such as a zone.
    pub(crate) partial_sources: BTreeSet<String>,
    /// Whether this agent has looked up every join source and tried to join the resulting addresses
    /// at least once.
    pub(crate) is_first_round_over: bool,
}

impl Evidence {
    /// Takes from `later` only what can hold a bootstrap back. Returns whether any of it was new.
    pub(crate) fn add_doubts(&mut self, later: &Self) -> bool {
        let before = self.listed.len() + self.partial_sources.len();
        self.listed.extend(&later.listed);
        self.partial_sources
            .extend(later.partial_sources.iter().cloned());
        self.listed.len() + self.partial_sources.len() > before
    }

    /// The listed addresses at which no agent has answered, and that no member advertises.
    pub(crate) fn unanswered(&self, members: &[Member]) -> Addresses {
        &self.listed - &self.known(members)
    }

    /// One listed address for each machine whose agent is unknown.
    pub(crate) fn silent_machines(&self, members: &[Member], claims: &Claims) -> BTreeSet<Address> {
        let census = Census {
            listed: &self.listed,
            known: &self.known(members),
            machines: &self.machines,
            claims,
        };
        census
            .silent_machines()
            .into_iter()
            .map(Address::from)
            .collect()
    }

    /// The failed members whose addresses are still listed, and have not passed to a live member.
    pub(crate) fn failed_but_listed(&self, members: &[Member]) -> BTreeMap<NodeId, Address> {
        let is_taken =
            |addr: SocketAddr| alive(members).any(|other| other.says.gossip_addr == addr);
        members
            .iter()
            .filter(|member| member.status == MemberStatus::Failed)
            .map(|member| &member.says)
            .filter(|says| self.listed.contains(&says.gossip_addr) && !is_taken(says.gossip_addr))
            .map(|says| (says.node_id, Address::from(says.gossip_addr)))
            .collect()
    }

    /// A client counts only if it is listed itself. Otherwise the client on a Kubernetes node would
    /// answer for a server in one of the node's pods.
    fn known(&self, members: &[Member]) -> Addresses {
        members
            .iter()
            .map(|member| &member.says)
            .filter(|says| says.server().is_some() || self.listed.contains(&says.gossip_addr))
            .map(|says| says.gossip_addr)
            .chain(self.reached.iter().copied())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::fake::server;

    #[test]
    fn failed_server_is_listed_until_its_address_is_dropped_or_taken() {
        let mut members = [
            server(1, "old", MemberStatus::Failed),
            server(2, "new", MemberStatus::Alive),
        ];
        let address = members[0].says.gossip_addr;
        let mut evidence = Evidence::default();
        assert!(evidence.failed_but_listed(&members).is_empty());
        evidence.listed.insert(address);
        assert_eq!(evidence.failed_but_listed(&members).len(), 1);
        std::sync::Arc::make_mut(&mut members[1].says).gossip_addr = address;
        assert!(evidence.failed_but_listed(&members).is_empty());
    }

    #[test]
    fn address_is_unreached_until_contacted() {
        let [a, b] = [1, 2].map(|n| SocketAddr::from(([127, 0, 0, n], 8301)));
        let mut evidence = Evidence {
            listed: BTreeSet::from([a, b]),
            ..Evidence::default()
        };
        assert_eq!(evidence.silent_machines(&[], &Claims::default()).len(), 2);
        evidence.reached.insert(a);
        assert_eq!(
            evidence.silent_machines(&[], &Claims::default()),
            BTreeSet::from([b.into()])
        );
    }
}
