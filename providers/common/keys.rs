//! Declarations of the keys that a provider accepts in `provider=... key=value`. They drive
//! parsing, documentation and the redaction of secrets.
//!
//! This module does no I/O. Each provider declares its keys as data, and [`crate::Query`] validates
//! its input against those declarations.

use std::ops::RangeInclusive;

#[doc(hidden)]
pub use strsim::levenshtein as distance;

/// All keys that a provider accepts. One inner list has the provider's own keys. The others, such
/// as `HTTP_KEYS`, are shared between providers.
pub type Keys = &'static [&'static [Key]];

/// Validates a non-empty value. The error is printed after the name of the key, so it is a phrase
/// such as `must be a port number`.
pub type Check = fn(&str) -> Result<(), String>;

/// Variables that some of the vendor's tools know by a second name.
const OTHER_NAMES: &[[&str; 2]] = &[
    ["DIGITALOCEAN_TOKEN", "DIGITALOCEAN_ACCESS_TOKEN"],
    ["OS_AUTH_TOKEN", "OS_TOKEN"],
    ["OS_PROJECT_ID", "OS_TENANT_ID"],
    ["OS_PROJECT_NAME", "OS_TENANT_NAME"],
    ["SCW_API_URL", "SCW_COMPUTE_API"],
];

/// One key of a provider.
#[derive(Debug, Clone, Copy)]
pub struct Key {
    /// The name before the `=`.
    pub name: &'static str,
    /// Whether the key may be omitted.
    pub need: Need,
    /// Whether the value is never shown.
    pub secret: bool,
    /// The environment variable to read if the `provider=...` string omits this key.
    pub variable: Option<&'static str>,
    /// The allowed values; empty if any value is allowed.
    pub choices: &'static [&'static str],
    /// Checks the value. The error message is printed after the key's name.
    pub check: Option<Check>,
    /// A one-line description of the key and its default, shown in the help and the README.
    pub doc: &'static str,
}

/// Whether a key may be omitted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// The key is required. Its value may be empty.
    Required,
    /// The key is required, with a value that is not empty.
    Filled,
    /// The key may be omitted. An empty value counts as omitted.
    Optional,
}

impl Key {
    /// A required key whose value may be empty.
    pub const fn required(name: &'static str, doc: &'static str) -> Self {
        Self {
            need: Need::Required,
            ..Self::optional(name, doc)
        }
    }

    /// A required key with a value that is not empty.
    pub const fn filled(name: &'static str, doc: &'static str) -> Self {
        Self {
            need: Need::Filled,
            ..Self::optional(name, doc)
        }
    }

    /// An optional key.
    pub const fn optional(name: &'static str, doc: &'static str) -> Self {
        Self {
            name,
            need: Need::Optional,
            secret: false,
            variable: None,
            choices: &[],
            check: None,
            doc,
        }
    }

    /// An optional key whose value is never shown. If the provider also declares `<name>_file`,
    /// users can pass the secret in a file instead.
    pub const fn secret(name: &'static str, doc: &'static str) -> Self {
        Self {
            secret: true,
            ..Self::optional(name, doc)
        }
    }

    /// The key that names a file with the token.
    #[doc(hidden)]
    pub const fn token_file(name: &'static str) -> Self {
        Self::optional(name, "file with the token; read again for each lookup")
    }

    /// Sets the environment variable to read if the `provider=...` string omits this key.
    #[must_use]
    pub const fn variable(mut self, name: &'static str) -> Self {
        self.variable = Some(name);
        self
    }

    /// Adds the allowed values.
    #[must_use]
    pub const fn choices(mut self, choices: &'static [&'static str]) -> Self {
        self.choices = choices;
        self
    }

    /// Adds a check of the value. Its error message is printed after the key's name.
    #[must_use]
    pub const fn checked(mut self, check: Check) -> Self {
        self.check = Some(check);
        self
    }

    /// The environment variables of this key, in the order in which they are read.
    #[doc(hidden)]
    pub fn variables(&self) -> impl Iterator<Item = &'static str> + use<> {
        let first = self.variable;
        let others = OTHER_NAMES.iter().filter(move |[of, _]| Some(*of) == first);
        first.into_iter().chain(others.map(|[_, other]| *other))
    }

    /// Checks a value that is not empty.
    pub(crate) fn check_value(&self, value: &str) -> Result<(), String> {
        if !self.choices.is_empty() && !self.choices.contains(&value) {
            let choices = self.choices.join(", ");
            return Err(format!("must be one of {choices}, not `{value}`"));
        }
        self.check.map_or(Ok(()), |check| check(value))
    }
}

/// Checks that every word in the comma-separated `list` is in `known`. `all` is an optional
/// wildcard. The wildcard is valid only as the sole word of the list.
pub(crate) fn check_list(list: &str, known: &[&str], all: Option<&str>) -> Result<(), String> {
    let mut words = list.split(',').map(str::trim);
    let invalid = words.find(|word| !known.contains(word));
    let Some(invalid) = invalid.filter(|_wrong| all != Some(list)) else {
        return Ok(());
    };
    let first = all.map_or_else(String::new, |all| format!("`{all}` or "));
    let known = known.join(", ");
    Err(format!("must be {first}a list of {known}, not `{invalid}`"))
}

/// Accepts a whole number within `range`.
#[doc(hidden)]
pub fn check_number(text: &str, range: RangeInclusive<u32>) -> Result<(), String> {
    let is_within = text
        .parse::<u32>()
        .is_ok_and(|number| range.contains(&number));
    let (least, most) = range.into_inner();
    is_within.ok_or_else(|| format!("must be a number from {least} to {most}, not `{text}`"))
}

/// The values that Go's `strconv.ParseBool`, and therefore go-discover, accepts as booleans.
#[doc(hidden)]
pub const BOOLEANS: &[&str] = &[
    "true", "false", "1", "0", "t", "f", "T", "F", "TRUE", "FALSE", "True", "False",
];

/// Parses one of the `BOOLEANS`.
#[doc(hidden)]
pub fn go_bool(text: &str) -> Option<bool> {
    let is_true = text.starts_with(['t', 'T', '1']);
    BOOLEANS.contains(&text).then_some(is_true)
}

/// Maximum number of suggestions for an unknown name.
const SUGGESTIONS_MAX: usize = 3;

/// Returns "did you mean" suggestions for the misspelt name `wrong`, best first. If nothing is
/// similar, returns all of `valid` in its original order.
pub(crate) fn nearest(wrong: &str, valid: &[&'static str]) -> Vec<&'static str> {
    // Allow one edit per three letters, but at least two edits: `tag_nmae` matches `tag_name`. Then
    // cap the number of edits below the length of `wrong`, so that `os` does not match `dns`.
    let letters = wrong.chars().count();
    let distance_max = (letters / 3).max(2).min(letters.saturating_sub(1));
    // If `wrong` starts with a valid name followed by `_`, suggest that name too. For example,
    // suggest `addr` if the user wrote `addr_type`.
    let is_longer = |name: &str| {
        let rest = wrong.strip_prefix(name);
        rest.is_some_and(|rest| rest.starts_with('_'))
    };
    let from = |name: &str| {
        if is_longer(name) {
            distance_max
        } else {
            distance(wrong, name)
        }
    };
    let mut near: Vec<(usize, &'static str)> = valid
        .iter()
        .map(|name| (from(name), *name))
        .filter(|(distance, _)| *distance <= distance_max)
        .collect();
    near.sort_unstable();
    if near.is_empty() {
        return valid.to_vec();
    }
    near.truncate(SUGGESTIONS_MAX);
    near.into_iter().map(|(_, name)| name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspelt_name_gets_suggestions() {
        let valid = ["region", "tag_key", "tag_value"];
        assert_eq!(nearest("tag_kye", &valid), ["tag_key"]);
        assert_eq!(nearest("zzzzzz", &valid), valid);
        assert_eq!(nearest("os", &["dns", "aws"]), ["dns", "aws"]);
        assert_eq!(nearest("addr_type", &["addr", "port"]), ["addr"]);
    }
}
