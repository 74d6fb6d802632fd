//! Counts the responses to this server's proposal for a new cluster, and decides when the cluster
//! may be created.
//!
//! Implements rules 6 and 8. The responses are held only in memory, so
//! a restart aborts the proposal (`Ledger::restarted`). This module has no timer: the caller must
//! call `Tally::time_out` when the proposal expires.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::types::{ClusterId, NodeName, RaftId};

use super::view::length;
use super::{Answer, Body, Draft, Ledger, LedgerState, No, Proposal, Safety, Server, View};

/// The responses collected for one bootstrap proposal.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Tally {
    proposal: Proposal,
    asked: Vec<Server>,
    /// The servers that agreed to the proposed cluster, each with its estimate of the total number
    /// of servers.
    yes: BTreeMap<RaftId, u64>,
    no: BTreeMap<RaftId, No>,
}

/// The state of a bootstrap proposal.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Verdict {
    /// More responses are needed.
    Pending,
    /// Enough servers agreed to create the cluster (rule 8 of `docs/internals/one-cluster.md`).
    /// The caller must sync this bootstrap state to disk. `decide` will then tell it to initialise
    /// raft.
    Found(Ledger),
    /// The proposal failed. The caller must sync `ledger` to disk, then announce the abort (`Over`)
    /// to every server that received the proposal. Before proposing again, the caller must back off
    /// with jitter.
    Abort {
        /// The bootstrap state to persist.
        ledger: Ledger,
        /// The cause.
        why: Aborted,
    },
    /// An operator or another server has already aborted the proposal. Stop counting responses.
    Gone,
}

/// Why a bootstrap proposal was aborted.
#[derive(Debug, Clone, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Aborted {
    /// An existing cluster was discovered.
    #[error("cluster {0} exists")]
    Heard(ClusterId),
    /// A proposed member declined.
    #[error("{name} declined: {why}")]
    Declined {
        /// The member.
        name: NodeName,
        /// Why the member declined.
        why: No,
    },
    /// Too few servers agreed to create the cluster. Unreachable servers can cause this, because
    /// they may still count towards the number of votes needed.
    #[error("only {yes} of {electorate} possible servers agreed to bootstrap")]
    TooFew {
        /// Number of servers that consented, including the proposer.
        yes: u64,
        /// The estimated total number of servers. Each agreeing server sends its own estimate, and
        /// by default the highest is used.
        electorate: u64,
    },
    /// The bootstrap proposal timed out.
    #[error("{} did not agree in time", quorate_base::types::short_list(silent))]
    TimedOut {
        /// The servers that did not answer.
        silent: Vec<NodeName>,
    },
}

impl Tally {
    /// Starts an attempt to bootstrap `cluster`. Returns the new bootstrap state and an empty
    /// tally. The caller must sync that state to disk before it sends [`Message::Prepare`].
    ///
    /// Returns `None` if this server has joined a cluster or another bootstrap attempt in the time
    /// since `draft` was made. The caller must then call `decide` again.
    ///
    /// [`Message::Prepare`]: super::Message::Prepare
    pub fn begin(view: &View, draft: Draft, cluster: ClusterId) -> Option<(Ledger, Self)> {
        if *view.ledger.seat() != LedgerState::Blank {
            return None;
        }
        let own = view.own.server.raft_id;
        let ledger = view.ledger.with_proposal(own, cluster, draft.members);
        let tally = Self {
            proposal: ledger.bound()?.clone(),
            asked: draft.ask,
            yes: BTreeMap::new(),
            no: BTreeMap::new(),
        };
        Some((ledger, tally))
    }

    /// The bootstrap proposal.
    pub const fn proposal(&self) -> &Proposal {
        &self.proposal
    }

    /// Returns the other servers that are asked to support the proposed cluster.
    pub fn asked(&self) -> &[Server] {
        &self.asked
    }

    /// Records a server's response to this proposal's `Prepare`. Ignores responses to other
    /// requests, and responses from servers that were not asked.
    ///
    /// A server that agrees and later withdraws may send both `Yes` and `No`. Both are recorded.
    pub fn hear(&mut self, answer: &Answer) {
        if !self.asked.iter().any(|s| s.raft_id == answer.from) {
            return;
        }
        match answer.body {
            Body::Yes {
                cluster,
                electorate,
            } if cluster == self.proposal.cluster => {
                self.yes.insert(answer.from, electorate);
            }
            Body::No { cluster, why } if cluster == self.proposal.cluster => {
                self.no.insert(answer.from, why);
            }
            _ => {}
        }
    }

    /// Decides whether the proposal for a new cluster has succeeded, has failed, or needs more
    /// responses. `view` is what this server currently knows about itself and its peers.
    pub fn verdict(&self, view: &View) -> Verdict {
        if !self.is_held(view) {
            return Verdict::Gone;
        }
        if let Some(why) = self.failure(view) {
            return self.abort(view, why);
        }
        if self.is_enough(view) {
            return Verdict::Found(view.ledger.with_founding(&self.proposal));
        }
        Verdict::Pending
    }

    /// Aborts the bootstrap proposal on timeout, unless enough servers have already promised their
    /// support.
    pub fn time_out(&self, view: &View) -> Verdict {
        match self.verdict(view) {
            Verdict::Pending => {
                let silent = self.silent().map(|server| server.name.clone()).collect();
                self.abort(view, Aborted::TimedOut { silent })
            }
            verdict => verdict,
        }
    }

    /// The state with which the proposer gives up for a reason of its own; `None` if it is over.
    pub fn given_up(&self, view: &View) -> Option<Ledger> {
        let ballot = self.proposal.ballot;
        self.is_held(view).then(|| view.ledger.with_over(ballot))
    }

    fn abort(&self, view: &View, why: Aborted) -> Verdict {
        let ledger = view.ledger.with_over(self.proposal.ballot);
        Verdict::Abort { ledger, why }
    }

    /// Returns a reason to abort the proposal, if there is one: a cluster already exists, a
    /// proposed voter declined, or too few servers could still agree (rules 1 and 8 of
    /// `docs/internals/one-cluster.md`).
    fn failure(&self, view: &View) -> Option<Aborted> {
        if let Some(cluster) = view.clusters().into_keys().next() {
            return Some(Aborted::Heard(cluster));
        }
        let declined = self.proposal.members.iter().find_map(|member| {
            let why = *self.no.get(&member.raft_id)?;
            let name = member.name.clone();
            Some(Aborted::Declined { name, why })
        });
        if declined.is_some() {
            return declined;
        }
        let best_case = self.consent().saturating_add(length(self.silent().count()));
        let electorate = self.electorate(view);
        (!view.is_enough(best_case, electorate)).then(|| Aborted::TooFew {
            yes: self.consent(),
            electorate,
        })
    }

    /// Returns whether the cluster may be created (rule 8 of `docs/internals/one-cluster.md`).
    /// All proposed voters must have agreed. In addition, a majority of all servers that may exist
    /// must have agreed. `Safety::Strict` requires every server instead of a majority.
    fn is_enough(&self, view: &View) -> bool {
        let own = view.own.server.raft_id;
        let all_members = self
            .proposal
            .others(own)
            .all(|member| self.yes.contains_key(&member.raft_id));
        all_members && view.is_enough(self.consent(), self.electorate(view))
    }

    /// How many servers support the proposal, including this one. A server that sent both `Yes` and
    /// `No` is not counted.
    fn consent(&self) -> u64 {
        let yes = self.yes.keys().filter(|from| !self.no.contains_key(from));
        length(yes.count()).saturating_add(1)
    }

    /// Estimates the total number of servers, to work out how many must agree to the bootstrap.
    ///
    /// Each agreeing server sends its own estimate, and the highest is used. Otherwise a proposer
    /// that sees only two of five servers could mistake those two for a majority.
    ///
    /// With [`Safety::Open`], only this server's count is used (rule 5 of
    /// `docs/internals/one-cluster.md`).
    fn electorate(&self, view: &View) -> u64 {
        let own = view.electorate();
        if view.own.safety == Safety::Open {
            return own;
        }
        self.yes.values().copied().fold(own, u64::max)
    }

    fn silent(&self) -> impl Iterator<Item = &Server> {
        let heard: BTreeSet<RaftId> = self.yes.keys().chain(self.no.keys()).copied().collect();
        self.asked
            .iter()
            .filter(move |server| !heard.contains(&server.raft_id))
    }

    fn is_held(&self, view: &View) -> bool {
        matches!(view.ledger.seat(), LedgerState::Preparing(held) if *held == self.proposal)
    }
}
