//! The ledger: a server's durable record of its proposals, promises and cluster.
//!
//! Defines the transitions without checking them: *whether* one is allowed is decided by `decide`,
//! `answer`, `tally` and `door`, which are the only callers. A transition is a function from one
//! ledger to the next; the next one counts only once it is on disk. The states are those of [rules
//! 6 to 9](crate::docs::one_cluster).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::types::{ClusterId, RaftId};

use super::{Ballot, Proposal, Server, Standing};

/// How many clusters are remembered. Two are already enough to prevent joining any.
const HEARD_MAX: usize = 8;

/// How many proposers' last rounds are remembered. The limit keeps a peer that invents proposers
/// from filling the disk.
const PROPOSERS_MAX: usize = 1024;

/// A proposer that gossip does not know is recorded only while the ledger has fewer proposers than
/// this. A peer that invents proposers thus causes a limited number of writes and cannot crowd out
/// real ones. Far more than the number of proposers that a site ever loses.
const STRANGERS_MAX: usize = 64;

/// The durable record. The driver writes it atomically and syncs it before acting on it.
///
/// The ledger belongs to one raft id. A server that loses its ledger needs a new raft id, or it
/// could break a promise that it has forgotten.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Ledger {
    form: Form,
    seat: Seat,
    /// Committed clusters reported by their own members (rule 1). Empty once this server is in a
    /// cluster.
    heard: BTreeSet<ClusterId>,
    /// For each proposer, the last round that is known to be over. All earlier rounds are over too.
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
pub enum Seat {
    /// In no cluster and bound to nothing.
    #[default]
    Blank,
    /// This server is collecting promises for this proposal (rule 6). A restart aborts it: see
    /// [`Ledger::restarted`].
    Preparing(Proposal),
    /// This server has promised another server's proposal (rule 7).
    Promised {
        /// The proposal that this server promised, as a member or as a witness.
        proposal: Proposal,
        /// This server refused the proposal because the proposer went silent (rule 9), and rejects
        /// its raft messages until it has committed elsewhere. Never set for a witness.
        refused: bool,
    },
    /// Raft runs for this proposal, which is not known to have committed. The proposer enters this
    /// state before `initialize` (rule 8), other members on the first raft message.
    Founding(Proposal),
    /// The proposal is dead, and the raft state that it left must be wiped before anything else.
    Wiping(Proposal),
    /// The server is in this cluster, which has committed. This state is final.
    Member(ClusterId),
}

impl Ledger {
    /// The server's state in the bootstrap protocol.
    pub const fn seat(&self) -> &Seat {
        &self.seat
    }

    /// The cluster this server belongs to, once it is known to have committed. This, and nothing
    /// else, goes into announcements and the frames of the server port.
    pub const fn cluster(&self) -> Option<ClusterId> {
        match self.seat {
            Seat::Member(cluster) => Some(cluster),
            _ => None,
        }
    }

    /// The cluster that raft runs for, committed or not. It goes into the envelope of each raft
    /// message, together with `cluster().is_some()` to say whether it has committed.
    pub const fn raft_cluster(&self) -> Option<ClusterId> {
        match &self.seat {
            Seat::Member(cluster) => Some(*cluster),
            Seat::Founding(proposal) => Some(proposal.cluster),
            _ => None,
        }
    }

    /// The committed clusters this server heard of, while it is in none itself.
    pub const fn heard(&self) -> &BTreeSet<ClusterId> {
        &self.heard
    }

    /// The proposal that binds the server, if one does.
    pub const fn bound(&self) -> Option<&Proposal> {
        match &self.seat {
            Seat::Preparing(proposal)
            | Seat::Promised { proposal, .. }
            | Seat::Founding(proposal)
            | Seat::Wiping(proposal) => Some(proposal),
            Seat::Blank | Seat::Member(_) => None,
        }
    }

    /// Says whether a proposal, and with it every earlier one of its proposer, is known to be over.
    pub fn is_over(&self, ballot: Ballot) -> bool {
        self.over
            .get(&ballot.proposer)
            .is_some_and(|round| *round >= ballot.round)
    }

    /// The state that this server reports to others.
    pub fn standing(&self) -> Standing {
        match (&self.seat, self.heard.first()) {
            (Seat::Member(cluster), _) => Standing::InCluster(*cluster),
            (Seat::Preparing(proposal), _) => Standing::Proposing(proposal.cluster),
            (Seat::Founding(proposal), _) => Standing::Founding(proposal.cluster),
            (Seat::Promised { proposal, .. } | Seat::Wiping(proposal), _) => {
                Standing::Promised(proposal.cluster)
            }
            (Seat::Blank, Some(cluster)) => Standing::Heard(*cluster),
            (Seat::Blank, None) => Standing::Blank,
        }
    }

    /// The ledger after a restart, if it changes: a proposal in preparation ends, because its
    /// answers are lost (rule 9). The driver writes the result before it sends any message.
    pub fn restarted(&self) -> Option<Self> {
        match &self.seat {
            Seat::Preparing(proposal) => Some(self.with_over(proposal.ballot)),
            _ => None,
        }
    }

    /// The ledger after the raft state of a dead proposal has been wiped.
    #[must_use]
    pub fn wiped(&self) -> Self {
        match &self.seat {
            Seat::Wiping(_) => self.with_seat(Seat::Blank),
            _ => self.clone(),
        }
    }

    /// Abandons the proposal that binds this server; only on an operator's command. Safe only if
    /// the members that do not answer never come back.
    pub fn abandoned(&self) -> Option<Self> {
        match &self.seat {
            Seat::Wiping(_) => None,
            _ => self.bound().map(|proposal| self.with_over(proposal.ballot)),
        }
    }

    /// Continues this server's data as a new, committed cluster; only on an operator's command,
    /// after a majority was lost. The driver also rewrites raft's configuration, and must check
    /// that the old cluster had committed. `None` unless raft runs for a cluster here: a mere
    /// promise can be kept or abandoned, but not recovered.
    pub fn recovered(&self, cluster: ClusterId) -> Option<Self> {
        self.raft_cluster()
            .map(|_former| self.with_cluster(cluster))
    }

    /// Records a committed cluster (rule 1), unless it is already known or the list is full.
    pub fn with_heard(&self, cluster: ClusterId) -> Option<Self> {
        let is_news = self.heard.len() < HEARD_MAX && !self.heard.contains(&cluster);
        if !is_news || self.cluster().is_some() {
            return None;
        }
        let mut next = self.clone();
        next.heard.insert(cluster);
        Some(next)
    }

    /// Starts a proposal by this server, with the next round number (rule 6).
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
        self.with_seat(Seat::Preparing(Proposal {
            cluster,
            ballot,
            members,
        }))
    }

    /// Records a promise (rule 7). Any proposal that bound the server before is over.
    pub(super) fn with_promise(&self, proposal: &Proposal) -> Self {
        self.with_seat(Seat::Promised {
            proposal: proposal.clone(),
            refused: false,
        })
    }

    /// Sets or lifts the refusal of the promise (rule 9).
    pub(super) fn with_refusal(&self, refused: bool) -> Self {
        match &self.seat {
            Seat::Promised { proposal, .. } => self.with_seat(Seat::Promised {
                proposal: proposal.clone(),
                refused,
            }),
            _ => self.clone(),
        }
    }

    /// Lets raft run for a proposal that has not committed (rule 8).
    pub(super) fn with_founding(&self, proposal: &Proposal) -> Self {
        self.with_seat(Seat::Founding(proposal.clone()))
    }

    /// Enters a cluster that has committed.
    pub(super) fn with_cluster(&self, cluster: ClusterId) -> Self {
        let mut next = self.with_seat(Seat::Member(cluster));
        next.heard.clear();
        next
    }

    /// Records that a proposal and all earlier ones of its proposer are over. If the server was
    /// bound to any of them it is released, and must next wipe any raft state.
    pub(super) fn with_over(&self, ballot: Ballot) -> Self {
        let mut next = self.clone();
        let round = next.over.entry(ballot.proposer).or_insert(0);
        *round = (*round).max(ballot.round);
        let is_free = self.bound().is_some_and(|bound| next.is_over(bound.ballot));
        if is_free {
            next.seat = match &self.seat {
                Seat::Founding(proposal) | Seat::Wiping(proposal) => Seat::Wiping(proposal.clone()),
                Seat::Blank | Seat::Preparing(_) | Seat::Promised { .. } => Seat::Blank,
                Seat::Member(cluster) => Seat::Member(*cluster),
            };
        }
        next
    }

    /// Whether this proposer can be recorded. The limit is higher for proposers that gossip knows.
    pub(super) fn has_room(&self, proposer: RaftId, is_known: bool) -> bool {
        let most = if is_known {
            PROPOSERS_MAX
        } else {
            STRANGERS_MAX
        };
        self.over.len() < most || self.over.contains_key(&proposer)
    }

    fn with_seat(&self, seat: Seat) -> Self {
        Self {
            seat,
            ..self.clone()
        }
    }
}
