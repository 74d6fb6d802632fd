//! The result of merging defaults, files and flags. Each value remembers where it was set.

use figment::Figment;
use figment::value::Value;

use super::error::ConfigError;
use super::layer::Layer;

/// The merged values.
pub(super) struct Merged {
    figment: Figment,
    root: Value,
}

impl Merged {
    /// Merges the layers in order: scalars are replaced, lists are joined, blocks and maps are
    /// merged.
    ///
    /// # Errors
    /// If figment rejects a layer, which is a bug.
    pub(super) fn new(layers: Vec<Layer>) -> Result<Self, ConfigError> {
        let figment = layers.into_iter().fold(Figment::new(), Figment::admerge);
        // Do not use figment's message, because it may quote a secret value.
        let root = figment.find_value("").map_err(|error| ConfigError::Merge {
            key: error.path.join("."),
        })?;
        Ok(Self { figment, root })
    }

    /// The value of a setting; `None` if it has neither a value nor a default.
    pub(super) fn find(&self, key: &str) -> Option<&Value> {
        self.root.find_ref(key)
    }

    /// Returns the value of a string setting, or `None` if it is missing or empty.
    pub(super) fn text(&self, key: &str) -> Option<&str> {
        self.find(key)?.as_str().filter(|text| !text.is_empty())
    }

    /// Whether a boolean setting is true.
    pub(super) fn is_on(&self, key: &str) -> bool {
        self.find(key).and_then(Value::to_bool) == Some(true)
    }

    /// Whether a file or flag gives the setting, even if with its default value.
    pub(super) fn is_stated(&self, key: &str) -> bool {
        self.find(key).is_some() && self.places(key) != ["default"]
    }

    /// Where a value was set: by default, by a flag, or at a position in a file.
    pub(super) fn place(&self, value: &Value) -> String {
        let metadata = self.figment.get_metadata(value.tag());
        let source = metadata.and_then(|metadata| metadata.source.as_ref());
        source.map_or_else(|| "default".to_owned(), ToString::to_string)
    }

    /// Returns where the setting `key` was given, such as a file position or a flag. The elements
    /// of a list or map may come from several places. The result is empty if the setting has no
    /// value.
    pub(super) fn places(&self, key: &str) -> Vec<String> {
        let mut places = Vec::new();
        let elements: Vec<&Value> = match self.find(key) {
            None => Vec::new(),
            Some(Value::Array(_, values)) => values.iter().collect(),
            Some(Value::Dict(_, values)) => values.values().collect(),
            Some(value) => vec![value],
        };
        for value in elements {
            let place = self.place(value);
            if !places.contains(&place) {
                places.push(place);
            }
        }
        places
    }
}

/// Formats a configuration value as text. Strings are not quoted. Nonempty lists and blocks become
/// `[...]` and `{...}`.
pub(super) fn plain_text(value: &Value) -> String {
    match value {
        Value::String(_, text) => text.clone(),
        Value::Bool(_, value) => value.to_string(),
        Value::Dict(_, pairs) if pairs.is_empty() => String::new(),
        Value::Array(_, items) if items.is_empty() => String::new(),
        Value::Dict(..) => "{...}".to_owned(),
        Value::Array(..) => "[...]".to_owned(),
        number => number.to_i128().map_or_default(|number| number.to_string()),
    }
}
