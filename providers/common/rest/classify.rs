//! Classifies responses by status, and extracts error codes, messages and retry delays.

use std::time::{Duration, SystemTime};

use quick_xml::events::Event;
use serde_json::Value;

use super::Call;
use super::remedy::Denial;
use crate::error::STATUS;
use crate::io::Reply;
use crate::{Kind, ResolveError};

/// A function that classifies a response: it returns the kind of error, or `None` for success. If a
/// vendor has its own error codes, check them first and pass other responses to [`judge_status`]:
///
/// ```ignore
/// fn judge(reply: &Reply) -> Option<Kind> {
///     match code(reply) {
///         Some("rate_limit_exceeded") => Some(Kind::Throttled),
///         _ => judge_status(reply),
///     }
/// }
/// ```
pub type Judge = fn(&Reply) -> Option<Kind>;

/// Classifies a response by its HTTP status alone; `None` for success.
pub fn judge_status(reply: &Reply) -> Option<Kind> {
    match reply.status {
        200..=299 => None,
        401 => Some(Kind::Credentials),
        403 => Some(Kind::Denied),
        429 => Some(Kind::Throttled),
        503 if reply.header("retry-after").is_some() => Some(Kind::Throttled),
        // 407 comes from a proxy.
        407 | 408 | 425 | 500..=599 => Some(Kind::Unavailable),
        _ => Some(Kind::Answer),
    }
}

/// Whether retrying a moment later may help.
pub(super) const fn is_transient(kind: Kind) -> bool {
    matches!(kind, Kind::Throttled | Kind::Unavailable | Kind::Timeout)
}

/// Headers with a retry delay in milliseconds: the first two are Microsoft's, the third is
/// Amazon's.
const MILLIS: [&str; 3] = ["retry-after-ms", "x-ms-retry-after-ms", "x-amz-retry-after"];

/// Hetzner's Robot API sends its retry delay in the response body instead of `Retry-After`. This is
/// the JSON pointer to that delay, which is in seconds.
const INTERVAL: &str = "/error/interval";

/// The retry delay requested by a response. `Retry-After` holds seconds or a date (RFC 9110,
/// section 10.2.3). If the vendor's own header gives a delay in milliseconds, that header takes
/// precedence.
fn pause(reply: &Reply, now: SystemTime) -> Option<Duration> {
    let millis = |name: &&str| reply.header(name)?.trim().parse().ok();
    if let Some(millis) = MILLIS.iter().find_map(millis) {
        return Some(Duration::from_millis(millis));
    }
    let Some(text) = reply.header("retry-after").map(str::trim) else {
        let body: Value = serde_json::from_slice(&reply.body).ok()?;
        return body.pointer(INTERVAL)?.as_u64().map(Duration::from_secs);
    };
    if let Ok(seconds) = text.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let date = httpdate::parse_http_date(text).ok()?;
    Some(date.duration_since(now).unwrap_or_default())
}

impl Call<'_> {
    /// Builds an error from a response's status, error code, message and retry delay.
    pub(super) fn refused(&self, kind: Kind, reply: &Reply) -> ResolveError {
        let rest = self.rest;
        let mut error = rest
            .error(kind, self.operation)
            .with(STATUS, &reply.status.to_string());
        if let Some(code) = code(&reply.body) {
            error = error.with("code", &rest.scrub(&code));
        }
        if let Some(message) = message(&reply.body).or_else(|| plain(reply)) {
            error = error.with("message", &rest.scrub(&message));
        }
        let denial = Denial {
            provider: error.provider(),
            operation: self.operation,
            path: self.url.path(),
            code: &code(&reply.body).unwrap_or_default(),
            reply,
        };
        if kind == Kind::Denied
            && let Some(remedy) = denial.remedy()
        {
            error = error.with_remedy(&rest.scrub(&remedy));
        }
        match pause(reply, rest.lookup.io.clock().now()) {
            Some(pause) => error.with_pause(pause),
            None => error,
        }
    }
}

/// The fields in which APIs return error messages, most specific first.
const MESSAGES: &[&str] = &[
    "/error/message",
    "/error/error_message",
    "/error_description",
    "/errorMessage",
    "/message",
    "/errors/0/message",
    "/errors/0/reason",
    "/error/code",
    "/error",
    "/Message",
    "/Response/Error/Message",
    "/messages/0/default_message",
    "/detail",
];

/// Only this many bytes at the start of an XML error response are searched.
const ERROR_BYTES_MAX: usize = 16 << 10;

/// Returns the text of the first element called `name` in an XML error response.
pub fn xml_element(body: &[u8], name: &str) -> Option<String> {
    let text = String::from_utf8_lossy(body.get(..ERROR_BYTES_MAX).unwrap_or(body));
    let mut reader = quick_xml::Reader::from_str(&text);
    loop {
        match reader.read_event().ok()? {
            Event::Start(tag) if tag.name().as_ref() == name => {
                let inner = reader.read_text(tag.name()).ok()?;
                let inner = quick_xml::escape::unescape(inner.trim()).ok()?;
                return (!inner.is_empty()).then(|| inner.into_owned());
            }
            Event::Eof => return None,
            _ => {}
        }
    }
}

/// Extracts the error code from an Amazon (XML or JSON) or Azure (JSON) error response. Strips the
/// `namespace#` prefix that Amazon's JSON may have.
#[doc(hidden)]
pub fn code(body: &[u8]) -> Option<String> {
    if let Some(code) = xml_element(body, "Code") {
        return Some(code);
    }
    let body: Value = serde_json::from_slice(body).ok()?;
    let places = ["/__type", "/error/code"];
    let mut codes = places
        .iter()
        .filter_map(|place| body.pointer(place)?.as_str());
    let code = codes.next()?;
    let name = code.rsplit('#').next().unwrap_or(code);
    Some(name.to_owned()).filter(|name| !name.is_empty())
}

fn message(body: &[u8]) -> Option<String> {
    if let Some(message) = xml_element(body, "Message") {
        return Some(message);
    }
    let body: Value = serde_json::from_slice(body).ok()?;
    let mut texts = MESSAGES
        .iter()
        .filter_map(|place| body.pointer(place)?.as_str());
    // OpenStack's compute service puts the message below the name of the fault.
    let nested = || {
        body.as_object()?
            .values()
            .find_map(|fault| fault.get("message")?.as_str())
    };
    texts
        .find(|text| !text.is_empty())
        .or_else(nested)
        .map(str::to_owned)
}

/// The first line of a `text/plain` response.
fn plain(reply: &Reply) -> Option<String> {
    let kind = reply.header("content-type").unwrap_or_default();
    if !kind.starts_with("text/plain") {
        return None;
    }
    let text = std::str::from_utf8(&reply.body).ok()?;
    let line = text.lines().map(str::trim).find(|line| !line.is_empty());
    line.map(str::to_owned)
}
