//! A string that is never shown: a token, password or key.
//!
//! This module does no I/O. [`Secret::reveal`] is the only way to read the string, so searching the
//! code for `reveal` finds every use.

use std::fmt;

use secrecy::{ExposeSecret as _, SecretString};

/// A string that `Debug` shows as `****`, and that is wiped from memory when dropped.
#[derive(Clone)]
pub struct Secret(SecretString);

impl Secret {
    /// Wraps a string.
    pub fn new(text: impl Into<String>) -> Self {
        Self(SecretString::from(text.into()))
    }

    /// Returns the secret in plain text. Call it only where needed, as for a header or a signature.
    pub fn reveal(&self) -> &str {
        self.0.expose_secret()
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("****")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_hides_secret() {
        assert_eq!(format!("{:?}", Some(Secret::new("hush"))), "Some(****)");
        assert_eq!(Secret::new("hush").reveal(), "hush");
    }
}
