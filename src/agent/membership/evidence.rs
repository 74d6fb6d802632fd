//! Tracks the addresses discovered through the join sources, which are the `retry_join` and
//! `start_join` entries. Each address may be a server. A majority of these potential servers must
//! agree before a cluster is bootstrapped.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use crate::types::{Address, Member};

/// Records which addresses the join sources resolved to, and which of those addresses responded.
/// Each address may be a server, so the bootstrap protocol checks this record before creating a
/// cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Evidence {
    /// The addresses that the join sources currently resolve to.
    pub(crate) listed: BTreeSet<SocketAddr>,
    /// Addresses at which an agent responded, including this agent itself.
    pub(crate) reached: BTreeSet<SocketAddr>,
    /// The names of the join sources that are not fully resolved yet.
    pub(crate) open_sources: BTreeSet<String>,
    /// Whether this agent has looked up every join source and tried to join the resulting addresses
    /// at least once.
    pub(crate) is_first_round_over: bool,
}

impl Evidence {
    /// Returns the addresses that a join source listed but that belong to no known agent.
    pub(crate) fn unreached(&self, members: &[Member]) -> BTreeSet<Address> {
        let is_member = |addr: &SocketAddr| {
            members
                .iter()
                .any(|member| member.says.gossip_addr == *addr)
        };
        let silent = self
            .listed
            .difference(&self.reached)
            .filter(|addr| !is_member(addr));
        silent.copied().map(Address::from).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_unreached_until_contacted() {
        let [a, b] = [1, 2].map(|n| SocketAddr::from(([127, 0, 0, n], 8301)));
        let mut evidence = Evidence {
            listed: BTreeSet::from([a, b]),
            ..Evidence::default()
        };
        assert_eq!(evidence.unreached(&[]).len(), 2);
        evidence.reached.insert(a);
        assert_eq!(evidence.unreached(&[]), BTreeSet::from([b.into()]));
    }
}
