//! Decides which parts of a config string may be shown.
//!
//! Hiding only the values of secret keys is not enough: the unquoted password in `password=a b=c`
//! parses as two pairs. So everything is redacted, except:
//!
//! - the names of known keys;
//! - the value of a key that the provider's table lists as not secret, without credentials in it;
//! - the name of an unknown key at the start, or directly after a value that is shown in full.

use std::ops::Range;

use super::Table;
use super::scan::{Urls, after_secret_name, merged, replaced, words};
use crate::grammar::{MASK, Pair};
use crate::keys::distance;
use crate::{Key, Keys};

/// Names of secret keys in go-discover's providers, and parts of such names.
const SECRETS: &[&str] = &[
    "access_key_secret",
    "api_key",
    "api_token",
    "auth_token",
    "client_secret",
    "password",
    "secret_access_key",
    "secret_key",
    "session_token",
    "token",
];

/// Substrings that make a key name look secret, such as `token` in `my_token`. They catch keys that
/// neither a provider nor `SECRETS` lists.
const SECRET_NAMES: &[&str] = &[
    "_secret",
    "secret_",
    "password",
    "passwd",
    "passphrase",
    "token",
    "credential",
    "api_key",
    "apikey",
    "private_key",
];

/// Suffixes of keys that hold the location of a secret, such as `token_file`.
const LOCATION_SUFFIXES: &[&str] = &["_file", "_path", "_url"];

/// Decides from the providers' key definitions which parts of a `provider=...` string are secret.
#[derive(Debug, Clone, Copy)]
pub(super) struct Redactor<'a> {
    /// The keys of the provider selected by `provider=`. `None` if that provider is unknown.
    pub(super) own: Option<Keys>,
    /// The keys of every provider.
    pub(super) all: &'a [Table],
}

impl Redactor<'_> {
    fn provider_keys(&self) -> impl Iterator<Item = &'static Key> {
        self.own.into_iter().flatten().copied().flatten()
    }

    fn all_keys(&self) -> impl Iterator<Item = &'static Key> {
        self.all
            .iter()
            .flat_map(|(_, keys)| *keys)
            .copied()
            .flatten()
    }

    /// Returns `true` if `name` is a valid option for the provider selected by `provider=`.
    pub(super) fn accepts(&self, name: &str) -> bool {
        name == "provider" || self.provider_keys().any(|key| key.name == name)
    }

    /// Returns `true` if the option `name` holds a secret. If the selected provider defines the
    /// option, that definition decides. Any other option is secret if some provider marks it as
    /// secret, or if the option's name suggests a secret.
    pub(super) fn is_secret(&self, name: &str) -> bool {
        match self.provider_keys().find(|key| key.name == name) {
            Some(key) => key.secret,
            None => self.all_keys().any(|key| key.secret && key.name == name) || looks_secret(name),
        }
    }

    /// Returns `true` if `word` is recognisable as a key name, and therefore safe to show. This
    /// covers the keys of all providers, and obvious misspellings of the selected provider's keys.
    pub(super) fn is_known(&self, word: &str) -> bool {
        let typos = word.chars().count() / 4;
        // Always recognise `addr_type`, even in a build without the `aws` provider. Users copy this
        // key from AWS examples.
        matches!(word, "provider" | "addr_type")
            || SECRETS.contains(&word)
            || self.all_keys().any(|key| key.name == word)
            || self
                .provider_keys()
                .any(|key| is_similar(word, key.name, typos))
    }

    fn mentions_secret(&self, text: &str) -> bool {
        let mut names = text.split(|c: char| !c.is_alphanumeric() && c != '_');
        names.any(|name| self.is_secret(name))
    }

    /// The byte ranges to redact in the config string `text`, sorted and without overlaps. `pairs`
    /// are the `key=value` pairs that could be parsed from it.
    pub(super) fn masks(&self, text: &str, pairs: &[Pair]) -> Vec<Range<usize>> {
        let (mut masks, checked) = match pairs.first().zip(pairs.last()) {
            Some((first, last)) if is_name(&first.key) => {
                (self.pair_masks(text, pairs), last.value_at.end)
            }
            _ if words(text).any(|word| word.text == "provider") => (Vec::new(), 0),
            // The text is not a provider query; it may be an address. Show it up to the first `=`
            // or the first word that names a secret, such as `token`.
            _ => {
                let urls = Urls::find(text);
                let mut outside = words(text).filter(|word| !urls.overlap(&word.at));
                let last = outside.find(|word| word.is_key || self.mentions_secret(word.text));
                let end = last.map_or(text.len(), |word| word.at.end);
                (urls.masks, end)
            }
        };
        // In the text that could not be parsed, show only the names of known keys.
        let rest = words(text).filter(|word| word.at.end > checked);
        let hidden = rest.filter(|word| !(word.is_key && self.is_known(word.text)));
        masks.extend(hidden.map(|word| word.at.start.max(checked)..word.at.end));
        merged(masks)
    }

    fn pair_masks(&self, text: &str, pairs: &[Pair]) -> Vec<Range<usize>> {
        let mut masks = Vec::new();
        let mut follows_mask = false;
        for Pair {
            key,
            key_at,
            value,
            value_at,
        } in pairs
        {
            // Hide an unknown key that follows a redacted value. In `password=a b=c`, the "key" `b`
            // may be part of the password.
            if !is_name(key) || (follows_mask && !self.is_known(key)) {
                masks.push(key_at.clone());
            }
            let is_public = self.accepts(key) && !self.is_secret(key);
            let parts = self.value_masks(key, value);
            follows_mask = !is_public || !parts.is_empty();
            // `parts` holds the offsets of the secrets in the unescaped value. If the original text
            // has escape sequences, those offsets do not match that text. In that case, hide a
            // secret by redacting the whole value.
            let raw = text
                .get(value_at.clone())
                .filter(|raw| is_public && !raw.contains('\\'));
            if let Some(offset) = raw.and_then(|raw| raw.find(value)) {
                let from = value_at.start + offset;
                masks.extend(parts.iter().map(|part| from + part.start..from + part.end));
            } else if follows_mask {
                masks.push(value_at.clone());
            }
        }
        masks
    }

    /// The byte ranges to redact in an otherwise public value, such as the password in a URL.
    fn value_masks(&self, name: &str, value: &str) -> Vec<Range<usize>> {
        let urls = Urls::find(value);
        // If the value is invalid, hide everything after its first `=`. For example, a user may
        // write `NAME=secret` where only the name of an environment variable is expected.
        let is_invalid = self
            .provider_keys()
            .any(|key| key.name == name && key.check_value(value).is_err());
        let equals = value
            .find('=')
            .filter(|at| is_invalid && !urls.contains(*at));
        let secret = after_secret_name(value, &urls, |name| self.is_secret(name));
        let starts = equals.map(|at| at + 1).into_iter().chain(secret);
        starts.map(|at| at..value.len()).chain(urls.masks).collect()
    }

    /// Returns the value of the key `name` with its secrets redacted. If the provider is unknown,
    /// the key's name is used to guess whether the whole value is secret.
    pub(super) fn redact_value(&self, name: &str, value: &str) -> String {
        let is_harmless = self.accepts(name) || (self.own.is_none() && !self.mentions_secret(name));
        if !is_harmless || self.is_secret(name) {
            return MASK.to_owned();
        }
        replaced(value, &merged(self.value_masks(name, value)), MASK)
    }

    /// Redacts the error message `why` wherever it quotes a secret part of `value`.
    pub(super) fn redact_message(&self, name: &str, value: &str, why: &str) -> String {
        if self.is_secret(name) && !value.is_empty() {
            return why.replace(value, MASK);
        }
        let parts = merged(self.value_masks(name, value));
        let hidden = parts.into_iter().filter_map(|part| value.get(part));
        hidden.fold(why.to_owned(), |why, part| why.replace(part, MASK))
    }
}

/// Returns `true` if `text` is a single word, without separators such as `=`, `:` or a space. Text
/// like `token:abc` is not safe to show as a name, because it may contain a secret.
pub(super) fn is_name(text: &str) -> bool {
    let is_part = |c: char| !c.is_whitespace() && !c.is_control() && !"=\"'\\:/?@,;&".contains(c);
    !text.is_empty() && text.chars().all(is_part)
}

/// Whether a key name suggests a secret value, even if it is misspelt, like `pasword`.
fn looks_secret(name: &str) -> bool {
    if LOCATION_SUFFIXES
        .iter()
        .any(|ending| name.ends_with(ending))
    {
        return false;
    }
    let lower = name.to_lowercase();
    let is_misspelt = |secret: &&str| is_similar(name, secret, secret.len() / 4);
    SECRET_NAMES.iter().any(|part| lower.contains(part)) || SECRETS.iter().any(is_misspelt)
}

fn is_similar(word: &str, name: &str, typos: usize) -> bool {
    // The lengths are compared first, because the edit distance is slow to compute.
    word.chars().count().abs_diff(name.len()) <= typos && distance(word, name) <= typos
}
