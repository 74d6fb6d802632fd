//! Completes or aborts a stalled attempt to bootstrap a cluster.
//!
//! A server that proposes a cluster, or promises to support it, is *bound*: it cannot take part in
//! another attempt. This module keeps such a server from waiting forever, and implements rule
//! 9.
//!
//! The proposed cluster can commit its first entry only if a quorum of its members (the initial
//! voters) accept its raft messages. When the proposer stops responding, a member may *refuse* the
//! proposal. The member then rejects those messages unless the cluster commits without that member.
//!
//! If too many members refuse (two of three, for example), no quorum is left. The cluster can then
//! never commit, whichever servers return later. If instead a quorum has accepted raft messages,
//! the remaining members are too few to stop the cluster, so they may withdraw their refusals.
//!
//! Raft is initialised only after every member has promised its support. So a member that has not
//! promised yet can abort the proposal alone, by declaring that it never will.

use quorate_base::types::{NodeName, RaftId};

use super::{
    Change, Decision, LedgerState, Proposal, ProposalStatus, Question, Raft, View, Waiting,
};

/// A rule that picks the next step for an unfinished bootstrap attempt. Returns `None` if the rule
/// does not apply.
type Rule = fn(&Case<'_>) -> Option<Decision>;

/// Returns the next step if this server is taking part in an unfinished bootstrap attempt, as
/// proposer or supporter. Returns `None` otherwise.
pub(super) fn decide(view: &View) -> Option<Decision> {
    let (proposal, has_only_promised, has_refused) = match view.ledger.seat() {
        LedgerState::Promised { proposal, refused } => (proposal, true, *refused),
        LedgerState::Founding(proposal) => (proposal, false, false),
        LedgerState::Preparing(proposal) => {
            return Some(Decision::Wait(in_progress(proposal)));
        }
        LedgerState::Blank | LedgerState::Wiping(_) | LedgerState::Member(_) => return None,
    };
    let case = Case {
        view,
        proposal,
        has_only_promised,
        has_refused,
    };
    let rules: [Rule; 6] = [committed, dead, withdraw_refusal, join, ask, refuse];
    let decision = rules.iter().find_map(|rule| rule(&case));
    Some(decision.unwrap_or_else(|| case.wait()))
}

/// Describes an unfinished attempt to create a cluster, and this server's role in that attempt.
struct Case<'a> {
    view: &'a View,
    proposal: &'a Proposal,
    /// True if this server has promised to support the proposed cluster but has not started raft
    /// for it.
    has_only_promised: bool,
    has_refused: bool,
}

/// Completes the bootstrap once this server's raft node has committed an entry.
fn committed(case: &Case<'_>) -> Option<Decision> {
    let cluster = case.proposal.cluster;
    (!case.has_only_promised && case.view.own.raft == Raft::Committed).then(|| Decision::Write {
        ledger: case.view.ledger.with_cluster(cluster),
        change: Change::Committed(cluster),
    })
}

/// Gives up on a proposed cluster that can never form. Either a proposed voter has reported that
/// the attempt is over, or so many voters have withdrawn their support that no quorum remains.
fn dead(case: &Case<'_>) -> Option<Decision> {
    let refusals = case.count(ProposalStatus::Refused) + usize::from(case.has_refused);
    let is_dead = case.count(ProposalStatus::Dead) > 0 || refusals >= case.proposal.blocking();
    is_dead.then(|| Decision::Write {
        ledger: case.view.ledger.with_over(case.proposal.ballot),
        change: Change::Released(case.proposal.cluster),
    })
}

/// Restores this server's support for a proposed cluster. The server had withdrawn its support in
/// order to abort a stalled bootstrap.
///
/// This applies once it is too late to abort: the cluster has committed an entry, or a quorum of
/// its voters has started raft. Holding out would only keep this server out of the cluster.
fn withdraw_refusal(case: &Case<'_>) -> Option<Decision> {
    if !case.has_refused {
        return None;
    }
    let started_raft = case.started_raft();
    let is_quorum = started_raft >= case.proposal.quorum();
    (is_quorum || case.has_committed()).then(|| Decision::Write {
        ledger: case.view.ledger.with_refusal(false),
        change: Change::Lifted(case.proposal.cluster),
    })
}

/// Joins the proposed cluster as a newcomer if the other servers have already formed it.
fn join(case: &Case<'_>) -> Option<Decision> {
    (case.has_only_promised && case.has_committed())
        .then_some(Decision::Join(case.proposal.cluster))
}

/// Asks the other proposed voters for the outcome of a bootstrap attempt that is taking too long.
///
/// Asking sooner could abort a healthy attempt. If a voter is asked about a proposal that it has
/// not received yet, it rejects that proposal permanently.
fn ask(case: &Case<'_>) -> Option<Decision> {
    if !case.view.is_overdue {
        return Some(Decision::Wait(in_progress(case.proposal)));
    }
    let unasked: Vec<Question> = case
        .others()
        .filter(|(_, fate)| fate.is_none())
        .map(|(member, _)| Question {
            to: case.view.present(member),
            about: Some(case.proposal.clone()),
        })
        .collect();
    (!unasked.is_empty()).then_some(Decision::Ask(unasked))
}

/// Withdraws this server's support from a bootstrap proposal whose proposer does not respond. Does
/// not apply if any proposed voter is known to have started raft, because that voter could still
/// complete the bootstrap.
fn refuse(case: &Case<'_>) -> Option<Decision> {
    let is_member = case.proposal.has(case.own());
    let may = case.has_only_promised && is_member && !case.has_refused && case.started_raft() == 0;
    (may && case.is_proposer_silent()).then(|| Decision::Write {
        ledger: case.view.ledger.with_refusal(true),
        change: Change::Refused(case.proposal.cluster),
    })
}

impl Case<'_> {
    const fn own(&self) -> RaftId {
        self.view.own.server.raft_id
    }

    /// Returns each of the other proposed voters with what it reported about the bootstrap attempt.
    /// The report is `None` if the voter has not been asked yet, and `Some(None)` if it did not
    /// respond.
    fn others(&self) -> impl Iterator<Item = (&super::Server, Option<Option<ProposalStatus>>)> {
        self.proposal
            .others(self.own())
            .map(|member| (member, self.view.fates.get(&member.raft_id).copied()))
    }

    fn count(&self, wanted: ProposalStatus) -> usize {
        self.others()
            .filter(|(_, fate)| *fate == Some(Some(wanted)))
            .count()
    }

    /// Counts the other proposed voters that have started raft for the new cluster. The proposer
    /// always starts first. So if any voter has started, the proposer is counted too, even if it
    /// did not respond.
    fn started_raft(&self) -> usize {
        let proposer = self.proposal.ballot.proposer;
        let started = self
            .others()
            .filter(|(member, fate)| {
                *fate == Some(Some(ProposalStatus::Founding)) && member.raft_id != proposer
            })
            .count();
        let has_proposer_started = started > 0
            || self.view.fates.get(&proposer).copied().flatten() == Some(ProposalStatus::Founding);
        started + usize::from(has_proposer_started && proposer != self.own())
    }

    fn has_committed(&self) -> bool {
        self.count(ProposalStatus::Committed) > 0
            || self.view.clusters().contains_key(&self.proposal.cluster)
    }

    /// Returns whether the proposer is effectively gone. Either it did not answer a query, or it
    /// has lost its data and forgotten the proposal.
    fn is_proposer_silent(&self) -> bool {
        let proposer = self.proposal.ballot.proposer;
        matches!(
            self.view.fates.get(&proposer),
            Some(None | Some(ProposalStatus::Unbound))
        )
    }

    fn wait(&self) -> Decision {
        let silent: Vec<NodeName> = self
            .others()
            .filter(|(_, fate)| matches!(fate, Some(None)))
            .map(|(member, _)| member.name.clone())
            .collect();
        Decision::Wait(if silent.is_empty() {
            in_progress(self.proposal)
        } else {
            Waiting::Blocked {
                cluster: self.proposal.cluster,
                silent,
            }
        })
    }
}

fn in_progress(proposal: &Proposal) -> Waiting {
    Waiting::InProgress {
        cluster: proposal.cluster,
        proposer: proposal.proposer().map(|server| server.name.clone()),
    }
}
