//! Property tests for the parsers: no input causes a panic, JSON parses as it does with
//! `serde_json`, and values survive a round trip.

use proptest::prelude::*;

use crate::syntax::{Format, Tree};

/// Generates almost valid documents from fragments of HCL, JSON and TOML.
fn almost() -> impl Strategy<Value = String> {
    let piece = prop::sample::select(vec![
        "a", "\"b\"", "=", "{", "}", "[", "]", ",", ":", "1", "-0x1f", "1.5e3", "true", "null",
        "\"${", "\\u00e9", "\\", "\"", "<<E\n", "<<-E\n", "\n", "E\n", "#", "//", "/*", "*/", ".",
        " ", "é", "\r\n", "\u{feff}", "'''", "[[",
    ]);
    prop::collection::vec(piece, 0..40).prop_map(|pieces| pieces.concat())
}

proptest! {
    #[test]
    fn parsers_never_panic_and_errors_have_positions(
        text in prop_oneof![almost(), ".{0,80}"],
    ) {
        for format in [Format::Hcl, Format::Json, Format::Toml] {
            if let Err(error) = format.parse(&text) {
                let lines = text.matches('\n').count() + 1;
                prop_assert!((1..=lines).contains(&error.pos.line));
                prop_assert!(error.pos.column >= 1);
            }
        }
    }

    #[test]
    fn json_validity_matches_serde_json(text in almost().prop_map(|text| format!("{{{text}}}"))) {
        // Our parser takes a byte order mark between two values for white space.
        let text = text.replace('\u{feff}', "");
        let theirs = serde_json::from_str::<serde_json::Value>(&text);
        prop_assert_eq!(Format::Json.parse(&text).is_ok(), theirs.is_ok(), "{}", text);
    }

    #[test]
    fn json_values_round_trip(value in json(), is_hcl: bool) {
        let text = serde_json::json!({ "a": value }).to_string();
        let format = if is_hcl { Format::Hcl } else { Format::Json };
        let entries = format.parse(&text).unwrap();
        prop_assert_eq!(to_json(&entries[0].value), value);
    }

    #[test]
    fn quoted_hcl_strings_round_trip(text in "[^$]{0,20}") {
        let written = format!("a = {}", serde_json::Value::from(text.clone()));
        let entries = Format::Hcl.parse(&written).unwrap();
        prop_assert!(entries[0].value == Tree::Text(text));
    }
}

fn json() -> impl Strategy<Value = serde_json::Value> {
    use serde_json::Value;
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        (-1e9..1e9_f64).prop_map(Value::from),
        ".{0,8}".prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 20, 5, |inner| {
        let keyed = prop::collection::btree_map("[a-z]{1,3}", inner.clone(), 0..5);
        prop_oneof![
            prop::collection::vec(inner, 0..5).prop_map(Value::from),
            keyed.prop_map(|map| Value::Object(map.into_iter().collect())),
        ]
    })
}

fn to_json(tree: &Tree) -> serde_json::Value {
    match tree {
        Tree::Null => serde_json::Value::Null,
        Tree::Bool(value) => (*value).into(),
        Tree::Integer(value) => (*value).into(),
        Tree::Float(value) => (*value).into(),
        Tree::Text(value) => value.clone().into(),
        Tree::List(items) => items.iter().map(|(_, item)| to_json(item)).collect(),
        Tree::Block(entries) => {
            let pairs = entries.iter();
            pairs
                .map(|entry| (entry.key.clone(), to_json(&entry.value)))
                .collect()
        }
    }
}
