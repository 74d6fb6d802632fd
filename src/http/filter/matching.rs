//! Decides whether an object matches an expression.

use serde_json::Value;

use super::{Expression, FilterError, Match, Test};
use crate::types::parse_switch;

/// Fields that are omitted from a service's JSON when empty. A filter treats these fields as null
/// if they are absent. Other unknown fields normally cause an error.
const OMITTED: [&str; 9] = [
    "DestinationServiceName",
    "Native",
    "Connect",
    "Kind",
    "Locality",
    "Proxy",
    "ServiceTaggedAddresses",
    "SocketPath",
    "TaggedAddresses",
];

impl Expression {
    pub(super) fn matches(&self, object: &Value) -> Result<bool, FilterError> {
        match self {
            Self::All(parts) => {
                // Evaluate every operand instead of short-circuiting, so that an invalid field name
                // is always reported.
                let results: Result<Vec<bool>, _> =
                    parts.iter().map(|p| p.matches(object)).collect();
                Ok(results?.into_iter().all(|is_match| is_match))
            }
            Self::Any(parts) => {
                let results: Result<Vec<bool>, _> =
                    parts.iter().map(|p| p.matches(object)).collect();
                Ok(results?.into_iter().any(|is_match| is_match))
            }
            Self::Not(part) => Ok(!part.matches(object)?),
            Self::Match(part) => part.matches(object, 0),
        }
    }
}

impl Match {
    /// Looks up the field path `self.selector[depth..]` in `value`, and tests the field at the end
    /// of the path. If the path leads through a list, one matching element is enough.
    fn matches(&self, value: &Value, depth: usize) -> Result<bool, FilterError> {
        let Some(name) = self.selector.get(depth) else {
            return Ok(self.test_value(value)? != self.is_negated);
        };
        // `missing` is the result if the filter names a map key that does not exist. A missing key
        // passes `is empty` and fails every other test. Negation flips the result, so `!=` passes.
        let missing = Ok(matches!(self.test, Test::IsEmpty) != self.is_negated);
        match (value, value.get(name)) {
            (_, Some(inner)) => self.matches(inner, depth + 1),
            (Value::Array(items), _) => items
                .iter()
                .try_fold(false, |any, item| Ok(self.matches(item, depth)? || any)),
            (Value::Object(_) | Value::Null, _) if OMITTED.contains(&name.as_str()) => {
                self.matches(&Value::Null, depth + 1)
            }
            (Value::Null, _) => missing,
            (Value::Object(_), _) if depth > 0 => missing,
            _ => Err(FilterError::Selector(self.shown())),
        }
    }

    fn test_value(&self, value: &Value) -> Result<bool, FilterError> {
        match (&self.test, value) {
            (Test::Equals(text), Value::Null) => Ok(text.is_empty() || text == "false"),
            (_, Value::Null) => self.test_value(&Value::String(String::new())),
            (Test::Equals(text), Value::String(own)) => Ok(own == text),
            (Test::Equals(text), Value::Bool(own)) => Ok(parse_switch(text) == Some(*own)),
            (Test::Equals(text), Value::Number(own)) => self.equals(own, text),
            (Test::Contains(text), Value::String(own)) => Ok(own.contains(text)),
            (Test::Contains(text), Value::Object(own)) => Ok(own.contains_key(text)),
            (Test::Contains(text), Value::Array(own)) => {
                Ok(own.iter().any(|item| item.as_str() == Some(text)))
            }
            (Test::IsEmpty, Value::String(own)) => Ok(own.is_empty()),
            (Test::IsEmpty, Value::Object(own)) => Ok(own.is_empty()),
            (Test::IsEmpty, Value::Array(own)) => Ok(own.is_empty()),
            (Test::Matches(pattern), Value::String(own)) => Ok(pattern.is_match(own)),
            (_, other) => Err(FilterError::Kind {
                selector: self.shown(),
                operator: self.test.name(),
                kind: kind(other),
            }),
        }
    }

    fn equals(&self, own: &serde_json::Number, text: &str) -> Result<bool, FilterError> {
        let number: serde_json::Number = text.parse().map_err(|_none| FilterError::Number {
            selector: self.shown(),
            value: text.to_owned(),
        })?;
        Ok(*own == number)
    }

    fn shown(&self) -> String {
        self.selector.join(".")
    }
}

impl Test {
    const fn name(&self) -> &'static str {
        match self {
            Self::Equals(_) => "`==`",
            Self::Contains(_) => "`contains`",
            Self::IsEmpty => "`is empty`",
            Self::Matches(_) => "`matches`",
        }
    }
}

const fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "a map",
    }
}
