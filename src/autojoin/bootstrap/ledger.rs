//! The ledger: a server's bootstrap state on disk. It records which cluster the server has
//! proposed, promised to support, or joined.
//!
//! Defines the state transitions of rules 6 to 9 without validating
//! them. The callers (`decide`, `answer`, `tally` and `admission`) decide whether a transition is
//! allowed. Each transition returns a new ledger, which takes effect only once it is on disk.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::types::{ClusterId, RaftId};
use serde::{Deserialize, Serialize};

use super::{Ballot, BootstrapState, Proposal, Server};

/// Maximum number of discovered clusters that a server remembers. The limit can be small, because a
/// server joins no cluster at all once it knows of two.
const KNOWN_CLUSTERS_MAX: usize = 8;

/// Maximum number of servers whose aborted bootstrap attempts are recorded. Without a limit, a peer
/// could fill the disk by forging server ids.
const PROPOSERS_MAX: usize = 1024;

/// Limits the disk writes that forged bootstrap messages can cause. Aborted attempts are recorded
/// per proposing server. Once this many servers are recorded, a further server is added only if it
/// is a gossip member. This leaves room for real servers, up to `PROPOSERS_MAX`.
///
/// Real servers can drop out of gossip too, but in far smaller numbers.
const UNKNOWN_PROPOSERS_MAX: usize = 64;

/// A server's persistent bootstrap state. The agent writes the state atomically and syncs it to
/// disk before acting on it.
///
/// A server that loses this state needs a new raft id. The server may have forgotten a promise to
/// support a new cluster, so under its old raft id it could help to create a second cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Ledger {
    form: Form,
    seat: LedgerState,
    /// Clusters that are known to exist, because one of their servers said so. While this set has
    /// an entry, this server does not bootstrap a new cluster (rule 1 of
    /// `docs/internals/one-cluster.md`). Cleared when this server joins a cluster.
    heard: BTreeSet<ClusterId>,
    /// For each proposer, the round number of its latest aborted bootstrap attempt. That proposer's
    /// earlier attempts count as aborted too.
    over: BTreeMap<RaftId, u64>,
}

/// The format version. A file with another version does not decode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
enum Form {
    #[default]
    One,
}

/// The server's state in the bootstrap protocol.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub enum LedgerState {
    /// This server is in no cluster and is not taking part in any proposal.
    #[default]
    Blank,
    /// This server has proposed a new cluster and is waiting for other servers to agree (rule 6 of
    /// `docs/internals/one-cluster.md`). A restart aborts the proposal: see
    /// [`Ledger::restarted`].
    Preparing(Proposal),
    /// This server has promised to support another server's proposal for a new cluster (rule 7 of
    /// `docs/internals/one-cluster.md`).
    Promised {
        /// The proposal that this server supports. It need not list this server as a voter.
        proposal: Proposal,
        /// Whether this server withdrew its support because the proposer stopped responding (rule 9
        /// of `docs/internals/one-cluster.md`). Only a proposed voter can withdraw. This server
        /// then rejects the new cluster's raft messages until the other voters have committed an
        /// entry.
        refused: bool,
    },
    /// Raft has started for the proposed cluster, but no entry is known to be committed. The
    /// proposer enters this state before it calls raft's `initialize` (rule 8 of
    /// `docs/internals/one-cluster.md`). The other voters enter it when they receive their
    /// first raft message.
    Founding(Proposal),
    /// The bootstrap proposal was aborted after raft had started. Its raft state must be deleted
    /// before the server does anything else.
    Wiping(Proposal),
    /// The server belongs to the given cluster, and that cluster has committed its first entry.
    /// This state is final.
    Member(ClusterId),
}

impl Ledger {
    /// The server's state in the bootstrap protocol.
    pub const fn seat(&self) -> &LedgerState {
        &self.seat
    }

    /// Returns the id of this server's cluster, once that cluster is known to have committed a raft
    /// log entry. Until then the cluster might still fail to form, and this returns `None`.
    ///
    /// Gossip announcements and RPC frames carry this id, so they advertise only clusters that have
    /// formed. Raft messages need an id before the first commit, so they also carry
    /// [`Ledger::raft_cluster`].
    pub const fn cluster(&self) -> Option<ClusterId> {
        match self.seat {
            LedgerState::Member(cluster) => Some(cluster),
            _ => None,
        }
    }

    /// Returns the id of the cluster that raft was started for, even if no entry is committed yet.
    ///
    /// Every raft message is sent with this id. A separate flag, `cluster().is_some()`, tells the
    /// receiver whether the cluster has committed an entry.
    pub const fn raft_cluster(&self) -> Option<ClusterId> {
        match &self.seat {
            LedgerState::Member(cluster) => Some(*cluster),
            LedgerState::Founding(proposal) => Some(proposal.cluster),
            _ => None,
        }
    }

    /// The existing clusters that this server has learned of. Empty once it has joined a cluster.
    pub const fn heard(&self) -> &BTreeSet<ClusterId> {
        &self.heard
    }

    /// Returns the proposal of the bootstrap attempt that this server is currently taking part in,
    /// as proposer or supporter.
    pub const fn bound(&self) -> Option<&Proposal> {
        match &self.seat {
            LedgerState::Preparing(proposal)
            | LedgerState::Promised { proposal, .. }
            | LedgerState::Founding(proposal)
            | LedgerState::Wiping(proposal) => Some(proposal),
            LedgerState::Blank | LedgerState::Member(_) => None,
        }
    }

    /// Returns whether the bootstrap attempt `ballot` is known to be aborted. Aborting an attempt
    /// also aborts all earlier attempts by the same server.
    pub fn is_over(&self, ballot: Ballot) -> bool {
        self.over
            .get(&ballot.proposer)
            .is_some_and(|round| *round >= ballot.round)
    }

    /// The state that this server reports to others.
    pub fn standing(&self) -> BootstrapState {
        match (&self.seat, self.heard.first()) {
            (LedgerState::Member(cluster), _) => BootstrapState::InCluster(*cluster),
            (LedgerState::Preparing(proposal), _) => BootstrapState::Proposing(proposal.cluster),
            (LedgerState::Founding(proposal), _) => BootstrapState::Founding(proposal.cluster),
            (LedgerState::Promised { proposal, .. } | LedgerState::Wiping(proposal), _) => {
                BootstrapState::Promised(proposal.cluster)
            }
            (LedgerState::Blank, Some(cluster)) => BootstrapState::Heard(*cluster),
            (LedgerState::Blank, None) => BootstrapState::Blank,
        }
    }

    /// Returns the state to write after a restart, or `None` if nothing changes. The caller must
    /// write it before sending any message.
    ///
    /// A restart aborts any cluster proposal for which this server was still collecting responses,
    /// because those responses were held only in memory (rule 9 of
    /// `docs/internals/one-cluster.md`).
    pub fn restarted(&self) -> Option<Self> {
        match &self.seat {
            LedgerState::Preparing(proposal) => Some(self.with_over(proposal.ballot)),
            _ => None,
        }
    }

    /// Returns the next bootstrap state, to be written after deleting the raft data of an aborted
    /// bootstrap.
    #[must_use]
    pub fn wiped(&self) -> Self {
        match &self.seat {
            LedgerState::Wiping(_) => self.with_seat(LedgerState::Blank),
            _ => self.clone(),
        }
    }

    /// Gives up on a stuck attempt to create a cluster, at an operator's request. This is safe only
    /// if none of the unreachable voters ever comes back.
    pub fn abandoned(&self) -> Option<Self> {
        match &self.seat {
            LedgerState::Wiping(_) => None,
            _ => self.bound().map(|proposal| self.with_over(proposal.ballot)),
        }
    }

    /// Makes this server a member of the new cluster `cluster`. Used when an operator recovers from
    /// a lost quorum. Returns `None` if raft never started on this server, as there is no data to
    /// recover.
    ///
    /// The caller must check that the old cluster had committed an entry, and must rewrite raft's
    /// configuration.
    pub fn recovered(&self, cluster: ClusterId) -> Option<Self> {
        self.raft_cluster()
            .map(|_former| self.with_cluster(cluster))
    }

    /// Records that `cluster` is known to exist already, so that this server does not bootstrap a
    /// second one (rule 1 of `docs/internals/one-cluster.md`). Returns `None` if the cluster is
    /// already recorded or the list is full.
    pub fn with_heard(&self, cluster: ClusterId) -> Option<Self> {
        let is_new = self.heard.len() < KNOWN_CLUSTERS_MAX && !self.heard.contains(&cluster);
        if !is_new || self.cluster().is_some() {
            return None;
        }
        let mut next = self.clone();
        next.heard.insert(cluster);
        Some(next)
    }

    /// Forgets the clusters that are replaced or ignored, so that they no longer prevent a
    /// bootstrap. Returns `None` if none of them is recorded.
    pub fn without(&self, is_dropped: impl Fn(ClusterId) -> bool) -> Option<Self> {
        let mut next = self.clone();
        next.heard.retain(|cluster| !is_dropped(*cluster));
        (next != *self).then_some(next)
    }

    /// Starts a bootstrap proposal by this server, with the next round number (rule 6 of
    /// `docs/internals/one-cluster.md`).
    pub(super) fn with_proposal(
        &self,
        own: RaftId,
        cluster: ClusterId,
        members: Vec<Server>,
    ) -> Self {
        let round = self.over.get(&own).copied().unwrap_or(0).saturating_add(1);
        let ballot = Ballot {
            proposer: own,
            round,
        };
        self.with_seat(LedgerState::Preparing(Proposal {
            cluster,
            ballot,
            members,
        }))
    }

    /// Records that this server promises to support `proposal` (rule 7 of
    /// `docs/internals/one-cluster.md`). Any earlier proposal that the server supported must
    /// already be aborted.
    pub(super) fn with_promise(&self, proposal: &Proposal) -> Self {
        self.with_seat(LedgerState::Promised {
            proposal: proposal.clone(),
            refused: false,
        })
    }

    /// Sets whether this server has withdrawn its support from a proposed cluster (rule 9 of
    /// `docs/internals/one-cluster.md`). Has no effect unless the state is `Promised`.
    pub(super) fn with_refusal(&self, refused: bool) -> Self {
        match &self.seat {
            LedgerState::Promised { proposal, .. } => self.with_seat(LedgerState::Promised {
                proposal: proposal.clone(),
                refused,
            }),
            _ => self.clone(),
        }
    }

    /// Records that this server may start raft for the proposed cluster, which has no committed
    /// entry yet (rule 8 of `docs/internals/one-cluster.md`).
    pub(super) fn with_founding(&self, proposal: &Proposal) -> Self {
        self.with_seat(LedgerState::Founding(proposal.clone()))
    }

    /// Records that this server belongs to `cluster`, which has committed its first log entry.
    pub(super) fn with_cluster(&self, cluster: ClusterId) -> Self {
        let mut next = self.with_seat(LedgerState::Member(cluster));
        next.heard.clear();
        next
    }

    /// Marks the bootstrap attempt `ballot` as aborted, along with the same proposer's earlier
    /// attempts. If this server was taking part in any of them, it drops out. If it had already
    /// started raft, it must next delete the raft state.
    pub(super) fn with_over(&self, ballot: Ballot) -> Self {
        let mut next = self.clone();
        let round = next.over.entry(ballot.proposer).or_insert(0);
        *round = (*round).max(ballot.round);
        let is_free = self.bound().is_some_and(|bound| next.is_over(bound.ballot));
        if is_free {
            next.seat = match &self.seat {
                LedgerState::Founding(proposal) | LedgerState::Wiping(proposal) => {
                    LedgerState::Wiping(proposal.clone())
                }
                LedgerState::Blank | LedgerState::Preparing(_) | LedgerState::Promised { .. } => {
                    LedgerState::Blank
                }
                LedgerState::Member(cluster) => LedgerState::Member(*cluster),
            };
        }
        next
    }

    /// Returns whether an aborted bootstrap attempt by `proposer` can be recorded. Only a limited
    /// number of proposers are tracked. The limit is higher if `proposer` is a gossip member
    /// (`is_known`).
    pub(super) fn has_room(&self, proposer: RaftId, is_known: bool) -> bool {
        let limit = if is_known {
            PROPOSERS_MAX
        } else {
            UNKNOWN_PROPOSERS_MAX
        };
        self.over.len() < limit || self.over.contains_key(&proposer)
    }

    fn with_seat(&self, seat: LedgerState) -> Self {
        Self {
            seat,
            ..self.clone()
        }
    }
}
