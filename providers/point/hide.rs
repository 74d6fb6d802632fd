//! Decides which values of a config string may be shown.
//!
//! This module does no I/O. A value is shown only if the provider's table has the key and does not
//! call it secret. Everything else is hidden: values of misspelt keys, of keys that belong to a
//! provider of another build, and words that belong to no key. Hiding too much does little harm,
//! and a secret that was shown cannot be taken back.

use std::ops::Range;

use super::Table;
use super::parts::{Urls, behind_secret, merged, replaced, unquoted, words};
use crate::grammar::{MASK, Mistake, Pair};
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

/// Names of keys that are not secret in many providers of go-discover. This build may lack these
/// providers.
const OPEN: &[&str] = &["addr_type", "region", "tag_key", "tag_name", "tag_value"];

/// Words in a name that suggest a secret, for names that are not in the lists.
const PARTS: &[&str] = &[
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

/// Endings of names whose values are not secrets, but say where one is.
const PLACES: &[&str] = &["_file", "_path", "_url"];

/// Whether a value may be shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum View {
    /// The value may be shown: the key table does not mark it as secret.
    Open,
    /// The key is unknown, and its name does not suggest a secret.
    Unknown,
    /// The value must be hidden.
    Secret,
}

/// The key tables that decide what is secret: the table of the provider that the config string
/// names, if it is known, and the tables of all providers.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tables<'a> {
    pub(super) own: Option<Keys>,
    pub(super) all: &'a [Table],
}

impl Tables<'_> {
    /// Whether the value of a key may be shown.
    pub(super) fn view(&self, name: &str) -> View {
        if name == "provider" {
            return View::Open;
        }
        let named = |keys: Keys| named(keys, name);
        if let Some(key) = self.own.and_then(named) {
            return if key.secret { View::Secret } else { View::Open };
        }
        let mut others = self.all.iter().filter_map(|(_, keys)| named(keys));
        if others.any(|key| key.secret) || looks_secret(name) {
            return View::Secret;
        }
        View::Unknown
    }

    /// Whether the provider in the string has this key.
    pub(super) fn takes(&self, name: &str) -> bool {
        name == "provider" || self.own.is_some_and(|keys| named(keys, name).is_some())
    }

    /// The parts of a text to mask, in order and without overlaps. `pairs` are the pairs that could
    /// be read: of these, every value that may not be shown is masked. In the rest of the text,
    /// everything except the names of known keys is masked.
    pub(super) fn masks(&self, text: &str, pairs: &[Pair]) -> Vec<Range<usize>> {
        let is_string = pairs.first().is_some_and(|pair| is_name(&pair.key));
        let is_meant = words(text).any(|word| text.get(word).map(unquoted) == Some("provider"));
        let mut masks = Vec::new();
        if is_string || is_meant {
            self.mask_read(text, pairs, &mut masks);
            let read = pairs.last().map_or(0, |pair| pair.value_at.end);
            self.mask_unread(text, read, &mut masks);
        } else {
            self.mask_plain(text, &mut masks);
        }
        merged(masks)
    }

    fn mask_read(&self, text: &str, pairs: &[Pair], masks: &mut Vec<Range<usize>>) {
        let mut tail = false;
        for pair in pairs {
            let is_part = self.goes_on(tail, pair);
            if !self.may_tell(&pair.key, is_part) {
                masks.push(pair.key_at.clone());
            }
            let at = pair.value_at.clone();
            let parts = self.parts(&pair.key, &pair.value);
            let raw = text.get(at.clone()).unwrap_or_default();
            let is_plain = raw == pair.value;
            if is_part || self.view(&pair.key) != View::Open {
                masks.push(at);
            } else if is_plain || (raw.starts_with('"') && unquoted(raw) == pair.value) {
                let from = at.start + usize::from(!is_plain);
                masks.extend(parts.iter().map(|p| from + p.start..from + p.end));
            } else if !parts.is_empty() {
                // With escape sequences, positions in the text differ from positions in the value,
                // so mask all of it.
                masks.push(at);
            }
            tail = self.opens(is_part, pair);
        }
    }

    /// Masks the part that could not be read, except names of keys with their `=`, and the
    /// provider's name.
    fn mask_unread(&self, text: &str, from: usize, masks: &mut Vec<Range<usize>>) {
        let unread = text.get(from..).unwrap_or_default();
        let mut before = "";
        for word in words(unread) {
            let name = unquoted(unread.get(word.clone()).unwrap_or_default());
            let rest = unread.get(word.end..).unwrap_or_default();
            let is_key = rest.trim_start().starts_with('=');
            // The first word of a text cannot continue a secret.
            let is_first = from == 0 && before.is_empty() && is_name(name);
            let is_provider = before == "provider" && self.all.iter().any(|(n, _)| *n == name);
            let is_told = is_key && (is_first || self.view(name) != View::Unknown);
            if !is_told && !is_provider {
                masks.push(from + word.start..from + word.end);
            }
            before = name;
        }
    }

    /// Masks a text that is not a config string, such as an address: parts of URLs, and everything
    /// after the first `=` or the first name of a secret.
    fn mask_plain(&self, text: &str, masks: &mut Vec<Range<usize>>) {
        let urls = Urls::of(text);
        let mut is_hidden = false;
        for word in words(text) {
            let name = text.get(word.clone()).unwrap_or_default();
            let rest = text.get(word.end..).unwrap_or_default();
            let is_key = rest.trim_start().starts_with('=');
            let is_in_url = urls.spans.iter().any(|span| {
                span.contains(&word.start) || (word.start..word.end).contains(&span.start)
            });
            if is_hidden && !(is_key && self.view(unquoted(name)) != View::Unknown) {
                masks.push(word.clone());
            } else if !is_in_url {
                is_hidden |= is_key || self.names_secret(name);
            }
        }
        masks.extend(urls.masks);
    }

    /// The parts to mask in a value that may be shown, in order and without overlaps.
    fn parts(&self, name: &str, value: &str) -> Vec<Range<usize>> {
        let urls = Urls::of(value);
        let key = self.own.and_then(|keys| named(keys, name));
        // A value that its key does not accept may be anything, such as `name=value` in place of a
        // name.
        let is_refused = key.is_some_and(|key| key.judge(value).is_err());
        let equals = value.find('=').filter(|at| {
            let is_in_url = urls.spans.iter().any(|span| span.contains(at));
            is_refused && !is_in_url
        });
        let behind = behind_secret(value, &urls, |name| self.view(name) == View::Secret);
        let cut = equals.map(|at| at + 1).into_iter().chain(behind).min();
        let mut masks = urls.masks;
        masks.extend(cut.map(|at| at..value.len()));
        merged(masks)
    }

    /// The value as it may be shown. If key and provider are both unknown, the key's name decides,
    /// unless `is_strict` is set.
    pub(super) fn shown(&self, name: &str, value: &str, is_strict: bool) -> String {
        let is_open = match self.view(name) {
            View::Open => true,
            View::Unknown => !is_strict && !self.is_sensitive(name),
            View::Secret => false,
        };
        if is_open {
            replaced(value, &self.parts(name, value), MASK)
        } else {
            MASK.to_owned()
        }
    }

    /// An error text about a value, without the hidden parts of the value.
    pub(super) fn phrase(&self, name: &str, value: &str, why: &str) -> String {
        if self.view(name) == View::Secret {
            return why.replace(value, MASK);
        }
        let parts = self.parts(name, value);
        let hidden = parts.into_iter().filter_map(|part| value.get(part));
        hidden.fold(why.to_owned(), |why, part| why.replace(part, MASK))
    }

    /// Whether a broken text contains the name of a secret.
    fn names_secret(&self, text: &str) -> bool {
        let mut names = text.split(|c: char| !c.is_alphanumeric() && c != '_');
        names.any(|name| self.view(name) == View::Secret)
    }

    /// Whether a value may be a secret, so that the text after it may be a part of it.
    fn is_sensitive(&self, name: &str) -> bool {
        match self.view(name) {
            View::Open => false,
            View::Unknown => self.own.is_some() || self.names_secret(name),
            View::Secret => true,
        }
    }

    /// Whether a pair may be a continuation of the unquoted secret before it.
    fn goes_on(&self, tail: bool, pair: &Pair) -> bool {
        tail && !self.is_near(&pair.key)
    }

    /// Whether the text after a pair may be a part of the pair's secret. Quotes do not exclude
    /// that: a quote inside a secret may lack its backslash.
    fn opens(&self, is_part: bool, pair: &Pair) -> bool {
        let behind = |text: &str| {
            let is_secret = |name: &str| self.view(name) == View::Secret;
            behind_secret(text, &Urls::default(), is_secret).is_some()
        };
        is_part || self.is_sensitive(&pair.key) || behind(&pair.value)
    }

    /// Whether a key is known, or is an obvious misspelling of a known key.
    fn is_near(&self, name: &str) -> bool {
        let mut tables = self.all.iter();
        let is_elsewhere = tables.any(|(_, keys)| named(keys, name).is_some());
        let is_other = OPEN.contains(&name) || (self.own.is_some() && is_elsewhere);
        if self.view(name) != View::Unknown || is_other {
            return true;
        }
        let mut keys = self.own.into_iter().flatten().copied().flatten();
        let reach = name.chars().count() / 4;
        keys.any(|key| name.len() < 2 * key.name.len() && distance(name, key.name) <= reach)
    }

    /// Whether the name of a key may be shown. If it may be part of a secret, it must be a known
    /// name.
    fn may_tell(&self, name: &str, is_part: bool) -> bool {
        is_name(name) && (!is_part || self.is_near(name))
    }

    /// Removes names from a mistake if they may be parts of secrets.
    pub(super) fn masked(&self, pairs: &[Pair], mistake: Mistake) -> Mistake {
        let (tail, last_is_part) = self.tail(pairs, pairs.len());
        let hide = |name: String, is_part: bool| {
            if name.is_empty() || self.may_tell(&name, is_part) {
                name
            } else {
                MASK.to_owned()
            }
        };
        let key = |name| hide(name, tail);
        // A word after a value may be a continuation of the value.
        let word = |name| hide(name, true);
        let started = |name| hide(name, !pairs.is_empty());
        let last = |name| hide(name, last_is_part);
        match mistake {
            Mistake::MissingEquals { key: name, after } => Mistake::MissingEquals {
                key: word(name),
                after: last(after),
            },
            Mistake::MissingValue { key: name, after } => Mistake::MissingValue {
                key: started(name),
                after: last(after),
            },
            Mistake::DuplicateKey { key: name } => Mistake::DuplicateKey { key: key(name) },
            Mistake::BadValue { key: name, why } => Mistake::BadValue {
                key: key(name),
                why,
            },
            Mistake::BareEquals { after } => Mistake::BareEquals { after: last(after) },
            Mistake::BadKey { after, why } => Mistake::BadKey {
                after: last(after),
                why,
            },
            bound @ (Mistake::TooLong { .. } | Mistake::TooManyKeys) => bound,
        }
    }

    /// The name of an unknown key, if an error may show it.
    pub(super) fn told_key(&self, pairs: &[Pair], name: &str) -> Option<String> {
        let at = pairs.iter().position(|pair| pair.key == name)?;
        let (tail, _) = self.tail(pairs, at);
        self.may_tell(name, tail).then(|| name.to_owned())
    }

    /// Whether the text after the first `count` pairs, and the last of these pairs, may be part of
    /// a secret.
    fn tail(&self, pairs: &[Pair], count: usize) -> (bool, bool) {
        let first = pairs.iter().take(count);
        first.fold((false, false), |(tail, _), pair| {
            let is_part = self.goes_on(tail, pair);
            (self.opens(is_part, pair), is_part)
        })
    }
}

fn named(keys: Keys, name: &str) -> Option<&'static Key> {
    keys.iter().copied().flatten().find(|key| key.name == name)
}

/// Whether a text has the form of a name. If it is very long, it may contain a value.
pub(super) fn is_name(text: &str) -> bool {
    let is_part = |c: char| !c.is_whitespace() && !c.is_control() && !"=\"'\\:/?@,;&".contains(c);
    !text.is_empty() && text.chars().all(is_part)
}

/// Whether a name is that of a secret, or similar to one.
fn looks_secret(name: &str) -> bool {
    if PLACES.iter().any(|ending| name.ends_with(ending)) {
        return false;
    }
    // Computing the distance is slow for long texts, and they are not similar anyway.
    let is_near =
        |secret: &&str| name.len() < 2 * secret.len() && distance(name, secret) <= secret.len() / 4;
    gives_away(name) || SECRETS.iter().any(is_near)
}

fn gives_away(name: &str) -> bool {
    let name = name.to_lowercase();
    PARTS.iter().any(|part| name.contains(part))
}
