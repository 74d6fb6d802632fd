//! Expressions, and the objects that they match.

use std::collections::BTreeMap;

use proptest::prelude::*;
use quorate_base::types::{Service, ServiceAddress};
use quorate_state::ServiceEntry;

use super::matching::{number, text, text_map, texts};
use super::{fields, *};
use crate::fields;

fields! {
    fn member(it: BTreeMap<String, String>) {
        "Name" => text("web-1"),
        "Status" => number(4),
        "Tags" => text_map(*it),
        "Ids" => texts(["x", "y"].map(str::to_owned)),
    }
}

fn matches(text: &str) -> Result<bool, FilterError> {
    let tags = [("role", "node"), ("note", ""), ("a.b", "dots")];
    let mut members = vec![tags.map(|(a, b)| (a.to_owned(), b.to_owned())).into()];
    retain(&mut members, text, member).map(|()| !members.is_empty())
}

#[test]
fn wrong_selector_is_an_error_even_for_an_empty_list() {
    for text in [
        "canary not in Service.Tag",
        "Service.meta.env != dev",
        "Service.Meta.env == 'prod'",
        "Service.Meta.env.x != dev",
        "Service.Proxy.Destination != db",
        "Service.TaggedAddresses.wan.Host != a",
        "Service.EnableTagOverride == maybe",
        "Checks.State != passing",
        "Checks contains passing",
        "Node is empty",
    ] {
        let result = retain(&mut Vec::new(), text, fields::health_instance);
        assert!(result.is_err(), "{text}");
    }
}

#[test]
fn nested_and_absent_fields_match_as_in_consul() {
    let wan = ServiceAddress {
        address: "1.1.1.1".to_owned(),
        port: 1,
    };
    let service = Service {
        tagged_addresses: [("wan".to_owned(), wan)].into(),
        proxy: r#"{"upstreams": [{"destination_name": "db"}]}"#.to_owned(),
        ..Service::default()
    };
    let entry = ServiceEntry {
        service: service.into(),
        create_index: 1,
        modify_index: 1,
    };
    for (text, expected) in [
        (r#"TaggedAddresses["wan"].Address == "1.1.1.1""#, 1),
        ("TaggedAddresses.lan.Port == 1", 0),
        (r#"Proxy.DestinationServiceID == """#, 1),
        ("Proxy.Upstreams.DestinationName == db", 1),
        ("Proxy.Expose.Paths.Path != x", 0),
        ("Connect.Native == true", 0),
        (r#"Meta.env matches ".*""#, 1),
        ("Port == -1", 0),
    ] {
        let mut services = vec![entry.clone()];
        retain(&mut services, text, fields::service).unwrap();
        assert_eq!(services.len(), expected, "{text}");
    }
}

#[test]
fn each_operator_matches_and_rejects() {
    for (text, expected) in [
        ("Name == \"web-1\"", true),
        ("Name == web-1", true),
        ("Name == `web-1`", true),
        ("Name != \"web-1\"", false),
        ("Status == 4", true),
        ("Status != 4", false),
        ("Status == \"4\"", true),
        ("Tags.role == node", true),
        ("Tags[\"role\"] == node", true),
        ("Tags[\"a.b\"] == dots", true),
        ("Tags.none == x", false),
        ("Tags.none != x", true),
        ("Tags.none is empty", true),
        ("Tags.note is empty", true),
        ("Tags is empty", false),
        ("Tags is not empty", true),
        ("role in Tags", true),
        ("\"none\" in Tags", false),
        ("none not in Tags", true),
        ("Tags contains role", true),
        ("Tags not contains role", false),
        ("Ids contains x", true),
        ("z in Ids", false),
        ("Name contains eb", true),
        ("Name matches \"^web-\\\\d$\"", true),
        ("Name matches \"^web-\\d$\"", true),
        ("Name matches `^db`", false),
        ("Name not matches `^db`", true),
    ] {
        assert_eq!(matches(text), Ok(expected), "{text}");
    }
}

#[test]
fn precedence_is_not_then_and_then_or() {
    let (yes, no) = ("Status == 4", "Status == 1");
    for (text, expected) in [
        (format!("{yes} or {no} and {no}"), true),
        (format!("({yes} or {no}) and {no}"), false),
        (format!("not {no} and {yes}"), true),
        (format!("not ({no} or {yes})"), false),
        (format!("not not {yes}"), true),
        (format!("{no} or {no} or {yes}"), true),
    ] {
        assert_eq!(matches(&text), Ok(expected), "{text}");
    }
}

#[test]
fn syntax_error_is_explained_in_one_line() {
    let deep = format!("{}Status == 4{}", "(".repeat(40), ")".repeat(40));
    let long = format!("Name == {}", "x".repeat(BYTES_MAX));
    for (text, tokens) in [
        (" ", "expected a selector, found the end"),
        ("Name", "expected an operator"),
        ("Name ==", "expected a value, found the end"),
        ("Name == \"x", "unterminated quoted string"),
        ("Name = x", "found `=`"),
        ("(Name == x", "expected `)`, found the end"),
        ("Name == x y", "expected `and`, `or` or the end, found `y`"),
        ("Name matches \"[\"", "regular expression \"[\": "),
        (
            "Name is full",
            "expected `empty` or `not empty`, found `full`",
        ),
        ("Foo == x", "Selector \"Foo\" is not valid"),
        ("Name.x == x", "Selector \"Name.x\" is not valid"),
        ("Status == 1 or Foo == x", "Selector \"Foo\" is not valid"),
        (
            "Status == failed",
            "\"Status\" is a number, and \"failed\" is not",
        ),
        (
            "Status is empty",
            "`is empty` cannot be applied to \"Status\", which is a number",
        ),
        (
            "Tags == x",
            "`==` cannot be applied to \"Tags\", which is a map",
        ),
        (&deep, "nested more than 32 deep"),
        (&long, "at most 8192 bytes"),
    ] {
        let error = matches(text).unwrap_err().to_string();
        assert!(error.contains(tokens), "{text}: {error}");
        assert_eq!(error.lines().count(), 1, "{text}");
    }
}

#[test]
fn regular_expressions_are_limited_in_size_and_number() {
    let times = |count: usize, pattern: &str| {
        let parts = vec![format!("Name matches `{pattern}`"); count];
        matches(&parts.join(" or "))
    };
    let names: Vec<String> = (0..100).map(|node| format!("web-{node:03}")).collect();
    let fits = "(?:a?){300}b";
    for (count, pattern, expected) in [
        (1, "(a?){60000}b", Err("exceeded size limit")),
        (1, fits, Ok(true)),
        (16, "^[a-z0-9.-]{1,253}$", Ok(true)),
        (16, r"^(db|web|cache)-\d", Ok(true)),
        (1, &"()".repeat(32), Err("more than 32 groups")),
        (17, "^web", Err("`matches` is used 17 times, at most 16")),
        (1, &format!("^({})$", names.join("|")), Ok(false)),
    ] {
        let seen = times(count, pattern).map_err(|error| error.to_string());
        match expected {
            Ok(taken) => assert_eq!(seen, Ok(taken), "{count} times {pattern}"),
            Err(tokens) => assert!(
                seen.as_ref().is_err_and(|error| error.contains(tokens)),
                "{count} times {pattern}: {seen:?}"
            ),
        }
    }
}

proptest! {
    #[test]
    fn arbitrary_expression_does_not_panic(text in "[ ()\\[\\]=!\"`a-zA-Z.0-9\\\\]{0,60}") {
        drop(matches(&text));
    }
}
