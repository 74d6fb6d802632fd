//! Generates the table of a rule's fields. The parser says which kinds of rules take or need each.

use std::fmt::Write as _;

use serde_json::json;

use crate::testing::{RULE_FIELDS, smallest_rule};
use crate::{JoinRule, Platform, TokenRule};

const KINDS: [&str; 5] = ["aws", "azure", "gce", "k8s", "token"];

/// Fields of version 0.3, which admit nobody.
const RETIRED: [&str; 2] = ["resource_group", "scale_set"];

/// Names `kind` if its rules take the field, in bold if they need it.
fn cell(kind: &str, field: &'static str) -> Option<String> {
    let mut rule = smallest_rule(kind);
    JoinRule::parse(json!(rule)).unwrap();
    // `networks` can take the place of `machines`.
    if field != "machines" && rule.remove(field).is_some() {
        JoinRule::parse(json!(rule)).unwrap_err();
        return Some(format!("**{kind}**"));
    }
    rule.insert(field, "aws");
    let is_unknown =
        JoinRule::parse(json!(rule)).is_err_and(|error| error.contains("is unknown for"));
    (!is_unknown).then(|| kind.to_owned())
}

#[test]
fn table_of_a_rules_fields_is_up_to_date() {
    let platforms = KINDS.iter().filter_map(|kind| Platform::parse(kind).ok());
    let known = platforms.flat_map(|platform| [platform.claims(), platform.options()].concat());
    for field in known.chain(TokenRule::FIELDS) {
        let is_described = RULE_FIELDS.iter().any(|(name, _)| *name == field);
        assert!(is_described || RETIRED.contains(&field), "{field}");
    }
    let mut table = "\n| field | rules | meaning |\n|---|---|---|\n".to_owned();
    for &(field, meaning) in RULE_FIELDS {
        let kinds: Vec<_> = KINDS.iter().filter_map(|kind| cell(kind, field)).collect();
        let kinds = if kinds == KINDS {
            "all".to_owned()
        } else {
            kinds.join(", ")
        };
        writeln!(table, "| `{field}` | {kinds} | {meaning} |").unwrap();
    }
    table.push('\n');
    quorate_formats::check_page("secure-join.md", "src/config/tests/rule_fields.rs", &table);
}
