//! Errors as text for operators.

use std::error::Error;

/// An error and its causes on one line.
pub fn chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        // Some errors include their cause in their own message.
        let suffix = format!(": {error}");
        if !text.ends_with(&suffix) {
            text.push_str(&suffix);
        }
        cause = error.source();
    }
    text
}
