//! The merged values of all sources, each with its place.

use figment::Figment;
use figment::value::Value;

use super::error::ConfigError;
use super::layer::Given;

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
    pub(super) fn new(layers: Vec<Given>) -> Result<Self, ConfigError> {
        let figment = layers.into_iter().fold(Figment::new(), Figment::admerge);
        // Do not use figment's text, because it may quote a value.
        let root = figment.find_value("").map_err(|error| ConfigError::Merge {
            key: error.path.join("."),
        })?;
        Ok(Self { figment, root })
    }

    /// The value of a setting; `None` if it has neither a value nor a default.
    pub(super) fn find(&self, key: &str) -> Option<&Value> {
        self.root.find_ref(key)
    }

    /// Where a value was set.
    pub(super) fn place(&self, value: &Value) -> String {
        let metadata = self.figment.get_metadata(value.tag());
        let source = metadata.and_then(|metadata| metadata.source.as_ref());
        source.map_or_else(|| "default".to_owned(), ToString::to_string)
    }

    /// The places of a setting: several for a list or map, and none if it was not given.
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
