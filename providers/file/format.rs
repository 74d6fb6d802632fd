//! Parses the content of a file: JSON, YAML, or one host per line.
//!
//! This module does no I/O. Errors are sentence fragments such as "is empty", which the caller
//! prefixes with "the list".

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value, json};

use crate::Instance;
use crate::common::list::{self, Entry};
use crate::common::yaml;

/// The format of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Json,
    Yaml,
    Lines,
}

impl Format {
    /// Chooses the file's format. `word` is the format given in the query, if any. Otherwise the
    /// file extension decides.
    pub(super) fn choose(word: Option<&str>, path: &Path) -> Self {
        let ending = path.extension().and_then(|ending| ending.to_str());
        let ending = ending.map(str::to_lowercase);
        match (word, ending.as_deref()) {
            (Some("yaml"), _) => Self::Yaml,
            (Some("lines"), _) => Self::Lines,
            (Some("json"), _) | (_, Some("json")) => Self::Json,
            (_, Some("yaml" | "yml")) => Self::Yaml,
            _ => Self::Lines,
        }
    }
}

/// Parses the hosts in a file's content. Empty content is an error, because another program may
/// still be writing the file.
pub(super) fn instances(
    format: Format,
    text: &str,
    call: &'static str,
) -> Result<Vec<Instance>, String> {
    if text.trim().is_empty() {
        return Err("is empty; write `[]` or a comment line for no hosts".to_owned());
    }
    let list: Vec<Entry> = match format {
        Format::Lines => return lines(text, call),
        Format::Json => {
            serde_json::from_str(text).map_err(|error| format!("is invalid: {error}"))?
        }
        Format::Yaml => {
            let entries: Vec<YamlEntry> = yaml::parse(text)?;
            let value = entries.into_iter().map(|entry| entry.0).collect();
            serde_json::from_value(value).map_err(|error| format!("is invalid: {error}"))?
        }
    };
    list::instances(list, call)
}

/// An entry in YAML, whose labels and names are read as text: `1.10` must not become `1.1`.
#[derive(Default)]
struct YamlEntry(Value);

impl<'de> Deserialize<'de> for YamlEntry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self::default())
    }
}

impl<'de> Visitor<'de> for YamlEntry {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an address or an object")
    }

    fn visit_str<E>(self, v: &str) -> Result<Self, E> {
        Ok(Self(v.into()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self, A::Error> {
        let mut fields = Map::new();
        while let Some(name) = map.next_key::<String>()? {
            let value = match name.as_str() {
                "labels" | "tags" => {
                    json!(map.next_value::<Option<BTreeMap<String, Option<String>>>>()?)
                }
                "id" | "name" | "zone" => json!(map.next_value::<Option<String>>()?),
                _ => map.next_value()?,
            };
            fields.insert(name, value);
        }
        Ok(Self(fields.into()))
    }
}

/// Parses one host per line, each with an optional port. `#` begins a comment.
fn lines(text: &str, call: &'static str) -> Result<Vec<Instance>, String> {
    let mut instances = Vec::new();
    for (line, number) in text.lines().zip(1_u32..) {
        let host = line
            .split_once('#')
            .map_or(line, |(host, _comment)| host)
            .trim();
        if !host.is_empty() {
            let one = list::instance(host, call);
            instances.push(one.map_err(|why| format!("{why} (line {number})"))?);
        }
    }
    Ok(instances)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn yaml_keeps_labels_and_ids_as_they_are_written() {
        for text in [
            "007", "1.10", "1e3", "12e999", "0x1F", "1_000", "no", "true", "7", ".inf",
        ] {
            let yaml = format!(
                "- {{address: a, id: {text}, tags: {{x: {text}}}}}\n- targets: [b]\n  labels:\n    x: {text}\n    y:\n"
            );
            let found = instances(Format::Yaml, &yaml, "read").unwrap();
            assert_eq!(found[0].id.as_deref(), Some(text));
            assert_eq!(
                [
                    &found[0].tags["x"],
                    &found[1].tags["x"],
                    &found[1].tags["y"]
                ],
                [text, text, ""]
            );
        }
    }

    #[test]
    fn yaml_without_a_list_is_no_empty_list() {
        for text in ["# hosts follow\n", "---\n", "~"] {
            assert_eq!(
                instances(Format::Yaml, text, "read").unwrap_err(),
                "is empty"
            );
        }
    }
}
