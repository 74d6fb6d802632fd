//! Redacts secrets from `provider=... key=value` strings, and from errors about them.
//!
//! This module does no I/O. It also handles malformed strings, so that an error can quote the
//! string and mark the position of the mistake. The providers' key definitions say what is secret.

mod rules;
mod scan;
#[cfg(test)]
mod tests;

use rules::{Redactor, is_name};

use crate::grammar::{self, GrammarError, MASK, Pair, Pairs, Picture, Reading, visible};
use crate::{Keys, QueryError};

/// The name and the keys of a provider.
type Table = (&'static str, Keys);

/// Splits a config string into `key=value` pairs, checking only the syntax. Secrets are redacted
/// from errors.
///
/// # Errors
/// [`GrammarError`] at the first violation of the grammar.
pub(crate) fn read(text: &str, all: &[Table]) -> Result<Pairs, GrammarError> {
    let Reading { pairs, error } = grammar::read(text);
    if let Some(error) = error {
        return Err(error.map_names(|name| mask_name(name, text, &pairs, all)));
    }
    let pairs = pairs.into_iter().map(|pair| (pair.key, pair.value));
    Ok(pairs.collect())
}

/// Whether the value of a provider's `key=value` option must be hidden. `key` is the option's name.
pub(crate) fn is_secret(provider: &str, key: &str, all: &[Table]) -> bool {
    for_provider(provider, all).is_secret(key)
}

/// Returns the value of `key` with its secrets redacted. If the provider is unknown, the key's name
/// is used to guess whether the whole value is secret.
pub(crate) fn value(provider: &str, key: &str, value: &str, all: &[Table]) -> String {
    for_provider(provider, all).redact_value(key, value)
}

/// Redacts the secrets in the value of one `key=value` option. `keys` are the provider's option
/// definitions, which say what is secret.
pub(crate) fn redact_option(keys: Keys, key: &str, value: &str) -> String {
    let redactor = Redactor {
        own: Some(keys),
        all: &[],
    };
    redactor.redact_value(key, value)
}

/// Formats `text` on one line, replacing everything that may be secret with `mask`. The text need
/// not be a valid config string.
pub(crate) fn redacted(text: &str, mask: &str, all: &[Table]) -> String {
    let Reading { pairs, .. } = grammar::read(text);
    let masks = for_pairs(&pairs, all).masks(text, &pairs);
    let rendered = scan::replaced(text, &masks, mask);
    rendered.chars().map(visible).collect()
}

/// Redacts a key name that an error is about to quote, if the name could be part of a secret. For
/// example, in `password=open sesame` the parser mistakes `sesame` for a key.
///
/// `name` stays visible if it is a known key, or if the redacted form of `text` shows it anyway.
fn mask_name(name: &mut String, text: &str, pairs: &[Pair], all: &[Table]) {
    let redactor = for_pairs(pairs, all);
    let rendered = scan::replaced(text, &redactor.masks(text, pairs), MASK);
    let is_shown = scan::words(&rendered).any(|word| word.is_key && word.text == name);
    if !(name.is_empty() || is_shown || redactor.is_known(name)) {
        MASK.clone_into(name);
    }
}

/// Redacts possible secrets from an error about the config string `text`.
pub(crate) fn masked_error(text: &str, mut error: QueryError, all: &[Table]) -> QueryError {
    let Reading { pairs, .. } = grammar::read(text);
    match &mut error {
        QueryError::UnknownProvider { name, .. } if !is_name(name) => MASK.clone_into(name),
        QueryError::UnknownKey { key, .. } => mask_name(key, text, &pairs, all),
        QueryError::Value { key, why, .. } => {
            if let Some(pair) = pairs.iter().find(|pair| pair.key == *key) {
                *why = for_pairs(&pairs, all).redact_message(key, &pair.value, why);
            }
        }
        _ => {}
    }
    error
}

/// Renders `text`, redacted, with a caret under the position of `error`. Returns `None` for a
/// missing key, which has no position.
pub(crate) fn picture(text: &str, error: &QueryError, all: &[Table]) -> Option<Picture> {
    let Reading { pairs, .. } = grammar::read(text);
    let redactor = for_pairs(&pairs, all);
    let at = position(&pairs, error, redactor)?;
    let masks = redactor.masks(text, &pairs);
    Some(Picture::new(text, at, &masks))
}

/// Locates `error` in the config string. Returns a byte offset, usually the start of a key or
/// value.
fn position(pairs: &[Pair], error: &QueryError, redactor: Redactor<'_>) -> Option<usize> {
    let pair = |name: &str| pairs.iter().find(|pair| pair.key == name);
    let unknown = || pairs.iter().find(|pair| !redactor.accepts(&pair.key));
    match error {
        QueryError::Grammar(error) => Some(error.at()),
        QueryError::NoProvider
        | QueryError::UnknownProvider { .. }
        | QueryError::GoneProvider { .. } => Some(pair("provider")?.value_at.start),
        QueryError::UnknownKey { key, .. } => Some(pair(key).or_else(unknown)?.key_at.start),
        QueryError::Value { key, .. } => Some(pair(key)?.value_at.start),
        QueryError::MissingKey { .. } => None,
    }
}

/// Returns a redactor for the provider named in the first `provider=` pair. The rest of the config
/// string may be malformed.
fn for_pairs<'a>(pairs: &[Pair], all: &'a [Table]) -> Redactor<'a> {
    let named = pairs.iter().find(|pair| pair.key == "provider");
    for_provider(named.map_or("", |pair| &pair.value), all)
}

fn for_provider<'a>(name: &str, all: &'a [Table]) -> Redactor<'a> {
    let own = all.iter().find(|(known, _)| *known == name);
    Redactor {
        own: own.map(|(_, keys)| *keys),
        all,
    }
}
