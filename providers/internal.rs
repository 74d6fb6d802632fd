//! What Quorate's own crates need beyond the library. **Nothing here is promised**: any release may
//! change or remove it. The same holds for a method or field elsewhere in this crate that names one
//! of these types.

pub use crate::common::answer::{Phase, is_private};
pub use crate::common::aws_identity::{AwsCredentials, AwsSource};
pub use crate::common::built_in::{AwsSdk, BuiltIn, StorageToken, built_in_providers};
pub use crate::common::error::{chain, root_cause, sources};
pub use crate::common::grammar::{Broken, KEYS_MAX, Mistake, Pairs, TEXT_BYTES_MAX, is_plain};
pub use crate::common::instance::{detect_cloud, instance_metadata};
pub use crate::common::io::tls::cryptography;
pub use crate::common::io::{
    Clock, Command, Dns, DnsError, Exec, ExecError, FakeClock, FakeDns, FakeExec, FakeFiles, File,
    FileError, Files, Http, HttpError, Identity, Known, Multicast, Output, Question, Record,
    RecordData, RecordKind, Request, Route, SystemClock, SystemExec, SystemFiles, SystemMulticast,
};
pub use crate::common::keys::{Check, Need};
pub use crate::common::policy::AddressPolicy;
pub use crate::common::rest::{judge_status, xml_element};
pub use crate::common::storage::StorageAccess;
pub use crate::common::text::{TextError, decode_text};
pub use crate::common::time::parse_duration;
pub use crate::exec::plugins;

use crate::common::{aws_identity, grammar, names, redaction, registry};
use crate::{
    Answer, Cost, Environment, GrammarError, Io, Limits, Lookup, Provider, Query, ResolveError,
    find, tables,
};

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
/// Those of [`resolve`](crate::resolve).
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
