//! The ledger: every transition from every state.

use quorate_base::types::RaftId;

use super::super::testing::{cluster, proposal, server};
use super::super::*;

fn blank() -> Ledger {
    Ledger::default()
}

fn preparing() -> Ledger {
    blank().with_proposal(RaftId::new(1), cluster(100), vec![server(1), server(2)])
}

fn promised() -> Ledger {
    blank().with_promise(&proposal(1, &[1, 2]))
}

fn founding() -> Ledger {
    blank().with_founding(&proposal(1, &[1, 2]))
}

fn member() -> Ledger {
    blank().with_cluster(cluster(7))
}

/// The effect of `with_over` on each ledger state.
#[test]
fn ended_proposal_releases_promise_and_wipes_raft() {
    let ballot = proposal(1, &[]).ballot;
    for ledger in [preparing(), promised(), promised().with_refusal(true)] {
        assert_eq!(ledger.with_over(ballot).seat(), &LedgerState::Blank);
    }
    let wiping = founding().with_over(ballot);
    assert_eq!(wiping.seat(), &LedgerState::Wiping(proposal(1, &[1, 2])));
    assert_eq!(wiping.with_over(ballot), wiping);
    assert_eq!(wiping.wiped().seat(), &LedgerState::Blank);
    assert!(wiping.wiped().is_over(ballot));
    assert_eq!(member().with_over(ballot).seat(), member().seat());
}

#[test]
fn other_ended_proposal_keeps_promise() {
    let other = proposal(2, &[]).ballot;
    for ledger in [preparing(), promised(), founding()] {
        assert_eq!(ledger.with_over(other).seat(), ledger.seat());
    }
}

#[test]
fn ended_round_covers_only_earlier_rounds() {
    let round = |round| Ballot {
        proposer: RaftId::new(1),
        round,
    };
    let ledger = blank().with_over(round(5)).with_over(round(3));
    for (n, is_over) in [(1, true), (5, true), (6, false)] {
        assert_eq!(ledger.is_over(round(n)), is_over, "{n}");
    }
}

#[test]
fn proposer_never_uses_a_round_twice() {
    let own = RaftId::new(1);
    let first = preparing();
    let aborted = first.restarted().unwrap();
    let second = aborted.with_proposal(own, cluster(200), vec![server(1)]);
    assert_eq!(first.bound().unwrap().ballot.round, 1);
    assert_eq!(second.bound().unwrap().ballot.round, 2);
}

#[test]
fn restart_aborts_only_preparing_proposal() {
    assert_eq!(preparing().restarted().unwrap().seat(), &LedgerState::Blank);
    let kept = [blank(), promised(), founding(), member()];
    for ledger in kept {
        assert_eq!(ledger.restarted(), None);
    }
}

#[test]
fn abandon_releases_only_bound_states() {
    assert_eq!(promised().abandoned().unwrap().seat(), &LedgerState::Blank);
    assert_eq!(preparing().abandoned().unwrap().seat(), &LedgerState::Blank);
    let wiping = founding().abandoned().unwrap();
    assert!(matches!(wiping.seat(), LedgerState::Wiping(_)));
    for ledger in [blank(), member(), wiping] {
        assert_eq!(ledger.abandoned(), None);
    }
}

#[test]
fn only_a_promise_is_refused() {
    for ledger in [blank(), preparing(), founding(), member()] {
        assert_eq!(ledger.with_refusal(true), ledger);
    }
    assert_ne!(promised().with_refusal(true), promised());
}

#[test]
fn wiped_changes_only_wiping_state() {
    for ledger in [blank(), preparing(), promised(), founding(), member()] {
        assert_eq!(ledger.wiped(), ledger);
    }
}

#[test]
fn heard_clusters_are_unique_and_bounded() {
    let mut ledger = blank();
    for n in 1..=8 {
        ledger = ledger.with_heard(cluster(n)).unwrap();
        assert_eq!(ledger.with_heard(cluster(n)), None);
    }
    assert_eq!(ledger.with_heard(cluster(9)), None);
    assert!(ledger.with_cluster(cluster(1)).heard().is_empty());
    assert_eq!(member().with_heard(cluster(9)), None);
}

#[test]
fn cluster_is_announced_only_when_it_has_committed() {
    assert_eq!(founding().cluster(), None);
    assert_eq!(founding().raft_cluster(), Some(cluster(100)));
    assert_eq!(member().cluster(), Some(cluster(7)));
    assert_eq!(member().raft_cluster(), Some(cluster(7)));
    for ledger in [blank(), preparing(), promised()] {
        assert_eq!((ledger.cluster(), ledger.raft_cluster()), (None, None));
    }
}

#[test]
fn ledger_state_maps_to_standing() {
    let ballot = proposal(1, &[]).ballot;
    let rows = [
        (blank(), BootstrapState::Blank),
        (preparing(), BootstrapState::Proposing(cluster(100))),
        (promised(), BootstrapState::Promised(cluster(100))),
        (founding(), BootstrapState::Founding(cluster(100))),
        (
            founding().with_over(ballot),
            BootstrapState::Promised(cluster(100)),
        ),
        (member(), BootstrapState::InCluster(cluster(7))),
        (
            blank().with_heard(cluster(8)).unwrap(),
            BootstrapState::Heard(cluster(8)),
        ),
    ];
    for (ledger, standing) in rows {
        assert_eq!(ledger.standing(), standing);
    }
}
