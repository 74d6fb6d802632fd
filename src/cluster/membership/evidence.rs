//! Tracks the addresses discovered through the join sources, which are the `retry_join` and
//! `start_join` entries. Each address may be a server. A majority of these potential servers must
//! agree before a cluster is bootstrapped.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use quorate_autojoin::bootstrap::machines::{Addresses, Census, Claims};
use quorate_base::types::{Address, Announcement, Member, MemberStatus, NodeId};
use quorate_gossip::members::alive;

/// Records which addresses the join sources resolved to, and which of those addresses responded.
/// Each address may be a server, so the bootstrap protocol checks this record before creating a
/// cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Evidence {
    /// The addresses that the join sources currently resolve to.
    pub listed: BTreeSet<SocketAddr>,
    /// Addresses at which an agent responded, including this agent itself.
    pub reached: BTreeSet<SocketAddr>,
    /// The listed addresses at which a join attempt has ended, in whatever way.
    pub tried: BTreeSet<SocketAddr>,
    /// Whether one of the join sources is a provider.
    pub has_provider: bool,
    /// A provider, if there is one and none has listed an address of this agent.
    pub provider_lacking_self: Option<String>,
    /// The machines that the sources have described, each with all its addresses.
    pub machines: BTreeSet<Addresses>,
    /// The names of the join sources that are not fully resolved yet.
    pub open_sources: BTreeSet<String>,
    /// The names of the providers whose last answer lacked a part, such as a zone.
    pub partial_sources: BTreeSet<String>,
    /// The machines that a provider has shown as starting, stopped or being deleted, and still lists.
    pub awaited: Instances,
    /// Whether this agent has looked up every join source and tried to join the resulting addresses
    /// at least once.
    pub is_first_round_over: bool,
}

/// Machines by their names in messages.
pub type Instances = BTreeMap<String, Instance>;

/// A machine that a provider lists.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Instance {
    /// Its name, unless another machine of the answer has the same.
    pub name: Option<String>,
    pub addresses: Addresses,
    /// Why its agent may not answer, such as `is Pending`; `None` if it runs.
    pub why_awaited: Option<String>,
    /// A command after which the provider leaves it out.
    pub command: Option<String>,
}

impl Instance {
    /// Whether this is the machine of an agent, by its address or its name.
    fn runs(&self, agent: &Announcement) -> bool {
        self.addresses.contains(&agent.gossip_addr)
            || self.name.as_deref() == Some(agent.name.as_str())
    }
}

/// Updates the `awaited` machines of a source with those that it has `listed` now. A machine stays
/// for as long as it is listed, because a cloud calls it running well before its agent answers.
pub fn note_awaited(awaited: &mut Instances, listed: Instances, is_partial: bool) {
    awaited.retain(|label, _| is_partial || listed.contains_key(label));
    for (label, mut instance) in listed {
        let before = awaited.remove(&label);
        if before.is_some() || instance.why_awaited.is_some() {
            instance.command = instance.command.or_else(|| before?.command);
            awaited.insert(label, instance);
        }
    }
}

impl Evidence {
    /// Takes from `later` only what can hold a bootstrap back. Returns whether any of it was new.
    pub fn add_doubts(&mut self, later: &Self) -> bool {
        let size = |all: &Self| all.listed.len() + all.partial_sources.len() + all.awaited.len();
        let before = size(self);
        self.listed.extend(&later.listed);
        self.partial_sources
            .extend(later.partial_sources.iter().cloned());
        self.awaited.extend(later.awaited.clone());
        size(self) > before
    }

    /// Those of the `silent` machines that this agent has yet to try. One of them may be about to
    /// answer with a cluster.
    pub fn untried(&self, silent: &BTreeSet<Address>) -> BTreeSet<String> {
        let untried = self.listed.difference(&self.tried);
        let untried = untried.filter(|addr| silent.contains(&Address::from(**addr)));
        untried.map(ToString::to_string).collect()
    }

    /// A provider that lacks this agent's machine, which may also be listed as one that is starting.
    pub fn unlisted_by(&self, own: &Announcement) -> Option<String> {
        let is_listed = self.awaited.values().any(|machine| machine.runs(own));
        if is_listed {
            return None;
        }
        self.provider_lacking_self.clone()
    }

    /// The awaited machines whose agents are unknown, each with what its provider says about it.
    ///
    /// The last lookup may be older than a machine's address. So a live member with the machine's
    /// name counts as its agent too, and the bootstrap need not wait for the next lookup.
    pub fn still_awaited(&self, members: &[Member]) -> BTreeMap<String, String> {
        let has_answered = |instance: &Instance| {
            !instance.addresses.is_disjoint(&self.reached)
                || alive(members).any(|member| instance.runs(&member.info))
        };
        let silent = self
            .awaited
            .iter()
            .filter(|(_, instance)| !has_answered(instance));
        silent
            .map(|(label, instance)| {
                let why = instance.why_awaited.as_deref();
                let why = why.unwrap_or("has started, but its agent has not answered");
                (label.clone(), why.to_owned())
            })
            .collect()
    }

    /// The listed addresses at which no agent has answered, and that no member advertises.
    pub fn unanswered(&self, members: &[Member]) -> Addresses {
        &self.listed - &self.known(members)
    }

    /// One listed address for each machine whose agent is unknown.
    pub fn silent_machines(&self, members: &[Member], claims: &Claims) -> BTreeSet<Address> {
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
    pub fn failed_but_listed(&self, members: &[Member]) -> BTreeMap<NodeId, Address> {
        let is_taken =
            |addr: SocketAddr| alive(members).any(|other| other.info.gossip_addr == addr);
        members
            .iter()
            .filter(|member| member.status == MemberStatus::Failed)
            .map(|member| &member.info)
            .filter(|info| self.listed.contains(&info.gossip_addr) && !is_taken(info.gossip_addr))
            .map(|info| (info.node_id, Address::from(info.gossip_addr)))
            .collect()
    }

    /// A client counts only if it is listed itself. Otherwise the client on a Kubernetes node would
    /// answer for a server in one of the node's pods.
    fn known(&self, members: &[Member]) -> Addresses {
        members
            .iter()
            .map(|member| &member.info)
            .filter(|info| info.server().is_some() || self.listed.contains(&info.gossip_addr))
            .map(|info| info.gossip_addr)
            .chain(self.reached.iter().copied())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::types::testing::server;

    use super::*;

    #[test]
    fn failed_server_is_listed_until_its_address_is_dropped_or_taken() {
        let mut members = [
            server(1, "old", MemberStatus::Failed),
            server(2, "new", MemberStatus::Alive),
        ];
        let address = members[0].info.gossip_addr;
        let mut evidence = Evidence::default();
        assert!(evidence.failed_but_listed(&members).is_empty());
        evidence.listed.insert(address);
        assert_eq!(evidence.failed_but_listed(&members).len(), 1);
        std::sync::Arc::make_mut(&mut members[1].info).gossip_addr = address;
        assert!(evidence.failed_but_listed(&members).is_empty());
    }

    fn listing(why_awaited: Option<&str>) -> Instances {
        let instance = Instance {
            name: Some("old".to_owned()),
            addresses: [SocketAddr::from(([198, 51, 100, 7], 8301))].into(),
            why_awaited: why_awaited.map(str::to_owned),
            command: None,
        };
        [("i-1".to_owned(), instance)].into()
    }

    #[test]
    fn starting_machine_is_remembered_while_it_may_be_listed() {
        let mut starting = Instances::new();
        note_awaited(&mut starting, listing(None), false);
        assert!(starting.is_empty());
        note_awaited(&mut starting, listing(Some("is pending")), false);
        note_awaited(&mut starting, listing(None), false);
        note_awaited(&mut starting, Instances::new(), true);
        assert_eq!(starting, listing(None));
        note_awaited(&mut starting, Instances::new(), false);
        assert!(starting.is_empty());
    }

    #[test]
    fn starting_machine_is_awaited_until_its_agent_is_known() {
        let mut evidence = Evidence {
            awaited: listing(Some("is pending")),
            ..Evidence::default()
        };
        let address = *evidence.awaited["i-1"].addresses.first().unwrap();
        let mut at_address = server(1, "other", MemberStatus::Alive);
        std::sync::Arc::make_mut(&mut at_address.info).gossip_addr = address;
        for (member, awaited) in [
            (server(1, "other", MemberStatus::Alive), 1),
            (server(1, "old", MemberStatus::Failed), 1),
            (server(1, "old", MemberStatus::Alive), 0),
            (at_address, 0),
        ] {
            assert_eq!(evidence.still_awaited(&[member]).len(), awaited);
        }
        evidence.reached.insert(address);
        assert!(evidence.still_awaited(&[]).is_empty());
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
