//! Removal of servers that left or that an operator removed.

use super::*;

#[test]
fn peer_that_left_is_removed_but_never_the_leader_itself() {
    let mut view = calm();
    view.servers[1].status = MemberStatus::Left;
    let raft_id = RaftId::new(2);
    assert_eq!(
        view.duty(),
        Some(Duty::Remove {
            raft_id,
            cause: Cause::Left
        })
    );
    view.own = raft_id;
    assert_eq!(view.duty(), None);
}

#[test]
fn leaving_voter_stays_if_quorum_needs_it() {
    let mut view = calm();
    view.servers[1].status = MemberStatus::Left;
    view.servers[2].status = MemberStatus::Failed;
    assert_eq!(view.duty(), None);
    view.servers[2].status = MemberStatus::Alive;
    assert!(matches!(view.duty(), Some(Duty::Remove { .. })));
}

#[test]
fn simultaneous_leavers_are_removed_while_responsive() {
    let mut view = calm();
    for server in &mut view.servers[1..] {
        server.status = MemberStatus::Left;
    }
    let removes = |view: &View, n| {
        let cause = Cause::Left;
        let raft_id = RaftId::new(n);
        view.duty() == Some(Duty::Remove { raft_id, cause })
    };
    assert!(removes(&view, 2), "{:?}", view.duty());
    view.peers[2].is_answering = false;
    assert!(
        removes(&view, 3),
        "its vote, and not the one that still answers"
    );
    view.peers[1].is_answering = false;
    assert_eq!(view.duty(), None);
}

#[test]
fn leaving_leader_removes_other_leavers() {
    let mut view = calm();
    for server in &mut view.servers[..2] {
        server.status = MemberStatus::Left;
    }
    let cause = Cause::Left;
    let raft_id = RaftId::new(2);
    assert_eq!(view.duty(), Some(Duty::Remove { raft_id, cause }));
}

#[test]
fn only_a_leader_that_has_left_gossip_removes_a_server_that_is_still_leaving() {
    let mut view = calm();
    view.servers[1].status = MemberStatus::Leaving;
    assert_eq!(view.duty(), None);
    view.servers[0].status = MemberStatus::Left;
    assert_eq!(carried_out(view).0, [2]);
}

#[test]
fn pending_operator_removal_is_carried_out() {
    for id in [2, 1] {
        let mut view = calm();
        let raft_id = RaftId::new(id);
        view.removed.insert(raft_id);
        let cause = Cause::Removed;
        assert_eq!(view.duty(), Some(Duty::Remove { raft_id, cause }), "{id}");
        view.servers[2].status = MemberStatus::Failed;
        assert_eq!(view.duty(), None, "{id}: the rest would have no quorum");
    }
}

#[test]
fn learner_relieves_a_leaving_voter_at_once_if_few_would_stay() {
    // The voters, which of them leaves, and the number of voters after each change.
    let rows = [
        (1, 0, vec![2]),
        (2, 1, vec![3, 2]),
        (3, 2, vec![4, 3]),
        (5, 4, vec![4]),
    ];
    for (voters, leaver, course) in rows {
        let mut view = mourning(voters, 0, 1);
        view.stable.clear();
        assert_eq!(view.duty(), None);
        view.servers[leaver].status = MemberStatus::Left;
        assert_eq!(carried_out(view).0, course, "{voters}");
    }
    let mut view = mourning(2, 0, 1);
    view.servers[1].status = MemberStatus::Left;
    view.peers[2].matched = 0;
    assert_eq!(carried_out(view).0, [1], "the learner lags");
}

#[test]
fn next_leader_answers_and_runs_longest_even_with_a_shorter_log() {
    let candidate = |number: u8, outlook, matched| Candidate {
        peer: Peer {
            matched,
            ..peer(number, true)
        },
        outlook,
    };
    let mut best_first = [
        candidate(2, Outlook::Stays, 20),
        candidate(3, Outlook::Stays, 10),
        candidate(4, Outlook::Drains, 30),
        candidate(5, Outlook::Stops, 40),
    ];
    assert_eq!(
        next_leader(Outlook::Drains, &best_first),
        Some(RaftId::new(2))
    );
    assert_eq!(next_leader(Outlook::Drains, &best_first[2..]), None);
    for (at, number) in (2..=4).enumerate() {
        assert_eq!(
            next_leader(Outlook::Stops, &best_first),
            Some(RaftId::new(number))
        );
        best_first[at].peer.is_answering = false;
    }
    assert_eq!(next_leader(Outlook::Stops, &best_first), None);
    assert_eq!(
        next_leader(Outlook::Gone, &best_first),
        Some(RaftId::new(5))
    );
}
