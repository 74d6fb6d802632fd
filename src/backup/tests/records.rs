//! The order of backups and logs, and what a stopped server concludes from it.

use super::*;
use crate::stop::{LastBackup, last_backup};

const fn at(term: u64, index: u64) -> Position {
    Position {
        term: Some(term),
        ..Position::at(index)
    }
}

#[test]
fn name_keeps_the_distance_of_its_state_and_never_goes_back() {
    let newest = Backup::at(backup(OWN, 100).name, at(1, 40));
    let names = [39, 40, 45].map(|index| Name::after(Some(newest), OWN, index, 0).index);
    assert_eq!(names, [101, 100, 105]);
    assert_eq!(Name::after(None, OWN, 45, 0).index, 45);
}

#[test]
fn only_the_stored_form_of_a_name_parses() {
    let name = Name::after(None, OWN, 45, 0xab);
    let text = format!("{OWN}/00000000000000000045-000000ab.backup");
    assert_eq!(name.to_string(), text);
    assert_eq!(text.parse(), Ok(name));
    assert!(format!("{OWN}/45-ab.backup").parse::<Name>().is_err());
}

#[test]
fn position_lacks_another_that_is_ahead_in_any_part() {
    let own = Position {
        keys_index: 5,
        ..at(2, 10)
    };
    let with_keys = |keys_index| Position { keys_index, ..own };
    for ahead in [at(3, 10), at(2, 11), with_keys(6)] {
        assert!(own.lacks(ahead), "{ahead:?}");
    }
    for covered in [own, at(1, 9), with_keys(4), Position::at(10)] {
        assert!(!own.lacks(covered), "{covered:?}");
    }
}

#[test]
fn term_ranks_before_the_index_if_both_positions_have_one() {
    for (better, worse) in [
        (at(2, 5), at(1, 9)),
        (at(2, 6), at(2, 5)),
        (Position::at(6), at(2, 5)),
    ] {
        assert!(better.outranks(worse) && !worse.outranks(better));
        assert!(!better.outranks(better));
    }
}

#[test]
fn writes_of_a_leader_do_not_hide_that_it_was_elected_behind_an_earlier_backup() {
    for (backup, elected, is_behind) in [
        (at(1, 21), at(2, 21), true),
        (at(1, 15), at(2, 10), true),
        (at(1, 10), at(2, 10), false),
        // These may be the leader's own backups.
        (at(2, 15), at(2, 10), false),
        (Position::at(15), at(2, 10), false),
    ] {
        let found = at(2, 20).is_behind(backup, elected);
        assert_eq!(found, is_behind, "{backup:?}");
    }
}

#[test]
fn servers_are_compared_by_their_machines_as_far_as_those_are_known() {
    let own = servers("a", &[1]).remove(0);
    let moved = servers("b", &[1]).remove(0);
    let reimaged = Server {
        raft_id: RaftId::new(9),
        name: "s9".to_owned(),
        ..own.clone()
    };
    let unplaced = |server: &Server| Server {
        machine: None,
        ..server.clone()
    };
    let compare = |own: &Server, other: &Server| {
        [
            own.is(other),
            own.has_machine_of(other),
            own.shares_machine(other),
        ]
    };
    assert_eq!(compare(&own, &own), [true; 3]);
    assert_eq!(compare(&own, &moved), [false; 3]);
    assert_eq!(compare(&own, &reimaged), [false, true, true]);
    assert_eq!(compare(&own, &unplaced(&moved)), [true, false, true]);
    assert_eq!(compare(&unplaced(&own), &unplaced(&reimaged)), [false; 3]);
}

#[test]
fn stopped_server_reports_a_revert_only_if_it_must_have_had_the_missing_writes() {
    let newest = Backup {
        committed: Some(at(2, 18)),
        ..Backup::at(backup(OWN, 20).name, at(2, 20))
    };
    for (own, has_led_since, expected) in [
        (at(2, 21), false, LastBackup::Store),
        (at(3, 19), false, LastBackup::Store),
        (at(2, 20), true, LastBackup::Covered),
        (at(2, 18), true, LastBackup::Covered),
        (at(2, 17), false, LastBackup::Covered),
        (at(1, 17), false, LastBackup::Covered),
        (at(2, 17), true, LastBackup::StoreAfterRevert),
        (at(3, 17), false, LastBackup::StoreAfterRevert),
    ] {
        assert_eq!(last_backup(own, newest, has_led_since), expected, "{own:?}");
    }
    let without_term = last_backup(at(3, 17), backup(OWN, 20), false);
    assert_eq!(without_term, LastBackup::Covered);
}

#[test]
fn completeness_depends_on_the_stop_with_the_longest_log() {
    let with_last = |backup| {
        let last = Stop {
            term: 2,
            backup,
            ..stop(3)
        };
        [stop(1), last, stop(2)]
    };
    assert!(!is_complete(at(2, 50), &with_last(None)));
    assert!(!is_complete(at(2, 50), &with_last(Some(at(2, 51)))));
    // Only an election lies between these two.
    assert!(is_complete(at(1, 50), &with_last(Some(at(2, 50)))));
    assert!(!is_complete(at(2, 50), &[]));
}

#[test]
fn backup_is_complete_if_a_majority_has_stopped_and_it_covers_their_logs() {
    for (stopped, index, expected) in [(3, 50, true), (3, 51, true), (3, 49, false), (2, 50, false)]
    {
        let stops: Vec<_> = (1..=stopped).map(stop).collect();
        assert_eq!(
            is_complete(Position::at(index), &stops),
            expected,
            "{stopped} stopped, backup at {index}"
        );
    }
    let of_five = |server| Stop {
        voters: (1..=5).map(RaftId::new).collect(),
        ..stop(server)
    };
    assert!(is_complete(Position::at(50), &[1, 2, 3].map(of_five)));
}
