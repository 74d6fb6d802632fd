//! A test suite for the rules that every [`Provider`] must follow.
//!
//! ```no_run
//! use quorate_providers::Provider;
//! use quorate_providers::conformance::{Sample, check};
//!
//! # async fn example(mine: &'static dyn Provider) {
//! // In your test, with `#[tokio::test(start_paused = true)]`, or hanging replies take real time:
//! let sample = Sample::of("provider=mine token=hush").page("/v1/list", r#"{"items": []}"#);
//! let faults = check(mine, &sample).await;
//! assert!(faults.is_empty(), "{faults:#?}");
//! # }
//! ```
//!
//! The suite replaces all of [`crate::Io`] with fakes. A fake server sends each faulty response in
//! [`Bad`], and a fake clock skips delays. Only the sample's files exist. No host name resolves,
//! and no program runs. The suite checks
//!
//! - declarations: the name is valid in `provider=`, and keys are documented, sorted and unique;
//! - queries: a missing or unknown key is refused without a call, and the error suggests a key;
//! - secrets: they are never printed, even if the API echoes them in a response;
//! - for providers with the key `endpoint`: each bad response becomes an error of the right
//!   [`Kind`] within the time limit, never a panic and never an empty list;
//! - if the sample has a good answer: a lookup survives temporary errors, rejects repeated pages
//!   and links to other hosts, ends after the page limit, and can be dropped between any two polls.
//!
//! It cannot check whether requests and fields are those of the vendor's documentation.

mod bad;
mod cancel;
mod pages;
mod sample;
mod secrets;
mod server;
mod table;
#[cfg(test)]
pub(crate) mod tests;

pub use bad::Bad;
pub use sample::Sample;

use std::fmt;

use crate::common::keys::Keys;
use crate::{Provider, Query, Registry, ResolveError};

#[cfg(doc)]
use crate::Kind;

/// Maximum length of the description in a [`Fault`], in characters.
const DESCRIPTION_CHARS_MAX: usize = 500;

/// A rule that a provider breaks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// The rule, as a sentence.
    pub rule: &'static str,
    /// What the provider did.
    pub seen: String,
}

impl Fault {
    fn new(rule: &'static str, seen: impl Into<String>) -> Self {
        let seen: String = seen.into();
        let seen = seen.chars().take(DESCRIPTION_CHARS_MAX).collect();
        Self { rule, seen }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.rule, self.seen)
    }
}

/// A provider that is being checked.
#[derive(Debug, Clone)]
struct Subject<'a> {
    provider: &'static dyn Provider,
    registry: Registry,
    sample: &'a Sample,
    /// The query under test. If the test data has no query, the suite generates it from the
    /// provider's declared keys.
    text: String,
}

impl Subject<'_> {
    fn keys(&self) -> Keys {
        self.provider.keys()
    }

    fn parse(&self, text: &str) -> Result<Query, crate::QueryError> {
        self.registry.parse(text)
    }

    fn is_over_http(&self) -> bool {
        let mut keys = self.keys().iter().copied().flatten();
        keys.any(|key| key.name == "endpoint")
    }
}

/// Runs the conformance suite, and returns every rule that the provider breaks. If `sample` has no
/// query, a query is generated from the provider's declared keys.
///
/// # Panics
/// If called outside of a Tokio runtime with time.
pub async fn check(provider: &'static dyn Provider, sample: &Sample) -> Vec<Fault> {
    let registry = Registry::empty().with(provider);
    let mut faults = table::tables(provider);
    let text = match sample.query(provider, &registry) {
        Ok(text) => text,
        Err(why) => {
            faults.push(Fault::new("there is a query that parses", why));
            return faults;
        }
    };
    let subject = Subject {
        provider,
        registry,
        sample,
        text,
    };
    faults.extend(table::queries(&subject));
    faults.extend(secrets::offline(&subject));
    if subject.is_over_http() {
        faults.extend(bad::check(&subject).await);
        faults.extend(secrets::repeated(&subject).await);
        if sample.has_pages() {
            let invalid = pages::check(&subject).await;
            if invalid.is_empty() {
                faults.extend(cancel::check(&subject).await);
            }
            faults.extend(invalid);
        }
    }
    faults
}

/// The complete text of an error with its causes, in `Display` and `Debug`.
fn full_text(error: &ResolveError) -> String {
    let causes = crate::common::error::sources(error).map(|cause| format!("{cause} {cause:?}"));
    causes.collect::<Vec<_>>().join(" ")
}
