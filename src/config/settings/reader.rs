//! Reads individual settings after files, flags and defaults have been merged. Each error says
//! where the invalid value was set.
//!
//! The methods return `None` for a value that is absent or invalid. Reading continues after an
//! error, so that all errors are reported together; the configuration is then discarded.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::time::Duration;

use figment::value::Value;

use super::Setting;
use crate::machine::Machine;
use crate::merged::{Merged, plain_text};
use crate::report::Report;
use crate::{Config, ConfigError, QueryCheck, mask, parse_duration};

/// Upper bound for numeric settings such as `raft_trailing_logs`. It keeps their values within 32
/// bits.
pub(super) const COUNT_MAX: i64 = 0xffff_ffff;

/// Builds a `Config` by reading the settings one at a time.
pub(super) struct Reader<'a> {
    /// The setting that is being read.
    pub(super) setting: &'static Setting,
    /// The configuration being built. Settings are read in the order of `SETTINGS`, so only those
    /// before the current setting have their final values.
    pub(super) config: Config,
    pub(super) merged: &'a Merged,
    /// The machine on which the configuration will be used.
    pub(super) machine: &'a Machine,
    pub(super) check_query: QueryCheck,
    pub(super) report: &'a mut Report,
}

impl<'a> Reader<'a> {
    pub(super) fn value(&self) -> Option<&'a Value> {
        self.merged.find(self.setting.key)
    }

    /// Returns the string value of the setting being read, or `None` if it is missing or empty.
    pub(super) fn text(&self) -> Option<&'a str> {
        self.merged.text(self.setting.key)
    }

    pub(super) fn is_on(&self) -> bool {
        self.merged.is_on(self.setting.key)
    }

    pub(super) fn elements(&self) -> Option<&'a [Value]> {
        self.value()?.as_array()
    }

    /// Reads a number and checks that it is in `range`. `T` must be able to hold every number in
    /// `range`.
    pub(super) fn number<T: TryFrom<i64>>(&mut self, range: RangeInclusive<i64>) -> Option<T> {
        let value = self.value()?;
        let number = i64::try_from(value.to_i128()?).ok();
        let number = number.filter(|number| range.contains(number));
        let number = number.and_then(|number| T::try_from(number).ok());
        let why = format!("is out of range; use {} to {}", range.start(), range.end());
        self.accept(value, number.ok_or(why))
    }

    /// Reads a limit. As in Consul, zero and negative numbers mean no limit.
    pub(super) fn limit<T: TryFrom<i64> + Default>(&mut self) -> Option<T> {
        if self.value()?.to_i128()? < 0 {
            return Some(T::default());
        }
        self.number(0..=COUNT_MAX)
    }

    /// Parses a string. As in Consul, an empty string counts as absent.
    pub(super) fn parse<T, E: Display>(
        &mut self,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Option<T> {
        self.accept(self.value()?, parse(self.text()?))
    }

    /// Like [`parse`](Self::parse), but passes an empty string to the parser instead of treating it
    /// as absent.
    pub(super) fn parse_required<T, E: Display>(
        &mut self,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Option<T> {
        self.accept(self.value()?, parse(self.text().unwrap_or_default()))
    }

    /// Expands address templates such as `{{ GetPrivateIP }}`, then parses the result as
    /// [`parse`](Self::parse) does. An empty expansion causes a warning. As in Consul, the setting
    /// then counts as absent.
    pub(super) fn template<T>(&mut self, parse: impl Fn(&str) -> Result<T, String>) -> Option<T> {
        let (value, text) = (self.value()?, self.text()?);
        let expanded = self.accept(value, self.machine.expand(text))?;
        if expanded.trim().is_empty() {
            let (key, why) = (self.setting.key, self.machine.no_match_reason());
            self.report
                .warn(format!("{key} = {text:?} is ignored: it {why}"));
            return None;
        }
        self.accept(value, parse(expanded.trim()))
    }

    /// Parses each element of a list.
    pub(super) fn list<T, E: Display>(
        &mut self,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Option<Vec<T>> {
        let elements = self.elements()?.iter();
        let parsed = elements.filter_map(|value| self.accept(value, parse(&plain_text(value))));
        Some(parsed.collect())
    }

    /// Reads a setting that is a map. `parse` is called with the key and value of each entry.
    pub(super) fn map<T>(
        &mut self,
        parse: impl Fn(&str, &str) -> Result<T, String>,
    ) -> Option<BTreeMap<String, T>> {
        let pairs = self.value()?.as_dict()?.iter().filter_map(|(name, value)| {
            let parsed = self.accept(value, parse(name, &plain_text(value)))?;
            Some((name.clone(), parsed))
        });
        Some(pairs.collect())
    }

    /// Returns the parsed value if `read` is `Ok`. Otherwise, reports `value` as invalid and
    /// returns `None`.
    pub(super) fn accept<T>(&mut self, value: &Value, read: Result<T, impl Display>) -> Option<T> {
        read.map_err(|why| self.refuse(value, why)).ok()
    }

    /// Reports an invalid value. `why` completes the sentence "KEY = VALUE ...".
    pub(super) fn refuse(&mut self, value: &Value, why: impl Display) {
        let text = plain_text(value);
        let shown = if self.setting.is_secret {
            mask::HIDDEN.to_owned()
        } else {
            mask::brief(&text)
        };
        self.report.error(ConfigError::Value {
            place: self.merged.place(value),
            key: self.setting.key,
            value: shown,
            why: mask::phrase(&why.to_string(), &text),
        });
    }
}

pub(super) fn duration(text: &str) -> Result<Duration, String> {
    parse_duration(text).map_err(|why| format!("is an invalid duration: {why}"))
}
