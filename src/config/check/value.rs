//! Reads one setting: its value in the wanted type, or a mistake with its place.
//!
//! After a mistake, these functions return an empty value and continue, so that all mistakes are
//! reported at once. A configuration with mistakes is never used.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use figment::value::Value;

use super::Checker;
use crate::config::error::ConfigError;
use crate::config::{mask, parse_duration, settings};

/// The highest value of settings that count something. Chosen: it fits into 32 bits.
pub(super) const COUNT_MAX: i64 = 0xffff_ffff;

/// Types of settings that need no validation beyond the conversion.
pub(super) trait Plain: Default {
    /// Converts a value. The table of settings has already ensured its shape.
    ///
    /// # Errors
    /// What is wrong, as a phrase that follows the value.
    fn read(value: &Value) -> Result<Self, String>;
}

impl Plain for bool {
    fn read(value: &Value) -> Result<Self, String> {
        Ok(value.to_bool().unwrap_or_default())
    }
}

impl Plain for Option<bool> {
    fn read(value: &Value) -> Result<Self, String> {
        Ok(value.to_bool())
    }
}

impl Plain for Duration {
    fn read(value: &Value) -> Result<Self, String> {
        let parsed = parse_duration(value.as_str().unwrap_or_default());
        parsed.map_err(|why| format!("is an invalid duration: {why}"))
    }
}

impl Plain for Option<String> {
    /// As in Consul, an empty string counts as absent.
    fn read(value: &Value) -> Result<Self, String> {
        Ok(value
            .as_str()
            .filter(|text| !text.is_empty())
            .map(str::to_owned))
    }
}

impl Plain for Option<PathBuf> {
    fn read(value: &Value) -> Result<Self, String> {
        Option::<String>::read(value).map(|text| text.map(PathBuf::from))
    }
}

impl Checker<'_> {
    /// The merged value of a setting.
    pub(super) fn find(&self, key: &str) -> Option<&Value> {
        self.merged.find(key)
    }

    /// The text of a setting; `None` if it is empty.
    pub(super) fn text(&self, key: &str) -> Option<&str> {
        let text = self.find(key)?.as_str()?;
        (!text.is_empty()).then_some(text)
    }

    /// The elements of a list.
    pub(super) fn elements(&self, key: &str) -> Vec<Value> {
        let elements = self.find(key).and_then(Value::as_array);
        elements.map(<[Value]>::to_vec).unwrap_or_default()
    }

    /// The pairs of a map.
    pub(super) fn pairs(&self, key: &str) -> BTreeMap<String, Value> {
        let pairs = self.find(key).and_then(Value::as_dict);
        pairs.cloned().unwrap_or_default()
    }

    /// Reads a setting that needs no validation beyond the conversion.
    pub(super) fn get<T: Plain>(&mut self, key: &'static str) -> T {
        let Some(value) = self.find(key).cloned() else {
            return T::default();
        };
        self.keep(key, &value, T::read(&value)).unwrap_or_default()
    }

    /// A number in a range, which has to fit the number's type.
    pub(super) fn number<T>(&mut self, key: &'static str, range: RangeInclusive<i64>) -> T
    where
        T: TryFrom<i64> + Default,
    {
        let Some(value) = self.find(key).cloned() else {
            return T::default();
        };
        let number = value
            .to_i128()
            .and_then(|number| i64::try_from(number).ok());
        let number = number.filter(|number| range.contains(number));
        let number = number.and_then(|number| T::try_from(number).ok());
        let why = format!("is out of range; take {} to {}", range.start(), range.end());
        self.keep(key, &value, number.ok_or(why))
            .unwrap_or_default()
    }

    /// Reads a limit. Zero means no limit, and so does a negative number, as in Consul.
    pub(super) fn limit<T: TryFrom<i64> + Default>(&mut self, key: &'static str) -> T {
        if self.find(key).and_then(Value::to_i128) < Some(0) {
            return T::default();
        }
        self.number(key, 0..=COUNT_MAX)
    }

    /// Parses the text of a setting; `None` if it is absent or wrong.
    pub(super) fn parse<T, E: Display>(
        &mut self,
        key: &'static str,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Option<T> {
        let value = self.find(key)?.clone();
        let text = value.as_str().filter(|text| !text.is_empty())?;
        self.keep(key, &value, parse(text))
    }

    /// Like [`parse`](Self::parse), after filling templates with the addresses of the machine. As
    /// in Consul, a template without a result counts as absent; there is a warning.
    pub(super) fn filled<T>(
        &mut self,
        key: &'static str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Option<T> {
        let value = self.find(key)?.clone();
        let text = value.as_str().filter(|text| !text.is_empty())?;
        let filled = self.keep(key, &value, self.machine.fill(text))?;
        if filled.trim().is_empty() {
            let why = self.machine.lacks();
            self.report
                .warn(format!("{key} = {text:?} is ignored: it {why}"));
            return None;
        }
        self.keep(key, &value, parse(filled.trim()))
    }

    /// Returns a parsed value, or reports the mistake.
    pub(super) fn keep<T>(
        &mut self,
        key: &'static str,
        value: &Value,
        read: Result<T, impl Display>,
    ) -> Option<T> {
        read.map_err(|why| self.refuse(key, value, why)).ok()
    }

    /// Reports an invalid value.
    pub(super) fn refuse(&mut self, key: &'static str, value: &Value, why: impl Display) {
        let text = plain_text(value);
        let is_secret = settings::by_key(key).is_some_and(|setting| setting.is_secret);
        let shown = if is_secret {
            mask::HIDDEN.to_owned()
        } else {
            mask::brief(&text)
        };
        self.report.error(ConfigError::Value {
            place: self.merged.place(value),
            key,
            value: shown,
            why: mask::phrase(&why.to_string(), &text),
        });
    }
}

/// A value as it is written in a file, without quotes; empty for lists, maps and null.
pub(in crate::config) fn plain_text(value: &Value) -> String {
    match value {
        Value::String(_, text) => text.clone(),
        Value::Bool(_, value) => value.to_string(),
        Value::Dict(_, pairs) if pairs.is_empty() => String::new(),
        Value::Array(_, items) if items.is_empty() => String::new(),
        Value::Dict(..) => "{...}".to_owned(),
        Value::Array(..) => "[...]".to_owned(),
        number => number
            .to_i128()
            .map_or_else(String::new, |number| number.to_string()),
    }
}
