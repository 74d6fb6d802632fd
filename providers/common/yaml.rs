//! Parses YAML into JSON values. Only the subset of YAML that configuration files use is supported.
//!
//! This module does no I/O. It converts unquoted `null`, `true`, `false` and whole numbers; every
//! other scalar stays a string. The input must be one document with string keys. Aliases are
//! supported up to a limit, but merge keys are not.
//!
//! Error messages include the line number. They quote at most one character of the input, because
//! the input may contain secrets.

use std::collections::HashMap;

use saphyr_parser::{Event, Parser, ScalarStyle, ScanError};
use serde_json::{Map, Value};

/// How deep lists and maps may be nested. Host lists need three levels.
const DEPTH_MAX: usize = 32;

/// Maximum number of values in a document, including copies made by aliases. This is enough for a
/// list of 100,000 machines with ten values each.
const VALUES_MAX: usize = 1_000_000;

/// In a copy, this many bytes of text count as one more value. A value takes as much memory.
const VALUE_BYTES: usize = 32;

/// Parses a string with one document.
pub(crate) fn parse(text: &str) -> Result<Value, String> {
    let mut reader = Reader::default();
    for item in Parser::new_from_str(text) {
        let (event, span) = item.map_err(|error: ScanError| {
            let line = error.marker().line();
            format!("is not valid YAML: {} in line {line}", error.info())
        })?;
        let line = span.start.line();
        let taken = reader.take(event);
        taken.map_err(|why| format!("{why} in line {line}"))?;
    }
    reader.done.ok_or_else(|| "is empty".to_owned())
}

/// A list or map that is not complete yet.
#[derive(Debug)]
enum Open {
    List(Vec<Value>),
    Map(Map<String, Value>, Option<String>),
}

#[derive(Debug, Default)]
struct Reader {
    open: Vec<(Open, usize)>,
    anchors: HashMap<usize, (Value, usize)>,
    done: Option<Value>,
    values: usize,
}

impl Reader {
    fn take(&mut self, event: Event<'_>) -> Result<(), &'static str> {
        match event {
            Event::SequenceStart(anchor, _tag) => self.start(Open::List(Vec::new()), anchor),
            Event::MappingStart(anchor, _tag) => self.start(Open::Map(Map::new(), None), anchor),
            Event::SequenceEnd | Event::MappingEnd => match self.open.pop() {
                Some((Open::List(list), anchor)) => self.add(Value::Array(list), anchor, 1),
                Some((Open::Map(map, _), anchor)) => self.add(Value::Object(map), anchor, 1),
                None => Err("closes a list or map that was not opened"),
            },
            Event::Scalar(text, style, anchor, tag) => {
                let is_plain = matches!(style, ScalarStyle::Plain) && tag.is_none();
                let value = if is_plain {
                    plain(&text)
                } else {
                    Value::String(text.into_owned())
                };
                self.add(value, anchor, 1)
            }
            Event::Alias(anchor) => match self.anchors.get(&anchor).cloned() {
                Some((value, _)) if self.open.len() + depth(&value) > DEPTH_MAX => {
                    Err("is nested too deeply")
                }
                Some((value, values)) => self.add(value, 0, values),
                None => Err("has an alias without an anchor"),
            },
            Event::DocumentStart(_) if self.done.is_some() => Err("has a second document"),
            Event::Nothing
            | Event::StreamStart
            | Event::StreamEnd
            | Event::DocumentStart(_)
            | Event::DocumentEnd => Ok(()),
        }
    }

    fn start(&mut self, open: Open, anchor: usize) -> Result<(), &'static str> {
        if self.open.len() >= DEPTH_MAX {
            return Err("is nested too deeply");
        }
        self.open.push((open, anchor));
        Ok(())
    }

    /// Adds a parsed value to the innermost open list or map. A map entry takes two calls: the
    /// first call passes the key, and the second passes the value.
    fn add(&mut self, value: Value, anchor: usize, values: usize) -> Result<(), &'static str> {
        self.values = self.values.saturating_add(values);
        if self.values > VALUES_MAX {
            return Err("has too many values");
        }
        if anchor > 0 {
            let size = size(&value);
            self.values = self.values.saturating_add(size);
            self.anchors.insert(anchor, (value.clone(), size));
        }
        match self.open.last_mut() {
            None => self.done = Some(value),
            Some((Open::List(list), _)) => list.push(value),
            Some((Open::Map(map, key), _)) => match (key.take(), value) {
                (Some(key), _) if map.contains_key(&key) => return Err("has a duplicate key"),
                (Some(key), value) => drop(map.insert(key, value)),
                (None, Value::String(text)) => *key = Some(text),
                (None, Value::Number(number)) => *key = Some(number.to_string()),
                (None, _) => return Err("has a key that is not a string"),
            },
        }
        Ok(())
    }
}

/// Counts `value` and all values nested in it; long text counts as several. The recursion is safe,
/// because the parser limits the size and depth of a document.
fn size(value: &Value) -> usize {
    let field = |(key, value): (&String, &Value)| key.len() / VALUE_BYTES + size(value);
    let parts: usize = match value {
        Value::Array(list) => list.iter().map(size).sum(),
        Value::Object(map) => map.iter().map(field).sum(),
        Value::String(text) => text.len() / VALUE_BYTES,
        _ => 0,
    };
    parts.saturating_add(1)
}

/// How deep lists and maps are nested in `value`.
fn depth(value: &Value) -> usize {
    match value {
        Value::Array(list) => 1 + list.iter().map(depth).max().unwrap_or(0),
        Value::Object(map) => 1 + map.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

/// Converts an unquoted YAML scalar to JSON. `007` and `1e3` stay strings, because as numbers they
/// would be printed differently.
fn plain(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => return Value::Null,
        "true" | "True" | "TRUE" => return Value::Bool(true),
        "false" | "False" | "FALSE" => return Value::Bool(false),
        _ => {}
    }
    match text.parse::<i64>() {
        Ok(number) if number.to_string() == text => Value::from(number),
        _ => Value::String(text.to_owned()),
    }
}

#[cfg(test)]
mod tests {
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
            assert_eq!(parse(text), Ok(wanted), "{text}");
        }
    }

    #[test]
    fn aliases_are_limited_by_bytes_and_depth() {
        let (long, copies) = ("a".repeat(100_000), "- *a\n".repeat(4_000));
        let nested = |inner: &str| format!("{}{inner}{}", "[".repeat(20), "]".repeat(20));
        let rows = [
            (format!("- &a {long}\n{copies}"), "too many values"),
            (
                format!("- &a\n  ? {long}\n  : 1\n{copies}"),
                "too many values",
            ),
            (
                format!("- &a {}\n- {}", nested("1"), nested("*a")),
                "too deeply",
            ),
        ];
        for (text, wanted) in rows {
            let error = parse(&text).map(drop).unwrap_err();
            assert!(error.contains(wanted), "{error}");
        }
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
            assert!(parse(text).is_err(), "{text:.80}");
        }
        let said = |text| parse(text).unwrap_err();
        assert!(
            said(&*deep).contains("nested too deeply"),
            "{}",
            said(&*deep)
        );
        assert!(
            said(&*laughs).contains("too many values"),
            "{}",
            said(&*laughs)
        );
    }
}
