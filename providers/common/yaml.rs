//! Parses one YAML document, within limits.
//!
//! This module does no I/O. An error names the line, and quotes at most one character, because the
//! input may contain secrets.

use serde::de::DeserializeOwned;
use serde_saphyr::Error;

/// How deep lists and maps may be nested. Host lists need three levels.
const DEPTH_MAX: usize = 32;

/// Maximum number of values in a document, including copies made by aliases. This is enough for a
/// list of 100,000 machines with ten values each.
const VALUES_MAX: usize = 1_000_000;

/// Parses a document. A `String` in `T` gets a scalar as it is written, also `007` or `1.10`.
pub fn parse<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_depth: DEPTH_MAX,
            max_nodes: VALUES_MAX,
            max_events: 2 * VALUES_MAX,
            max_aliases: VALUES_MAX,
            enforce_alias_anchor_ratio: false,
        },
        leading_zero_numbers_as_strings: true,
        strict_booleans: true,
        with_snippet: false,
    };
    let parsed: Option<T> =
        serde_saphyr::from_str_with_options(text, options).map_err(|error| describe(&error))?;
    parsed.ok_or_else(|| "is empty".to_owned())
}

fn describe(error: &Error) -> String {
    let what = match error {
        Error::MultipleDocuments { .. } => "has a second document",
        Error::DuplicateMappingKey { .. } => "has a duplicate key",
        Error::Budget { .. } | Error::AliasReplayLimitExceeded { .. } => {
            "is too large or nested too deeply"
        }
        Error::AliasError { .. } => "has an alias that is too large or of the wrong type",
        Error::UnknownAnchor { .. } => "has an alias without an anchor",
        Error::ExternalMessage { msg, .. } => &format!("is not valid YAML: {msg}"),
        _ => "has a missing or unexpected value",
    };
    match error.location() {
        Some(place) => format!("{what} in line {}", place.line()),
        None => what.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn yaml_converts_to_json_value() {
        let rows = [
            ("- a\n- 'b c'\n- 7\n- \"7\"\n", r#"["a","b c",7,"7"]"#),
            ("[]", "[]"),
            (
                "- targets: ['10.0.0.1:9100', \"[fd00::1]:7\"] # why\n  labels:\n    dc: eu\n    rack: 007\n",
                r#"[{"targets":["10.0.0.1:9100","[fd00::1]:7"],"labels":{"dc":"eu","rack":"007"}}]"#,
            ),
            ("a: &x {k: v}\nb: *x\n", r#"{"a":{"k":"v"},"b":{"k":"v"}}"#),
            (
                "a: ~\nb: true\nc: !!str true\n",
                r#"{"a":null,"b":true,"c":"true"}"#,
            ),
            ("1: a", r#"{"1":"a"}"#),
        ];
        for (text, wanted) in rows {
            let wanted: Value = serde_json::from_str(wanted).unwrap();
            assert_eq!(parse::<Value>(text), Ok(wanted), "{text}");
        }
    }

    #[test]
    fn aliases_are_limited_by_bytes_and_depth() {
        let (long, copies) = ("a".repeat(100_000), "- *a\n".repeat(4_000));
        let nested = |inner: &str| format!("{}{inner}{}", "[".repeat(20), "]".repeat(20));
        let rows = [
            (format!("- &a {long}\n{copies}"), "too large"),
            (format!("- &a\n  ? {long}\n  : 1\n{copies}"), "too large"),
            (
                format!("- &a {}\n- {}", nested("1"), nested("*a")),
                "too large",
            ),
        ];
        for (text, wanted) in rows {
            let error = parse::<Value>(&text).map(drop).unwrap_err();
            assert!(error.contains(wanted), "{error}");
        }
    }

    #[test]
    fn document_may_reach_the_limits() {
        parse::<Value>(&("[".repeat(32) + &"]".repeat(32))).unwrap();
        // A list of 999 values, and copies of it, which need no parsing.
        let list = format!("- &a [{}]\n", vec!["1"; 999].join(","));
        let with_copies =
            |count| parse::<serde::de::IgnoredAny>(&(list.clone() + &"- *a\n".repeat(count)));
        with_copies(990).unwrap();
        with_copies(1_000).unwrap_err();
    }

    #[test]
    fn invalid_or_oversized_document_is_rejected() {
        let deep = "[".repeat(DEPTH_MAX + 1) + &"]".repeat(DEPTH_MAX + 1);
        // Nine nested lists, each ten times the previous one.
        let mut laughs = "- &a0 [1,1,1,1,1,1,1,1,1,1]\n".to_owned();
        for n in 1..9 {
            let parts = vec![format!("*a{}", n - 1); 10].join(",");
            laughs.extend([format!("- &a{n} [{parts}]\n")]);
        }
        let rows = [
            "",
            "# only this\n",
            "a: 1\n---\nb: 2\n",
            "a: 1\na: 2\n",
            "? [a]\n: b\n",
            "- *x\n",
            "a: [1, 2",
            "\"a",
            "a: b: c",
            &deep,
            &laughs,
        ];
        for text in rows {
            assert!(parse::<Value>(text).is_err(), "{text:.80}");
        }
        let error_of = |text| parse::<Value>(text).unwrap_err();
        assert!(
            error_of(&*deep).contains("nested too deeply"),
            "{}",
            error_of(&*deep)
        );
        assert!(
            error_of(&*laughs).contains("too large"),
            "{}",
            error_of(&*laughs)
        );
    }

    #[test]
    fn error_names_cause_and_line_but_no_value() {
        for (text, wanted) in [
            ("a:\n\thush: 1", "tab"),
            ("a: 1\nb: \"hush", "quote"),
            ("a: 1\nb: *hush", "alias"),
            ("hush: 1\nhush: 2", "duplicate key"),
            ("a: 1\nb: !!int hush", "unexpected value"),
        ] {
            let error = parse::<Value>(text).unwrap_err();
            assert!(
                error.contains(wanted) && error.ends_with("in line 2") && !error.contains("hush"),
                "{error}"
            );
        }
    }
}
