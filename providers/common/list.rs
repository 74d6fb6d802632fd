//! Parses the address lists that come from files, programs and web servers. An entry is a
//! Prometheus target group, an object or a plain string.
//!
//! This module does no I/O. Target groups are specified at
//! <https://prometheus.io/docs/prometheus/latest/http_sd/> (accessed in 2026). One invalid entry
//! makes the whole list invalid. Errors are sentence fragments; the caller puts the words "the
//! list" in front.

use std::collections::BTreeMap;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::host_port;
use crate::{Address, Instance};

/// One entry of an address list: a plain string, a Prometheus target group, or an object.
#[derive(Debug, Deserialize)]
#[serde(untagged, remote = "Self")]
pub enum Entry {
    /// A target group of Prometheus: several targets that share labels.
    Group {
        /// Hosts with optional ports.
        #[serde(deserialize_with = "or_empty")]
        targets: Vec<String>,
        /// The labels of all targets.
        #[serde(default, deserialize_with = "or_empty")]
        labels: BTreeMap<String, Scalar>,
    },
    /// One machine with its attributes.
    Machine {
        /// A host with an optional port.
        address: String,
        /// The port. It overrides one in `address`.
        port: Option<u16>,
        /// The id of the machine.
        id: Option<String>,
        /// A readable name.
        name: Option<String>,
        /// The availability zone.
        zone: Option<String>,
        /// Other attributes.
        #[serde(default, deserialize_with = "or_empty")]
        tags: BTreeMap<String, Scalar>,
    },
    /// A host with an optional port.
    Text(String),
}

impl<'de> Deserialize<'de> for Entry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let entry = Value::deserialize(deserializer)?;
        // This calls the derived function, whose error names no field.
        Self::deserialize(&entry).map_err(|_no_variant| D::Error::custom(flaw(&entry)))
    }
}

/// Says why `entry` is invalid. It quotes no value, which could be a secret.
fn flaw(entry: &Value) -> String {
    for (name, value) in entry.as_object().into_iter().flatten() {
        let wanted = match name.as_str() {
            "address" if !value.is_string() => "a string",
            _ if value.is_null() => continue,
            "id" | "name" | "zone" if !value.is_string() => "a string",
            "port" if u16::deserialize(value).is_err() => "a number up to 65535, without quotes",
            "targets" if Vec::<String>::deserialize(value).is_err() => "a list of strings",
            "labels" | "tags" if BTreeMap::<String, Scalar>::deserialize(value).is_err() => {
                "an object of strings, whole numbers or booleans"
            }
            _ => continue,
        };
        return format!("an entry's `{name}` must be {wanted}");
    }
    "an entry is neither an address, nor an object with `targets` or `address`".to_owned()
}

/// Deserializes `null` as an empty list or map. Go programs write `null` for a nil slice or map.
pub fn or_empty<'de, D, T>(value: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Option::deserialize(value).map(Option::unwrap_or_default)
}

/// The value of a label. It need not be a string.
#[derive(Debug, Clone, Deserialize)]
#[serde(untagged)]
pub enum Scalar {
    /// A string.
    Text(String),
    /// A whole number.
    Number(i64),
    /// A boolean.
    Flag(bool),
    /// `null`, which Prometheus treats as an empty string.
    Nothing(()),
}

impl Scalar {
    fn into_text(self) -> String {
        match self {
            Self::Text(text) => text,
            Self::Number(number) => number.to_string(),
            Self::Flag(flag) => flag.to_string(),
            Self::Nothing(()) => String::new(),
        }
    }
}

/// Converts the entries of an address list to instances. `call` names the operation that fetched
/// the list, and is recorded in each instance.
pub fn instances(list: Vec<Entry>, call: &'static str) -> Result<Vec<Instance>, String> {
    let mut found = Vec::with_capacity(list.len());
    for entry in list {
        match entry {
            Entry::Text(text) => found.push(instance(&text, call)?),
            Entry::Group { targets, labels } => {
                let labels = texts(labels);
                for target in targets {
                    let mut one = instance(&target, call)?;
                    one.tags.clone_from(&labels);
                    found.push(one);
                }
            }
            Entry::Machine {
                address,
                port,
                id,
                name,
                zone,
                tags,
            } => {
                let one = instance(&address, call)?;
                if port == Some(0) {
                    return Err(format!("has `{address}` with the port 0"));
                }
                found.push(Instance {
                    port: port.or(one.port),
                    id,
                    name,
                    zone,
                    tags: texts(tags),
                    ..one
                });
            }
        }
    }
    Ok(found)
}

fn texts(labels: BTreeMap<String, Scalar>) -> BTreeMap<String, String> {
    let text = |(name, value): (String, Scalar)| (name, value.into_text());
    labels.into_iter().map(text).collect()
}

/// Parses `host` or `host:port` into an instance with that one address.
pub fn instance(text: &str, call: &'static str) -> Result<Instance, String> {
    let (host, port) = host_port::parse(text)?;
    let mut instance = Instance::from_call(call).with_address(Address::from_host(host));
    instance.port = port;
    Ok(instance)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_of_a_wrong_type_is_named() {
        for (text, wanted) in [
            (r#"{"address":"a","id":7}"#, "`id` must be a string"),
            (r#"{"address":"a","id":null,"port":"1"}"#, "`port` must"),
            (r#"{"address":"a","tags":["b"]}"#, "`tags` must"),
            (r#"{"address":null}"#, "`address` must"),
            (r#"{"targets":"a"}"#, "`targets` must"),
            (r#"{"ip":"a"}"#, "neither an address"),
        ] {
            let error = serde_json::from_str::<Entry>(text).unwrap_err();
            assert!(error.to_string().contains(wanted), "{error}");
        }
    }

    #[test]
    fn null_is_empty_list_or_map() {
        let rows = [
            (r#"[{"targets":["10.0.0.1"],"labels":null}]"#, 1),
            (r#"[{"targets":["10.0.0.1"],"labels":{"a":null}}]"#, 1),
            (r#"[{"targets":null,"labels":{"a":"b"}}]"#, 0),
            (r#"[{"address":"10.0.0.1","port":null,"tags":null}]"#, 1),
        ];
        for (text, wanted) in rows {
            let list: Vec<Entry> = serde_json::from_str(text).unwrap();
            assert_eq!(instances(list, "list").unwrap().len(), wanted, "{text}");
        }
        for text in [r#"[{"labels":null}]"#, "[null]", "[{}]"] {
            assert!(serde_json::from_str::<Vec<Entry>>(text).is_err(), "{text}");
        }
    }
}
