//! Resolves a stalled bootstrap proposal that this server is *bound* to (has made or promised to
//! support), so that no promise blocks forever. Implements [rule 9](crate::docs::one_cluster).
//!
//! The proposed cluster can commit its first entry only if a quorum of its members (the initial
//! voters) accept its raft messages. When the proposer stops responding, a member may *refuse* the
//! proposal: it rejects those messages unless the cluster commits without it.
//!
//! If so many members refuse that no quorum is left (two of three, for example), the cluster can
//! never commit, whichever servers return later. If instead a quorum has accepted raft messages,
//! too few members remain to stop the cluster, so they may withdraw their refusals.
//!
//! A single member that has not promised and never will also aborts the proposal, because raft is
//! initialised only after every member has promised.

use crate::types::{NodeName, RaftId};

use super::{Change, Decision, Fate, Proposal, Question, Raft, Seat, View, Waiting};

/// One way to resolve a bootstrap proposal; `None` if it does not apply.
type Rule = fn(&Case<'_>) -> Option<Decision>;

/// Returns the next step for a server that has made or promised an unresolved bootstrap proposal,
/// and `None` for any other server.
pub(super) fn decide(view: &View) -> Option<Decision> {
    let (proposal, has_only_promised, has_refused) = match view.ledger.seat() {
        Seat::Promised { proposal, refused } => (proposal, true, *refused),
        Seat::Founding(proposal) => (proposal, false, false),
        Seat::Preparing(proposal) => {
            return Some(Decision::Wait(in_progress(proposal)));
        }
        Seat::Blank | Seat::Wiping(_) | Seat::Member(_) => return None,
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

/// The unresolved bootstrap proposal and this server's part in it: the input of each rule below.
struct Case<'a> {
    view: &'a View,
    proposal: &'a Proposal,
    /// True if this server has promised to support the proposed cluster but has not started raft
    /// for it.
    has_only_promised: bool,
    has_refused: bool,
}

/// Raft has committed on this server, so the bootstrap is complete.
fn committed(case: &Case<'_>) -> Option<Decision> {
    let cluster = case.proposal.cluster;
    (!case.has_only_promised && case.view.own.raft == Raft::Committed).then(|| Decision::Write {
        ledger: case.view.ledger.with_cluster(cluster),
        change: Change::Committed(cluster),
    })
}

/// Releases this server from the bootstrap proposal if a member reports that it can never commit,
/// or so many members have refused it that no quorum remains.
fn dead(case: &Case<'_>) -> Option<Decision> {
    let refusals = case.count(Fate::Refused) + usize::from(case.has_refused);
    let is_dead = case.count(Fate::Dead) > 0 || refusals >= case.proposal.blocking();
    is_dead.then(|| Decision::Write {
        ledger: case.view.ledger.with_over(case.proposal.ballot),
        change: Change::Released(case.proposal.cluster),
    })
}

/// Withdraws this server's refusal of a bootstrap proposal once the new cluster has committed, or a
/// quorum of its members has accepted raft messages. The refusal can then no longer abort the
/// proposal, and would only keep this server out of the cluster.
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

/// If the proposed cluster formed without this server, joins it like any existing cluster.
fn join(case: &Case<'_>) -> Option<Decision> {
    (case.has_only_promised && case.has_committed())
        .then_some(Decision::Join(case.proposal.cluster))
}

/// Asks the other proposed voters what became of a bootstrap proposal, once it is overdue. Asking
/// sooner could abort a healthy proposal: a server that is asked before it has received `Prepare`
/// records that it will never support the proposal.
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

/// Withdraws this server's support from a bootstrap proposal whose proposer does not respond.
/// Applies only if no proposed voter is known to have started raft, because such a server could
/// still complete the bootstrap.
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

    /// The other members and the bootstrap proposal status that each reported: `None` if not
    /// queried yet, `Some(None)` if the member did not respond.
    fn others(&self) -> impl Iterator<Item = (&super::Server, Option<Option<Fate>>)> {
        self.proposal
            .others(self.own())
            .map(|member| (member, self.view.fates.get(&member.raft_id).copied()))
    }

    fn count(&self, wanted: Fate) -> usize {
        self.others()
            .filter(|(_, fate)| *fate == Some(Some(wanted)))
            .count()
    }

    /// How many of the other proposed voters have started raft for the new cluster. The proposer
    /// always starts first. So if any voter has started, the proposer is counted too, even if it
    /// does not respond.
    fn started_raft(&self) -> usize {
        let proposer = self.proposal.ballot.proposer;
        let started = self
            .others()
            .filter(|(member, fate)| {
                *fate == Some(Some(Fate::Founding)) && member.raft_id != proposer
            })
            .count();
        let has_proposer_started = started > 0
            || self.view.fates.get(&proposer).copied().flatten() == Some(Fate::Founding);
        started + usize::from(has_proposer_started && proposer != self.own())
    }

    fn has_committed(&self) -> bool {
        self.count(Fate::Committed) > 0 || self.view.clusters().contains_key(&self.proposal.cluster)
    }

    /// Whether the proposer failed to respond to a query, or no longer knows the bootstrap proposal
    /// because it lost its data.
    fn is_proposer_silent(&self) -> bool {
        let proposer = self.proposal.ballot.proposer;
        matches!(
            self.view.fates.get(&proposer),
            Some(None | Some(Fate::Unbound))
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
