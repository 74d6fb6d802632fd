//! Breaks rules on purpose, by altering the input or the output of the real code. If no rule is
//! broken, everything passes through unchanged.

use quorate_autojoin::bootstrap::{
    Answer, Body, BootstrapState, Change, Contact, Decision, Draft, Expectation, Ledger,
    LedgerState, Message, ProposalStatus, Server, Step, Tally, View, Waiting,
};
use quorate_base::types::MemberStatus;

use super::terms::{Seen, Sight};
use super::world::Lie;

/// Alters what a server has learnt from gossip and from its join source.
pub(super) fn sight(lie: Lie, sight: &Sight) -> Sight {
    sight.map(|seen| match (lie, seen) {
        (Lie::PartialListCounted, Seen::Unlisted) => Seen::Unresolved,
        (Lie::RestoreIgnoresCluster, Seen::Down(_)) => Seen::Down(None),
        (Lie::StartingLeftOut, Seen::Starting)
        | (Lie::StoppedLeftOut, Seen::Stopped)
        | (Lie::DeletedLeftOut, Seen::Deleted)
        | (Lie::EmptyListBelieved, Seen::Lagging)
        | (Lie::BootstrapLooksNot, Seen::Address) => Seen::Not,
        (Lie::StartingOutvoted, Seen::Starting) => Seen::Address,
        _ => seen,
    })
}

/// Alters the view passed to `decide`.
pub(super) fn view(lie: Lie, mut view: View) -> View {
    let own = view.own.expectation;
    let here = u32::try_from(view.blank().count() + 1).unwrap();
    match (lie, own) {
        (Lie::TooFewFound, Expectation::Servers(told)) if here < told => {
            view.own.expectation = Expectation::Servers(here);
        }
        _ => {}
    }
    let asked = view.own.expectation;
    for peer in view.peers.values_mut() {
        let is_alive = peer.status == MemberStatus::Alive;
        let is_in_attempt = matches!(
            peer.last_state,
            Some(
                BootstrapState::Proposing(_)
                    | BootstrapState::Promised(_)
                    | BootstrapState::Founding(_)
            )
        );
        match lie {
            Lie::TooFewFound => peer.expectation = asked,
            Lie::MismatchIgnored if peer.expectation != own => {
                peer.expectation = Expectation::Nothing;
            }
            Lie::SilenceIgnored if is_alive && peer.contact == Contact::Silent => {
                // The peer still counts as a possible server, but no longer causes a wait.
                peer.status = MemberStatus::Failed;
                peer.last_state = None;
            }
            Lie::AttemptIgnored if is_in_attempt => peer.status = MemberStatus::Failed,
            Lie::BlankByHearsay if is_alive && peer.contact == Contact::Unasked => {
                peer.contact = Contact::Answered;
                peer.last_state = Some(BootstrapState::Blank);
            }
            _ => {}
        }
    }
    view
}

/// Alters the result of `decide`.
pub(super) fn decision(lie: Lie, view: &View, decision: Decision) -> Decision {
    let is_dropped = match &decision {
        Decision::Write { change, .. } => match change {
            Change::Refused(_) => lie == Lie::NobodyRefuses,
            Change::Lifted(_) => lie == Lie::NeverLifted,
            Change::Released(_) => lie == Lie::ProposerHoldsOn && is_founder(view),
            Change::Heard(_) | Change::Committed(_) => false,
        },
        _ => false,
    };
    match (lie, &decision) {
        _ if is_dropped => Decision::Wait(Waiting::NotAsked),
        (Lie::AnyProposes, Decision::Wait(Waiting::StandBy { .. })) => any_proposes(view),
        _ => decision,
    }
}

fn is_founder(view: &View) -> bool {
    matches!(view.ledger.seat(), LedgerState::Founding(proposal)
        if proposal.ballot.proposer == view.own.server.raft_id)
}

fn any_proposes(view: &View) -> Decision {
    let ask: Vec<Server> = view.blank().map(|peer| peer.server.clone()).collect();
    let Expectation::Servers(expect) = view.own.expectation else {
        return Decision::Wait(Waiting::NotAsked);
    };
    let others = usize::try_from(expect).unwrap() - 1;
    let mut members: Vec<Server> = ask.iter().take(others).cloned().collect();
    members.push(view.own.server.clone());
    members.sort();
    Decision::Propose(Draft { members, ask })
}

/// Alters the view passed to `answer`.
pub(super) fn answerer(lie: Lie, mut view: View, message: &Message) -> View {
    let is_promised = matches!(view.ledger.seat(), LedgerState::Promised { .. });
    let is_member = matches!(view.ledger.seat(), LedgerState::Member(_));
    let Message::Prepare(proposal) = message else {
        return view;
    };
    let forgets = (lie == Lie::TwoPromises && is_promised && view.ledger.bound() != Some(proposal))
        || (lie == Lie::MemberPromises && is_member);
    if forgets {
        view.ledger = Ledger::default();
        view.own.raft = quorate_autojoin::bootstrap::Raft::Pristine;
    }
    view
}

/// Alters the result of `answer`.
pub(super) fn step(lie: Lie, view: &View, mut step: Step) -> Step {
    match (lie, step.answer.body) {
        (Lie::ProposerHoldsOn, Body::Noted) if is_founder(view) => step.write = None,
        (Lie::RenounceForgotten, Body::Fate(ProposalStatus::Dead)) => step.write = None,
        (Lie::AnyoneEnds, Body::Fate(ProposalStatus::Unbound)) => {
            step.answer = Answer {
                body: Body::Fate(ProposalStatus::Dead),
                ..step.answer
            };
        }
        _ => {}
    }
    step
}

/// The corrupted bootstrap record after a restart, if the broken rule affects restarts.
pub(super) fn restarted(lie: Lie, ledger: &Ledger) -> Option<Ledger> {
    let forgets = match ledger.seat() {
        LedgerState::Promised { .. } => lie == Lie::PromiseForgotten,
        LedgerState::Preparing(_) => lie == Lie::PreparingForgotten,
        LedgerState::Blank => lie == Lie::HeardForgotten && !ledger.heard().is_empty(),
        LedgerState::Founding(_) | LedgerState::Wiping(_) | LedgerState::Member(_) => false,
    };
    forgets.then(Ledger::default)
}

/// Alters the tally.
pub(super) fn tally(lie: Lie, mut tally: Tally) -> Tally {
    if lie == Lie::MemberUnheard {
        let cluster = tally.proposal().cluster;
        for member in tally.proposal().members.clone() {
            tally.hear(&Answer {
                from: member.raft_id,
                standing: BootstrapState::Promised(cluster),
                body: Body::Yes {
                    cluster,
                    electorate: 1,
                },
            });
        }
    }
    tally
}

/// How a machine appears that rule 12 waits for. The kinds count alike, unless a lie leaves one out.
pub(super) const fn awaited(lie: Lie) -> Seen {
    match lie {
        Lie::StoppedLeftOut => Seen::Stopped,
        Lie::DeletedLeftOut => Seen::Deleted,
        _ => Seen::Starting,
    }
}
