//! Converts nested configuration blocks, such as service definitions, to generic values. Other
//! modules validate their contents.

use figment::value::{Dict, Value};

use super::syntax::{Entry, Tree};

/// Configuration keys that always hold a list of blocks. A single block under such a key becomes a
/// list with one element.
const LISTS: [&str; 5] = ["checks", "paths", "ports", "services", "upstreams"];

/// Converts a parsed block to a `figment` value, dropping `null` entries. Nested blocks with the
/// same name are merged. If the name is in `LISTS`, they are collected in a list instead.
pub(super) fn value(tree: Tree) -> Value {
    match tree {
        Tree::Null => Value::from(Dict::new()),
        Tree::Bool(value) => Value::from(value),
        Tree::Integer(value) => Value::from(value),
        Tree::Float(value) => Value::from(value),
        Tree::Text(text) => Value::from(text),
        Tree::List(items) => Value::from(
            items
                .into_iter()
                .filter(|(_, item)| *item != Tree::Null)
                .map(|(_, item)| value(item))
                .collect::<Vec<Value>>(),
        ),
        Tree::Block(entries) => Value::from(block(entries)),
    }
}

fn block(entries: Vec<Entry>) -> Dict {
    let mut dict = Dict::new();
    for Entry {
        key, value: tree, ..
    } in entries
    {
        if tree == Tree::Null {
            continue;
        }
        // Put a repeated `check` block into `checks`. Otherwise the two blocks would be merged into
        // one check with the fields of both.
        let key = if key == "check" && dict.contains_key(&key) {
            "checks".to_owned()
        } else {
            key
        };
        let is_list = LISTS.iter().any(|list| list.eq_ignore_ascii_case(&key));
        let found = match (is_list, value(tree)) {
            (true, one @ Value::Dict(..)) => Value::from(vec![one]),
            // HCL-to-JSON converters write a block as `[{...}]`. Unwrap it.
            (false, Value::Array(_, mut one)) if matches!(one[..], [Value::Dict(..)]) => {
                one.remove(0)
            }
            (_, found) => found,
        };
        if let Some(first) = dict.get_mut(&key) {
            merge(first, found);
        } else {
            dict.insert(key, found);
        }
    }
    dict
}

/// Merges `next` into `first` when a key appears twice. Lists are concatenated and blocks are
/// merged. In all other cases, `next` replaces `first`.
fn merge(first: &mut Value, next: Value) {
    match (first, next) {
        (Value::Array(_, items), Value::Array(_, more)) => items.extend(more),
        (Value::Dict(_, pairs), Value::Dict(_, more)) => pairs.extend(more),
        (first, next) => *first = next,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::syntax::Format;
    use super::*;

    fn parsed(text: &str) -> serde_json::Value {
        serde_json::to_value(block(Format::Hcl.parse(text).unwrap())).unwrap()
    }

    #[test]
    fn definition_blocks_convert_to_json() {
        let service = "name = \"web\" port = 80 weight = 0.5 tags = [\"a\"] meta { a = \"1\" }\n\
                       meta { b = \"2\" } check { ttl = \"1s\" } connect { sidecar_service {} }";
        let wanted = json!({
            "name": "web", "port": 80, "weight": 0.5, "tags": ["a"],
            "meta": { "a": "1", "b": "2" }, "check": { "ttl": "1s" },
            "connect": { "sidecar_service": {} },
        });
        assert_eq!(parsed(service), wanted);
        assert_eq!(
            parsed("checks { id = 1 }"),
            json!({ "checks": [{ "id": 1 }] })
        );
        let both = json!({ "checks": [{ "id": 1 }, { "id": 2 }] });
        assert_eq!(parsed("checks { id = 1 } checks = [{ id = 2 }]"), both);
        let two = json!({ "check": { "id": 1 }, "checks": [{ "id": 2 }] });
        assert_eq!(parsed("check = [{ id = 1 }] check { id = 2 }"), two);
    }

    #[test]
    fn null_values_are_omitted() {
        let entries = Format::Json
            .parse(r#"{"a": null, "b": [null, 1]}"#)
            .unwrap();
        let found = serde_json::to_value(block(entries)).unwrap();
        assert_eq!(found, json!({ "b": [1] }));
    }
}
