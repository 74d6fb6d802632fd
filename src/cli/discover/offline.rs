//! Parses or validates `provider=...` strings and prints the result. No provider is contacted.

use quorate_discovery::{Query, QueryError, read_pairs, redact_value};
use serde_json::{Map, Value};

use super::{DONE, FAILED, World, query_error};

/// Prints the `key=value` pairs of each `provider=...` string as a JSON object. If a string does
/// not parse, prints the syntax error instead.
pub(super) fn parse(texts: &[String], show_secrets: bool, world: &mut World) -> u8 {
    print_each(texts, world, |text| {
        let pairs = read_pairs(text).map_err(QueryError::Grammar)?;
        Ok(Value::Object(object(pairs, show_secrets)).to_string())
    })
}

fn object(pairs: Vec<(String, String)>, show_secrets: bool) -> Map<String, Value> {
    let named = pairs.iter().find(|(key, _)| key == "provider");
    let provider = named.map_or_default(|(_, name)| name.clone());
    let shown = |(key, value): (String, String)| {
        let value = if show_secrets {
            value
        } else {
            redact_value(&provider, &key, &value)
        };
        (key, Value::String(value))
    };
    pairs.into_iter().map(shown).collect()
}

/// Validates each `provider=...` string. Prints the parsed form if the string is valid, and the
/// errors if not.
pub(super) fn check(texts: &[String], world: &mut World) -> u8 {
    print_each(texts, world, |text| {
        Ok(format!("valid: {}", Query::parse(text)?))
    })
}

fn print_each(
    texts: &[String],
    world: &mut World,
    line: impl Fn(&str) -> Result<String, QueryError>,
) -> u8 {
    let mut code = DONE;
    for text in texts {
        match line(text) {
            Ok(line) => world.out.line(line),
            Err(error) => {
                world.out.problem(query_error(text, &error));
                code = FAILED;
            }
        }
    }
    code
}
