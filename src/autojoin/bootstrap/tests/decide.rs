//! The rules of the decision, one by one: each test fails if its rule is deleted.

use proptest::prelude::*;
use quorate_base::types::{MemberStatus, NodeId};

use super::super::testing::{cluster, peer, proposal, server, view};
use super::super::*;

pub(super) fn propose(members: &[u128], ask: &[u128]) -> Decision {
    Decision::Propose(Draft {
        members: members.iter().map(|n| server(*n)).collect(),
        ask: ask.iter().map(|n| server(*n)).collect(),
    })
}

/// The code of a wait; anything else is a failure.
pub(super) fn code(view: &View) -> &'static str {
    match decide(view) {
        Decision::Wait(waiting) => waiting.reason().code(),
        decision => panic!("no wait: {decision:?}"),
    }
}

fn written(view: &View) -> (Ledger, Change) {
    match decide(view) {
        Decision::Write { ledger, change } => (ledger, change),
        decision => panic!("nothing written: {decision:?}"),
    }
}

#[test]
fn no_bootstrap_with_raft_data_but_no_ledger() {
    let mut view = view(1, &[2, 3]);
    view.own.raft = Raft::Started;
    assert_eq!(code(&view), "ledger-lost");
    assert_eq!(view.standing(), BootstrapState::Lost);
}

#[test]
fn announced_cluster_is_stored_and_joined() {
    let mut view = view(1, &[2, 3]);
    view.peer_mut(3).announced = Some(cluster(7));
    let (ledger, change) = written(&view);
    assert_eq!(change, Change::Heard(cluster(7)));
    view.peers.clear();
    view.ledger = ledger;
    assert_eq!(decide(&view), Decision::Join(cluster(7)));
    assert_eq!(view.ledger.standing(), BootstrapState::Heard(cluster(7)));
}

#[test]
fn failed_member_still_counts_for_its_cluster() {
    let mut view = view(1, &[2, 3, 4]);
    let peer = view.peer_mut(4);
    peer.status = MemberStatus::Failed;
    peer.last_state = Some(BootstrapState::InCluster(cluster(7)));
    assert_eq!(written(&view).1, Change::Heard(cluster(7)));
}

#[test]
fn hearsay_cluster_blocks_bootstrap_without_being_stored() {
    let mut view = view(1, &[2, 3, 4]);
    view.peer_mut(4).last_state = Some(BootstrapState::Heard(cluster(7)));
    assert_eq!(decide(&view), Decision::Join(cluster(7)));
    view.peers.remove(&NodeId::new(4));
    assert_eq!(decide(&view), propose(&[1, 2, 3], &[2, 3]));
}

#[test]
fn calling_cluster_blocks_bootstrap_without_being_stored() {
    let mut view = view(1, &[2, 3]);
    let wanted = proposal(2, &[1, 2, 3]);
    view.called.insert(cluster(7));
    assert_eq!(decide(&view), Decision::Join(cluster(7)));
    assert_eq!(view.standing(), BootstrapState::Heard(cluster(7)));
    let step = answer(&view, &Message::Prepare(wanted.clone()));
    assert_eq!(step.write, None);
    assert!(matches!(step.answer.body, Body::No { why: No::Heard(it), .. } if it == cluster(7)));
    // After declaring the proposal dead, the server must still report the cluster it heard of.
    let step = answer(&view, &Message::AskAbout(wanted));
    assert_eq!(step.answer.standing, BootstrapState::Heard(cluster(7)));
    view.called.clear();
    assert_eq!(propose(&[1, 2, 3], &[2, 3]), decide(&view));
}

#[test]
fn two_known_clusters_are_ambiguous() {
    let mut view = view(1, &[2, 3]);
    view.ledger = view.ledger.with_heard(cluster(7)).unwrap();
    view.ledger = view.ledger.with_heard(cluster(8)).unwrap();
    assert_eq!(code(&view), "ambiguous-cluster");
}

#[test]
fn successor_is_obstructed_by_too_few_servers_but_not_by_their_old_cluster() {
    let obstacle = |others| {
        let mut view = view(1, others);
        view.peer_mut(2).last_state = Some(BootstrapState::InCluster(cluster(7)));
        obstacle_once_blank(view)
    };
    assert_eq!(obstacle(&[2, 3]), None);
    assert!(matches!(
        obstacle(&[2]),
        Some(Waiting::Servers { expect: 3, .. })
    ));
}

#[test]
fn stored_step_is_resumed_first() {
    let mut view = view(1, &[2, 3]);
    let begun = proposal(1, &[1, 2, 3]);
    view.ledger = Ledger::default().with_founding(&begun);
    assert_eq!(decide(&view), Decision::Initialize(begun.clone()));
    view.own.raft = Raft::Started;
    assert_eq!(code(&view), "founding-in-progress");
    view.ledger = view.ledger.with_over(begun.ballot);
    assert_eq!(decide(&view), Decision::Wipe(cluster(100)));
    view.ledger = Ledger::default().with_cluster(cluster(7));
    assert_eq!(decide(&view), Decision::Serve(cluster(7)));
}

#[test]
fn only_the_proposer_initialises() {
    let mut view = view(2, &[1, 3]);
    view.ledger = Ledger::default().with_founding(&proposal(1, &[1, 2, 3]));
    assert_eq!(code(&view), "founding-in-progress");
}

#[test]
fn no_bootstrap_without_bootstrap_expect() {
    let mut view = view(1, &[2, 3]);
    for expectation in [Expectation::Nothing, Expectation::Servers(0)] {
        view.own.expectation = expectation;
        assert_eq!(code(&view), "found-not-asked");
    }
}

#[test]
fn server_without_bootstrap_expect_is_witness() {
    let mut view = view(2, &[1, 3, 4]);
    view.peer_mut(1).expectation = Expectation::Nothing;
    assert_eq!(decide(&view), propose(&[2, 3, 4], &[1, 3, 4]));
}

#[test]
fn servers_without_bootstrap_expect_fill_proposal() {
    let mut view = view(3, &[1, 2, 4]);
    for without_setting in [1, 2, 4] {
        view.peer_mut(without_setting).expectation = Expectation::Nothing;
    }
    assert_eq!(decide(&view), propose(&[1, 2, 3], &[1, 2, 4]));
    view.peer_mut(4).expectation = Expectation::Servers(3);
    assert_eq!(decide(&view), propose(&[1, 3, 4], &[1, 2, 4]));
    view.peer_mut(2).expectation = Expectation::Servers(3);
    assert_eq!(code(&view), "waiting-for-proposer");
}

#[test]
fn unqueried_peer_is_queried_first() {
    let mut view = view(1, &[2, 3]);
    view.peer_mut(3).contact = Contact::Unasked;
    let question = Question {
        to: server(3),
        about: None,
    };
    assert_eq!(decide(&view), Decision::Ask(vec![question]));
}

#[test]
fn zero_bootstrap_expect_is_no_mismatch() {
    let mut view = view(1, &[2, 3, 4]);
    view.peer_mut(4).expectation = Expectation::Servers(0);
    assert_eq!(decide(&view), propose(&[1, 2, 3], &[2, 3, 4]));
}

#[test]
fn no_bootstrap_with_mismatched_expect() {
    for expectation in [Expectation::Servers(5), Expectation::Servers(1)] {
        let mut view = view(1, &[2, 3, 4]);
        view.peer_mut(4).expectation = expectation;
        let others = vec![("s4".parse().unwrap(), expectation)];
        let own = Expectation::Servers(3);
        assert_eq!(
            decide(&view),
            Decision::Wait(Waiting::Mismatch { own, others })
        );
    }
}

#[test]
fn silent_alive_server_is_not_blank() {
    let mut view = view(1, &[2, 3, 4]);
    view.peer_mut(4).contact = Contact::Silent;
    assert_eq!(code(&view), "waiting-unknown-peers");
    view.peer_mut(4).contact = Contact::Answered;
    view.peer_mut(4).last_state = Some(BootstrapState::Lost);
    assert_eq!(code(&view), "waiting-unknown-peers");
}

#[test]
fn majority_waits_for_attempt_of_live_server() {
    for standing in [
        BootstrapState::Proposing,
        BootstrapState::Promised,
        BootstrapState::Founding,
    ] {
        let mut view = view(1, &[2, 3, 4]);
        view.peer_mut(4).last_state = Some(standing(cluster(100)));
        assert_eq!(code(&view), "founding-in-progress");
        view.peer_mut(4).status = MemberStatus::Failed;
        assert_eq!(decide(&view), propose(&[1, 2, 3], &[2, 3]));
    }
}

#[test]
fn waiting_server_names_proposer_of_attempt() {
    let mut view = view(1, &[2, 3, 4]);
    view.peer_mut(2).last_state = Some(BootstrapState::Promised(cluster(100)));
    view.peer_mut(4).last_state = Some(BootstrapState::Proposing(cluster(100)));
    let waiting = Waiting::InProgress {
        cluster: cluster(100),
        proposer: Some("s4".parse().unwrap()),
    };
    assert_eq!(decide(&view), Decision::Wait(waiting));
}

#[test]
fn too_few_servers_wait_and_are_named() {
    let waiting = Waiting::Servers {
        here: vec!["s1".parse().unwrap(), "s2".parse().unwrap()],
        expect: 3,
    };
    assert_eq!(decide(&view(1, &[2])), Decision::Wait(waiting));
}

#[test]
fn failed_and_left_servers_are_not_counted() {
    for status in [
        MemberStatus::Failed,
        MemberStatus::Left,
        MemberStatus::Leaving,
    ] {
        let mut view = view(1, &[2, 3]);
        view.peer_mut(3).status = status;
        assert_eq!(code(&view), "waiting-for-servers");
    }
}

#[test]
fn smallest_node_id_proposes() {
    assert_eq!(decide(&view(1, &[2, 3])), propose(&[1, 2, 3], &[2, 3]));
    for (own, others) in [(2, [1, 3]), (3, [1, 2])] {
        let proposer = "s1".parse().unwrap();
        let stand_by = Decision::Wait(Waiting::StandBy { proposer });
        assert_eq!(decide(&view(own, &others)), stand_by);
    }
}

#[test]
fn proposal_has_expected_members_and_queries_all() {
    assert_eq!(
        decide(&view(1, &[2, 3, 4, 5])),
        propose(&[1, 2, 3], &[2, 3, 4, 5])
    );
}

#[test]
fn lone_founder_waits_for_silent_addresses_and_for_its_provider_to_list_it() {
    let mut view = view(1, &[]);
    view.own.expectation = Expectation::Servers(1);
    assert_eq!(decide(&view), propose(&[1], &[]));
    let source = "provider=aws".to_owned();
    view.unlisted_by = Some(source.clone());
    assert_eq!(
        decide(&view),
        Decision::Wait(Waiting::Unlisted { entry: source })
    );
    view.unlisted_by = None;
    view.unreached.insert("10.0.0.9:8301".parse().unwrap());
    assert_eq!(code(&view), "waiting-unknown-peers");
}

#[test]
fn server_that_is_not_admitted_is_asked_but_neither_votes_nor_proposes() {
    let mut view = view(2, &[1, 3, 4]);
    let [third, fourth] = [3, 4].map(|n| view.peer_mut(n).server.node_id);
    view.admitted = Some([third].into());
    assert_eq!(code(&view), "waiting-for-servers");
    view.admitted = Some([third, fourth].into());
    assert_eq!(decide(&view), propose(&[2, 3, 4], &[1, 3, 4]));
}

proptest! {
    /// Equal facts give one proposer, and the same members on every server.
    #[test]
    fn servers_with_equal_facts_agree(
        ids in prop::collection::btree_set(1u128..200, 1..9),
        expect in 1u32..6,
    ) {
        let ids: Vec<u128> = ids.into_iter().collect();
        let mut drafts = Vec::new();
        for own in &ids {
            let mut view = view(*own, &[]);
            view.own.expectation = Expectation::Servers(expect);
            for other in ids.iter().rev().filter(|other| *other != own) {
                let expectation = view.own.expectation;
                view.peers.insert(NodeId::new(*other), Peer { expectation, ..peer(*other) });
            }
            let decision = decide(&view);
            prop_assert_eq!(&decision, &decide(&view.clone()));
            if let Decision::Propose(draft) = decision {
                drafts.push((*own, draft));
            }
        }
        let expect = usize::try_from(expect).unwrap();
        if ids.len() < expect {
            prop_assert!(drafts.is_empty());
        } else {
            let members: Vec<Server> = ids.iter().take(expect).map(|n| server(*n)).collect();
            prop_assert_eq!(drafts.len(), 1);
            prop_assert_eq!(drafts[0].0, ids[0]);
            prop_assert_eq!(&drafts[0].1.members, &members);
        }
    }
}
