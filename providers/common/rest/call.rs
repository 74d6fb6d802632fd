//! A single API call: builds the request and validates the response.

use std::fmt;
use std::time::{Duration, SystemTime};

use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Method, Url};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Rest, attempt, lenient};
use crate::io::Reply;
use crate::{Kind, ResolveError, Secret};

/// If the API rejects a signed request and the local clock is off by more than this, the request is
/// signed again with the server's time. Vendors tolerate a skew of five minutes or more. Amazon's
/// SDKs also use four minutes.
const SKEW_MAX: Duration = Duration::from_mins(4);

/// A request builder for one API call.
#[derive(Clone)]
pub struct Call<'r> {
    pub(super) rest: &'r Rest<'r>,
    pub(super) method: Method,
    pub(super) operation: &'static str,
    pub(super) url: Url,
    pub(super) headers: HeaderMap,
    pub(super) body: Vec<u8>,
    /// Overrides the signature's timestamp when the local clock is wrong.
    pub(super) signed_at: Option<SystemTime>,
}

impl fmt::Debug for Call<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Call({}, {:?})", self.operation, self.rest)
    }
}

impl<'r> Call<'r> {
    pub(super) fn new(
        rest: &'r Rest<'r>,
        method: Method,
        operation: &'static str,
        url: Url,
    ) -> Self {
        Self {
            rest,
            method,
            operation,
            url,
            headers: rest.headers.clone(),
            body: Vec::new(),
            signed_at: None,
        }
    }

    /// Adds a parameter to the query string. Name and value are escaped here.
    #[must_use]
    pub fn query(mut self, name: &str, value: &str) -> Self {
        self.url.query_pairs_mut().append_pair(name, value);
        self
    }

    /// Like [`Call::query`], if there is a value.
    #[doc(hidden)]
    #[must_use]
    pub fn optional_query(self, name: &str, value: Option<impl AsRef<str>>) -> Self {
        match value {
            Some(value) => self.query(name, value.as_ref()),
            None => self,
        }
    }

    /// Like [`Call::query`], but replaces an existing value.
    #[must_use]
    pub fn only_query(mut self, name: &str, value: &str) -> Self {
        let pairs = self.url.query_pairs().into_owned();
        let others: Vec<(String, String)> = pairs.filter(|(known, _)| known != name).collect();
        self.url.query_pairs_mut().clear().extend_pairs(others);
        self.query(name, value)
    }

    /// Adds a non-secret header. `name` must be lowercase. The header is omitted if `value` is not
    /// a valid header value.
    #[must_use]
    pub fn header(mut self, name: &'static str, value: &str) -> Self {
        if let Ok(value) = HeaderValue::from_str(value) {
            self.headers.insert(HeaderName::from_static(name), value);
        }
        self
    }

    /// Sets a form as the body.
    #[must_use]
    pub fn form(mut self, pairs: &[(&str, &str)]) -> Self {
        let mut empty = self.rest.base.clone();
        empty.query_pairs_mut().clear().extend_pairs(pairs);
        self.body = empty.query().unwrap_or_default().as_bytes().to_vec();
        self.header("content-type", "application/x-www-form-urlencoded")
    }

    /// Sets JSON as the body.
    ///
    /// # Errors
    /// [`Kind::Internal`] if the value cannot be converted to JSON.
    pub fn body(mut self, value: &impl Serialize) -> Result<Self, ResolveError> {
        self.body = serde_json::to_vec(value).map_err(|error| {
            let failed = self.rest.error(Kind::Internal, self.operation);
            failed.with("cause", &error.to_string())
        })?;
        Ok(self.header("content-type", "application/json"))
    }

    /// Replaces the URL, headers and body with those of a request built by another library. The URL
    /// must be on this API's server.
    #[must_use]
    #[doc(hidden)]
    pub fn ready_made(mut self, url: Url, headers: HeaderMap, body: Vec<u8>) -> Self {
        (self.url, self.headers, self.body) = (url, headers, body);
        self
    }

    /// The client that created this call.
    pub const fn rest(&self) -> &'r Rest<'r> {
        self.rest
    }

    /// The name of the call in errors.
    #[doc(hidden)]
    pub const fn operation(&self) -> &'static str {
        self.operation
    }

    /// The URL of the call, for signatures.
    pub const fn url(&self) -> &Url {
        &self.url
    }

    /// Sends the request, and parses the JSON response into `T`.
    ///
    /// If `T` has a field that holds the list of results, do not mark it `#[serde(default)]`. An
    /// unrelated JSON object, which lacks that field, would then be read as "no results" instead of
    /// causing an error.
    ///
    /// # Errors
    /// Like [`Call::send`], and [`Kind::Answer`] for an empty body, a web page, or JSON with an
    /// unexpected structure.
    pub async fn json<T: DeserializeOwned>(&self) -> Result<T, ResolveError> {
        let reply = self.send().await?;
        self.parse(&reply)
    }

    /// Sends a login request, and returns the access token of its response.
    #[doc(hidden)]
    pub async fn access_token(&self) -> Result<Secret, ResolveError> {
        let token = self.send().await?.access_token();
        token.ok_or_else(|| self.rest.malformed(self.operation, "no token"))
    }

    /// Parses a response as JSON. In the records of a list, a field that is `null` counts as absent.
    /// A few records may have an unexpected structure; they become gaps of the answer.
    ///
    /// # Errors
    /// [`Kind::Answer`] for an empty body, a web page, or JSON with an unexpected structure.
    pub fn parse<T: DeserializeOwned>(&self, reply: &Reply) -> Result<T, ResolveError> {
        let invalid = |what: &str| self.rest.malformed(self.operation, &self.rest.scrub(what));
        if reply.body.trim_ascii().is_empty() {
            return Err(invalid("with an empty body"));
        }
        let kind = reply.header(CONTENT_TYPE.as_str()).unwrap_or_default();
        if kind.to_ascii_lowercase().contains("html") {
            return Err(invalid("a web page, not JSON"));
        }
        let (body, _encoding, _is_damaged) = encoding_rs::UTF_8.decode(&reply.body);
        let unexpected = |error| invalid(&format!("unexpected format: {error}"));
        serde_json::from_str(&body).or_else(|error| {
            let (parsed, skipped) =
                lenient::parse(body.as_bytes()).ok_or_else(|| unexpected(error))?;
            for (line, error) in skipped {
                let part = format!("record {} of a response to {}", line / 2, self.operation);
                self.rest.lookup.io.skip(part, unexpected(error))?;
            }
            Ok(parsed)
        })
    }

    /// Sends the call, and returns a successful response.
    ///
    /// # Errors
    /// Like [`Call::exchange`], and the errors that the [`super::Judge`] recognises.
    pub async fn send(&self) -> Result<Reply, ResolveError> {
        let reply = self.exchange().await?;
        self.accept(reply)
    }

    /// Checks a response from [`Call::exchange`] for API errors. Returns the response if there are
    /// none.
    ///
    /// # Errors
    /// An error of the kind that the [`super::Judge`] recognises.
    pub fn accept(&self, reply: Reply) -> Result<Reply, ResolveError> {
        match (self.rest.judge)(&reply) {
            None => Ok(reply),
            Some(kind) => Err(self.refused(kind, &reply)),
        }
    }

    /// Sends the call, and retries after transient failures. A response that is not a transient
    /// failure is returned as it is, even if it has an error status.
    ///
    /// # Errors
    /// [`Kind::Unavailable`], [`Kind::Throttled`] or [`Kind::Timeout`] if all attempts within the
    /// timeout failed; [`Kind::Answer`] if the response is too large, incomplete, or redirects to
    /// another host.
    ///
    /// # Cancel safety
    /// Dropping the future closes the connection.
    pub async fn exchange(&self) -> Result<Reply, ResolveError> {
        let reply = Box::pin(attempt::with_retries(self)).await?;
        let Some(time) = self.corrected_time(&reply) else {
            return Ok(reply);
        };
        let again = Self {
            signed_at: Some(time),
            ..self.clone()
        };
        Box::pin(attempt::with_retries(&again)).await
    }

    /// Checks whether clock skew may have made the API reject a signed request. If the local clock
    /// is more than [`SKEW_MAX`] away from the response's `Date` header, returns the server's time.
    /// The caller then signs again with that time.
    fn corrected_time(&self, reply: &Reply) -> Option<SystemTime> {
        self.rest.signer.as_ref()?;
        let theirs = httpdate::parse_http_date(reply.header("date")?).ok()?;
        let ahead = theirs.duration_since(self.rest.lookup.io.clock().now());
        let skew = ahead.unwrap_or_else(|behind| behind.duration());
        (skew > SKEW_MAX && (self.rest.judge)(reply).is_some()).then_some(theirs)
    }
}
