//! Admission of raft messages: every ledger state against every kind of envelope.

use quorate_base::types::RaftId;

use super::super::testing::{cluster, proposal, server};
use super::super::*;

/// Server 2's decision on a raft message from cluster `speaks`.
fn admission_for(ledger: &Ledger, speaks: u128, has_committed: bool) -> Admission {
    let raft = match ledger.seat() {
        LedgerState::Founding(_) | LedgerState::Wiping(_) | LedgerState::Member(_) => Raft::Started,
        LedgerState::Blank | LedgerState::Preparing(_) | LedgerState::Promised { .. } => {
            Raft::Pristine
        }
    };
    let sender = SenderCluster {
        cluster: cluster(speaks),
        has_committed,
    };
    admit(ledger, RaftId::new(2), raft, sender)
}

const fn shut(why: Shut) -> Admission {
    Admission::Shut(why)
}

#[test]
fn member_admits_only_its_cluster() {
    let ledger = Ledger::default().with_cluster(cluster(7));
    for has_committed in [false, true] {
        assert_eq!(admission_for(&ledger, 7, has_committed), Admission::Open);
        let other = shut(Shut::OtherCluster(cluster(7)));
        assert_eq!(admission_for(&ledger, 100, has_committed), other);
    }
}

#[test]
fn blank_server_adopts_committed_cluster() {
    let blank = Ledger::default();
    let adopted = Admission::Adopt(blank.with_cluster(cluster(7)));
    assert_eq!(admission_for(&blank, 7, true), adopted);
    let not_member = shut(Shut::NotMember(cluster(7)));
    assert_eq!(admission_for(&blank, 7, false), not_member);
}

#[test]
fn blank_server_rejects_cluster_if_it_knows_another() {
    let ledger = Ledger::default().with_heard(cluster(8)).unwrap();
    assert_eq!(
        admission_for(&ledger, 7, true),
        shut(Shut::Ambiguous(cluster(8)))
    );
    let adopted = Admission::Adopt(ledger.with_cluster(cluster(8)));
    assert_eq!(admission_for(&ledger, 8, true), adopted);
}

#[test]
fn promised_member_admits_proposed_cluster() {
    let promise = proposal(1, &[1, 2, 3]);
    let ledger = Ledger::default().with_promise(&promise);
    let founding = Admission::Adopt(ledger.with_founding(&promise));
    assert_eq!(admission_for(&ledger, 100, false), founding);
    let member = Admission::Adopt(ledger.with_cluster(cluster(100)));
    assert_eq!(admission_for(&ledger, 100, true), member);
    assert_eq!(
        admission_for(&ledger, 7, true),
        shut(Shut::Bound(cluster(100)))
    );
}

#[test]
fn refusal_holds_until_bootstrap_commits() {
    let promise = proposal(1, &[1, 2, 3]);
    let ledger = Ledger::default().with_promise(&promise).with_refusal(true);
    assert_eq!(
        admission_for(&ledger, 100, false),
        shut(Shut::Refused(cluster(100)))
    );
    let member = Admission::Adopt(ledger.with_cluster(cluster(100)));
    assert_eq!(admission_for(&ledger, 100, true), member);
}

#[test]
fn witness_joins_after_bootstrap_commits() {
    let promise = proposal(1, &[1, 3, 4]);
    let ledger = Ledger::default().with_promise(&promise);
    let not_member = shut(Shut::NotMember(cluster(100)));
    assert_eq!(admission_for(&ledger, 100, false), not_member);
    let member = Admission::Adopt(ledger.with_cluster(cluster(100)));
    assert_eq!(admission_for(&ledger, 100, true), member);
}

#[test]
fn bootstrapping_server_admits_only_that_cluster() {
    let ledger = Ledger::default().with_founding(&proposal(1, &[1, 2, 3]));
    assert_eq!(admission_for(&ledger, 100, false), Admission::Open);
    let member = Admission::Adopt(ledger.with_cluster(cluster(100)));
    assert_eq!(admission_for(&ledger, 100, true), member);
    assert_eq!(
        admission_for(&ledger, 7, true),
        shut(Shut::Bound(cluster(100)))
    );
}

#[test]
fn preparing_or_wiping_server_admits_nothing() {
    let members = vec![server(2), server(3)];
    let preparing = Ledger::default().with_proposal(RaftId::new(2), cluster(100), members);
    let promise = proposal(1, &[1, 2, 3]);
    let wiping = Ledger::default()
        .with_founding(&promise)
        .with_over(promise.ballot);
    for ledger in [preparing, wiping] {
        for speaks in [100, 7] {
            assert_eq!(
                admission_for(&ledger, speaks, true),
                shut(Shut::Bound(cluster(100)))
            );
        }
    }
}

#[test]
fn raft_data_without_ledger_admits_nothing() {
    let promise = proposal(1, &[1, 2, 3]);
    for ledger in [Ledger::default(), Ledger::default().with_promise(&promise)] {
        let sender = SenderCluster {
            cluster: cluster(100),
            has_committed: true,
        };
        let admission = admit(&ledger, RaftId::new(2), Raft::Started, sender);
        assert_eq!(admission, shut(Shut::LedgerLost));
    }
}
