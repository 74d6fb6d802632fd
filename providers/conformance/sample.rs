//! A provider's test data for the conformance suite: a valid query and successful API responses.

use std::collections::BTreeMap;

use crate::common::keys::Need;
use crate::{Key, Provider, QueryError, Registry};

/// A provider's test data: a valid query and the API's responses to it.
///
/// `Sample::default()` is empty. The suite then generates a query from the provider's declared
/// keys, and tests only faulty responses.
#[derive(Debug, Clone, Default)]
pub struct Sample {
    pub(super) query: String,
    pub(super) pages: Vec<(String, String)>,
    pub(super) before: Vec<(String, String)>,
    pub(super) next: Option<String>,
    pub(super) variables: Vec<(String, String)>,
    pub(super) files: Vec<(String, String)>,
}

impl Sample {
    /// Creates test data for a `provider=...` string. Leave out `endpoint=`: the conformance suite
    /// adds it.
    pub fn of(query: &str) -> Self {
        Self {
            query: query.to_owned(),
            ..Self::default()
        }
    }

    /// Makes the fake server respond with `body` when a request's path, query string or body
    /// contains `within`.
    ///
    /// The server uses the first match, so add page 2 before page 1. It replaces `{addr}` in `body`
    /// with its own host.
    #[must_use]
    pub fn page(mut self, within: &str, body: &str) -> Self {
        self.pages.push((within.to_owned(), body.to_owned()));
        self
    }

    /// Like [`Sample::page`], for setup requests such as fetching a token or metadata. The suite
    /// never injects faults into these.
    #[must_use]
    pub fn before(mut self, within: &str, body: &str) -> Self {
        self.before.push((within.to_owned(), body.to_owned()));
        self
    }

    /// Tells the suite which text in a response points to the next page, such as `page=2` or
    /// `"next": 2`. The suite appends digits to this text to simulate endless pages.
    #[must_use]
    pub fn next(mut self, text: &str) -> Self {
        self.next = Some(text.to_owned());
        self
    }

    /// Sets an environment variable.
    #[must_use]
    pub fn variable(mut self, name: &str, value: &str) -> Self {
        self.variables.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Adds a file.
    #[must_use]
    pub fn file(mut self, path: &str, text: &str) -> Self {
        self.files.push((path.to_owned(), text.to_owned()));
        self
    }

    pub(super) const fn has_pages(&self) -> bool {
        !self.pages.is_empty()
    }

    /// Returns the sample's query, or else generates one from the provider's declared keys.
    pub(super) fn query(
        &self,
        provider: &dyn Provider,
        registry: &Registry,
    ) -> Result<String, String> {
        let text = if self.query.is_empty() {
            generate(provider, registry)?
        } else {
            self.query.clone()
        };
        let refused = |error: QueryError| format!("{text}: {error}");
        registry.parse(&text).map_err(refused)?;
        Ok(text)
    }
}

/// The values to try for each key when generating a test query. Most keys accept at least one of
/// these values.
const VALUES: [&str; 6] = ["a", "10.0.0.1", "http://api.example", "/run/x", "1", "a=b"];

/// Maximum number of attempts to generate a query that the provider accepts.
const TRIES_MAX: usize = 100;

/// Generates a valid query by trial and error: adds each key that the parser reports as missing,
/// and replaces each value that it rejects.
fn generate(provider: &dyn Provider, registry: &Registry) -> Result<String, String> {
    let all = || provider.keys().iter().copied().flatten();
    let required = all().filter(|key| key.need != Need::Optional);
    let mut tries: BTreeMap<&'static str, usize> = required.map(|key| (key.name, 0)).collect();
    let mut reason = "it takes no query".to_owned();
    for _try in 0..TRIES_MAX {
        let text = written(provider.name(), &tries, all().copied());
        let error = match registry.parse(&text) {
            Ok(_query) => return Ok(text),
            Err(error) => error,
        };
        reason = format!("{text}: {error}");
        match error {
            QueryError::MissingKey { key, .. } => {
                tries.entry(key).or_insert(0);
            }
            QueryError::Value { key, .. } => *tries.entry(key).or_insert(0) += 1,
            _ => return Err(reason),
        }
    }
    Err(reason)
}

fn written(
    name: &str,
    tries: &BTreeMap<&'static str, usize>,
    keys: impl Iterator<Item = Key>,
) -> String {
    let keys: Vec<Key> = keys.collect();
    let mut text = format!("provider={name}");
    for (name, tried) in tries {
        let known = keys.iter().find(|key| key.name == *name);
        let choices = known.map_or(&[][..], |key| key.choices);
        let all = if choices.is_empty() { &VALUES } else { choices };
        let value = all.iter().cycle().nth(*tried).unwrap_or(&"a");
        text = format!("{text} {name}=\"{value}\"");
    }
    text
}
