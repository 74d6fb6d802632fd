//! What prepared queries find, and when they are refused.

use quorate_base::types::{Coordinate, Health, Loose, Real, Service};
use serde_json::{Value, json};

use super::*;
use crate::testing::{after, check, on_node, session};
use crate::{Command, PreparedRequest};

fn parse(body: Value) -> PreparedQuery {
    PreparedQuery::parse(&mut Loose::new(body).unwrap()).unwrap()
}

fn write(state: &mut State, write: PreparedWrite) -> Applied {
    let index = state.last_index() + 1;
    state.apply(index, &Command::Prepared(PreparedCommand(write)))
}

fn create(state: &mut State, body: Value) -> Applied {
    write(state, PreparedWrite::Create(parse(body).into()))
}

fn template(id: &str, name: &str, service: &str) -> Value {
    let template = json!({"Type": "name_prefix_match", "Regexp": "^.*-(.*)-(.*)$"});
    json!({"ID": id, "Name": name, "Template": template, "Service": {"Service": service}})
}

/// The service `db` on the nodes `a` to `c`, with one state of health each.
fn catalog() -> State {
    let instance = |node: &str, tag: &str, health| {
        let service = Service {
            id: "db".to_owned(),
            name: "db".to_owned(),
            tags: vec![tag.to_owned()],
            meta: [("on".to_owned(), node.to_owned())].into(),
            ..Service::default()
        };
        on_node(node, Some(service), vec![check("lag", "db", health)])
    };
    after(&[
        instance("a", "Primary", Health::Passing),
        instance("b", "replica", Health::Warning),
        instance("c", "replica", Health::Critical),
    ])
}

/// The nodes that the query `q` finds, as one letter each.
fn execute(state: &State, near: Option<&str>) -> String {
    let (name, near, agent) = ("q".into(), near.map(str::to_owned), "b".into());
    let found = state.read_prepared(&PreparedRead::Execute { name, near, agent });
    let found = found.unwrap();
    let instances = found.ordered(|_| {}).into_iter();
    instances.map(|it| it.node.info.name.as_str()).collect()
}

#[test]
fn each_criterion_selects_instances() {
    for (mut lookup, nodes) in [
        (json!({}), "ab"),
        (json!({"OnlyPassing": true}), "a"),
        (
            json!({"OnlyPassing": true, "IgnoreCheckIDs": ["lag"]}),
            "abc",
        ),
        (json!({"Tags": ["primary"]}), "a"),
        (json!({"Tags": ["!primary"]}), "b"),
        (json!({"ServiceMeta": {"on": "b"}}), "b"),
        (json!({"NodeMeta": {"rack": "1"}}), ""),
        (json!({"Peer": "other"}), ""),
        (json!({"Near": "_agent"}), "ba"),
    ] {
        lookup["Service"] = "db".into();
        let mut state = catalog();
        create(
            &mut state,
            json!({"ID": "1", "Name": "Q", "Service": lookup}),
        );
        assert_eq!(execute(&state, None), nodes, "{lookup}");
    }
}

#[test]
fn results_sort_by_distance_and_coordinate_change_raises_index() {
    let mut state = catalog();
    let lookup = json!({"Service": "db", "IgnoreCheckIDs": ["lag"], "Near": "a"});
    create(
        &mut state,
        json!({"ID": "1", "Name": "q", "Service": lookup}),
    );
    let at = |node: &str, x| {
        let vec = vec![Real(x)];
        (
            node.to_owned(),
            Coordinate {
                vec,
                ..Coordinate::default()
            },
        )
    };
    let moved = Command::SetCoordinates(vec![at("a", 0.0), at("b", 0.3), at("c", 0.2)]);
    state.apply(50, &moved);
    assert_eq!(execute(&state, None), "acb");
    assert_eq!(execute(&state, Some("b")), "bca");
    let (name, near, agent) = ("q".into(), None, String::new());
    let read = PreparedRequest(PreparedRead::Execute { name, near, agent });
    assert_eq!(state.index_of(&Query::Prepared(read)), 50);
}

#[test]
fn name_resolves_to_exact_query_or_longest_prefix_template() {
    let mut state = State::default();
    for body in [
        template("1", "", "${name.full}"),
        template("2", "geo-", "${name.prefix}/${ name.suffix }/$${x}"),
        template("3", "geo-db", "${match(2)}.${match(1)}.${match(9)}"),
        json!({"ID": "4", "Name": "geo-x", "Service": {"Service": "${plain}"}}),
    ] {
        assert_eq!(create(&mut state, body), Applied::Done);
    }
    let service = |name: &str| Some(state.prepared.resolve(name).unwrap()?.service.service);
    for (name, expected) in [
        ("wéb", "wéb"),
        ("GEO-xy", "geo-/xy/${x}"),
        ("geo-db-eu-1", "1.eu."),
        ("geo-x", "${plain}"),
        ("4", "${plain}"),
    ] {
        assert_eq!(service(name).unwrap(), expected);
    }
    assert_eq!(service(&"n".repeat(NAME_BYTES_MAX + 1)), None);
    state.prepared.resolve("1").unwrap_err();
}

#[test]
fn invalid_definition_is_refused() {
    let with = |field: &str, value: Value| {
        let mut body = template("", "q", "db");
        body[field] = value;
        body
    };
    parse(template("", "", "db")).validate().unwrap();
    let huge = json!({"Type": "name_prefix_match", "Regexp": "(a{999}){999}"});
    for (body, error) in [
        (json!({"Service": {"Service": "db"}}), "bound to a session"),
        (with("Service", json!({})), "Service name"),
        (with("Token", "<hidden>".into()), "Bad Token"),
        (with("Name", "n".repeat(513).into()), "512 bytes"),
        (with("DNS", json!({"TTL": "-1s"})), "Bad DNS TTL"),
        (with("Template", json!({"Type": "x"})), "Bad Template.Type"),
        (with("Template", huge), "Bad Regexp"),
        (template("", "q", "${name}"), "Bad format"),
        (template("", "q", "${name.full"), "Bad format"),
        (template("", "q", &"s".repeat(70_000)), "65536 bytes"),
    ] {
        let found = parse(body).validate().unwrap_err();
        assert!(found.contains(error), "{found}");
    }
}

#[test]
fn name_is_unique_and_free_again_after_a_rename() {
    let mut state = State::default();
    let named = |id, name| json!({"ID": id, "Name": name});
    assert_eq!(create(&mut state, named("1", "a")), Applied::Done);
    for taken in [named("2", "A"), named("2", "1"), named("1", "b")] {
        assert_ne!(create(&mut state, taken), Applied::Done);
    }
    let update = |id| PreparedWrite::Update(parse(named(id, "b")).into());
    assert_ne!(write(&mut state, update("2")), Applied::Done);
    assert_eq!(write(&mut state, update("1")), Applied::Done);
    assert_eq!(create(&mut state, named("2", "a")), Applied::Done);
    let renamed = state.prepared_query("1").unwrap();
    assert_eq!((renamed.create_index, renamed.modify_index), (2, 3));
}

#[test]
fn query_survives_a_backup_and_ends_with_its_session() {
    let id = SessionId::new(7);
    let bound = json!({"ID": "1", "Name": "q", "Session": id.to_string(), "Token": "secret"});
    let mut state = catalog();
    assert_ne!(create(&mut state, bound.clone()), Applied::Done);
    state.apply(20, &session(7, "a", &[], false));
    assert_eq!(create(&mut state, bound), Applied::Done);
    assert!(!format!("{state:?}").contains("secret"));

    let mut backup = Vec::new();
    state.export(&mut backup).unwrap();
    let mut restored = State::import(&mut &backup[..]).unwrap();
    assert_eq!(restored, state);
    restored.apply(30, &Command::EndSession(id));
    assert_eq!(restored.prepared.resolve("q"), Ok(None));
    assert_eq!(restored.prepared.index(), 30);
}

#[test]
fn stored_queries_are_pinned() {
    quorate_formats::pin::<Queries>("prepared-queries");
}
