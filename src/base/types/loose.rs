//! Lenient parsing of the JSON objects in Consul API requests and configuration files.
//!
//! Field names ignore case and underscores, so `ServiceID`, `serviceid` and `service_id` are the
//! same field. `null` counts as absent. Numbers and booleans may be quoted. Where a list is
//! expected, `"a"` means `["a"]`. A duration is either a string such as `10s` or a number of
//! nanoseconds.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Map, Value};

use super::{duration, parse_switch};

/// A field has an invalid value. The error names the field, but never includes the value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {expected} is expected, not {found}")]
pub struct LooseError {
    /// The field's path, such as `Checks.Interval`.
    pub field: String,
    /// What the field should hold.
    pub expected: &'static str,
    /// What kind of value the field holds.
    pub found: &'static str,
}

impl From<LooseError> for String {
    fn from(error: LooseError) -> Self {
        error.to_string()
    }
}

/// A JSON object whose fields are parsed leniently. Reading a field removes it, so the caller can
/// find unrecognized fields by looking at what is left.
#[derive(Debug, Clone, Default)]
pub struct Loose {
    fields: Map<String, Value>,
    /// The path to this object, such as `Check.`, including the trailing dot. Error messages put
    /// the path before field names. The top-level object has an empty path.
    within: String,
    /// The fields that were looked for but not found, one on each line. A request leaves out most
    /// fields, so a list would allocate many times.
    missing: String,
}

type Parsed<T> = Result<T, LooseError>;

impl Loose {
    /// Wraps an object; `null` counts as an empty object.
    ///
    /// # Errors
    /// The value is not an object.
    pub fn new(value: Value) -> Parsed<Self> {
        Self::within(value, String::new())
    }

    fn within(value: Value, within: String) -> Parsed<Self> {
        let fields = match value {
            Value::Object(fields) => fields,
            Value::Null => Map::new(),
            other => return Err(wrong(within.trim_end_matches('.'), "an object", &other)),
        };
        Ok(Self {
            fields,
            within,
            missing: String::new(),
        })
    }

    fn path(&self, name: &str) -> String {
        format!("{}{name}", self.within)
    }

    /// Removes a field and returns its raw value; `None` if it is absent or null. Of several
    /// spellings, one with a value that is not blank wins, and then the one that equals `name`.
    pub fn take(&mut self, name: &str) -> Option<Value> {
        let spellings = self.fields.keys().filter(|known| is_same(known, name));
        let spellings: Vec<String> = spellings.cloned().collect();
        if spellings.is_empty() {
            self.missing.extend([name, "\n"]);
        }
        let values = spellings.iter().filter_map(|known| {
            let value = self.fields.remove(known).filter(|value| !value.is_null())?;
            Some(((!is_blank(&value), known == name), value))
        });
        values.max_by_key(|(rank, _)| *rank).map(|(_, value)| value)
    }

    /// Whether a field is present and is not null.
    pub fn has(&self, name: &str) -> bool {
        let mut fields = self.fields.iter();
        fields.any(|(known, value)| is_same(known, name) && !value.is_null())
    }

    /// Returns the names of the fields that have not been read yet. Once the caller has read every
    /// field that it supports, only unrecognized fields remain.
    pub fn left(&self) -> impl Iterator<Item = &str> {
        self.fields.keys().map(String::as_str)
    }

    /// The fields that have not been read yet, with their values.
    pub fn remaining(&self) -> impl Iterator<Item = (&str, &Value)> {
        let fields = self.fields.iter();
        fields.map(|(name, value)| (name.as_str(), value))
    }

    /// Whether `name` is one typing mistake away from a field that was looked for but not found.
    pub fn is_misspelt(&self, name: &str) -> bool {
        let plain = |name| letters(name).map(char::from).collect::<String>();
        let name = plain(name);
        self.missing.lines().map(plain).any(|known| {
            let is_near = known.len() > 3 && known.len().abs_diff(name.len()) <= 1;
            is_near && strsim::osa_distance(&known, &name) <= 1
        })
    }

    /// Removes the field `name` and parses it as a string. An absent field yields an empty string.
    ///
    /// # Errors
    /// The field is a list or an object.
    pub fn text(&mut self, name: &str) -> Parsed<String> {
        let value = self.take(name).unwrap_or_default();
        text(value).map_err(|value| wrong(&self.path(name), "a string", &value))
    }

    /// Removes the field `name` and parses it as a boolean. An absent field yields `false`.
    ///
    /// # Errors
    /// The value cannot be read as a boolean.
    pub fn flag(&mut self, name: &str) -> Parsed<bool> {
        let value = self.take(name).unwrap_or(Value::Bool(false));
        let flag = match &value {
            Value::Bool(flag) => Some(*flag),
            Value::String(text) if text.is_empty() => Some(false),
            Value::String(text) => parse_switch(text),
            Value::Number(number) => Some(number.as_f64() != Some(0.0)),
            _ => None,
        };
        flag.ok_or_else(|| wrong(&self.path(name), "true or false", &value))
    }

    /// Removes the field `name` and parses it as an integer. Returns `None` if it is absent.
    ///
    /// # Errors
    /// The value is not an integer, or does not fit `T`.
    pub fn number<T: TryFrom<i64>>(&mut self, name: &str) -> Parsed<Option<T>> {
        let Some(value) = self.take(name) else {
            return Ok(None);
        };
        let number = match &value {
            // A float without a fraction, such as `8080.0`, is written as an integer.
            Value::Number(number) => number
                .as_i64()
                .or_else(|| number.as_f64()?.to_string().parse().ok()),
            Value::String(text) if text.is_empty() => return Ok(None),
            Value::String(text) => text.parse().ok(),
            _ => None,
        };
        let fitting = number.and_then(|number| T::try_from(number).ok());
        let expected = "an integer in the allowed range";
        match fitting {
            Some(number) => Ok(Some(number)),
            None => Err(wrong(&self.path(name), expected, &value)),
        }
    }

    /// Removes the field `name` and parses it as a duration. Returns `None` if it is absent or
    /// empty.
    ///
    /// # Errors
    /// The value is not a duration.
    pub fn duration(&mut self, name: &str) -> Parsed<Option<Duration>> {
        let Some(value) = self.take(name) else {
            return Ok(None);
        };
        if value == "" {
            return Ok(None);
        }
        // The error must contain "invalid duration", because Consul's clients look for those words.
        let expected = "a duration such as 10s";
        match duration::from_json(&value) {
            Some(found) => Ok(Some(found)),
            None => Err(LooseError {
                found: "an invalid duration",
                ..wrong(&self.path(name), expected, &value)
            }),
        }
    }

    /// Removes the field `name` and parses it as a list of strings. An absent field yields an empty
    /// list.
    ///
    /// # Errors
    /// An element is a list or an object.
    pub fn texts(&mut self, name: &str) -> Parsed<Vec<String>> {
        let values = self.values(name).into_iter();
        let all: Result<Vec<String>, Value> = values.map(text).collect();
        all.map_err(|value| wrong(&self.path(name), "a list of strings", &value))
    }

    /// Removes the field `name` and parses it as a map of strings. Unlike field names, the map's
    /// keys are user data, so their case and underscores are preserved.
    ///
    /// # Errors
    /// The field is not an object, or one of its values is a list or an object.
    pub fn map(&mut self, name: &str) -> Parsed<BTreeMap<String, String>> {
        let value = self.take(name).unwrap_or_default();
        let path = self.path(name);
        let expected = "an object of strings";
        let fields = match value {
            Value::Object(fields) => fields,
            Value::Null => return Ok(BTreeMap::new()),
            other => return Err(wrong(&path, expected, &other)),
        };
        let texts = fields.into_iter().map(|(name, value)| {
            text(value)
                .map(|text| (name, text))
                .map_err(|value| wrong(&path, expected, &value))
        });
        texts.collect()
    }

    /// Removes the field `name` and parses it as a nested object. Returns `None` if it is absent.
    ///
    /// # Errors
    /// The value is not an object.
    pub fn object(&mut self, name: &str) -> Parsed<Option<Self>> {
        let value = self.take(name);
        let object = value.map(|value| Self::within(value, self.path(name) + "."));
        object.transpose()
    }

    /// Removes the field `name` and parses it as a list of objects. An absent field yields an empty
    /// list.
    ///
    /// # Errors
    /// An element is not an object.
    pub fn objects(&mut self, name: &str) -> Parsed<Vec<Self>> {
        let values = self.values(name).into_iter();
        values
            .map(|value| Self::within(value, self.path(name) + "."))
            .collect()
    }

    /// Removes the field `name` and parses it as objects under names that the user chose.
    pub fn named_objects(&mut self, name: &str) -> Parsed<Vec<(String, Self)>> {
        let Self { fields, within, .. } = self.object(name)?.unwrap_or_default();
        let given = fields.into_iter().filter(|(_, value)| !value.is_null());
        let objects = given.map(|(name, value)| {
            let object = Self::within(value, format!("{within}{name}."))?;
            Ok((name, object))
        });
        objects.collect()
    }

    fn values(&mut self, name: &str) -> Vec<Value> {
        match self.take(name) {
            None => Vec::new(),
            Some(Value::Array(values)) => values,
            Some(one) => vec![one],
        }
    }
}

/// Whether two spellings name the same field.
pub fn is_same(one: &str, other: &str) -> bool {
    letters(one).eq(letters(other))
}

/// What counts in the name of a field.
fn letters(name: &str) -> impl Iterator<Item = u8> {
    let letters = name.bytes().filter(|byte| *byte != b'_');
    letters.map(|byte| byte.to_ascii_lowercase())
}

/// Whether a value is what Go clients send for a field that is not set.
pub fn is_blank(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(values) => values.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}

/// Converts a JSON scalar to a string. If `value` is a list or an object, hands it back in `Err`.
fn text(value: Value) -> Result<String, Value> {
    match value {
        Value::String(text) => Ok(text),
        Value::Null => Ok(String::new()),
        Value::Bool(flag) => Ok(flag.to_string()),
        Value::Number(number) => Ok(number.to_string()),
        other => Err(other),
    }
}

fn wrong(field: &str, expected: &'static str, value: &Value) -> LooseError {
    let found = match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "that number",
        Value::String(_) => "that string",
        Value::Array(_) => "a list",
        Value::Object(_) => "an object",
    };
    LooseError {
        field: if field.is_empty() { "the body" } else { field }.to_owned(),
        expected,
        found,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn open(value: Value) -> Loose {
        Loose::new(value).unwrap()
    }

    #[test]
    fn field_names_ignore_spelling_and_null_is_absent() {
        for name in ["ServiceID", "serviceid", "service_id", "SERVICE_ID"] {
            let mut object = open(json!({name: "web", "Address": null}));
            assert_eq!(object.text("ServiceID").unwrap(), "web", "{name}");
            assert_eq!(object.text("Address").unwrap(), "");
            assert_eq!(object.left().count(), 0);
        }
    }

    #[test]
    fn values_are_coerced_leniently() {
        let mut object = open(json!({
            "Port": "8080", "Big": 70000, "On": "true", "Off": 0, "Tags": "one",
            "TTL": "10s", "Wait": 5_000_000_000_u64, "None": "",
            "Meta": {"Some_Name": 7}, "Checks": [{"http": "x"}, {"http": 1}],
        }));
        assert_eq!(object.number::<u16>("port"), Ok(Some(8080)));
        assert!(object.number::<u16>("big").is_err());
        assert_eq!(
            (object.flag("on"), object.flag("off")),
            (Ok(true), Ok(false))
        );
        assert_eq!(object.texts("tags").unwrap(), ["one"]);
        assert_eq!(object.duration("ttl"), Ok(Some(Duration::from_secs(10))));
        assert_eq!(object.duration("wait"), Ok(Some(Duration::from_secs(5))));
        assert_eq!(object.duration("none"), Ok(None));
        let meta = object.map("meta").unwrap();
        assert_eq!(meta.get("Some_Name").map(String::as_str), Some("7"));
        let checks = object.objects("checks").unwrap();
        let texts = checks
            .into_iter()
            .map(|mut check| check.text("HTTP").unwrap());
        assert_eq!(texts.collect::<Vec<_>>(), ["x", "1"]);
    }

    #[test]
    fn floats_and_repeated_spellings_are_accepted() {
        let mut object = open(json!({
            "Port": 8080.0, "Half": 0.5, "Interval": 1e10,
            "EnableTagOverride": false, "enable_tag_override": true, "ID": "a", "id": "b",
        }));
        assert_eq!(object.number::<u16>("Port"), Ok(Some(8080)));
        assert!(object.number::<u16>("Half").is_err());
        let interval = object.duration("Interval");
        assert_eq!(interval, Ok(Some(Duration::from_secs(10))));
        assert_eq!(object.flag("EnableTagOverride"), Ok(true));
        assert_eq!(object.text("ID").unwrap(), "a");
        assert_eq!(object.left().count(), 0);
    }

    #[test]
    fn type_error_names_path_without_value() {
        let mut object = open(json!({"Check": {"Interval": "secret"}, "Name": ["a"]}));
        let mut check = object.object("Check").unwrap().unwrap();
        let error = check.duration("Interval").unwrap_err().to_string();
        assert_eq!(
            error,
            "Check.Interval: a duration such as 10s is expected, not an invalid duration"
        );
        let error = object.text("Name").unwrap_err().to_string();
        assert_eq!(error, "Name: a string is expected, not a list");
    }
}
