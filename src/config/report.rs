//! Collects errors and warnings, so that an operator sees all of them together.

use std::path::PathBuf;

use super::error::ConfigError;

/// The errors and warnings so far.
#[derive(Debug, Default)]
pub(super) struct Report {
    /// Errors, which keep the agent from starting.
    pub(super) errors: Vec<ConfigError>,
    /// Warnings, which are logged once.
    pub(super) warnings: Vec<String>,
    /// Those of the warnings that the agent keeps showing, because a setting has no effect.
    pub(super) without_effect: Vec<String>,
    /// Files of a configuration directory that are in no known format.
    pub(super) skipped: Vec<PathBuf>,
}

impl Report {
    pub(super) fn error(&mut self, error: ConfigError) {
        self.errors.push(error);
    }

    /// Reports the conflicts that exist. A row says whether it does, what is wrong, and what to do.
    pub(super) fn conflicts<T: Into<String>>(
        &mut self,
        rows: impl IntoIterator<Item = (bool, T, T)>,
    ) {
        for (_, text, hint) in rows.into_iter().filter(|(is_wrong, ..)| *is_wrong) {
            let (text, from) = (text.into(), hint.into());
            self.error(ConfigError::Conflict { text, from });
        }
    }

    /// Removes errors that an earlier error may have caused. For example, a setting can seem
    /// missing only because its file was unreadable or its name was misspelt.
    ///
    /// `found` is the number of errors that were reported before validation began. Those errors are
    /// always kept.
    pub(super) fn drop_consequences(&mut self, found: usize) {
        let mut checked = self.errors.split_off(found.min(self.errors.len()));
        let is_partial = self.errors.iter().any(ConfigError::hides_settings);
        let is_meant = |key: &str| {
            let mut unknown = self.errors.iter().filter_map(ConfigError::meant);
            unknown.any(|meant| meant == key)
        };
        checked.retain(|error| match error {
            ConfigError::Missing { key, .. } => !is_partial && !is_meant(key),
            ConfigError::Conflict { .. } | ConfigError::Address { .. } => !is_partial,
            _ => true,
        });
        self.errors.extend(checked);
    }

    /// Returns whether an invalid value has already been reported for `setting`.
    pub(super) fn is_invalid(&self, setting: &str) -> bool {
        let mut errors = self.errors.iter();
        errors.any(|error| matches!(error, ConfigError::Value { key, .. } if *key == setting))
    }

    pub(super) fn warn_without_effect(&mut self, text: impl Into<String>) {
        let text = text.into();
        self.without_effect.push(text.clone());
        self.warnings.push(text);
    }

    pub(super) fn warn(&mut self, text: impl Into<String>) {
        self.warnings.push(text.into());
    }
}
