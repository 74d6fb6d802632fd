//! Example-based tests of commands and queries.

mod pinned_log;
mod properties;

use bytes::Bytes;
use quorate_base::types::{Health, NodeId, SessionId};

use super::testing::*;
use super::*;

fn get(state: &State, key: &str) -> Option<KvEntry> {
    state.kv.get(key)
}

fn get_index(state: &State, key: &str) -> u64 {
    state.index_of(&Query::KvGet {
        key: key.to_owned(),
    })
}

fn list_index(state: &State, prefix: &str) -> u64 {
    state.index_of(&Query::KvList {
        prefix: prefix.to_owned(),
    })
}

fn keys(state: &State, prefix: &str, separator: &str) -> Vec<String> {
    state.kv.keys(prefix, Some(separator), &View::default())
}

#[test]
fn empty_state_has_index_one() {
    let state = State::default();
    let queries = [
        Query::KvGet { key: "a".into() },
        Query::KvList {
            prefix: String::new(),
        },
        Query::KvKeys {
            prefix: "a".into(),
            separator: None,
        },
        Query::Nodes,
    ];
    for query in queries {
        assert_eq!(state.query(&query).0, 1, "{query:?}");
    }
}

#[test]
fn write_keeps_the_create_index_and_moves_the_modify_index() {
    let state = after(&[set("a", "1", None), set("a", "2", None)]);
    let entry = get(&state, "a").unwrap();
    assert_eq!((entry.create_index, entry.modify_index), (11, 12));
    assert_eq!(entry.value, Bytes::from_static(b"2"));
}

#[test]
fn identical_write_keeps_indexes() {
    let state = after(&[
        set("a", "1", None),
        set("a", "1", None),
        set("a", "1", Some(11)),
    ]);
    assert_eq!(get(&state, "a").unwrap().modify_index, 11);
    assert_eq!(list_index(&state, ""), 11);
}

#[test]
fn other_flags_are_a_change() {
    let mut state = after(&[set("a", "1", None)]);
    let flagged = Command::KvSet {
        key: "a".into(),
        value: Bytes::from_static(b"1"),
        flags: 9,
        cas: None,
    };
    state.apply(12, &flagged);
    let entry = get(&state, "a").unwrap();
    assert_eq!((entry.flags, entry.modify_index), (9, 12));
}

#[test]
fn cas_write_needs_matching_index() {
    let rows = [
        ("absent", Some(0), Applied::Done),
        ("absent", Some(11), Applied::Mismatch),
        ("there", Some(0), Applied::Mismatch),
        ("there", Some(10), Applied::Mismatch),
        ("there", Some(11), Applied::Done),
        ("there", None, Applied::Done),
    ];
    for (key, cas, applied) in rows {
        let before = after(&[set("there", "1", None)]);
        let mut state = before.clone();
        assert_eq!(
            state.apply(12, &set(key, "2", cas)),
            applied,
            "{key} {cas:?}"
        );
        let changed = applied == Applied::Done;
        assert_eq!(state != before, changed, "{key} {cas:?}");
    }
}

#[test]
fn cas_delete_needs_matching_index_or_absent_key() {
    let rows = [
        ("there", None, Applied::Done, true),
        ("there", Some(11), Applied::Done, true),
        ("there", Some(10), Applied::Mismatch, false),
        ("there", Some(0), Applied::Mismatch, false),
        ("absent", None, Applied::Done, false),
        ("absent", Some(0), Applied::Done, false),
        ("absent", Some(11), Applied::Done, false),
    ];
    for (key, cas, applied, changes) in rows {
        let before = after(&[set("there", "1", None)]);
        let mut state = before.clone();
        assert_eq!(state.apply(12, &delete(key, cas)), applied, "{key} {cas:?}");
        assert_eq!(state != before, changes, "{key} {cas:?}");
    }
}

#[test]
fn key_read_has_key_index_and_missing_key_has_table_index() {
    let state = after(&[set("a", "1", None), set("b", "1", None), delete("b", None)]);
    assert_eq!(get_index(&state, "a"), 11);
    assert_eq!(get_index(&state, "b"), 13);
    assert_eq!(get_index(&state, "never"), 13);
}

#[test]
fn index_of_a_prefix_moves_with_its_own_keys_only() {
    let state = after(&[
        set("a/1", "1", None),
        set("a/2", "1", None),
        set("b/1", "1", None),
    ]);
    assert_eq!(list_index(&state, "a/"), 12);
    assert_eq!(list_index(&state, "b/"), 13);
    assert_eq!(list_index(&state, "c/"), 13, "nothing there: the table's");
    assert_eq!(list_index(&state, ""), 13);
}

#[test]
fn index_of_a_prefix_is_higher_after_a_delete_below_it() {
    let state = after(&[
        set("a/1", "1", None),
        set("a/2", "1", None),
        delete("a/2", None),
    ]);
    assert_eq!(list_index(&state, "a/"), 13);
    assert_eq!(list_index(&state, "a/1"), 11);
}

#[test]
fn deleted_tree_moves_the_prefixes_above_and_below_it() {
    let commands = [
        set("a/b/1", "1", None),
        delete("a/b/1", None),
        set("a/b/2", "1", None),
        set("c", "1", None),
        delete_tree("a/"),
        set("c", "2", None),
    ];
    let state = after(&commands);
    for (prefix, index) in [("a", 15), ("a/", 15), ("a/b/", 16), ("c", 16)] {
        assert_eq!(list_index(&state, prefix), index, "{prefix}");
    }
    assert_eq!(state.kv.below("a").count(), 0);
    assert_eq!(state.kv.below("").count(), 1);
}

#[test]
fn deleting_absent_key_keeps_indexes() {
    let state = after(&[set("a", "1", None), delete("b", None), delete_tree("b/")]);
    assert_eq!(list_index(&state, ""), 11);
    assert_eq!(list_index(&state, "b/"), 11);
}

#[test]
fn tombstone_pruning_never_lowers_index() {
    let mut state = after(&[
        set("old/kept", "1", None),
        set("old/gone", "1", None),
        delete("old/gone", None),
    ]);
    assert_eq!(list_index(&state, "old/"), 13);
    let mut index = 13;
    for i in 0..kv::tombstones::TOMBSTONES_MAX {
        let key = format!("new/{i:06}");
        state.apply(index + 1, &set(&key, "1", None));
        state.apply(index + 2, &delete(&key, None));
        index += 2;
    }
    assert_eq!(list_index(&state, "new/"), index);
    assert!(
        list_index(&state, "old/") > 13,
        "its tombstone was forgotten, not its index"
    );
    let size = postcard::to_allocvec(&state.kv).unwrap().len();
    assert!(size < kv::tombstones::TOMBSTONES_MAX * 8, "{size} bytes");
}

#[test]
fn keys_are_cut_at_separator_after_prefix() {
    let names = ["a", "a/", "a/b", "a/b/c", "a/b/d", "a/e", "f/g"];
    let state = after(&names.map(|name| set(name, "1", None)));
    assert_eq!(keys(&state, "", "/"), ["a", "a/", "f/"]);
    assert_eq!(keys(&state, "a/", "/"), ["a/", "a/b", "a/b/", "a/e"]);
    assert_eq!(keys(&state, "a/b", "/"), ["a/b", "a/b/"]);
    assert_eq!(
        keys(&state, "", "b/"),
        ["a", "a/", "a/b", "a/b/", "a/e", "f/g"]
    );
    assert_eq!(keys(&state, "", ""), names);
    assert_eq!(state.kv.keys("", None, &View::default()), names);
}

#[test]
fn listing_visits_one_key_of_each_folder() {
    let keys = (0..100).map(|n| set(&format!("a/{}/{n}", n % 10), "", None));
    let state = after(&keys.collect::<Vec<_>>());
    let query = Query::KvKeys {
        prefix: "a/".into(),
        separator: Some("/".into()),
    };
    assert_eq!(
        state.rows_read_for(&query, &View::default(), usize::MAX),
        10
    );
}

#[test]
fn non_ascii_separator_is_handled() {
    let state = after(&[set("ä/ö/1", "1", None), set("ä/ö/2", "1", None)]);
    assert_eq!(keys(&state, "ä", "/"), ["ä/"]);
    assert_eq!(keys(&state, "ä/", "ö/"), ["ä/ö/"]);
}

#[test]
fn clone_is_unaffected_by_later_writes() {
    let mut state = after(&[set("a", "1", None)]);
    let snapshot = state.clone();
    state.apply(12, &delete_tree(""));
    assert!(get(&snapshot, "a").is_some());
    assert!(get(&state, "a").is_none());
}

/// Lock index, holder and modify index of a key.
fn held(state: &State, key: &str) -> (u64, Option<u128>, u64) {
    let locked = state.locked(get(state, key).unwrap());
    let holder = locked.session.map(SessionId::bits);
    (locked.lock_index, holder, locked.entry.modify_index)
}

#[test]
fn lock_is_taken_by_one_session_and_counted_each_time() {
    let mut state = after(&[
        on_node("n", None, Vec::new()),
        session(1, "n", &[], false),
        session(2, "n", &[], false),
        lock("k", 1, false),
    ]);
    assert_eq!(held(&state, "k"), (1, Some(1), 14));
    assert_eq!(state.apply(15, &lock("k", 2, false)), Applied::Mismatch);
    assert_eq!(state.apply(16, &lock("k", 1, false)), Applied::Done);
    assert_eq!(held(&state, "k"), (1, Some(1), 14), "nothing changed");
    assert_eq!(state.apply(17, &lock("k", 2, true)), Applied::Mismatch);
    assert_eq!(state.apply(18, &lock("k", 1, true)), Applied::Done);
    assert_eq!(held(&state, "k"), (1, None, 18));
    assert_eq!(state.apply(19, &lock("k", 2, false)), Applied::Done);
    assert_eq!(held(&state, "k"), (2, Some(2), 19));
    state.apply(20, &set("k", "new", None));
    assert_eq!(
        held(&state, "k"),
        (2, Some(2), 20),
        "a plain write keeps the lock"
    );
    let text = "invalid session \"00000000-0000-0000-0000-000000000009\"";
    assert_eq!(
        state.apply(21, &lock("k", 9, false)),
        Applied::Refused(text.to_owned())
    );
}

#[test]
fn critical_check_ends_sessions_and_reports_lock_delay() {
    let mut state = after(&[
        on_node("n", None, vec![check("c", "", Health::Passing)]),
        session(1, "N", &["C"], false),
        session(2, "n", &["c"], true),
        session(3, "n", &[], false),
        lock("kept", 1, false),
        lock("gone", 2, false),
        lock("held", 3, false),
    ]);
    let mut changes = Changes::default();
    let failed = on_node("n", None, vec![check("c", "", Health::Critical)]);
    state.apply_noting(20, &failed, &mut changes);
    assert_eq!(held(&state, "kept"), (1, None, 20));
    assert_eq!(get(&state, "gone"), None);
    assert_eq!(held(&state, "held"), (1, Some(3), 17));
    let delayed: Vec<&str> = changes
        .lock_delays
        .iter()
        .map(|(key, _)| key.as_str())
        .collect();
    assert_eq!(delayed, ["kept", "gone"]);
    let refused = state.apply(21, &session(4, "n", &["c"], false));
    assert_eq!(
        refused,
        Applied::Refused("Check 'c' is in critical state".to_owned())
    );
    let refused = state.apply(22, &session(4, "n", &["x"], false));
    assert_eq!(
        refused,
        Applied::Refused("Missing check 'x' registration".to_owned())
    );
    let refused = state.apply(23, &session(4, "x", &[], false));
    assert_eq!(
        refused,
        Applied::Refused("Missing node registration".to_owned())
    );
}

#[test]
fn registration_is_atomic() {
    let mut state = after(&[on_node("n", service("w1", "web"), Vec::new())]);
    let before = state.clone();
    let orphan = on_node(
        "m",
        service("w2", "web"),
        vec![check("c", "w9", Health::Passing)],
    );
    let text = "failed inserting check on node \"m\": Missing service registration";
    assert_eq!(state.apply(12, &orphan), Applied::Refused(text.to_owned()));
    assert_eq!(state, before);
    let checks = ["W1", "W2"].map(|id| check(id, id, Health::Passing));
    let of_old_and_new = on_node("N", service("w2", "web"), checks.into());
    assert_eq!(state.apply(13, &of_old_and_new), Applied::Done);
}

#[test]
fn index_of_a_service_moves_with_its_instances_their_checks_and_nodes_only() {
    let state = after(&[
        on_node("n", service("w1", "web"), Vec::new()),
        on_node("m", service("d1", "db"), Vec::new()),
        on_node("n", None, vec![check("c", "w1", Health::Passing)]),
        on_node("m", None, vec![check("node", "", Health::Passing)]),
    ]);
    let index = |state: &State, name: &str| {
        let service = Some(name.to_owned());
        state.index_of(&Query::Instances { service })
    };
    assert_eq!(
        [
            index(&state, "Web"),
            index(&state, "db"),
            index(&state, "x")
        ],
        [13, 14, 1]
    );
    let mut state = state;
    let gone = Command::Deregister(Deregistration {
        node: "N".to_owned(),
        service_id: Some("W1".to_owned()),
        check_id: None,
    });
    state.apply(20, &gone);
    assert_eq!([index(&state, "web"), index(&state, "db")], [20, 14]);
    assert!(state.checks(&ChecksOf::Node("n".to_owned())).is_empty());
}

#[test]
fn healthy_node_name_is_not_taken_by_other_id() {
    let by_id = |id: u128, name: &str| {
        let Command::Register(mut all) = on_node(name, None, Vec::new()) else {
            panic!();
        };
        all[0].node.id = Some(NodeId::new(id));
        all[0].skip_node_update = false;
        Command::Register(all)
    };
    let alive = on_node("n", None, vec![check(SERF_HEALTH, "", Health::Passing)]);
    let mut state = after(&[by_id(1, "n"), alive]);
    let refused = state.apply(20, &by_id(2, "n"));
    let Applied::Refused(text) = refused else {
        panic!("{refused:?}");
    };
    assert!(text.contains("Node name n is reserved by node"), "{text}");
    let dead = on_node("n", None, vec![check(SERF_HEALTH, "", Health::Critical)]);
    state.apply(21, &dead);
    assert_eq!(state.apply(22, &by_id(2, "n")), Applied::Done);
    let renamed = state.apply(23, &by_id(2, "m"));
    assert_eq!((renamed, state.nodes.list().len()), (Applied::Done, 1));
}

#[test]
fn transaction_that_fails_in_one_operation_changes_nothing() {
    let op = |verb, key: &str| TxnOp::Kv {
        verb,
        key: key.to_owned(),
        value: Bytes::from_static(b"new"),
        flags: 0,
        index: 0,
        session: None,
    };
    let mut state = after(&[set("there", "1", None)]);
    let before = state.clone();
    let failed = state.apply(
        12,
        &Command::Txn(vec![
            op(KvVerb::Set, "a"),
            op(KvVerb::Lock, "b"),
            op(KvVerb::Get, "x"),
        ]),
    );
    let errors = vec![
        (1, "missing session".to_owned()),
        (2, "key \"x\" doesn't exist".to_owned()),
    ];
    let done = TxnDone {
        results: Vec::new(),
        errors,
    };
    assert_eq!((failed, &state), (Applied::Txn(done), &before));
    let Applied::Txn(done) = state.apply(
        13,
        &Command::Txn(vec![op(KvVerb::Set, "a"), op(KvVerb::Get, "there")]),
    ) else {
        panic!();
    };
    let values: Vec<_> = done
        .results
        .iter()
        .map(|result| match result {
            TxnResult::Key(key) => (
                key.entry.key.as_str(),
                key.entry.modify_index,
                &key.entry.value[..],
            ),
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(values, [("a", 13, &b""[..]), ("there", 11, b"1")]);
}

#[test]
fn oversized_results_are_dropped_and_replay_writes_the_same() {
    let mut state = after(&[set("k/large", &"x".repeat(1 << 20), None)]);
    let mut ops = vec![key_op(KvVerb::GetTree, "k/"); 127];
    ops.push(key_op(KvVerb::Set, "last"));
    let (command, mut replayed) = (Command::Txn(ops), state.clone());
    let refused = Applied::Refused(quorate_base::types::ErrorKind::ResultsTooLarge.message(""));
    assert_eq!(state.apply(20, &command), refused);
    replayed.replay(20, &command, &mut Changes::default());
    assert_eq!(
        [&state, &replayed].map(|it| get_index(it, "last")),
        [20, 20]
    );
    assert!(get(&replayed, "last").is_some());
}

#[test]
fn unchanged_node_after_a_changed_one_keeps_its_index() {
    let node = |name: &str, address: &str| {
        let Command::Register(mut all) = on_node(name, None, Vec::new()) else {
            panic!("no registration");
        };
        all[0].node.address = address.to_owned();
        TxnOp::Node {
            verb: TxnVerb::Set,
            node: all.remove(0).node,
            index: 0,
        }
    };
    let state = after(&[
        Command::Txn(vec![node("a", "10.0.0.1"), node("b", "10.0.0.2")]),
        Command::Txn(vec![node("b", "10.0.0.3"), node("a", "10.0.0.1")]),
    ]);
    let index = |node: &str| state.index_of(&Query::NodeItems { node: node.into() });
    assert_eq!([index("a"), index("b")], [11, 12]);
}

#[test]
fn small_results_visit_few_rows_of_a_large_catalog() {
    let mut commands = Vec::new();
    for n in 0..300 {
        let status = if n == 7 {
            Health::Critical
        } else {
            Health::Passing
        };
        let checks = vec![check("c", "web", status)];
        commands.push(on_node(&format!("n{n}"), service("web", "web"), checks));
    }
    let state = after(&commands);
    let critical = Query::Checks(ChecksOf::State(Some(Health::Critical)));
    assert_eq!(state.rows_read(&critical, usize::MAX), 1);
    assert!(matches!(state.answer(&critical), Answer::Checks(all) if all[0].node == "n7"));
    assert_eq!(state.rows_of_service_tags(), 1);
}
