//! The rules about servers that a [`View`] does not show: those that a join source has not listed
//! or that have not started, and the failed ones that a restore leaves out.
//!
//! `View` is a released type and gets no new fields (ADR 48). The model checker includes this file,
//! so it may use only public items of its parent module.

use std::collections::BTreeSet;

use quorate_base::types::MemberStatus;

use super::{BootstrapState, Decision, Expectation, Ledger, Peer, Safety, View, Waiting, decide};

/// What the join sources say about machines that cannot be asked.
#[derive(Debug, Clone, Default)]
pub struct Unseen {
    /// The providers whose last answer lacked a part, such as a zone.
    pub partial_sources: BTreeSet<String>,
    /// The machines that a provider has listed as starting, and whose agents have not answered yet.
    pub starting: BTreeSet<String>,
}

impl Unseen {
    /// Like [`decide`], but proposes no cluster while [`Self::obstacle`] names a reason.
    pub fn decide(&self, view: &View) -> Decision {
        match decide(view) {
            decision @ (Decision::Propose(_) | Decision::Wait(Waiting::StandBy { .. })) => {
                self.obstacle(view).map_or(decision, Decision::Wait)
            }
            decision => decision,
        }
    }

    /// Why no majority is enough. An unread part of a list may hold any number of servers (rule 5
    /// of `docs/internals/one-cluster.md`). A machine that is starting may hold a cluster, and
    /// will soon be able to say so (rule 12).
    pub(crate) fn obstacle(&self, view: &View) -> Option<Waiting> {
        let partial = view.open_sources.intersection(&self.partial_sources);
        let sources: Vec<String> = partial.chain(&self.starting).cloned().collect();
        (is_guarded(view) && !sources.is_empty()).then_some(Waiting::UnknownPeers {
            silent: Vec::new(),
            unreached: Vec::new(),
            sources,
        })
    }

    /// Whether this server may agree to a proposal (rule 12). The proposer may not know of a
    /// starting machine, because others can join it before its own lookup has succeeded.
    pub fn allows_promise(&self, view: &View) -> bool {
        !is_guarded(view) || self.starting.is_empty()
    }
}

/// Whether the operator wants this server to wait for servers that do not answer.
fn is_guarded(view: &View) -> bool {
    view.own.safety != Safety::Open && view.own.expectation != Expectation::Alone
}

/// Whether a server leaves `peer` out of its view while it restores from a store that lets only one
/// successor succeed. A server that has failed before it had a cluster usually counts, because it
/// may form one behind a partition. Here the store prevents that, and an earlier group of new
/// servers must not block the next one.
pub fn is_ignored_by_restore(peer: &Peer, safety: Safety, ledger: &Ledger) -> bool {
    let is_in_cluster = matches!(
        peer.last_said,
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
