//! A registry that lets other crates add their own providers to the built-in set.

use crate::grammar::MASK;
use crate::provider::{Limits, Lookup, Pace, Provider};
use crate::redaction;
use crate::resolve;
use crate::{Answer, Io, Kind, Query, QueryError, ResolveError, built_in_providers, find, tables};

/// A set of providers with unique names. Use it to add providers from another crate. The free
/// functions, such as `resolve`, know only the built-in providers.
#[derive(Debug, Clone)]
pub struct Registry {
    providers: Vec<&'static dyn Provider>,
}

impl Default for Registry {
    /// The providers of this build.
    fn default() -> Self {
        Self::builtin()
    }
}

impl Registry {
    /// The providers of this build.
    pub fn builtin() -> Self {
        Self {
            providers: built_in_providers().to_vec(),
        }
    }

    /// No provider.
    pub const fn empty() -> Self {
        Self {
            providers: Vec::new(),
        }
    }

    /// Adds a provider, replacing any existing provider with the same name.
    #[must_use]
    pub fn with(mut self, provider: &'static dyn Provider) -> Self {
        self.providers
            .retain(|known| known.name() != provider.name());
        self.providers.push(provider);
        self.providers.sort_by_key(|known| known.name());
        self
    }

    /// The providers, sorted by name.
    pub fn providers(&self) -> &[&'static dyn Provider] {
        &self.providers
    }

    /// Like [`Query::parse`].
    ///
    /// # Errors
    /// Like [`Query::parse`].
    pub fn parse(&self, text: &str) -> Result<Query, QueryError> {
        Query::parse_among(text, &self.providers)
    }

    /// Like [`crate::pace`].
    pub fn pace(&self, query: &Query) -> Pace {
        find(query.provider(), &self.providers)
            .map_or_else(Pace::default, |provider| provider.pace(query))
    }

    /// Like [`crate::redact`].
    pub fn redact(&self, text: &str) -> String {
        redaction::redacted(text, MASK, &tables(&self.providers))
    }

    /// Like [`crate::resolve_within`].
    ///
    /// # Errors
    /// Like [`crate::resolve()`], and [`Kind::Query`] if the query's provider is not in this
    /// registry.
    ///
    /// # Cancel safety
    /// Dropping the future ends the lookup and leaves nothing behind.
    pub async fn resolve(
        &self,
        query: &Query,
        io: &Io,
        limits: &Limits,
    ) -> Result<Answer, ResolveError> {
        resolve_among(&self.providers, Lookup { query, io, limits }).await
    }
}

/// Finds the query's provider among `providers`, and runs the lookup with it.
pub(crate) async fn resolve_among(
    providers: &[&dyn Provider],
    lookup: Lookup<'_>,
) -> Result<Answer, ResolveError> {
    let name = lookup.query.provider();
    let Some(provider) = find(name, providers) else {
        let error = ResolveError::new(Kind::Query, name, "resolve");
        return Err(error.with("cause", "the provider is not registered"));
    };
    let pause = provider.pace(lookup.query).refused;
    let outcome = resolve::run(provider, lookup).await;
    outcome.map_err(|error| error.with_login_pause(pause))
}
