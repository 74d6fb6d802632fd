//! What one server knows when it decides: facts, each with where it comes from.
//!
//! The driver fills a view from gossip, from the answers of servers and from the join sources, and
//! drops answers that have become old (sets them back to [`Contact::Unasked`]). [Rules 1, 4 and
//! 5](crate::docs::one_cluster) say what counts.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::types::{Address, ClusterId, MemberStatus, NodeId, RaftId};

use super::{Fate, Ledger, Seat, Server, Standing};

/// Everything a decision looks at.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct View {
    /// This server.
    pub own: Own,
    /// This server's ledger, as it is on disk.
    pub ledger: Ledger,
    /// Every other server of the datacenter that gossip knows, whatever its status; a whole
    /// member list, never a part of one (rule 0). Does not hold this server.
    pub peers: BTreeMap<NodeId, Peer>,
    /// Addresses listed by join sources that have not been reached, whether tried or not (rule 5).
    /// Excludes this server's own.
    pub unreached: BTreeSet<Address>,
    /// Sources that have not given a complete answer yet; each counts as one address (rule 5).
    pub open_sources: BTreeSet<String>,
    /// Clusters whose agents were in direct contact with this server. Includes agents that are not
    /// in its member list, because it is still waiting for its own join sources or one side refused
    /// the other.
    pub called: BTreeSet<ClusterId>,
    /// What the members said about the proposal in the ledger: no entry while not asked, `None`
    /// after silence or an answer with another raft id. Empty when nothing binds the server.
    pub fates: BTreeMap<RaftId, Option<Fate>>,
    /// The proposal in the ledger has been unresolved for longer than the driver's timeout, which
    /// exceeds a proposer's time limit (rule 9).
    pub is_overdue: bool,
}

/// This server.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Own {
    /// This server's ids and address.
    pub server: Server,
    /// This server's bootstrap setting.
    pub expectation: Expectation,
    /// How this server counts servers that have not answered.
    pub safety: Safety,
    /// What raft holds on this disk.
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
    /// Whether gossip sees the server.
    pub status: MemberStatus,
    /// Whether the server answers on the server port.
    pub contact: Contact,
    /// The state that the server last reported on the server port.
    pub last_said: Option<Standing>,
}

/// Whether a server answered when it was last asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Contact {
    /// The server has not been asked, or too long ago.
    Unasked,
    /// The server gave no answer. Its state is unknown, and must not be taken for blank.
    Silent,
    /// The server answered, so `last_said` is current.
    Answered,
}

/// A server's bootstrap setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub enum Expectation {
    /// None: the server never proposes, and waits to be included or added (rule 3).
    #[default]
    Nothing,
    /// `bootstrap_expect`: create a cluster of this many servers, itself included; 1 to
    /// [`MEMBERS_MAX`](super::MEMBERS_MAX), and 0 means unset.
    Servers(u32),
    /// `-bootstrap` or `-dev`: create a cluster alone (rule 10).
    Alone,
}

/// `bootstrap_safety`: how servers that have not answered count (rule 5).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub enum Safety {
    /// Any unreached address or failed server blocks the bootstrap, whatever it last reported.
    Strict,
    /// More than half of all servers that may exist must consent.
    #[default]
    Majority,
    /// Addresses and members that are down do not count, as in Consul.
    Open,
}

/// What raft holds on this disk.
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

impl View {
    /// The clusters known to have committed. The value is `true` if a member of the cluster
    /// reported it (by announcement or answer, now or as recorded in the ledger), and `false` for
    /// any other report.
    pub fn clusters(&self) -> BTreeMap<ClusterId, bool> {
        let mut known: BTreeMap<ClusterId, bool> = BTreeMap::new();
        for peer in self.peers.values() {
            match peer.last_said {
                Some(Standing::InCluster(cluster)) => known.insert(cluster, true),
                Some(Standing::Heard(cluster)) => {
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
    pub fn standing(&self) -> Standing {
        if self.is_lost() {
            return Standing::Lost;
        }
        self.standing_by(&self.ledger)
    }

    /// The state that this server would report with the given ledger.
    pub(super) fn standing_by(&self, ledger: &Ledger) -> Standing {
        match (ledger.standing(), self.called.first()) {
            (Standing::Blank, Some(cluster)) => Standing::Heard(*cluster),
            (standing, _) => standing,
        }
    }

    /// Whether raft has data that the ledger does not account for, which means that the ledger was
    /// lost. Such a server could bootstrap or vote twice.
    pub fn is_lost(&self) -> bool {
        let may_have_raft = matches!(
            self.ledger.seat(),
            Seat::Founding(_) | Seat::Wiping(_) | Seat::Member(_)
        );
        !may_have_raft && self.own.raft != Raft::Pristine
    }

    /// The other servers that gossip sees alive.
    pub fn alive(&self) -> impl Iterator<Item = &Peer> {
        self.peers
            .values()
            .filter(|peer| peer.status == MemberStatus::Alive)
    }

    /// A server of a proposal as gossip shows it now: it may have moved since.
    pub(super) fn present(&self, server: &Server) -> Server {
        let peer = self.peers.get(&server.node_id);
        peer.map(|peer| &peer.server)
            .filter(|now| now.raft_id == server.raft_id)
            .unwrap_or(server)
            .clone()
    }

    /// The other live servers that have just reported themselves blank.
    pub fn blank(&self) -> impl Iterator<Item = &Peer> {
        self.alive()
            .filter(|peer| peer.standing() == Some(Standing::Blank))
    }

    /// How many servers there could be, this one included (rule 5).
    ///
    /// With `-bootstrap`, only this server counts (rule 10).
    pub fn electorate(&self) -> u64 {
        if self.own.expectation == Expectation::Alone {
            return 1;
        }
        let peers = self.peers.values().filter(|peer| self.counts(peer)).count();
        let unheard = match self.own.safety {
            Safety::Open => 0,
            Safety::Strict | Safety::Majority => self.unreached.len() + self.open_sources.len(),
        };
        length(1 + peers + unheard)
    }

    /// How many servers say now that they are blank, this one included.
    pub(super) fn consent(&self) -> u64 {
        length(self.blank().count() + 1)
    }

    /// Rules 5 and 8: whether `consent` servers (including this one) out of `electorate` are
    /// enough: more than half, or with `strict` all. `-bootstrap` needs no other server (rule 10).
    pub(super) fn is_enough(&self, consent: u64, electorate: u64) -> bool {
        match (self.own.expectation, self.own.safety) {
            (Expectation::Servers(_), Safety::Strict) => consent >= electorate,
            _ => consent.saturating_mul(2) > electorate,
        }
    }

    /// Whether a server counts among those that may exist. By default a failed server that last
    /// reported itself blank does not, so that a server that died early cannot block the bootstrap.
    /// With `strict` it counts, because it may only be partitioned. A server that left counts only
    /// if it was bound to a proposal.
    pub(super) fn counts(&self, peer: &Peer) -> bool {
        match peer.status {
            MemberStatus::Alive => true,
            MemberStatus::Failed => match self.own.safety {
                Safety::Strict => true,
                Safety::Majority => peer.last_said != Some(Standing::Blank),
                Safety::Open => false,
            },
            MemberStatus::Leaving | MemberStatus::Left => peer.is_bound(),
        }
    }
}

impl Expectation {
    /// Whether `bootstrap_expect` or `-bootstrap` is set.
    pub(super) const fn is_told(self) -> bool {
        !matches!(self, Self::Nothing | Self::Servers(0))
    }
}

impl Peer {
    /// The server's current reported state; `None` if it has not answered (rule 4).
    pub fn standing(&self) -> Option<Standing> {
        match self.contact {
            Contact::Answered => self.last_said,
            Contact::Unasked | Contact::Silent => None,
        }
    }

    const fn is_bound(&self) -> bool {
        matches!(
            self.last_said,
            Some(Standing::Proposing(_) | Standing::Promised(_) | Standing::Founding(_))
        )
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
            Self::Alone => f.write_str("bootstrap = true"),
        }
    }
}
