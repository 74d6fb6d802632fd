//! Rule 9: how a server that is bound to a proposal resolves it, so that no promise blocks forever.
//!
//! A proposal commits only if a quorum of its members admit its raft messages. A member that has
//! refused it admits none until it has committed. So once the refusals leave no quorum (two of
//! three members, for example), the proposal is dead, whichever servers return later. Conversely,
//! once a quorum has admitted raft messages, there can never be enough refusals, and members may
//! withdraw theirs. A single member that has not promised and never will also ends the proposal,
//! because raft is initialised only after every member's promise.

use crate::types::{NodeName, RaftId};

use super::{Change, Decision, Fate, Proposal, Question, Raft, Seat, View, Waiting};

/// One way to resolve a proposal; `None` if it does not apply.
type Rule = fn(&Case<'_>) -> Option<Decision>;

/// Decides for a server that is bound to a proposal; `None` for any other server.
pub(super) fn decide(view: &View) -> Option<Decision> {
    let (proposal, is_promise, has_refused) = match view.ledger.seat() {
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
        is_promise,
        has_refused,
    };
    let rules: [Rule; 6] = [committed, dead, lift, join, ask, refuse];
    let decision = rules.iter().find_map(|rule| rule(&case));
    Some(decision.unwrap_or_else(|| case.wait()))
}

/// The proposal that this server is bound to.
struct Case<'a> {
    view: &'a View,
    proposal: &'a Proposal,
    /// True if the server has only promised; false once it has admitted raft messages.
    is_promise: bool,
    has_refused: bool,
}

/// Raft has committed on this server, so the bootstrap is complete.
fn committed(case: &Case<'_>) -> Option<Decision> {
    let cluster = case.proposal.cluster;
    (!case.is_promise && case.view.own.raft == Raft::Committed).then(|| Decision::Write {
        ledger: case.view.ledger.with_cluster(cluster),
        change: Change::Committed(cluster),
    })
}

/// Releases the proposal if a member reports it dead, or the refusals leave no quorum.
fn dead(case: &Case<'_>) -> Option<Decision> {
    let refusals = case.count(Fate::Refused) + usize::from(case.has_refused);
    let is_dead = case.count(Fate::Dead) > 0 || refusals >= case.proposal.blocking();
    is_dead.then(|| Decision::Write {
        ledger: case.view.ledger.with_over(case.proposal.ballot),
        change: Change::Released(case.proposal.cluster),
    })
}

/// Withdraws this server's refusal once the proposal has committed or a quorum of members has
/// admitted raft messages. From then on the refusal would only keep this server out.
fn lift(case: &Case<'_>) -> Option<Decision> {
    if !case.has_refused {
        return None;
    }
    let founding = case.founding();
    let is_quorum = founding >= case.proposal.quorum();
    (is_quorum || case.has_committed()).then(|| Decision::Write {
        ledger: case.view.ledger.with_refusal(false),
        change: Change::Lifted(case.proposal.cluster),
    })
}

/// The proposal committed without this server, which now joins like any late server.
fn join(case: &Case<'_>) -> Option<Decision> {
    (case.is_promise && case.has_committed()).then_some(Decision::Join(case.proposal.cluster))
}

/// Asks the members about the proposal, but only once it is overdue: the question ends the proposal
/// if it reaches a member before the proposer's `Prepare` does.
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

/// A member that has only promised refuses the proposal if the proposer is silent, unless another
/// member has admitted raft messages and so can complete the bootstrap.
fn refuse(case: &Case<'_>) -> Option<Decision> {
    let is_member = case.proposal.has(case.own());
    let may = case.is_promise && is_member && !case.has_refused && case.founding() == 0;
    (may && case.is_proposer_silent()).then(|| Decision::Write {
        ledger: case.view.ledger.with_refusal(true),
        change: Change::Refused(case.proposal.cluster),
    })
}

impl Case<'_> {
    const fn own(&self) -> RaftId {
        self.view.own.server.raft_id
    }

    /// The other members and their answers: `None` if not asked yet, `Some(None)` if silent.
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

    /// How many other members have started raft for the proposal. If any has, so has the proposer.
    fn founding(&self) -> usize {
        let proposer = self.proposal.ballot.proposer;
        let told = self
            .others()
            .filter(|(member, fate)| {
                *fate == Some(Some(Fate::Founding)) && member.raft_id != proposer
            })
            .count();
        let is_founded =
            told > 0 || self.view.fates.get(&proposer).copied().flatten() == Some(Fate::Founding);
        told + usize::from(is_founded && proposer != self.own())
    }

    fn has_committed(&self) -> bool {
        self.count(Fate::Committed) > 0 || self.view.clusters().contains_key(&self.proposal.cluster)
    }

    /// Whether the proposer was asked and did not answer, was wiped, or has lost its ledger.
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
