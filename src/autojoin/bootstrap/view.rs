//! A server's knowledge of itself and its peers: the input of every bootstrap decision.
//!
//! The agent builds a `View` from gossip, from other servers' responses and from its `retry_join`
//! entries. (`start_join` entries count as `retry_join` entries throughout.) When a server's
//! response gets too old, the agent resets that server to [`Contact::Unasked`]. Rules 1, 4 and
//! 5 define how this information is used.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quorate_base::types::{Address, ClusterId, MemberStatus, NodeId, RaftId};
use serde::{Deserialize, Serialize};

use super::{BootstrapState, Ledger, LedgerState, ProposalStatus, Server};

/// All inputs of a bootstrap decision.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct View {
    /// This server.
    pub own: Own,
    /// This server's bootstrap state, as it is on disk.
    pub ledger: Ledger,
    /// The other servers in this datacenter's gossip member list, including those that failed or
    /// left. The caller must not take this copy while gossip is midway through merging another
    /// agent's member list (rule 0 of `docs/internals/one-cluster.md`).
    pub peers: BTreeMap<NodeId, Peer>,
    /// One address for each machine from `retry_join` that this server has not reached, including
    /// those it has not tried yet. See rule 5 of `docs/internals/one-cluster.md`.
    pub unreached: BTreeSet<Address>,
    /// The `retry_join` entries for which no address lookup has fully succeeded yet. Each could
    /// still lead to an unknown server, so it counts like one more address in `unreached` (rule 5
    /// of `docs/internals/one-cluster.md`).
    pub open_sources: BTreeSet<String>,
    /// The providers whose last answer lacked a part, such as a zone.
    pub partial_sources: BTreeSet<String>,
    /// The machines that no majority outvotes, because each may have a cluster and can still say so:
    /// those that a provider lists as starting, stopped or being deleted, and listed addresses whose
    /// first join attempt is under way (rule 12 of `docs/internals/one-cluster.md`).
    pub awaited: BTreeSet<String>,
    /// A provider whose list lacks this server, if no provider lists it. Such a list is too old to
    /// show that there is no other server (rule 10).
    pub unlisted_by: Option<String>,
    /// The other servers that may get the data and a vote; `None` if all may.
    pub admitted: Option<BTreeSet<NodeId>>,
    /// Clusters that this server learned of through direct contact with one of their agents.
    ///
    /// Such an agent may be missing from the gossip member list. That happens if the join was
    /// refused, or if this server is still trying its own `retry_join` entries.
    pub called: BTreeSet<ClusterId>,
    /// What each proposed voter reported about the bootstrap attempt that this server is taking
    /// part in. Empty if there is no such attempt.
    ///
    /// A voter has no entry until it is asked. The entry is `None` if the voter did not respond, or
    /// responded with an unexpected raft id.
    pub fates: BTreeMap<RaftId, Option<ProposalStatus>>,
    /// Whether the current bootstrap attempt is taking so long that this server should ask the
    /// proposed voters for the outcome. Set only after the proposer itself would have timed out
    /// (rule 9 of `docs/internals/one-cluster.md`).
    pub is_overdue: bool,
}

/// This server.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Own {
    /// This server's ids and address.
    pub server: Server,
    /// This server's bootstrap setting.
    pub expectation: Expectation,
    /// The `bootstrap_safety` setting: whether unreachable servers can block the bootstrap.
    pub safety: Safety,
    /// The raft state on this server's disk.
    pub raft: Raft,
}

/// Another server of the datacenter.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Peer {
    /// The server's ids and address, as it announced them.
    pub server: Server,
    /// The bootstrap setting that the server announced.
    pub expectation: Expectation,
    /// The cluster that the server announced through gossip.
    pub announced: Option<ClusterId>,
    /// The server's status in gossip.
    pub status: MemberStatus,
    /// Whether the server answers on the server port.
    pub contact: Contact,
    /// The bootstrap state that the server reported when it last answered a query.
    pub last_state: Option<BootstrapState>,
}

/// The outcome of the latest query for a server's bootstrap state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Contact {
    /// The server has not been queried, or the result is stale.
    Unasked,
    /// The server did not respond. Its state is unknown, so it may be in a cluster.
    Silent,
    /// The server responded, so [`Peer::last_state`] is current.
    Answered,
}

/// A server's bootstrap setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub enum Expectation {
    /// Neither `bootstrap_expect` nor `-bootstrap` is set. The server never proposes a cluster. It
    /// waits to be included in another server's cluster (rule 3 of
    /// `docs/internals/one-cluster.md`).
    #[default]
    Nothing,
    /// `bootstrap_expect`: create a cluster of this many servers, including this server. The
    /// maximum is [`MEMBERS_MAX`](super::MEMBERS_MAX). Zero is treated as unset. `-bootstrap` and `-dev`
    /// count as 1.
    Servers(u32),
}

/// The `bootstrap_safety` setting: whether unreachable servers can block the bootstrap (rule 5 of
/// `docs/internals/one-cluster.md`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub enum Safety {
    /// Any unreached `retry_join` address blocks the bootstrap. So does any failed server, even if
    /// it last reported being in no cluster.
    Strict,
    /// More than half of all servers must agree to the bootstrap. Each unreached `retry_join`
    /// address counts as a server.
    #[default]
    Majority,
    /// Unreached join addresses and failed servers are ignored, as in Consul.
    Open,
}

/// How much raft state this server has on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Raft {
    /// No log and no vote.
    #[default]
    Pristine,
    /// A vote or log entries, but nothing is known to be committed.
    Started,
    /// At least one committed entry.
    Committed,
}

/// Whether a server leaves `peer` out of its view while it restores from a store that lets only one
/// successor succeed. A server that has failed before it had a cluster usually counts, because it
/// may form one behind a partition. Here the store prevents that, and an earlier group of new
/// servers must not block the next one.
pub fn is_ignored_by_restore(peer: &Peer, safety: Safety, ledger: &Ledger) -> bool {
    let is_in_cluster = matches!(
        peer.last_state,
        Some(BootstrapState::InCluster(_) | BootstrapState::Heard(_))
    );
    let is_member = ledger
        .bound()
        .is_some_and(|proposal| proposal.has(peer.server.raft_id));
    safety != Safety::Strict
        && peer.status == MemberStatus::Failed
        && peer.announced.is_none()
        && !is_in_cluster
        && !is_member
}

impl View {
    /// Whether the operator wants this server to wait for machines that it cannot ask.
    pub(super) fn is_guarded(&self) -> bool {
        self.own.safety != Safety::Open
    }

    /// Whether this server may agree to a proposal (rule 12). The proposer may not know of an
    /// awaited machine, because others can join it before its own lookup has succeeded.
    pub fn allows_promise(&self) -> bool {
        !self.is_guarded() || self.awaited.is_empty()
    }

    /// Whether `server` may be a voter of this server's cluster.
    pub fn admits(&self, server: &Server) -> bool {
        let is_admitted = |all: &BTreeSet<NodeId>| all.contains(&server.node_id);
        *server == self.own.server || self.admitted.as_ref().is_none_or(is_admitted)
    }

    /// Returns the clusters that this server knows to exist. A cluster maps to `true` if it is
    /// known first-hand, meaning that one of its own servers reported it. Clusters saved in the
    /// [`Ledger`] always count as first-hand.
    pub fn clusters(&self) -> BTreeMap<ClusterId, bool> {
        let mut known: BTreeMap<ClusterId, bool> = BTreeMap::new();
        for peer in self.peers.values() {
            match peer.last_state {
                Some(BootstrapState::InCluster(cluster)) => known.insert(cluster, true),
                Some(BootstrapState::Heard(cluster)) => {
                    known.entry(cluster).or_insert(false);
                    None
                }
                _ => None,
            };
            known.extend(peer.announced.map(|cluster| (cluster, true)));
        }
        known.extend(self.ledger.heard().iter().map(|cluster| (*cluster, true)));
        for cluster in &self.called {
            known.entry(*cluster).or_insert(false);
        }
        known
    }

    /// The state that this server reports to others.
    pub fn standing(&self) -> BootstrapState {
        if self.is_lost() {
            return BootstrapState::Lost;
        }
        self.standing_by(&self.ledger)
    }

    /// The bootstrap state that this server will report once `ledger` is on disk.
    pub(super) fn standing_by(&self, ledger: &Ledger) -> BootstrapState {
        match (ledger.standing(), self.called.first()) {
            (BootstrapState::Blank, Some(cluster)) => BootstrapState::Heard(*cluster),
            (standing, _) => standing,
        }
    }

    /// Returns whether this server's bootstrap state was lost. The state counts as lost if raft has
    /// data on disk, although there is no record that raft ever started. Such a server could
    /// bootstrap or vote twice.
    pub fn is_lost(&self) -> bool {
        let may_have_raft = matches!(
            self.ledger.seat(),
            LedgerState::Founding(_) | LedgerState::Wiping(_) | LedgerState::Member(_)
        );
        !may_have_raft && self.own.raft != Raft::Pristine
    }

    /// The other servers that gossip sees alive.
    pub fn alive(&self) -> impl Iterator<Item = &Peer> {
        self.peers
            .values()
            .filter(|peer| peer.status == MemberStatus::Alive)
    }

    /// Returns `server` with its current address from gossip. The address stored in a bootstrap
    /// proposal may be out of date.
    pub(super) fn present(&self, server: &Server) -> Server {
        let peer = self.peers.get(&server.node_id);
        peer.map(|peer| &peer.server)
            .filter(|now| now.raft_id == server.raft_id)
            .unwrap_or(server)
            .clone()
    }

    /// Returns the other live servers whose reported state is [`BootstrapState::Blank`]: they know of no
    /// cluster and are in no bootstrap attempt.
    pub fn blank(&self) -> impl Iterator<Item = &Peer> {
        self.alive()
            .filter(|peer| peer.standing() == Some(BootstrapState::Blank))
    }

    /// Estimates how many servers exist. At least a majority of them must agree to create a cluster
    /// (rule 5 of `docs/internals/one-cluster.md`). The estimate counts this server and its
    /// peers. Depending on `bootstrap_safety`, each unreached `retry_join` address counts too.
    pub fn electorate(&self) -> u64 {
        let peers = self.peers.values().filter(|peer| self.counts(peer)).count();
        let unknown = match self.own.safety {
            Safety::Open => 0,
            Safety::Strict | Safety::Majority => self.unreached.len() + self.open_sources.len(),
        };
        length(1 + peers + unknown)
    }

    /// Adds the addresses of the failed servers in `listed` to `unreached`, unless those servers count
    /// anyway. A server that a join source still lists may be running behind a partition, whereas a
    /// replaced machine leaves the list.
    pub fn count_listed(&mut self, listed: BTreeMap<NodeId, Address>) {
        for (node, address) in listed {
            if self.peers.get(&node).is_some_and(|peer| !self.counts(peer)) {
                self.unreached.insert(address);
            }
        }
    }

    /// How many servers could agree to a bootstrap now: this server, and those that report being in
    /// no cluster or bootstrap attempt ([`BootstrapState::Blank`]).
    pub(super) fn consent(&self) -> u64 {
        length(self.blank().count() + 1)
    }

    /// Returns whether enough servers agree to create a cluster. `consent` counts the servers that
    /// agree, including this server. `electorate` estimates how many servers exist.
    ///
    /// More than half must agree, or all with `Safety::Strict`.
    /// See rules 5 and 8 of `docs/internals/one-cluster.md`.
    pub(super) fn is_enough(&self, consent: u64, electorate: u64) -> bool {
        match (self.own.expectation, self.own.safety) {
            (Expectation::Servers(_), Safety::Strict) => consent >= electorate,
            _ => consent.saturating_mul(2) > electorate,
        }
    }

    /// Whether `peer` counts towards the total number of servers. A bootstrap needs a majority of
    /// that total.
    ///
    /// By default, a failed server does not count if it last reported having no cluster
    /// ([`BootstrapState::Blank`]). Otherwise a server that died early could block the bootstrap. With
    /// [`Safety::Strict`], every failed server counts, because it may still be running behind a
    /// partition. A server that left counts only if it was taking part in a bootstrap attempt.
    pub(super) fn counts(&self, peer: &Peer) -> bool {
        match peer.status {
            MemberStatus::Alive => true,
            MemberStatus::Failed => match self.own.safety {
                Safety::Strict => true,
                Safety::Majority => peer.last_state != Some(BootstrapState::Blank),
                Safety::Open => false,
            },
            MemberStatus::Leaving | MemberStatus::Left => {
                peer.last_state.and_then(BootstrapState::attempt).is_some()
            }
        }
    }
}

impl Expectation {
    /// Whether `bootstrap_expect` or `-bootstrap` is set.
    pub(super) const fn is_set(self) -> bool {
        !matches!(self, Self::Nothing | Self::Servers(0))
    }
}

impl Peer {
    /// The server's current reported state; `None` if it has not answered (rule 4 of
    /// `docs/internals/one-cluster.md`).
    pub fn standing(&self) -> Option<BootstrapState> {
        match self.contact {
            Contact::Answered => self.last_state,
            Contact::Unasked | Contact::Silent => None,
        }
    }
}

/// Converts a count to its wire type.
pub(super) fn length(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}

impl fmt::Display for Expectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nothing => f.write_str("no bootstrap_expect"),
            Self::Servers(count) => write!(f, "bootstrap_expect = {count}"),
        }
    }
}
