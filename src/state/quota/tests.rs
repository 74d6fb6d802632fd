use super::*;
use crate::state::acl::Batch;
use crate::state::tests::{after, check, delete_tree, lock, on_node, service, session, set};
use crate::types::{Check, Health};

const QUOTA: usize = 100_000;

fn is_admitted(state: &State, command: &Command, writer: Writer) -> bool {
    state
        .outgrown(&state.after(command), QUOTA, writer, 0)
        .is_none()
}

/// Applies commands until one is refused.
fn fill(state: &mut State, writer: Writer, command: impl Fn(u128) -> Command) {
    for command in (1..100_000).map(command) {
        if !is_admitted(state, &command, writer) {
            return;
        }
        *state = state.after(&command);
    }
    panic!("nothing was refused");
}

fn key(n: u128) -> Command {
    set(&format!("app/flood/{n}"), &"x".repeat(100), None)
}

fn instance(n: u128) -> Command {
    on_node("a", service(&n.to_string(), "web"), Vec::new())
}

fn new_session(n: u128) -> Command {
    session(n, "a", &[], false)
}

#[test]
fn each_part_that_is_filled_leaves_room_for_the_next() {
    let mut state = after(&[on_node("a", None, Vec::new())]);
    fill(&mut state, Writer::Heavy, key);
    assert!((79_000..80_000).contains(&state.bytes_of(Part::Keys)));
    assert!(is_admitted(&state, &key(0), Writer::Modest));
    assert!(is_admitted(
        &state,
        &set("app/flood/1", &"y".repeat(100), None),
        Writer::Heavy
    ));
    fill(&mut state, Writer::Heavy, new_session);
    assert!(state.bytes_of(Part::Sessions) > QUOTA / 12);
    fill(&mut state, Writer::Modest, instance);
    assert!(state.bytes() <= QUOTA);
    state = state.after(&delete_tree("app/flood/"));
    assert!(is_admitted(&state, &key(1), Writer::Heavy));
}

#[test]
fn program_that_fills_several_parts_leaves_room_in_each_for_modest_writers() {
    let loops = [key, instance, new_session];
    for first in 0..loops.len() {
        let mut state = after(&[on_node("a", None, Vec::new())]);
        for command in loops.iter().cycle().skip(first).take(loops.len()) {
            fill(&mut state, Writer::Heavy, command);
        }
        for share in state.shares(QUOTA, Writer::Modest) {
            assert!(share.limit > share.bytes + QUOTA / 32, "{share:?}");
        }
    }
}

#[test]
fn loop_on_one_machine_leaves_room_for_its_token_and_a_loop_on_all_for_other_tokens() {
    let loops = [key, instance, new_session];
    for count in 1..=loops.len() {
        let mut state = after(&[on_node("a", None, Vec::new())]);
        for (writer, next) in [
            (Writer::Heavy, Writer::HeavyElsewhere),
            (Writer::HeavyElsewhere, Writer::Modest),
        ] {
            for command in loops.iter().take(count) {
                fill(&mut state, writer, command);
            }
            for share in state.shares(QUOTA, next) {
                assert!(share.limit > share.bytes + QUOTA / 64, "{share:?}");
            }
        }
    }
}

#[test]
fn keys_of_many_modest_writers_leave_room_in_a_large_catalog() {
    let mut state = after(&[on_node("a", None, Vec::new())]);
    fill(&mut state, Writer::Heavy, instance);
    fill(&mut state, Writer::Modest, key);
    for share in state.shares(QUOTA, Writer::Modest) {
        let is_kept = matches!(share.part, Part::Catalog | Part::Sessions | Part::Access);
        assert_eq!(share.limit > share.bytes + QUOTA / 40, is_kept, "{share:?}");
    }
}

#[test]
fn keys_above_the_whole_quota_leave_room_for_nodes_and_sessions() {
    let state = after(&[set("large", &"x".repeat(QUOTA * 3), None), instance(1)]);
    assert!(!is_admitted(&state, &key(1), Writer::Modest));
    for command in [instance(2), session(1, "a", &[], false)] {
        assert!(is_admitted(&state, &command, Writer::Heavy));
    }
}

#[test]
fn no_quota_holds_back_what_the_primary_sends() {
    let command = Command::from(Change::Replicate(Batch::default()));
    assert!(!command.counts_towards_quota());
}

#[test]
fn deleted_keys_take_no_room() {
    let (key, cas) = ("queue/1".to_owned(), None);
    let state = after(&[set(&key, "x", None), Command::KvDelete { key, cas }]);
    assert_eq!(state.bytes_of(Part::Keys), 0);
}

#[test]
fn change_of_health_and_existing_lock_are_urgent_but_new_entries_are_not() {
    let health = |id, output: &str| {
        let output = output.to_owned();
        on_node(
            "a",
            None,
            vec![Check {
                output,
                ..check(id, "", Health::Warning)
            }],
        )
    };
    let state = after(&[
        health("c", ""),
        instance(1),
        session(1, "a", &[], false),
        set("lock", "", None),
    ]);
    let mut tagged = service("1", "web");
    tagged.as_mut().unwrap().tags.push("new".to_owned());
    for (command, is_urgent) in [
        (health("c", "the connection was refused"), true),
        (health("new", ""), false),
        (health(NODE_MAINTENANCE, ""), true),
        (health("_service_maintenance:1", ""), true),
        (on_node("a", tagged, Vec::new()), false),
        (lock("lock", 1, false), true),
        (lock("new", 1, false), false),
        (set("lock", "longer", None), false),
    ] {
        assert_eq!(
            state.is_urgent(&command, &state.after(&command)),
            is_urgent,
            "{command:?}"
        );
    }
}

#[test]
fn largest_prefix_is_the_deepest_folder_that_holds_nearly_all() {
    let others = [set("app/config", "x", None), set("top", "x", None)];
    let state = after(&(1..=50).map(key).chain(others).collect::<Vec<_>>());
    let largest = state.largest_prefixes(5).into_iter().map(|it| (it.0, it.1));
    let wanted = [("app/flood/".to_owned(), 50), ("top".to_owned(), 1)];
    assert_eq!(largest.collect::<Vec<_>>(), wanted);
}
