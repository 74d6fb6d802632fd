//! Invariants that hold after any sequence of commands.

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;
use quorate_base::types::{
    AutopilotConfig, Check, Coordinate, Health, NodeId, RaftId, Service, SessionId,
};

use crate::testing::{delete, delete_tree, lock, on_node, register, session, set};
use crate::*;

/// Picks a key from a small set in which some keys are prefixes of others.
fn any_key() -> impl Strategy<Value = String> {
    prop::sample::select(vec!["a", "a/", "a/b", "a/b/c", "a/b/d", "a/c", "ab", "b"])
        .prop_map(str::to_owned)
}

fn any_prefix() -> impl Strategy<Value = String> {
    prop_oneof![
        any_key(),
        prop::sample::select(vec!["", "a/b/", "c"]).prop_map(str::to_owned)
    ]
}

/// A `cas` condition for a write: none, 0 (the key must not exist), or a random modify index.
fn any_cas() -> impl Strategy<Value = Option<u64>> {
    prop_oneof![3 => Just(None), 1 => Just(Some(0)), 2 => (1..40_u64).prop_map(Some)]
}

fn any_command() -> impl Strategy<Value = Command> {
    let values = prop::sample::select(vec!["1", "2"]);
    let names = prop::sample::select(vec!["s1", "S1", "s2", "s3"]);
    prop_oneof![
        6 => (any_key(), values, any_cas()).prop_map(|(key, value, cas)| set(&key, value, cas)),
        3 => (any_key(), any_cas()).prop_map(|(key, cas)| delete(&key, cas)),
        2 => any_prefix().prop_map(|prefix| delete_tree(&prefix)),
        2 => (1..4_u128, names, 1..3_u8).prop_map(|(id, name, byte)| register(id, name, byte)),
        1 => (1..4_u128).prop_map(|id| Command::DeregisterNode { id: NodeId::new(id) }),
        1 => (1..4_u128, 1..3_u64).prop_map(|(id, at_ms)| Command::RemoveServer(Removal {
            raft_id: RaftId::new(id),
            through: None,
            at_ms,
        })),
        1 => (0..3_u64).prop_map(set_autopilot),
        3 => any_node().prop_map(|node| {
            Command::SetCoordinates(vec![(node.to_owned(), Coordinate::initial())])
        }),
        6 => any_catalog_command(),
        4 => any_lock_command(),
    ]
}

fn any_node() -> impl Strategy<Value = &'static str> {
    prop::sample::select(vec!["s1", "S1", "s2", "s3"])
}

fn any_catalog_command() -> impl Strategy<Value = Command> {
    let service = (prop::sample::select(vec!["web", "db"]), 0..2_u8, 1..3_u16).prop_map(
        |(name, number, port)| Service {
            id: format!("{name}{number}"),
            name: name.to_owned(),
            port,
            tags: vec![format!("v{port}")],
            address: format!("10.1.0.{port}"),
            ..Service::default()
        },
    );
    let states = vec![Health::Passing, Health::Warning, Health::Critical];
    let check = (
        0..3_u8,
        prop::sample::select(vec!["", "web0", "db1"]),
        prop::sample::select(states),
    )
        .prop_map(|(number, service, status)| Check {
            id: format!("c{number}"),
            service_id: service.to_owned(),
            status,
            ..Check::default()
        });
    let removed = prop::sample::select(vec![("web0", ""), ("db1", ""), ("", "c0"), ("", "")]);
    prop_oneof![
        3 => (any_node(), prop::option::of(service), prop::collection::vec(check, 0..2))
            .prop_map(|(node, service, checks)| on_node(node, service, checks)),
        1 => (any_node(), removed).prop_map(|(node, (service, check))| {
            let named = |id: &str| Some(id.to_owned()).filter(|id| !id.is_empty());
            Command::Deregister(Deregistration {
                node: node.to_owned(),
                service_id: named(service),
                check_id: named(check),
            })
        }),
    ]
}

fn any_lock_command() -> impl Strategy<Value = Command> {
    prop_oneof![
        2 => (1..4_u128, any_node(), prop::bool::ANY)
            .prop_map(|(id, node, deletes)| session(id, node, &["c0"], deletes)),
        1 => (1..4_u128).prop_map(|id| Command::EndSession(SessionId::new(id))),
        4 => (any_key(), 1..4_u128, prop::bool::ANY)
            .prop_map(|(key, id, is_release)| lock(&key, id, is_release)),
        1 => prop::collection::vec(any_op(), 1..4).prop_map(Command::Txn),
    ]
}

fn any_op() -> impl Strategy<Value = TxnOp> {
    let verbs = vec![
        KvVerb::Set,
        KvVerb::Lock,
        KvVerb::Delete,
        KvVerb::Get,
        KvVerb::CheckNotExists,
    ];
    (any_key(), prop::sample::select(verbs), 1..4_u128).prop_map(|(key, verb, id)| TxnOp::Kv {
        verb,
        key,
        value: Bytes::from_static(b"txn"),
        flags: 0,
        index: 0,
        session: Some(SessionId::new(id)),
    })
}

fn set_autopilot(min_quorum: u64) -> Command {
    let config = AutopilotConfig {
        min_quorum,
        ..AutopilotConfig::default()
    };
    Command::SetAutopilot { config, cas: None }
}

/// Generates a random sequence of `(command, prune)` pairs. If `prune` is true, the test prunes the
/// tombstones of deleted keys after the command, keeping at most two.
fn any_history() -> impl Strategy<Value = Vec<(Command, bool)>> {
    prop::collection::vec((any_command(), prop::bool::weighted(0.2)), 1..40)
}

/// Generates a random command sequence like `any_history`, but with only plain key writes and
/// deletes. It contains no lock commands.
fn any_plain_history() -> impl Strategy<Value = Vec<(Command, bool)>> {
    let is_plain = |command: &Command| {
        matches!(
            command,
            Command::KvSet { .. } | Command::KvDelete { .. } | Command::KvDeleteTree { .. }
        )
    };
    any_history().prop_map(move |mut history| {
        history.retain(|(command, _)| is_plain(command));
        history
    })
}

fn every_query() -> Vec<Query> {
    let texts = [
        "a", "a/", "a/b", "a/b/", "a/b/c", "a/b/d", "a/c", "ab", "b", "c",
    ];
    let of_key = texts.map(|key| Query::KvGet { key: key.into() });
    let of_prefix = texts.map(|prefix| Query::KvList {
        prefix: prefix.into(),
    });
    let of_all = [
        Query::Nodes,
        Query::Node { name: "s1".into() },
        Query::Autopilot,
        Query::KvKeys {
            prefix: String::new(),
            separator: Some("/".into()),
        },
        Query::HeldKeys {
            prefix: String::new(),
        },
        Query::CatalogNodes,
        Query::Coordinates { node: None },
        Query::Services {
            node_meta: Vec::new(),
        },
        Query::Instances { service: None },
        Query::Instances {
            service: Some("web".into()),
        },
        Query::NodeItems { node: "s1".into() },
        Query::Checks(ChecksOf::Node("s2".into())),
        Query::Checks(ChecksOf::Service("db".into())),
        Query::Checks(ChecksOf::State(Some(Health::Critical))),
        Query::Sessions(SessionsOf::All),
        Query::Sessions(SessionsOf::Node("s1".into())),
    ];
    let with_locks = texts.map(|key| Query::Key { key: key.into() });
    let trees = texts.map(|prefix| Query::Tree {
        prefix: prefix.into(),
    });
    let of_keys = of_key
        .into_iter()
        .chain(of_prefix)
        .chain(with_locks)
        .chain(trees);
    of_keys.chain(of_all).collect()
}

/// Whether `changes` would wake a blocking query that watches `interest`.
fn wakes(interest: &Interest, changes: &Changes) -> bool {
    let is_below = |topic: &Topic, prefix: &str| matches!(topic, Topic::Key(key) if key.as_str().starts_with(prefix));
    changes.topics.iter().any(|topic| match interest {
        Interest::Topics(topics) => topics.contains(topic),
        Interest::Below(prefix) => is_below(topic, prefix),
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn query_index_never_decreases_and_tracks_changes(
        history in any_history(),
    ) {
        let mut state = State::default();
        let queries = every_query();
        for (index, (command, prunes)) in (2..).zip(&history) {
            let before = state.clone();
            let mut changes = Changes::default();
            state.apply_noting(index, command, &mut changes);
            if *prunes {
                state.kv.prune(2);
            }
            for query in &queries {
                let (old, new) = (before.query(query), state.query(query));
                if new.1 != old.1 {
                    let interest = before.topics(query);
                    prop_assert!(wakes(&interest, &changes), "{:?} after {:?}", query, command);
                }
                prop_assert!(new.0 >= old.0, "{:?}: {} after {}", query, new.0, old.0);
                prop_assert!(new.0 <= index, "{:?}: {} at {}", query, new.0, index);
                if new.1 != old.1 {
                    prop_assert_eq!(new.0, index, "{:?} changed", query);
                }
            }
        }
    }

    #[test]
    fn indexes_agree_with_scans_of_the_tables(history in any_history()) {
        let mut state = State::default();
        for (index, (command, _)) in (2..).zip(&history) {
            state.apply(index, command);
            let tags = state.services(&[], &View::default()).into_iter().map(|it| (it.name, it.tags));
            prop_assert_eq!(state.service_tags(), tags.collect());
            let mut critical = state.checks(&ChecksOf::State(None));
            critical.retain(|entry| entry.check.status == Health::Critical);
            prop_assert_eq!(state.checks(&ChecksOf::State(Some(Health::Critical))), critical);
            // Loading rebuilds the indexes from the tables.
            let bytes = postcard::to_allocvec(&(&state.nodes, state.tables())).unwrap();
            let (nodes, tables): (Nodes, Tables) = postcard::from_bytes(&bytes).unwrap();
            prop_assert_eq!((&nodes, &tables), (&state.nodes, state.tables()));
            let kv: Kv = postcard::from_bytes(&postcard::to_allocvec(&state.kv).unwrap()).unwrap();
            for folder in ["a/", "a/b/"] {
                let found = state.kv.index_of_prefix(folder);
                prop_assert_eq!(found, kv.index_of_prefix(folder));
                prop_assert!(kv.below(folder).all(|row| row.entry().modify_index <= found));
            }
        }
    }

    #[test]
    fn servers_that_apply_the_same_log_hold_the_same_bytes(
        history in any_history(),
        restored_at in 0..40_usize,
    ) {
        let (mut one, mut other) = (State::default(), State::default());
        for (at, (index, (command, _))) in (2..).zip(&history).enumerate() {
            if at == restored_at {
                let core = (&other.kv, &other.nodes);
                let whole = (core, other.removals(), other.autopilot(), other.tables());
                let bytes = postcard::to_allocvec(&whole).unwrap();
                let (state, removals, autopilot, tables): (State, Removals, Autopilot, Tables) =
                    postcard::from_bytes(&bytes).unwrap();
                other = state
                    .with_removals(removals)
                    .with_autopilot(autopilot)
                    .with_tables(tables);
            }
            prop_assert_eq!(one.apply(index, command), other.apply(index, command));
        }
        prop_assert_eq!(&one, &other);
        let bytes = |state: &State| {
            let core = (&state.kv, &state.nodes);
            postcard::to_allocvec(&(core, state.removals(), state.autopilot(), state.tables()))
        };
        prop_assert_eq!(bytes(&one), bytes(&other));
    }

    #[test]
    fn keys_behave_as_a_plain_map_of_versions(history in any_plain_history()) {
        let mut state = State::default();
        let mut model: BTreeMap<String, (Bytes, u64)> = BTreeMap::new();
        for (index, (command, _)) in (2..).zip(&history) {
            let applied = state.apply(index, command);
            prop_assert_eq!(applied, apply_to_model(&mut model, index, command));
            let kept: BTreeMap<String, (Bytes, u64)> = state.kv.below("")
                .map(kv::row::Row::entry)
                .map(|entry| (entry.key, (entry.value, entry.modify_index)))
                .collect();
            prop_assert_eq!(&kept, &model);
        }
    }

    #[test]
    fn no_entry_outlives_its_dependency(history in any_history()) {
        let mut state = State::default();
        for (index, (command, _)) in (2..).zip(&history) {
            state.apply(index, command);
            let names: Vec<String> = state.nodes.list().iter()
                .map(|node| node.record.name.as_str().to_ascii_lowercase()).collect();
            let is_there = |node: &str| names.contains(&node.to_ascii_lowercase());
            for entry in state.checks(&ChecksOf::State(None)) {
                prop_assert!(is_there(&entry.node));
                prop_assert_eq!(entry.service.is_some(), !entry.check.service_id.is_empty());
            }
            prop_assert!(state.instances(None).iter().all(|one| is_there(one.node.info.name.as_str())));
            let sessions = state.sessions(&SessionsOf::All);
            for entry in &sessions {
                prop_assert!(is_there(&entry.session.node));
                let node = lower(&entry.session.node);
                for check in &entry.session.node_checks {
                    let health = state.tables.catalog.health(&node, check);
                    prop_assert!(health.is_some_and(|health| health != Health::Critical));
                }
            }
            for locked in state.kv.below("").map(|row| state.locked(row.entry())) {
                let is_alive = |id| sessions.iter().any(|entry| entry.session.id == id);
                prop_assert!(locked.session.is_none_or(is_alive));
            }
        }
    }

    #[test]
    fn no_two_nodes_share_an_id_or_a_name(history in any_history()) {
        let mut state = State::default();
        for (index, (command, _)) in (2..).zip(&history) {
            state.apply(index, command);
            let listed = state.nodes.list();
            let mut ids: Vec<NodeId> = listed.iter().map(|node| node.record.id).collect();
            // Nodes without an agent have no id.
            ids.retain(|id| *id != NodeId::default());
            let count = ids.len();
            ids.sort_unstable();
            ids.dedup();
            prop_assert_eq!(ids.len(), count);
            if let Command::RegisterNode(record) = command {
                prop_assert!(listed.iter().any(|node| node.record == *record));
            }
        }
    }
}

/// Applies `command` to a simple model of the key-value store. The model maps each key to its value
/// and modify index.
fn apply_to_model(
    model: &mut BTreeMap<String, (Bytes, u64)>,
    index: u64,
    command: &Command,
) -> Applied {
    match command {
        Command::KvSet {
            key, value, cas, ..
        } => {
            let version = model.get(key).map_or(0, |old| old.1);
            if cas.is_some_and(|cas| cas != version) {
                return Applied::Mismatch;
            }
            if model.get(key).is_none_or(|old| old.0 != *value) {
                model.insert(key.clone(), (value.clone(), index));
            }
        }
        Command::KvDelete { key, cas } => {
            let version = model.get(key).map(|old| old.1);
            if version.is_some() && cas.is_some() && version != *cas {
                return Applied::Mismatch;
            }
            model.remove(key);
        }
        Command::KvDeleteTree { prefix } => model.retain(|key, _| !key.starts_with(prefix)),
        _ => {}
    }
    Applied::Done
}
