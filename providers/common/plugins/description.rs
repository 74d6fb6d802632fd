//! Reads what a plug-in says about itself. This module does no I/O.
//!
//! The provider contract wants texts that live for ever, so they are leaked, each only once.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::list::or_empty;
use crate::{ADDRESS_KEYS, About, Key, Need, decode_text, is_plain};

/// The version of the protocol.
pub(super) const PROTOCOL: u64 = 1;
/// Twice the keys of the largest built-in provider.
const KEYS_MAX: usize = 64;

/// Later versions of this protocol may add fields, so unknown ones are ignored.
#[derive(Deserialize)]
pub(super) struct Description {
    finds: String,
    #[serde(default)]
    credentials: String,
    #[serde(default)]
    permissions: String,
    #[serde(default)]
    link: String,
    keys: Vec<Declared>,
    /// The variables that the program needs.
    #[serde(default)]
    pub(super) environment: Vec<String>,
    /// The optional calls that the program answers. Later versions may know more of them.
    #[serde(default, deserialize_with = "or_empty")]
    pub(super) calls: Vec<String>,
}

/// Unknown fields are refused here, because a misspelt `secret` would show the value.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Declared {
    name: String,
    doc: String,
    #[serde(default)]
    required: bool,
    #[serde(default)]
    secret: bool,
    variable: Option<String>,
    #[serde(default)]
    choices: Vec<String>,
}

pub(super) fn is_word(text: &str) -> bool {
    let is_letter = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || b"_-".contains(&c);
    (1..=64).contains(&text.len()) && text.bytes().all(is_letter)
}

pub(super) fn leak(text: &str) -> &'static str {
    // A broken plug-in is described again for each lookup.
    static LEAKED: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let text: String = text.chars().filter(|c| is_plain(*c)).collect();
    let mut leaked = LEAKED.lock().unwrap_or_else(PoisonError::into_inner);
    let known = leaked.get(text.as_str()).copied();
    let text = known.unwrap_or_else(|| text.leak());
    leaked.insert(text);
    text
}

/// Parses a message of a plug-in. An error is a phrase that follows "the output", and may quote
/// secrets.
pub(super) fn message<T: DeserializeOwned>(stdout: &[u8]) -> Result<T, String> {
    let text = decode_text(stdout).map_err(|error| error.to_string())?;
    if text.trim().is_empty() {
        return Err("is empty".to_owned());
    }
    let value: Value = serde_json::from_str(&text).map_err(|error| {
        let line = text.lines().take(error.line()).last().unwrap_or_default();
        format!("is not one JSON object ({error}; other text belongs on standard error): `{line}`")
    })?;
    if value.get("protocol").and_then(Value::as_u64) != Some(PROTOCOL) {
        return Err(format!(
            "lacks \"protocol\": {PROTOCOL}, the only version that is known here"
        ));
    }
    serde_json::from_value(value).map_err(|error| format!("is invalid: {error}"))
}

impl Description {
    pub(super) fn about(&self) -> About {
        About {
            finds: leak(&self.finds),
            credentials: leak(&self.credentials),
            permissions: leak(&self.permissions),
            link: leak(&self.link),
        }
    }

    /// The names of the declared keys, and whether a lookup needs a value for each.
    pub(super) fn inputs(&self) -> Vec<(&'static str, bool)> {
        self.keys
            .iter()
            .map(|it| (leak(&it.name), it.required))
            .collect()
    }

    /// The keys for a query, with `NAME_file` for each secret.
    pub(super) fn keys(&self) -> Result<Vec<Key>, String> {
        if self.keys.len() > KEYS_MAX {
            return Err(format!("has more than {KEYS_MAX} keys"));
        }
        let mut keys = Vec::new();
        for it in &self.keys {
            if !is_word(&it.name) {
                return Err(format!(
                    "has the key {:?}, which is not one word in lower case",
                    it.name
                ));
            }
            // A value from a file or a variable is known only in the lookup.
            let is_needed = it.required && !it.secret && it.variable.is_none();
            keys.push(Key {
                need: if is_needed {
                    Need::Filled
                } else {
                    Need::Optional
                },
                secret: it.secret,
                variable: it.variable.as_deref().map(leak),
                choices: it
                    .choices
                    .iter()
                    .map(|it| leak(it))
                    .collect::<Vec<_>>()
                    .leak(),
                ..Key::optional(leak(&it.name), leak(&it.doc))
            });
            if it.secret {
                let (name, doc) = (
                    format!("{}_file", it.name),
                    format!("file that holds `{}`", it.name),
                );
                keys.push(Key::optional(leak(&name), leak(&doc)));
            }
        }
        keys.sort_by_key(|it| it.name);
        let mut names = BTreeSet::from(["provider"]);
        let mut all = ADDRESS_KEYS.iter().chain(&keys);
        match all.find(|it| !names.insert(it.name)) {
            Some(key) => Err(format!("has the key `{}`, which exists already", key.name)),
            None => Ok(keys),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn description_with_a_doubtful_key_is_refused() {
        for (key, why) in [
            (r#""name": "port""#, "exists already"),
            (r#""name": "A b""#, "not one word"),
            (r#""name": "pin", "secrit": true"#, "unknown field"),
        ] {
            let text = format!(r#"{{"protocol": 1, "finds": "", "keys": [{{"doc": "", {key}}}]}}"#);
            let error = message(text.as_bytes())
                .and_then(|it: Description| it.keys())
                .unwrap_err();
            assert!(error.contains(why), "{error}");
        }
    }
}
