//! The rules about servers that cannot be asked.

use quorate_base::types::MemberStatus;

use super::super::testing::{peer, view};
use super::super::*;

#[test]
fn starting_machine_delays_the_bootstrap_unless_safety_is_open() {
    let mut view = view(1, &[2, 3]);
    view.awaited.insert("i-4".to_owned());
    assert!(!view.allows_promise());
    assert!(matches!(decide(&view), Decision::Wait(_)));
    view.own.safety = Safety::Open;
    assert!(view.allows_promise());
    assert!(matches!(decide(&view), Decision::Propose(_)));
}

#[test]
fn restore_ignores_only_a_failed_server_and_none_under_strict_safety() {
    for (status, safety, expected) in [
        (MemberStatus::Failed, Safety::Majority, true),
        (MemberStatus::Alive, Safety::Majority, false),
        (MemberStatus::Failed, Safety::Strict, false),
    ] {
        let peer = Peer { status, ..peer(2) };
        let is_ignored = is_ignored_by_restore(&peer, safety, &Ledger::default());
        assert_eq!(is_ignored, expected, "{status:?} {safety:?}");
    }
}
