//! Parses a `provider=... key=value` string, and checks it against the keys that the provider
//! declares.
//!
//! This module does no I/O. Unknown keys are errors. go-discover ignores them instead, so in
//! go-discover a misspelt `tag_key` selects every machine of the account.

use std::collections::BTreeMap;
use std::fmt;

use crate::grammar::{self, GrammarError, Pairs, sanitized, sanitized_name};
use crate::keys::{Key, Keys, Need, nearest};
use crate::redaction;

/// Maximum length of the message that says why an option's value is invalid. The message may quote
/// user input, so it needs a limit. This crate's own messages have at most 200 characters.
const REASON_CHARS_MAX: usize = 400;

/// Why a string is not a valid query. Trying again does not help.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum QueryError {
    /// The text breaks the grammar.
    #[error(transparent)]
    Grammar(GrammarError),
    /// The key `provider` is missing or empty.
    #[error("no `provider=` in the query")]
    NoProvider,
    /// There is no provider of this name in this build.
    #[error("unknown provider `{}`; {}", sanitized_name(name), hint(valid))]
    UnknownProvider {
        /// The given name.
        name: String,
        /// The provider names to suggest: the most similar ones, or all if none is similar.
        valid: Vec<&'static str>,
    },
    /// The provider exists in the Go library go-discover, but this crate does not support it.
    #[error("there is no provider `{name}` here: {instead}")]
    GoneProvider {
        /// The name.
        name: &'static str,
        /// Explains why the provider is unsupported, and what to use instead.
        instead: &'static str,
    },
    /// The provider has no such key.
    #[error("{provider} takes no key `{}`; {}", sanitized_name(key), hint(valid))]
    UnknownKey {
        /// The provider.
        provider: &'static str,
        /// The given key.
        key: String,
        /// The keys to suggest: the most similar ones, or all if none is similar.
        valid: Vec<&'static str>,
    },
    /// A required key is missing.
    #[error("{provider} needs the key `{key}`")]
    MissingKey {
        /// The provider.
        provider: &'static str,
        /// The key.
        key: &'static str,
    },
    /// A value is invalid.
    #[error("{provider}: `{key}` {}", sanitized(why, REASON_CHARS_MAX))]
    Value {
        /// The provider.
        provider: &'static str,
        /// The key.
        key: &'static str,
        /// What is wrong with the value. This message is printed after the key's name, and never
        /// contains a secret.
        why: String,
    },
}

/// Providers that go-discover supports but this crate does not. Each name comes with a message that
/// says why, and what to use instead.
const GONE: [(&str, &str); 3] = [
    (
        "packet",
        "Equinix Metal, once Packet, ended on 30 June 2026; use the provider of the cloud that the machines moved to",
    ),
    (
        "softlayer",
        "use `provider=ibm` for IBM Cloud VPC; for the classic infrastructure use `provider=exec` with a script around IBM's program `slcli`, or `provider=dns`",
    ),
    (
        "triton",
        "Triton has a DNS of its own (CNS); give the instances the tag `triton.cns.services`, and use `provider=dns` with that name",
    ),
];

fn hint(valid: &[&'static str]) -> String {
    match valid {
        [] => "this build has none".to_owned(),
        [only] => format!("did you mean `{only}`?"),
        several => format!("one of {}", several.join(", ")),
    }
}

/// A validated `provider=... key=value` string. `Display` and `Debug` show `****` in place of
/// secrets, including the credentials and query strings of URLs.
#[derive(Clone)]
pub struct Query {
    provider: &'static str,
    keys: Keys,
    values: BTreeMap<String, String>,
}

impl PartialEq for Query {
    fn eq(&self, other: &Self) -> bool {
        (self.provider, &self.values) == (other.provider, &other.values)
    }
}

impl Eq for Query {}

/// The values of two keys that go together.
type Values<'a> = (&'a str, &'a str);

impl Query {
    /// The name of the provider.
    pub const fn provider(&self) -> &'static str {
        self.provider
    }

    /// The value of a key; `None` if the key is absent or its value is empty.
    pub fn value(&self, key: &str) -> Option<&str> {
        let value = self.values.get(key).map(String::as_str);
        value.filter(|value| !value.is_empty())
    }

    /// The non-empty items of a comma-separated value.
    #[doc(hidden)]
    pub fn items<'q>(&'q self, key: &str) -> impl Iterator<Item = &'q str> + use<'q> {
        let items = self.value(key).unwrap_or_default().split(',');
        items.map(str::trim).filter(|item| !item.is_empty())
    }

    /// Whether the query has this key, even with an empty value.
    #[doc(hidden)]
    pub fn has(&self, key: &str) -> bool {
        self.values.contains_key(key)
    }

    /// A hint if a value is in single quotes, which are no quotes here. Only `command` has its own.
    pub(crate) fn quotes_hint(&self) -> Option<String> {
        let (key, _) = self.values.iter().find(|(key, value)| {
            *key != "command" && value.starts_with('\'') && value.ends_with('\'')
        })?;
        Some(format!(
            "the single quotes in `{key}` are part of the value; use double quotes"
        ))
    }

    /// The provider's definition of the key `name`; `None` if it has no such key.
    pub fn key(&self, name: &str) -> Option<&'static Key> {
        let mut keys = self.keys.iter().copied().flatten();
        keys.find(|key| key.name == name)
    }

    /// An error for an invalid value. `why` is printed after the key's name; never pass a secret.
    pub fn refusal(&self, key: &'static str, why: impl Into<String>) -> QueryError {
        QueryError::Value {
            provider: self.provider,
            key,
            why: why.into(),
        }
    }

    /// The error for a key that this query needs.
    #[doc(hidden)]
    pub const fn missing(&self, key: &'static str) -> QueryError {
        let provider = self.provider;
        QueryError::MissingKey { provider, key }
    }

    /// Returns the values of two keys that must be given together.
    #[doc(hidden)]
    pub fn pair(
        &self,
        first: &'static str,
        second: &'static str,
    ) -> Result<Option<Values<'_>>, QueryError> {
        let lacks = |key, given| Err(self.refusal(key, format!("is required with `{given}`")));
        match (self.value(first), self.value(second)) {
            (Some(_), None) => lacks(second, first),
            (None, Some(_)) => lacks(first, second),
            (first, second) => Ok(first.zip(second)),
        }
    }

    /// A query without any key, not even the required ones.
    pub(crate) fn bare(provider: &dyn crate::Provider) -> Self {
        Self {
            provider: provider.name(),
            keys: provider.keys(),
            values: BTreeMap::new(),
        }
    }

    /// Builds a query from parsed pairs, and validates them. `tables` lists each provider's name
    /// and the keys that it accepts.
    pub(crate) fn from_pairs(
        pairs: Pairs,
        tables: &[(&'static str, Keys)],
    ) -> Result<Self, QueryError> {
        let mut values: BTreeMap<String, String> = pairs.into_iter().collect();
        let name = values
            .remove("provider")
            .filter(|name| !name.is_empty())
            .ok_or(QueryError::NoProvider)?;
        let Some((provider, keys)) = tables.iter().find(|(known, _)| *known == name).copied()
        else {
            if let Some((name, instead)) = GONE.into_iter().find(|(gone, _)| *gone == name) {
                return Err(QueryError::GoneProvider { name, instead });
            }
            let known: Vec<&'static str> = tables.iter().map(|(known, _)| *known).collect();
            let valid = suggestions(&name, &known);
            return Err(QueryError::UnknownProvider { name, valid });
        };
        check_keys(provider, keys, &values)?;
        Ok(Self {
            provider,
            keys,
            values,
        })
    }
}

/// Names that users may try for a provider, each with the real name to suggest.
const ALIASES: &[(&str, &str)] = &[
    ("do", "digitalocean"),
    ("ec2", "aws"),
    ("gcp", "gce"),
    ("google", "gce"),
    ("hcloud", "hetzner"),
    ("kubernetes", "k8s"),
    ("openstack", "os"),
    ("oracle", "oci"),
    ("ovh", "os"),
    ("vmware", "vsphere"),
];

/// The provider names of go-discover. If a user asks for one that is not compiled in, the error
/// does not treat the name as a typo.
const GO_DISCOVER: &[&str] = &[
    "aliyun",
    "aws",
    "azure",
    "gce",
    "linode",
    "mdns",
    "os",
    "packet",
    "scaleway",
    "softlayer",
    "tencentcloud",
    "triton",
    "vsphere",
];

/// Returns "did you mean" suggestions for an unknown provider name. If no name is similar, returns
/// all of `known`.
fn suggestions(name: &str, known: &[&'static str]) -> Vec<&'static str> {
    let also = ALIASES.iter().find(|(other, _)| *other == name);
    match also.map(|(_, own)| *own) {
        Some(own) if known.contains(&own) => vec![own],
        None if !GO_DISCOVER.contains(&name) => nearest(name, known),
        _ => known.to_vec(),
    }
}

fn check_keys(
    provider: &'static str,
    keys: Keys,
    values: &BTreeMap<String, String>,
) -> Result<(), QueryError> {
    let all = || keys.iter().copied().flatten();
    let mut names: Vec<&'static str> = all().map(|key| key.name).collect();
    names.sort_unstable();
    if let Some(key) = values.keys().find(|key| !names.contains(&key.as_str())) {
        return Err(QueryError::UnknownKey {
            provider,
            key: key.clone(),
            valid: nearest(key, &names),
        });
    }
    let is_missing = |key: &&Key| match key.need {
        Need::Required => !values.contains_key(key.name),
        Need::Filled => values.get(key.name).is_none_or(String::is_empty),
        Need::Optional => false,
    };
    if let Some(Key { name: key, .. }) = all().find(is_missing) {
        return Err(QueryError::MissingKey { provider, key });
    }
    for key in all() {
        let value = values.get(key.name).map_or("", String::as_str);
        if !value.is_empty() {
            key.check_value(value).map_err(|why| QueryError::Value {
                provider,
                key: key.name,
                why,
            })?;
        }
    }
    Ok(())
}

impl fmt::Display for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rendered = |(key, value): (&String, &String)| {
            let value = redaction::redact_option(self.keys, key, value);
            (key.clone(), value)
        };
        let rest: Vec<(String, String)> = self.values.iter().map(rendered).collect();
        let rest = rest.iter().map(|(key, value)| (&**key, &**value));
        grammar::write(f, std::iter::once(("provider", self.provider)).chain(rest))
    }
}

impl fmt::Debug for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Query({self})")
    }
}
