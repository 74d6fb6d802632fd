//! The functions that know all providers of this process: the built-in ones and the plug-ins.

use std::path::PathBuf;

use crate::{
    AddressPolicy, Answer, AwsCredentials, AwsSdk, AwsSource, BuiltIn, Cost, Environment,
    GrammarError, Io, Keys, Limits, Lookup, Pace, Pairs, Picture, Provider, Query, QueryError,
    ResolveError, built_in_providers,
};
use crate::{aws_identity, grammar, names, plugins, redaction, registry};

/// The providers of this build, followed by the [plug-ins](plugins) that this process has loaded.
pub fn providers() -> Vec<&'static dyn Provider> {
    let built_in = built_in_providers().iter().copied();
    built_in.chain(plugins::loaded()).collect()
}

/// Splits a config string into keys and values, in their order. It checks only the grammar, not
/// whether the provider or its keys exist. Secrets are returned as they are; see [`is_secret`].
///
/// # Errors
/// [`GrammarError`] at the first violation of the grammar. It shows no part of a secret.
pub fn read_pairs(text: &str) -> Result<Pairs, GrammarError> {
    redaction::read(text, &tables(&providers()))
}

/// The reverse of [`read_pairs`], for unique keys. Secrets are written as they are.
pub fn write_pairs(pairs: &Pairs) -> String {
    let (mut text, pairs) = (String::new(), pairs.iter());
    let _a_string_takes_all =
        grammar::write(&mut text, pairs.map(|(key, value)| (&**key, &**value)));
    text
}

/// Returns `true` if the value of `key` must be redacted. If `provider` defines the key, that
/// definition decides. Any other key is secret if some provider marks it as secret, or if the key's
/// name suggests a secret.
pub fn is_secret(provider: &str, key: &str) -> bool {
    redaction::is_secret(provider, key, &tables(&providers()))
}

/// How much load a lookup of this query puts on other systems. An unknown provider is assumed to
/// call a remote API.
pub fn cost(query: &Query) -> Cost {
    find(query.provider(), &providers()).map_or(Cost::Calls, Provider::cost)
}

/// Prepares any string for logging: replaces possible secrets with `****`, and puts the result on
/// one line.
///
/// In a `provider=...` string, even an invalid one, only known key names and non-secret values stay
/// visible. In any other string, such as an address, the text after a `=` or after a word like
/// `token` is hidden. In URLs, `user:password` and the query string are always hidden.
pub fn redact(text: &str) -> String {
    redact_as(text, grammar::MASK)
}

/// Does what [`redact`] does, and writes `mask` in place of each secret.
pub fn redact_as(text: &str, mask: &str) -> String {
    redaction::redacted(text, mask, &tables(&providers()))
}

/// Returns one value of a config string for display, redacted if it is secret. For an unknown
/// provider, the value is redacted only if the key's name suggests a secret.
pub fn redact_value(provider: &str, key: &str, value: &str) -> String {
    redaction::value(provider, key, value, &tables(&providers()))
}

/// Resolves a query within `limits`.
///
/// # Errors
/// Those of [`resolve`](crate::resolve()).
pub async fn resolve_within(
    query: &Query,
    io: &Io,
    limits: &Limits,
) -> Result<Answer, ResolveError> {
    registry::resolve_among(&providers(), Lookup { query, io, limits }).await
}

/// Returns all addresses of a host name, IPv4 and IPv6, within the default time limit. An IP
/// address is returned as it is. If the lookup of one address family fails, the answer has a
/// [`Gap`](crate::Gap).
///
/// # Errors
/// [`ResolveError`] if there is no address or the resolver does not answer; never an empty list.
pub async fn lookup(host: &str, io: &Io) -> Result<Answer, ResolveError> {
    names::lookup(host, io, &Limits::default()).await
}

/// Finds the AWS region of this program: that of `AWS_REGION` or `AWS_DEFAULT_REGION`, or else the
/// one that `source` leads to.
///
/// # Errors
/// [`ResolveError`] if there is none.
pub async fn aws_region(io: &Io, source: AwsSource) -> Result<String, ResolveError> {
    if let Some(region) = aws_identity::named_region(io) {
        return Ok(region);
    }
    if let Some(sdk) = aws_sdk_for(io, source) {
        return (sdk.region)(io).await;
    }
    Box::pin(aws_identity::instance_region(io, source)).await
}

/// Finds the AWS credentials of this program. A web identity is exchanged at the STS of `region`.
///
/// # Errors
/// [`ResolveError`] if `source` has none, or does not answer.
pub async fn aws_credentials(
    io: &Io,
    source: AwsSource,
    region: &str,
) -> Result<AwsCredentials, ResolveError> {
    if let Some(sdk) = aws_sdk_for(io, source) {
        return (sdk.credentials)(io, region).await;
    }
    Box::pin(aws_identity::credentials(io, source)).await
}

/// Amazon's SDK, if this build has it and it is to answer for `source`.
fn aws_sdk_for(io: &Io, source: AwsSource) -> Option<AwsSdk> {
    if source == AwsSource::Chain && matches!(io.environment(), Environment::Process) {
        BuiltIn::linked().aws
    } else {
        None
    }
}

impl Query {
    /// Parses a `provider=... key=value` string, and validates it as far as possible without I/O.
    ///
    /// # Errors
    /// [`QueryError`] for the first mistake. It never contains a secret.
    pub fn parse(text: &str) -> Result<Self, QueryError> {
        Self::parse_among(text, &providers())
    }

    #[doc(hidden)]
    pub fn parse_among(text: &str, providers: &[&dyn Provider]) -> Result<Self, QueryError> {
        let tables = tables(providers);
        let pairs = redaction::read(text, &tables).map_err(QueryError::Grammar)?;
        Self::checked(pairs, &tables, providers)
            .map_err(|error| redaction::masked_error(text, error, &tables))
    }

    /// Builds a query from pairs, and validates it as [`Self::parse`] does.
    #[doc(hidden)]
    pub fn checked(
        pairs: Pairs,
        tables: &[(&'static str, Keys)],
        providers: &[&dyn Provider],
    ) -> Result<Self, QueryError> {
        let query = Self::from_pairs(pairs, tables)?;
        match find(query.provider(), providers) {
            Some(provider) => {
                AddressPolicy::from_query(&query, provider.order(&query))?;
                provider.check(&query).map(|()| query)
            }
            None => Ok(query),
        }
    }
}

/// Renders a config string with secrets redacted and a `^` under the error's position. Returns
/// `None` if there is nothing to point at, as with a missing key.
pub fn picture(text: &str, error: &QueryError) -> Option<Picture> {
    redaction::picture(text, error, &tables(&providers()))
}

/// Returns the directories from which the query reads files, if any. Watch them to learn when the
/// result may have changed. Watching the files themselves is not enough, because they are often
/// replaced.
pub fn folders(query: &Query) -> Vec<PathBuf> {
    find(query.provider(), &providers()).map_or_else(Vec::new, |provider| provider.folders(query))
}

/// Returns the minimum delays between repeated lookups of `query`. An unknown provider has no
/// minimum.
pub fn pace(query: &Query) -> Pace {
    find(query.provider(), &providers()).map_or_else(Pace::default, |provider| provider.pace(query))
}

/// Resolves a query within the default [`Limits`].
///
/// # Errors
/// [`ResolveError`] if nothing could be read, or if a response did not have the form of the API.
///
/// # Cancel safety
/// Dropping the future ends the lookup and leaves nothing behind.
pub async fn resolve(query: &Query, io: &Io) -> Result<Answer, ResolveError> {
    resolve_within(query, io, &Limits::default()).await
}

/// The name and the keys of each provider.
#[doc(hidden)]
pub fn tables(providers: &[&dyn Provider]) -> Vec<(&'static str, Keys)> {
    let table = |provider: &&dyn Provider| (provider.name(), provider.keys());
    providers.iter().map(table).collect()
}

/// The provider with this name.
#[doc(hidden)]
pub fn find<'a>(name: &str, providers: &[&'a dyn Provider]) -> Option<&'a dyn Provider> {
    let mut known = providers.iter().copied();
    known.find(|provider| provider.name() == name)
}
