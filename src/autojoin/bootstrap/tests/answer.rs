//! Every possible answer to a bootstrap message.

use quorate_base::types::RaftId;

use super::super::testing::{cluster, proposal, server, view};
use super::super::*;

fn no(view: &View, proposal: &Proposal) -> No {
    let step = answer(view, &Message::Prepare(proposal.clone()));
    assert_eq!(step.write, None, "a no binds nobody");
    match step.answer.body {
        Body::No { cluster, why } if cluster == proposal.cluster => why,
        body => panic!("no no: {body:?}"),
    }
}

/// Server 2 after it promised to server 1.
fn promised() -> View {
    let mut view = view(2, &[1, 3]);
    let step = answer(&view, &Message::Prepare(proposal(1, &[1, 2, 3])));
    view.ledger = step.write.unwrap();
    view
}

fn fate_of(view: &View, proposal: &Proposal) -> (Option<Ledger>, ProposalStatus) {
    let step = answer(view, &Message::AskAbout(proposal.clone()));
    match step.answer.body {
        Body::Fate(fate) => (step.write, fate),
        body => panic!("no fate: {body:?}"),
    }
}

#[test]
fn blank_server_stores_promise_and_accepts() {
    let view = view(2, &[1, 3, 4]);
    let wanted = proposal(1, &[1, 2, 3]);
    let step = answer(&view, &Message::Prepare(wanted.clone()));
    let ledger = step.write.unwrap();
    assert_eq!(ledger, view.ledger.with_promise(&wanted));
    let answer = Answer {
        from: RaftId::new(2),
        standing: BootstrapState::Promised(cluster(100)),
        body: Body::Yes {
            cluster: cluster(100),
            electorate: 4,
        },
    };
    assert_eq!(step.answer, answer);
}

#[test]
fn repeated_prepare_is_not_stored_again() {
    let view = promised();
    let step = answer(&view, &Message::Prepare(proposal(1, &[1, 2, 3])));
    assert_eq!(step.write, None);
    assert!(matches!(step.answer.body, Body::Yes { .. }));
}

#[test]
fn promise_excludes_other_proposers() {
    let mut other = proposal(3, &[2, 3, 4]);
    other.cluster = cluster(200);
    assert_eq!(no(&promised(), &other), No::Bound(cluster(100)));
}

#[test]
fn proposer_does_not_promise_to_another() {
    let mut view = view(2, &[1, 3]);
    let members = vec![server(1), server(2), server(3)];
    view.ledger = view
        .ledger
        .with_proposal(RaftId::new(2), cluster(200), members);
    let other = proposal(1, &[1, 2, 3]);
    assert_eq!(no(&view, &other), No::Bound(cluster(200)));
}

#[test]
fn later_round_replaces_promise() {
    let view = promised();
    let mut next = proposal(1, &[1, 2, 3]);
    next.cluster = cluster(200);
    next.ballot.round = 2;
    let step = answer(&view, &Message::Prepare(next.clone()));
    let ledger = step.write.unwrap();
    assert_eq!(ledger.bound(), Some(&next));
    assert!(ledger.is_over(proposal(1, &[]).ballot));
}

#[test]
fn later_round_does_not_replace_admitted_bootstrap() {
    let mut view = promised();
    view.ledger = view.ledger.with_founding(&proposal(1, &[1, 2, 3]));
    let mut next = proposal(1, &[1, 2, 3]);
    next.ballot.round = 2;
    assert_eq!(no(&view, &next), No::Bound(cluster(100)));
}

#[test]
fn prepare_is_rejected_for_each_reason() {
    let good = proposal(1, &[1, 2, 3]);
    assert_eq!(no(&view(2, &[1, 3]), &proposal(1, &[2, 3])), No::Malformed);

    let mut lost = view(2, &[1, 3]);
    lost.own.raft = Raft::Started;
    assert_eq!(no(&lost, &good), No::LedgerLost);

    let mut over = view(2, &[1, 3]);
    over.ledger = over.ledger.with_over(good.ballot);
    assert_eq!(no(&over, &good), No::Over);

    let mut member = view(2, &[1, 3]);
    member.ledger = member.ledger.with_cluster(cluster(7));
    assert_eq!(no(&member, &good), No::InCluster(cluster(7)));

    let mut told = view(2, &[3]);
    told.peer_mut(3).last_state = Some(BootstrapState::InCluster(cluster(7)));
    assert_eq!(no(&told, &good), No::Heard(cluster(7)));

    let mut refused = promised();
    refused.ledger = refused.ledger.with_refusal(true);
    assert_eq!(no(&refused, &good), No::Refused);

    for expectation in [Expectation::Servers(5), Expectation::Servers(1)] {
        let mut other = view(2, &[1, 3]);
        other.own.expectation = expectation;
        assert_eq!(no(&other, &good), No::Expects(expectation));
    }

    let mut full = view(2, &[1, 3]);
    for n in 1000..2024 {
        full.ledger = full.ledger.with_over(Ballot {
            proposer: RaftId::new(n),
            round: 1,
        });
    }
    assert_eq!(no(&full, &good), No::Full);
}

#[test]
fn unknown_proposer_raft_id_is_rejected() {
    let good = proposal(1, &[1, 2, 3]);
    assert_eq!(no(&view(2, &[3]), &good), No::Stranger);
    let mut wiped = view(2, &[1, 3]);
    wiped.peer_mut(1).server.raft_id = RaftId::new(11);
    assert_eq!(no(&wiped, &good), No::Stranger);
}

/// Server 2, with ended proposals of this many invented proposers in its ledger.
fn told_of(strangers: u128) -> View {
    let mut view = view(2, &[1, 3]);
    for n in 1000..1000 + strangers {
        let (ledger, fate) = fate_of(&view, &made_up(n));
        view.ledger = ledger.unwrap_or(view.ledger);
        assert_eq!(fate, ProposalStatus::Dead);
    }
    view
}

fn made_up(proposer: u128) -> Proposal {
    let mut members = proposal(1, &[2, 3]).members;
    members.push(Server {
        node_id: server(9).node_id,
        raft_id: RaftId::new(proposer),
        ..server(9)
    });
    Proposal {
        members,
        ..proposal(proposer, &[])
    }
}

#[test]
fn forged_proposers_cause_bounded_writes() {
    let view = told_of(64);
    assert_eq!(
        fate_of(&view, &made_up(5000)),
        (None, ProposalStatus::Unbound)
    );
    let (ledger, fate) = fate_of(&view, &proposal(1, &[1, 2, 3]));
    assert_eq!((ledger.is_some(), fate), (true, ProposalStatus::Dead));
    let step = answer(&view, &Message::Prepare(proposal(1, &[1, 2, 3])));
    assert!(matches!(step.answer.body, Body::Yes { .. }));
}

#[test]
fn cluster_member_reports_other_proposal_dead_without_write() {
    let mut view = view(2, &[1, 3]);
    view.ledger = view.ledger.with_cluster(cluster(7));
    let asked = proposal(1, &[1, 2, 3]);
    assert_eq!(fate_of(&view, &asked), (None, ProposalStatus::Dead));
    assert_eq!(
        fate_of(&view, &proposal(1, &[1, 3])),
        (None, ProposalStatus::Unbound)
    );
}

#[test]
fn status_request_does_not_end_committed_bootstrap() {
    let mut view = promised();
    view.ledger = view.ledger.with_founding(&proposal(1, &[1, 2, 3]));
    view.own.raft = Raft::Committed;
    let mut later = proposal(1, &[1, 2, 3]);
    later.ballot.round = 2;
    assert_eq!(fate_of(&view, &later), (None, ProposalStatus::Unbound));
}

#[test]
fn wiped_member_rejects_proposal_for_old_raft_id() {
    let mut wiped = view(2, &[1, 3]);
    wiped.own.server.raft_id = RaftId::new(22);
    assert_eq!(no(&wiped, &proposal(1, &[1, 2, 3])), No::OtherDisk);
    let mut copied = view(4, &[1, 2, 3]);
    copied.own.server.raft_id = RaftId::new(2);
    assert_eq!(no(&copied, &proposal(1, &[1, 2, 3])), No::OtherDisk);
}

#[test]
fn server_without_bootstrap_expect_promises_as_witness() {
    let mut view = view(4, &[1, 2, 3]);
    view.own.expectation = Expectation::Nothing;
    let step = answer(&view, &Message::Prepare(proposal(1, &[1, 2, 3])));
    assert!(matches!(step.answer.body, Body::Yes { .. }));
}

#[test]
fn unbound_member_ends_proposal_durably() {
    let view = view(2, &[1, 3]);
    let asked = proposal(1, &[1, 2, 3]);
    let (ledger, fate) = fate_of(&view, &asked);
    assert_eq!(fate, ProposalStatus::Dead);
    let mut after = view;
    after.ledger = ledger.unwrap();
    assert_eq!(no(&after, &asked), No::Over);
    assert_eq!(fate_of(&after, &asked), (None, ProposalStatus::Dead));
}

#[test]
fn non_member_cannot_end_proposal() {
    let asked = proposal(1, &[1, 2, 3]);
    // A witness.
    assert_eq!(
        fate_of(&view(4, &[1, 2, 3]), &asked),
        (None, ProposalStatus::Unbound)
    );
    // A proposer that lost its ledger.
    assert_eq!(
        fate_of(&view(1, &[]), &asked),
        (None, ProposalStatus::Unbound)
    );
    // A member that lost its ledger and kept its raft data.
    let mut lost = view(2, &[1, 3]);
    lost.own.raft = Raft::Started;
    assert_eq!(fate_of(&lost, &asked), (None, ProposalStatus::Unbound));
    // A member that was wiped and has a new raft id.
    let mut wiped = view(2, &[1, 3]);
    wiped.own.server.raft_id = RaftId::new(22);
    assert_eq!(fate_of(&wiped, &asked), (None, ProposalStatus::Unbound));
}

#[test]
fn bound_server_reports_its_progress() {
    let asked = proposal(1, &[1, 2, 3]);
    let mut view = promised();
    assert_eq!(fate_of(&view, &asked), (None, ProposalStatus::Pending));
    view.ledger = view.ledger.with_refusal(true);
    assert_eq!(fate_of(&view, &asked), (None, ProposalStatus::Refused));
    view.ledger = view.ledger.with_founding(&asked);
    assert_eq!(fate_of(&view, &asked), (None, ProposalStatus::Founding));
    view.own.raft = Raft::Committed;
    assert_eq!(fate_of(&view, &asked), (None, ProposalStatus::Committed));
    view.ledger = view.ledger.with_cluster(cluster(100));
    assert_eq!(fate_of(&view, &asked), (None, ProposalStatus::Committed));
}

#[test]
fn aborted_proposer_reports_dead() {
    let mut view = view(1, &[]);
    view.ledger =
        view.ledger
            .with_proposal(RaftId::new(1), cluster(100), vec![server(1), server(2)]);
    let begun = view.ledger.bound().unwrap().clone();
    assert_eq!(fate_of(&view, &begun), (None, ProposalStatus::Pending));
    view.ledger = view.ledger.restarted().unwrap();
    assert_eq!(fate_of(&view, &begun), (None, ProposalStatus::Dead));
}

#[test]
fn over_message_releases_only_uncommitted_promise() {
    let ballot = proposal(1, &[]).ballot;
    let mut view = promised();
    let ledger = answer(&view, &Message::Over(ballot)).write.unwrap();
    assert_eq!(ledger, view.ledger.with_over(ballot));
    assert_eq!(ledger.seat(), &LedgerState::Blank);

    let earlier = Ballot { round: 0, ..ballot };
    assert_eq!(answer(&view, &Message::Over(earlier)).write, None);
    let other = Ballot {
        proposer: RaftId::new(3),
        ..ballot
    };
    assert_eq!(answer(&view, &Message::Over(other)).write, None);

    view.ledger = view.ledger.with_founding(&proposal(1, &[1, 2, 3]));
    view.own.raft = Raft::Started;
    let ledger = answer(&view, &Message::Over(ballot)).write.unwrap();
    assert!(matches!(ledger.seat(), LedgerState::Wiping(_)));
    view.own.raft = Raft::Committed;
    assert_eq!(answer(&view, &Message::Over(ballot)).write, None);
}

#[test]
fn state_request_writes_nothing() {
    let view = promised();
    let step = answer(&view, &Message::Ask);
    assert_eq!(step.write, None);
    assert_eq!(step.answer.standing, BootstrapState::Promised(cluster(100)));
}

#[test]
fn messages_and_ledgers_round_trip() {
    let asked = proposal(1, &[1, 2, 3]);
    let messages = [
        Message::Ask,
        Message::AskAbout(asked.clone()),
        Message::Prepare(asked.clone()),
        Message::Over(asked.ballot),
    ];
    for message in messages {
        let bytes = postcard::to_stdvec(&message).unwrap();
        assert_eq!(postcard::from_bytes::<Message>(&bytes).unwrap(), message);
    }
    let ledger = promised().ledger.with_refusal(true);
    let bytes = postcard::to_stdvec(&ledger).unwrap();
    assert_eq!(postcard::from_bytes::<Ledger>(&bytes).unwrap(), ledger);
    let mut unknown = bytes;
    unknown[0] = 9;
    assert!(postcard::from_bytes::<Ledger>(&unknown).is_err());
}
