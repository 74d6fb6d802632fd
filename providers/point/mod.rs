//! Shows where a config string is wrong, without showing its secrets.
//!
//! This module does no I/O. The parser provides the position of a mistake, and the providers' key
//! tables determine what is secret. This module combines them.

mod hide;
mod parts;
#[cfg(test)]
mod tests;

use hide::{Tables, is_name};

use crate::grammar::{self, GrammarError, MASK, Pair, Pairs, Picture, Reading, visible};
use crate::{Keys, QueryError};

/// The name and the keys of a provider.
type Table = (&'static str, Keys);

/// Splits a string into pairs by the grammar only. An error shows no part of a secret.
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

/// Whether the value of a provider's key must not be shown.
pub(crate) fn is_secret(provider: &str, key: &str, all: &[Table]) -> bool {
    of_provider(provider, all).is_secret(key)
}

/// The value as it may be shown. If the provider is unknown, the key's name decides.
pub(crate) fn value(provider: &str, key: &str, value: &str, all: &[Table]) -> String {
    of_provider(provider, all).shown(key, value)
}

/// The value of a parsed query as it may be shown.
pub(crate) fn own_value(keys: Keys, key: &str, value: &str) -> String {
    let tables = Tables {
        own: Some(keys),
        all: &[],
    };
    tables.shown(key, value)
}

/// Any string on one line, with a mask for everything that may be secret.
pub(crate) fn redacted(text: &str, mask: &str, all: &[Table]) -> String {
    let Reading { pairs, .. } = grammar::read(text);
    let masks = of_string(&pairs, all).masks(text, &pairs);
    let shown = parts::replaced(text, &masks, mask);
    shown.chars().map(visible).collect()
}

/// Masks a key's name in an error, unless the key is known or the masked string shows it too.
fn mask_name(name: &mut String, text: &str, pairs: &[Pair], all: &[Table]) {
    let tables = of_string(pairs, all);
    let shown = parts::replaced(text, &tables.masks(text, pairs), MASK);
    let is_shown = parts::words(&shown).any(|word| word.is_key && word.text == name);
    if !(name.is_empty() || is_shown || tables.is_known(name)) {
        MASK.clone_into(name);
    }
}

/// An error about a string, without the parts of the string that must not be shown.
pub(crate) fn masked_error(text: &str, mut error: QueryError, all: &[Table]) -> QueryError {
    let Reading { pairs, .. } = grammar::read(text);
    match &mut error {
        QueryError::UnknownProvider { name, .. } if !is_name(name) => MASK.clone_into(name),
        QueryError::UnknownKey { key, .. } => mask_name(key, text, &pairs, all),
        QueryError::Value { key, why, .. } => {
            if let Some(pair) = pairs.iter().find(|pair| pair.key == *key) {
                *why = of_string(&pairs, all).phrase(key, &pair.value, why);
            }
        }
        _ => {}
    }
    error
}

/// Draws a string with a caret under the mistake; `None` for a missing key, which has no position.
pub(crate) fn picture(text: &str, error: &QueryError, all: &[Table]) -> Option<Picture> {
    let Reading { pairs, .. } = grammar::read(text);
    let tables = of_string(&pairs, all);
    let at = position(&pairs, error, tables)?;
    let masks = tables.masks(text, &pairs);
    Some(Picture::new(text, at, &masks))
}

/// The byte where the mistake is: at the name or at the value of a key.
fn position(pairs: &[Pair], error: &QueryError, tables: Tables<'_>) -> Option<usize> {
    let pair = |name: &str| pairs.iter().find(|pair| pair.key == name);
    let unknown = || pairs.iter().find(|pair| !tables.takes(&pair.key));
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

/// The tables for a string: those of the first provider that it names, even if the string is broken
/// after that.
fn of_string<'a>(pairs: &[Pair], all: &'a [Table]) -> Tables<'a> {
    let named = pairs.iter().find(|pair| pair.key == "provider");
    of_provider(named.map_or("", |pair| &pair.value), all)
}

fn of_provider<'a>(name: &str, all: &'a [Table]) -> Tables<'a> {
    let own = all.iter().find(|(known, _)| *known == name);
    Tables {
        own: own.map(|(_, keys)| *keys),
        all,
    }
}
