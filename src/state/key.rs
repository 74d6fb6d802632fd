//! A string for KV keys and names that versions of the state can share.

use std::borrow::Borrow;

use ecow::EcoString;
use serde::{Deserialize, Deserializer, Serialize};

/// A string for use as a map key. Cloning must be cheap, because a write to a copy-on-write map also
/// clones the neighbouring keys. Up to 15 bytes are stored inline; longer keys are reference-counted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Key(#[serde(deserialize_with = "owned")] EcoString);

/// `EcoString` would ask to borrow its text, which a snapshot that is streamed cannot lend.
pub(crate) fn owned<'de, D: Deserializer<'de>>(deserializer: D) -> Result<EcoString, D::Error> {
    String::deserialize(deserializer).map(EcoString::from)
}

impl Key {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<&str> for Key {
    fn from(text: &str) -> Self {
        Self(text.into())
    }
}

impl Borrow<str> for Key {
    fn borrow(&self) -> &str {
        &self.0
    }
}
