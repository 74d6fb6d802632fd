//! A second attempt at JSON that does not have the expected structure, so that one odd record does
//! not cost the other records of a list.
//!
//! This module does no I/O. Records are the elements of the outermost arrays. A record's field that
//! is `null` counts as absent, and a record that still does not fit is skipped. Each record is
//! written on a line of its own, so the line number of a parse error identifies it.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde_json::Value;

/// Maximum number of records skipped in one response. Each costs another pass over the response,
/// and with more than a few it is not the expected list at all.
const SKIPPED_MAX: usize = 16;

/// The parse errors of skipped records, by line.
type Skipped = BTreeMap<usize, serde_json::Error>;

/// Parses `body`, and returns the errors of the skipped records too. Returns `None` if something
/// other than a record is wrong, or if no record is left.
pub(super) fn parse<T: DeserializeOwned>(body: &[u8]) -> Option<(T, Skipped)> {
    let mut document: Value = serde_json::from_slice(body).ok()?;
    remove_nulls(&mut document, false);
    let mut skipped = Skipped::new();
    while skipped.len() <= SKIPPED_MAX {
        let (mut text, mut records) = (String::new(), 0);
        write(&document, &skipped, &mut records, &mut text);
        match serde_json::from_str(&text) {
            Ok(_) if records > 0 && records == skipped.len() => return None,
            Ok(parsed) => return Some((parsed, skipped)),
            Err(error) if error.line() % 2 == 1 => return None,
            Err(error) => {
                if skipped.insert(error.line(), error).is_some() {
                    return None;
                }
            }
        }
    }
    None
}

/// Outside of records a `null` stays, because it could stand for a whole list. The recursion is
/// safe, because the JSON parser limits the depth.
fn remove_nulls(value: &mut Value, is_in_record: bool) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !(is_in_record && field.is_null()));
            for field in fields.values_mut() {
                remove_nulls(field, is_in_record);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| remove_nulls(item, true)),
        _ => {}
    }
}

/// Writes record number `n` on line `2 * n`, and everything else on the odd lines.
fn write(value: &Value, skipped: &Skipped, records: &mut usize, text: &mut String) {
    let mut comma = "";
    match value {
        Value::Object(fields) => {
            text.push('{');
            for (name, field) in fields {
                text.extend([comma, &Value::from(name.as_str()).to_string(), ":"]);
                write(field, skipped, records, text);
                comma = ",";
            }
            text.push('}');
        }
        Value::Array(items) => {
            text.push('[');
            for item in items {
                *records += 1;
                if skipped.contains_key(&(*records * 2)) {
                    text.push_str("\n\n");
                } else {
                    text.extend([comma, "\n", &item.to_string(), "\n"]);
                    comma = ",";
                }
            }
            text.push(']');
        }
        other => text.push_str(&other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Deserialize)]
    struct List {
        items: Vec<Item>,
    }

    #[derive(Deserialize)]
    struct Item {
        id: u8,
        #[serde(default, rename = "tags")]
        _tags: Vec<String>,
    }

    #[test]
    fn only_malformed_records_are_skipped() {
        let many = format!(
            r#"{{"items":[{}{{"id":1}}]}}"#,
            "7,".repeat(SKIPPED_MAX + 1)
        );
        let rows = [
            (r#"{"items":[{"id":1,"tags":null}]}"#, Some((vec![1], 0))),
            (
                r#"{"a":[1],"items":[{},{"id":2},7,{"id":"x"},{"id":5},null]}"#,
                Some((vec![2, 5], 4)),
            ),
            (r#"{"items":[{}]}"#, None),
            (r#"{"items":null}"#, None),
            (r#"{"other":[{"id":1}]}"#, None),
            (&many, None),
        ];
        for (body, wanted) in rows {
            let found = parse::<List>(body.as_bytes()).map(|(list, skipped)| {
                (
                    list.items.iter().map(|item| item.id).collect(),
                    skipped.len(),
                )
            });
            assert_eq!(found, wanted, "{body}");
        }
    }
}
