//! Rule 5: whose consent a founding needs.

use quorate_base::types::{MemberStatus, NodeId};

use super::super::testing::{cluster, peer, server, view};
use super::super::*;
use super::decide::{code, propose};

/// A view with this many addresses listed and silent.
fn with_silent_addresses(own: u128, others: &[u128], silent: u16) -> View {
    let mut view = view(own, others);
    for port in 1..=silent {
        let address = format!("10.0.0.9:{port}");
        view.unreached.insert(address.parse().unwrap());
    }
    view
}

#[test]
fn no_bootstrap_of_one_with_three_silent_addresses() {
    let mut view = with_silent_addresses(1, &[], 3);
    view.own.expectation = Expectation::Servers(1);
    assert_eq!(code(&view), "waiting-unknown-peers");
}

#[test]
fn one_dead_address_of_four_blocks_only_strict_safety() {
    let mut view = with_silent_addresses(1, &[2, 3], 1);
    assert_eq!(decide(&view), propose(&[1, 2, 3], &[2, 3]));
    view.own.safety = Safety::Strict;
    assert_eq!(code(&view), "waiting-unknown-peers");
}

#[test]
fn open_safety_ignores_silent_addresses() {
    let mut view = with_silent_addresses(1, &[2, 3], 9);
    assert_eq!(code(&view), "waiting-unknown-peers");
    view.own.safety = Safety::Open;
    assert_eq!(decide(&view), propose(&[1, 2, 3], &[2, 3]));
}

#[test]
fn incomplete_source_counts_as_one_address() {
    let mut view = with_silent_addresses(1, &[2, 3], 2);
    assert_eq!(decide(&view), propose(&[1, 2, 3], &[2, 3]));
    view.open_sources.insert("provider=aws".to_owned());
    assert_eq!(code(&view), "waiting-unknown-peers");
}

#[test]
fn failed_blank_servers_leave_electorate() {
    let mut view = view(1, &[2, 3, 4, 5, 6]);
    for n in [4, 5, 6] {
        view.peer_mut(n).status = MemberStatus::Failed;
    }
    assert_eq!(view.electorate(), 3);
    view.peer_mut(4).last_state = None;
    view.peer_mut(5).last_state = Some(BootstrapState::Promised(cluster(100)));
    view.peer_mut(6).status = MemberStatus::Left;
    assert_eq!(view.electorate(), 5);
    view.peer_mut(6).last_state = Some(BootstrapState::Promised(cluster(100)));
    assert_eq!(view.electorate(), 6);
    assert_eq!(code(&view), "waiting-unknown-peers");
}

#[test]
fn smaller_side_of_a_partition_waits_for_failed_servers_that_are_still_listed() {
    let side = |failed: &[u128]| {
        let mut view = view(1, &[2, 3, 4, 5, 6, 7]);
        for &number in failed {
            view.peer_mut(number).status = MemberStatus::Failed;
        }
        // This server counts anyway, and must not count twice.
        view.peer_mut(7).last_state = None;
        let listed = failed.iter().map(|&number| {
            let address = format!("10.0.0.{number}:8301");
            (NodeId::new(number), address.parse().unwrap())
        });
        view.count_listed(listed.collect());
        assert_eq!(view.electorate(), 7);
        view
    };
    assert_eq!(code(&side(&[4, 5, 6, 7])), "waiting-unknown-peers");
    assert_eq!(decide(&side(&[5, 6, 7])), propose(&[1, 2, 3], &[2, 3, 4]));
}

#[test]
fn strict_safety_waits_for_failed_blank_server() {
    let mut view = view(1, &[2, 3, 4]);
    view.peer_mut(4).status = MemberStatus::Failed;
    assert_eq!(decide(&view), propose(&[1, 2, 3], &[2, 3]));
    view.own.safety = Safety::Strict;
    assert_eq!(code(&view), "waiting-unknown-peers");
}

#[test]
fn replaced_failed_servers_do_not_block_bootstrap() {
    let mut view = view(4, &[1, 2, 3, 5]);
    for n in [1, 2] {
        view.peer_mut(n).status = MemberStatus::Failed;
    }
    assert_eq!(code(&view), "waiting-for-proposer");
    view.own.server = server(3);
    view.peers.remove(&NodeId::new(3));
    view.peers.insert(NodeId::new(4), peer(4));
    for last_state in [Some(BootstrapState::Blank), None] {
        view.peer_mut(1).last_state = last_state;
        view.peer_mut(2).last_state = last_state;
        assert_eq!(decide(&view), propose(&[3, 4, 5], &[4, 5]));
    }
}
