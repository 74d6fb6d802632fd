//! The tally: when a proposal succeeds, and when it is aborted.

use quorate_base::types::RaftId;

use super::super::testing::{cluster, server, view};
use super::super::*;

/// Server 1 proposes to 2, 3 and, as a witness, 4; `silent` more addresses are listed.
fn begun(silent: u16) -> (View, Tally) {
    let mut view = view(1, &[2, 3, 4]);
    for port in 1..=silent {
        let address = format!("10.0.0.9:{port}");
        view.unreached.insert(address.parse().unwrap());
    }
    let Decision::Propose(draft) = decide(&view) else {
        panic!("no draft");
    };
    let (ledger, tally) = Tally::begin(&view, draft, cluster(100)).unwrap();
    view.ledger = ledger;
    (view, tally)
}

fn answer_of(from: u128, body: Body) -> Answer {
    Answer {
        from: RaftId::new(from),
        standing: BootstrapState::Blank,
        body,
    }
}

fn yes(from: u128, electorate: u64) -> Answer {
    let cluster = cluster(100);
    answer_of(
        from,
        Body::Yes {
            cluster,
            electorate,
        },
    )
}

fn no(from: u128, why: No) -> Answer {
    let cluster = cluster(100);
    answer_of(from, Body::No { cluster, why })
}

fn heard(tally: &Tally, answers: &[Answer]) -> Tally {
    let mut tally = tally.clone();
    for answer in answers {
        tally.hear(answer);
    }
    tally
}

fn why(verdict: Verdict) -> Aborted {
    match verdict {
        Verdict::Abort { why, .. } => why,
        verdict => panic!("no abort: {verdict:?}"),
    }
}

#[test]
fn proposal_is_stored_and_sent_to_members_and_witnesses() {
    let (view, tally) = begun(0);
    assert_eq!(view.ledger.bound(), Some(tally.proposal()));
    assert!(matches!(view.ledger.seat(), LedgerState::Preparing(_)));
    assert!(tally.proposal().is_sound());
    let members = [server(1), server(2), server(3)];
    assert_eq!(tally.proposal().members, members);
    assert_eq!(tally.asked(), [server(2), server(3), server(4)]);
}

#[test]
fn bound_server_cannot_propose() {
    let (view, tally) = begun(0);
    let draft = Draft {
        members: tally.proposal().members.clone(),
        ask: Vec::new(),
    };
    assert_eq!(Tally::begin(&view, draft, cluster(200)), None);
}

#[test]
fn all_members_and_majority_bootstrap() {
    let (view, tally) = begun(0);
    assert_eq!(heard(&tally, &[yes(2, 4)]).verdict(&view), Verdict::Pending);
    let founded = Verdict::Found(view.ledger.with_founding(tally.proposal()));
    let all = heard(&tally, &[yes(2, 4), yes(3, 4)]);
    assert_eq!(all.verdict(&view), founded);
    assert_eq!(all.time_out(&view), founded);
}

#[test]
fn witness_does_not_replace_member() {
    let (view, tally) = begun(0);
    let tally = heard(&tally, &[yes(2, 4), yes(4, 4)]);
    assert_eq!(tally.verdict(&view), Verdict::Pending);
}

#[test]
fn minority_of_members_needs_witness() {
    let (view, tally) = begun(2);
    let members = heard(&tally, &[yes(2, 6), yes(3, 6)]);
    assert_eq!(members.verdict(&view), Verdict::Pending);
    let all = heard(&members, &[yes(4, 6)]);
    assert!(matches!(all.verdict(&view), Verdict::Found(_)));
    let declined = heard(&members, &[no(4, No::Over)]);
    let too_few = Aborted::TooFew {
        yes: 3,
        electorate: 6,
    };
    assert_eq!(why(declined.verdict(&view)), too_few);
}

#[test]
fn largest_electorate_applies_unless_safety_is_open() {
    let (mut view, tally) = begun(0);
    let tally = heard(&tally, &[yes(2, 9), yes(3, 4)]);
    let too_few = Aborted::TooFew {
        yes: 3,
        electorate: 9,
    };
    assert_eq!(why(tally.verdict(&view)), too_few);
    view.own.safety = Safety::Open;
    assert!(matches!(tally.verdict(&view), Verdict::Found(_)));
}

#[test]
fn strict_safety_requires_unanimous_consent() {
    let (mut view, tally) = begun(0);
    view.own.safety = Safety::Strict;
    let all = heard(&tally, &[yes(2, 3), yes(3, 3), yes(4, 4)]);
    assert!(matches!(all.verdict(&view), Verdict::Found(_)));
    let told = heard(&tally, &[yes(2, 3), yes(3, 5), yes(4, 4)]);
    let too_few = Aborted::TooFew {
        yes: 4,
        electorate: 5,
    };
    assert_eq!(why(told.verdict(&view)), too_few);
}

#[test]
fn new_addresses_during_tally_enlarge_electorate() {
    let (mut view, tally) = begun(0);
    let tally = heard(&tally, &[yes(2, 4), yes(3, 4), yes(4, 4)]);
    assert!(matches!(tally.verdict(&view), Verdict::Found(_)));
    for port in 1..=4 {
        let address = format!("10.0.0.9:{port}");
        view.unreached.insert(address.parse().unwrap());
    }
    assert!(matches!(tally.verdict(&view), Verdict::Abort { .. }));
}

#[test]
fn declining_member_aborts_proposal() {
    let (view, tally) = begun(0);
    let tally = heard(&tally, &[yes(2, 4), no(3, No::Over)]);
    let declined = Aborted::Declined {
        name: "s3".parse().unwrap(),
        why: No::Over,
    };
    let ledger = view.ledger.with_over(tally.proposal().ballot);
    let verdict = Verdict::Abort {
        ledger,
        why: declined,
    };
    assert_eq!(tally.verdict(&view), verdict);
}

#[test]
fn withdrawn_consent_aborts_proposal() {
    let (view, tally) = begun(0);
    let tally = heard(&tally, &[yes(2, 4), yes(3, 4), no(3, No::Refused)]);
    assert!(matches!(tally.verdict(&view), Verdict::Abort { .. }));
}

#[test]
fn discovered_cluster_aborts_proposal() {
    let (mut view, tally) = begun(0);
    let tally = heard(&tally, &[yes(2, 4), yes(3, 4)]);
    view.peer_mut(4).announced = Some(cluster(7));
    assert_eq!(why(tally.verdict(&view)), Aborted::Heard(cluster(7)));
}

#[test]
fn timeout_aborts_and_names_silent_servers() {
    let (view, tally) = begun(0);
    let timed_out = Aborted::TimedOut {
        silent: vec!["s3".parse().unwrap(), "s4".parse().unwrap()],
    };
    assert_eq!(why(heard(&tally, &[yes(2, 4)]).time_out(&view)), timed_out);
}

#[test]
fn unrelated_responses_are_ignored() {
    let (view, tally) = begun(0);
    let late = Body::Yes {
        cluster: cluster(99),
        electorate: 4,
    };
    let strays = [
        yes(2, 4),
        yes(33, 4),
        answer_of(3, late),
        answer_of(3, Body::Noted),
        answer_of(3, Body::Fate(ProposalStatus::Pending)),
    ];
    assert_eq!(heard(&tally, &strays).verdict(&view), Verdict::Pending);
}

#[test]
fn tally_of_ended_proposal_is_gone() {
    let (mut view, tally) = begun(0);
    let tally = heard(&tally, &[yes(2, 4), yes(3, 4)]);
    view.ledger = view.ledger.abandoned().unwrap();
    assert_eq!(tally.verdict(&view), Verdict::Gone);
    assert_eq!(tally.time_out(&view), Verdict::Gone);
}
