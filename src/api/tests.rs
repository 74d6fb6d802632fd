//! Selections, computed from the state.

use quorate_base::types::{Coordinate, Health, Real, Service};
use quorate_state::testing::{after, check, on_node, service};
use quorate_state::{Answer, Command, State};

use super::*;

fn catalog() -> Vec<Command> {
    let at = |node: &str, x: f64| {
        let coordinate = Coordinate {
            vec: vec![Real(x)],
            ..Coordinate::default()
        };
        (node.to_owned(), coordinate)
    };
    let db = Service {
        address: "10.0.0.7".to_owned(),
        tags: vec!["primary".to_owned()],
        ..service("db", "db").unwrap()
    };
    vec![
        on_node(
            "here",
            service("web", "web"),
            vec![check("c", "web", Health::Critical)],
        ),
        on_node("far", service("web", "web"), Vec::new()),
        on_node("new", Some(db), Vec::new()),
        on_node("close", service("web", "web"), Vec::new()),
        Command::SetCoordinates(vec![at("here", 0.0), at("far", 0.9), at("close", 0.1)]),
    ]
}

#[test]
fn near_sorts_by_distance_with_unknown_nodes_last() {
    let state: State = after(&catalog());
    let sorted = |near: &str| {
        let criteria = Criteria {
            near: Some(near.to_owned()),
            ..Criteria::default()
        };
        let found = query::nodes()
            .with(criteria)
            .into_selection()
            .run(&state, None)
            .unwrap();
        let Data::Answer(Answer::CatalogNodes(nodes)) = &found.data else {
            panic!("{found:?}")
        };
        nodes
            .iter()
            .map(|node| node.info.name.to_string())
            .collect::<Vec<_>>()
    };
    assert_eq!(sorted("nobody"), ["close", "far", "here", "new"]);
    assert_eq!(sorted("HERE"), ["here", "close", "far", "new"]);
}

#[test]
fn lookup_without_outputs_changes_only_with_health() {
    let look_up = |status, output: &str| {
        let mut check = check("c", "web", status);
        output.clone_into(&mut check.output);
        let state = after(&[on_node("a", service("web", "web"), vec![check])]);
        let lookup = query::instances("web".into()).without_outputs();
        lookup.into_selection().run(&state, None).unwrap()
    };
    let failed = look_up(Health::Critical, "refused");
    assert!(failed.equals(&look_up(Health::Critical, "timed out")));
    assert!(!failed.equals(&look_up(Health::Passing, "refused")));
}
