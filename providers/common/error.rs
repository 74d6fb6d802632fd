//! Why a lookup failed, and whether to try again.
//!
//! This module does no I/O. All providers share one error type. Callers act on
//! [`ResolveError::retry`]; the other details are for operators. No detail may contain a secret.

use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::grammar::is_plain;

/// Maximum number of characters copied from an API's message into an error: about three lines.
const DETAIL_CHARS_MAX: usize = 300;

/// Maximum length of a remedy. The longest list of permissions has less than half of this.
const REMEDY_CHARS_MAX: usize = 1_000;

/// Caps the retry delay that an API can request. Without the cap, one response could stall an agent
/// for a day. The cap is above the 20 minutes that Azure requests.
const PAUSE_MAX: Duration = Duration::from_mins(30);

/// The key for the HTTP status in `ResolveError::context`. The entry exists only if the API
/// responded.
pub(crate) const STATUS: &str = "status";

/// The kind of error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Kind {
    /// The `provider=...` string is wrong. Only a person can correct it.
    Query,
    /// There are no credentials, or the API does not accept them.
    Credentials,
    /// The credentials are valid but lack a permission.
    Denied,
    /// Too many requests.
    Throttled,
    /// The API is down, or cannot be reached.
    Unavailable,
    /// No answer within the deadline.
    Timeout,
    /// The response is malformed or too large, or its pagination never ends.
    Answer,
    /// A bug in this crate.
    Internal,
    /// The `provider=...` string names a group, cluster, project or DNS name that does not exist
    /// but may be created later.
    Absent,
}

impl Kind {
    /// A short description, such as `throttled`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Query => "invalid query",
            Self::Credentials => "no usable credentials",
            Self::Denied => "not permitted",
            Self::Absent => "not found",
            Self::Throttled => "throttled",
            Self::Unavailable => "unavailable",
            Self::Timeout => "no answer in time",
            Self::Answer => "invalid data",
            Self::Internal => "internal error",
        }
    }
}

/// Whether and when to try again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retry {
    /// Do not retry. The lookup will keep failing until the user changes the query.
    Never,
    /// After a delay that the caller chooses.
    Backoff,
    /// Retry no sooner than this delay, which the API requested. It is capped at half an hour.
    After(Duration),
}

/// A failed lookup. `Display` shows provider, operation, kind and details on one line; the
/// underlying error is the `source`.
#[derive(Debug, Clone)]
pub struct ResolveError {
    kind: Kind,
    provider: &'static str,
    operation: &'static str,
    context: Vec<(&'static str, String)>,
    pause: Option<Duration>,
    /// Behind a thin pointer, which keeps results small.
    remedy: Option<Arc<String>>,
    source: Option<Arc<dyn Error + Send + Sync>>,
}

impl ResolveError {
    /// Creates an error. `operation` names the API call or step that failed, such as
    /// `DescribeInstances`.
    pub const fn new(kind: Kind, provider: &'static str, operation: &'static str) -> Self {
        Self {
            kind,
            provider,
            operation,
            context: Vec::new(),
            pause: None,
            remedy: None,
            source: None,
        }
    }

    /// An error for a query that was parsed without error, but cannot be carried out.
    #[doc(hidden)]
    pub fn query(provider: &'static str, why: impl Error + Send + Sync + 'static) -> Self {
        Self::new(Kind::Query, provider, "check the query").with_source(why)
    }

    /// Adds a named value, such as the HTTP status, to the error message. The text may come from
    /// the API, so it is stripped of control characters and cut to 300 characters. Never pass a
    /// secret.
    #[must_use]
    pub fn with(mut self, name: &'static str, detail: &str) -> Self {
        let clean = detail.chars().filter(|c| is_plain(*c));
        self.context
            .push((name, clean.take(DETAIL_CHARS_MAX).collect()));
        self
    }

    /// Sets how long the API asked clients to wait before retrying, as in `Retry-After`.
    #[must_use]
    pub fn with_pause(mut self, pause: Duration) -> Self {
        self.pause = Some(pause.min(PAUSE_MAX));
        self
    }

    /// Adds the underlying error. Its text must not contain a secret.
    #[must_use]
    pub fn with_source(mut self, source: impl Error + Send + Sync + 'static) -> Self {
        self.source = Some(Arc::new(source));
        self
    }

    /// Sets the remedy, unless code that is nearer to the cause has set one.
    #[doc(hidden)]
    #[must_use]
    pub fn with_remedy(mut self, remedy: &str) -> Self {
        let clean = remedy.chars().filter(|letter| is_plain(*letter));
        self.remedy
            .get_or_insert_with(|| Arc::new(clean.take(REMEDY_CHARS_MAX).collect()));
        self
    }

    /// What an operator has to change, in whole sentences; `None` if the cause is not known.
    /// `Display` leaves it out.
    pub fn remedy(&self) -> Option<&str> {
        self.remedy.as_deref().map(String::as_str)
    }

    /// The kind of error.
    pub const fn kind(&self) -> Kind {
        self.kind
    }

    /// Returns the name of the provider that failed. A lookup of a plain host name reports `dns`.
    pub const fn provider(&self) -> &'static str {
        self.provider
    }

    /// Returns what failed: an API call such as `DescribeInstances`, or a local step such as `read
    /// the file`.
    pub const fn operation(&self) -> &'static str {
        self.operation
    }

    /// The named values attached by `with`, such as the HTTP status, in the order they were added.
    pub fn context(&self) -> &[(&'static str, String)] {
        &self.context
    }

    /// Returns the first detail with this name.
    #[doc(hidden)]
    pub fn detail(&self, name: &str) -> Option<&str> {
        let (_, detail) = self.context.iter().find(|(known, _)| *known == name)?;
        Some(detail)
    }

    /// Returns `true` if the API rejected the credentials. Returns `false` if they were never sent,
    /// for example because their file is missing. Only a rejection has an HTTP status.
    pub(crate) fn is_refused_login(&self) -> bool {
        self.kind == Kind::Credentials && self.detail(STATUS).is_some()
    }

    /// Whether the API responded with status 404, as it does for something that was just deleted.
    #[doc(hidden)]
    pub fn is_not_found(&self) -> bool {
        self.detail(STATUS) == Some("404")
    }

    /// If the API rejected the credentials, delays the next attempt by `pause`. Some vendors lock
    /// out clients that repeat a failed login too soon. A `pause` of zero changes nothing.
    #[doc(hidden)]
    #[must_use]
    pub fn with_login_pause(self, pause: Duration) -> Self {
        if self.is_refused_login() && !pause.is_zero() {
            return self.with_pause(pause);
        }
        self
    }

    /// Returns whether and when to retry the lookup. Every error except an invalid query is
    /// retried, because an operator can fix permissions or the network while the agent runs.
    pub const fn retry(&self) -> Retry {
        match (self.kind, self.pause) {
            (Kind::Query, _) => Retry::Never,
            (_, Some(pause)) => Retry::After(pause),
            (_, None) => Retry::Backoff,
        }
    }
}

impl fmt::Display for ResolveError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.kind.as_str();
        write!(f, "{}: {}: {kind}", self.provider, self.operation)?;
        for (index, (name, detail)) in self.context.iter().enumerate() {
            let opening = if index == 0 { " (" } else { ", " };
            write!(f, "{opening}{name}: {detail}")?;
        }
        if self.context.is_empty() {
            return Ok(());
        }
        f.write_str(")")
    }
}

impl Error for ResolveError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.source
            .as_deref()
            .map(|source| -> &(dyn Error + 'static) { source })
    }
}

/// An error, followed by its sources.
pub fn sources<'a>(
    error: &'a (dyn Error + 'static),
) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| error.source())
}

/// The last of an error's sources, or the error itself.
pub fn root_cause<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    sources(error).last().unwrap_or(error)
}

/// Formats an error and its first few causes on one line. Omits repeated messages, because many
/// errors already include their cause's text.
pub fn chain(error: &dyn Error) -> String {
    const CAUSES_MAX: usize = 8;
    let mut messages: Vec<String> = Vec::new();
    let all = std::iter::successors(Some(error), |&error| error.source());
    for message in all.take(CAUSES_MAX).map(ToString::to_string) {
        if !messages.iter().any(|earlier| earlier.contains(&message)) {
            messages.push(message);
        }
    }
    messages.join(": ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vendor_text_is_sanitised_and_truncated() {
        let error = ResolveError::new(Kind::Denied, "aws", "DescribeInstances")
            .with("code", "X\r\n\u{2028}\u{202e}level=error")
            .with("message", &"m".repeat(1000));
        let text = error.to_string();
        assert!(
            text.starts_with(
                "aws: DescribeInstances: not permitted (code: Xlevel=error, message: "
            )
        );
        assert!(text.len() < 400, "{text}");
    }

    #[test]
    fn only_query_error_is_never_retried() {
        let make = |kind| ResolveError::new(kind, "aws", "x");
        assert_eq!(make(Kind::Query).retry(), Retry::Never);
        for kind in [Kind::Credentials, Kind::Denied, Kind::Timeout, Kind::Answer] {
            assert_eq!(make(kind).retry(), Retry::Backoff);
        }
    }

    #[test]
    fn retry_delay_is_capped_at_30_minutes() {
        let make = |secs| {
            ResolveError::new(Kind::Throttled, "aws", "x").with_pause(Duration::from_secs(secs))
        };
        assert_eq!(make(7).retry(), Retry::After(Duration::from_secs(7)));
        assert_eq!(make(1_200).retry(), Retry::After(Duration::from_mins(20)));
        assert_eq!(make(86_400).retry(), Retry::After(Duration::from_mins(30)));
    }
}
