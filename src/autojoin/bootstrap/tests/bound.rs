//! Rule 9: each way to resolve a proposal that binds a server.

use std::net::SocketAddr;

use quorate_base::types::{ClusterId, RaftId};

use super::super::testing::{cluster, proposal, server, view};
use super::super::*;

/// Server 2, which promised server 1's proposal of servers 1 to 3. The proposal is overdue.
fn promised(fates: &[(u128, Option<ProposalStatus>)]) -> View {
    let mut view = view(2, &[1, 3]);
    view.ledger = view.ledger.with_promise(&proposal(1, &[1, 2, 3]));
    view.is_overdue = true;
    tell(&mut view, fates);
    view
}

/// The same, after it refused.
fn refused(fates: &[(u128, Option<ProposalStatus>)]) -> View {
    let mut view = promised(fates);
    view.ledger = view.ledger.with_refusal(true);
    view
}

/// Server 1, the proposer, after initialising raft. The proposal is overdue.
fn founder(fates: &[(u128, Option<ProposalStatus>)]) -> View {
    let mut view = view(1, &[2, 3]);
    view.ledger = view.ledger.with_founding(&proposal(1, &[1, 2, 3]));
    view.own.raft = Raft::Started;
    view.is_overdue = true;
    tell(&mut view, fates);
    view
}

fn tell(view: &mut View, fates: &[(u128, Option<ProposalStatus>)]) {
    let fates = fates.iter().map(|(n, fate)| (RaftId::new(*n), *fate));
    view.fates = fates.collect();
}

fn write(ledger: Ledger, change: fn(ClusterId) -> Change) -> Decision {
    let change = change(cluster(100));
    Decision::Write { ledger, change }
}

fn released(view: &View) -> Decision {
    let ballot = proposal(1, &[]).ballot;
    write(view.ledger.with_over(ballot), Change::Released)
}

fn in_progress() -> Decision {
    Decision::Wait(Waiting::InProgress {
        cluster: cluster(100),
        proposer: Some("s1".parse().unwrap()),
    })
}

fn blocked(silent: &[&str]) -> Decision {
    Decision::Wait(Waiting::Blocked {
        cluster: cluster(100),
        silent: silent.iter().map(|name| name.parse().unwrap()).collect(),
    })
}

#[test]
fn no_status_request_before_proposal_is_overdue() {
    let mut view = promised(&[]);
    view.is_overdue = false;
    assert_eq!(decide(&view), in_progress());
}

#[test]
fn overdue_proposal_queries_members() {
    let about = |n| Question {
        to: server(n),
        about: Some(proposal(1, &[1, 2, 3])),
    };
    assert_eq!(
        decide(&promised(&[])),
        Decision::Ask(vec![about(1), about(3)])
    );
    let told = promised(&[(1, None)]);
    assert_eq!(decide(&told), Decision::Ask(vec![about(3)]));
}

#[test]
fn moved_member_is_queried_at_new_address() {
    let mut view = promised(&[]);
    let moved = SocketAddr::from(([127, 0, 0, 99], 8300));
    let proposer = view.peers.get_mut(&server(1).node_id).unwrap();
    proposer.server.rpc_addr = moved;
    // A server with server 3's node id but another raft id is not that member.
    let third = view.peers.get_mut(&server(3).node_id).unwrap();
    third.server = Server {
        raft_id: RaftId::new(30),
        rpc_addr: moved,
        ..server(3)
    };
    let Decision::Ask(questions) = decide(&view) else {
        panic!("nobody is asked");
    };
    let asked: Vec<SocketAddr> = questions.iter().map(|q| q.to.rpc_addr).collect();
    assert_eq!(asked, [moved, server(3).rpc_addr]);
}

#[test]
fn proposer_that_prepares_waits_for_its_tally() {
    let mut view = view(1, &[2, 3]);
    let members = vec![server(1), server(2), server(3)];
    view.ledger = view
        .ledger
        .with_proposal(RaftId::new(1), cluster(100), members);
    assert_eq!(decide(&view), in_progress());
}

#[test]
fn member_refuses_silent_or_unbound_proposer() {
    for proposer in [None, Some(ProposalStatus::Unbound)] {
        let view = promised(&[(1, proposer), (3, Some(ProposalStatus::Pending))]);
        let ledger = view.ledger.with_refusal(true);
        assert_eq!(decide(&view), write(ledger, Change::Refused));
    }
}

#[test]
fn member_with_started_raft_does_not_refuse() {
    let mut view = promised(&[(1, None), (3, Some(ProposalStatus::Pending))]);
    view.ledger = view.ledger.with_founding(&proposal(1, &[1, 2, 3]));
    view.own.raft = Raft::Started;
    assert_eq!(decide(&view), blocked(&["s1"]));
}

#[test]
fn responsive_proposer_is_not_refused() {
    for proposer in [ProposalStatus::Pending, ProposalStatus::Founding] {
        let view = promised(&[(1, Some(proposer)), (3, Some(ProposalStatus::Pending))]);
        assert_eq!(decide(&view), in_progress());
    }
}

#[test]
fn silent_proposer_is_not_refused_while_member_bootstraps() {
    let view = promised(&[(1, None), (3, Some(ProposalStatus::Founding))]);
    assert_eq!(decide(&view), blocked(&["s1"]));
}

#[test]
fn witness_never_refuses() {
    let mut view = view(4, &[1, 2, 3]);
    view.ledger = view.ledger.with_promise(&proposal(1, &[1, 2, 3]));
    view.is_overdue = true;
    let pending = Some(ProposalStatus::Pending);
    tell(&mut view, &[(1, None), (2, pending), (3, pending)]);
    assert_eq!(decide(&view), blocked(&["s1"]));
    let refused = Some(ProposalStatus::Refused);
    tell(&mut view, &[(1, None), (2, refused), (3, refused)]);
    assert_eq!(decide(&view), released(&view));
}

#[test]
fn blocking_refusals_release_promise() {
    let one = refused(&[(1, None), (3, Some(ProposalStatus::Pending))]);
    assert_eq!(decide(&one), blocked(&["s1"]));
    let two = refused(&[(1, None), (3, Some(ProposalStatus::Refused))]);
    assert_eq!(decide(&two), released(&two));
    let back = founder(&[
        (2, Some(ProposalStatus::Refused)),
        (3, Some(ProposalStatus::Refused)),
    ]);
    assert_eq!(decide(&back), released(&back));
    let early = founder(&[(2, Some(ProposalStatus::Refused)), (3, None)]);
    assert_eq!(decide(&early), blocked(&["s3"]));
}

#[test]
fn refusals_of_non_members_are_ignored() {
    let view = refused(&[
        (1, None),
        (3, Some(ProposalStatus::Pending)),
        (4, Some(ProposalStatus::Refused)),
    ]);
    assert_eq!(decide(&view), blocked(&["s1"]));
}

#[test]
fn dead_status_releases_promise() {
    let view = promised(&[(1, None), (3, Some(ProposalStatus::Dead))]);
    assert_eq!(decide(&view), released(&view));
}

#[test]
fn refusal_is_lifted_once_quorum_started_raft() {
    let view = refused(&[(1, None), (3, Some(ProposalStatus::Founding))]);
    let ledger = view.ledger.with_refusal(false);
    assert_eq!(decide(&view), write(ledger, Change::Lifted));
    let founder_alone = refused(&[
        (1, Some(ProposalStatus::Founding)),
        (3, Some(ProposalStatus::Pending)),
    ]);
    assert_eq!(decide(&founder_alone), in_progress());
}

#[test]
fn refusal_is_lifted_by_committed_status() {
    let told = refused(&[(1, None), (3, Some(ProposalStatus::Committed))]);
    let ledger = told.ledger.with_refusal(false);
    assert_eq!(decide(&told), write(ledger, Change::Lifted));
}

#[test]
fn proposal_committed_elsewhere_is_joined() {
    let told = promised(&[(1, None), (3, Some(ProposalStatus::Committed))]);
    assert_eq!(decide(&told), Decision::Join(cluster(100)));
    let mut seen = promised(&[]);
    seen.ledger = seen.ledger.with_heard(cluster(100)).unwrap();
    assert_eq!(decide(&seen), Decision::Join(cluster(100)));
}

#[test]
fn bound_server_does_not_join_other_cluster() {
    let mut view = promised(&[]);
    view.is_overdue = false;
    view.ledger = view.ledger.with_heard(cluster(7)).unwrap();
    assert_eq!(decide(&view), in_progress());
}

#[test]
fn committed_bootstrap_is_never_abandoned() {
    let refused = Some(ProposalStatus::Refused);
    let mut view = founder(&[(2, refused), (3, refused)]);
    view.own.raft = Raft::Committed;
    let ledger = view.ledger.with_cluster(cluster(100));
    assert_eq!(decide(&view), write(ledger, Change::Committed));
}
