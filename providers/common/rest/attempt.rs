//! Retries an API call after transient failures, with exponential backoff and jitter.

use std::sync::Arc;
use std::time::Duration;

use reqwest::{Method, Url};

use super::Call;
use super::classify::is_transient;
use super::pages::is_same_server;
use crate::io::{HttpError, Reply, Request};
use crate::{Kind, ResolveError, Retry};

/// Maximum number of attempts per API call. The goal is to survive four failures in a row: two
/// throttled responses, a 5xx and a connection reset. That takes five attempts, and the sixth is a
/// margin.
const ATTEMPTS_MAX: u32 = 6;

/// Initial backoff, doubled with each attempt. The actual delay is a random 50 to 100 % of it.
const BACKOFF_INITIAL: Duration = Duration::from_millis(250);

/// Cap on the exponential backoff. The cap is low because the lookup timeout is short. If the API
/// asks for a delay, that delay may exceed the cap.
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// Maximum jitter before the first retry of a throttled call. It doubles with each attempt. The
/// jitter is added to any delay that the API requests.
///
/// Jitter spreads out the retries of agents that start together. We simulated 20,000 starts of 200
/// agents against an API that allows 20 calls per second. With 6 s of jitter, 1.7 % of the agents
/// needed a fifth call. With 7 s, 0.3 % did, and with 8 s none. We add 2 s as a margin for slow
/// machines.
const JITTER_INITIAL: Duration = Duration::from_secs(10);

/// One attempt may take a third of the lookup's timeout. If a request hangs, there is still time to
/// retry it.
const ATTEMPT_TIMEOUT_DIVISOR: u32 = 3;

/// The retry of a throttled call needs this much time. If the deadline cut it off, a timeout would
/// be reported instead of the API's error.
const RETRY_ROOM: Duration = Duration::from_millis(500);

/// Maximum number of redirects followed in one attempt.
const REDIRECTS_MAX: usize = 3;

/// A failed attempt.
enum Failure {
    /// Another attempt may succeed.
    Transient(ResolveError),
    Permanent(ResolveError),
}

/// Sends the call, and retries transient failures until the attempts or the time run out.
pub(super) async fn with_retries(call: &Call<'_>) -> Result<Reply, ResolveError> {
    let clock = call.rest.lookup.io.clock();
    let mut attempt = 0;
    loop {
        attempt += 1;
        let error = match once(call).await {
            Ok(reply) => return Ok(reply),
            Err(Failure::Permanent(error)) => return Err(error),
            Err(Failure::Transient(error)) => error,
        };
        let is_throttled = error.kind() == Kind::Throttled;
        if is_throttled {
            call.rest.lookup.io.notes().add_throttling();
        }
        let left = call.rest.left();
        let pause = delay(&error, attempt, left, clock.chance());
        let is_too_late = left.saturating_sub(pause) < RETRY_ROOM;
        let is_left_to_caller = is_throttled && (call.rest.lookup.io.is_paced || is_too_late);
        if attempt >= ATTEMPTS_MAX || pause >= left || is_left_to_caller {
            return Err(error.with("tries", &attempt.to_string()));
        }
        clock.sleep(pause).await;
    }
}

/// Returns the delay before the next attempt. If the API requested a delay, the result is at
/// least that long. `left` is the time until the deadline, and `chance` is a random number from
/// 0 to 1.
fn delay(error: &ResolveError, attempt: u32, left: Duration, chance: f64) -> Duration {
    let chance = chance.clamp(0.0, 1.0);
    let backoff = doubled(BACKOFF_INITIAL, attempt).min(BACKOFF_MAX);
    let least = match error.retry() {
        Retry::After(requested) => requested,
        Retry::Backoff | Retry::Never => backoff.mul_f64(0.5 + chance / 2.0),
    };
    if error.kind() != Kind::Throttled {
        return least;
    }
    // Spend at most half of the remaining time on jitter, so that the retry has time to run.
    let room = left.saturating_sub(least) / 2;
    let spread = doubled(JITTER_INITIAL, attempt).min(room);
    least.saturating_add(spread.mul_f64(chance))
}

/// Exponential backoff: `first` for attempt 1, and twice as long for each further attempt.
pub(crate) fn doubled(first: Duration, attempt: u32) -> Duration {
    first.saturating_mul(1 << attempt.saturating_sub(1).min(16))
}

/// Sends the call once. A response that reports a permanent error is returned as it is.
async fn once(call: &Call<'_>) -> Result<Reply, Failure> {
    let longest = call.rest.lookup.limits.deadline / ATTEMPT_TIMEOUT_DIVISOR;
    let time = call.rest.left().min(longest);
    let outcome = tokio::time::timeout(time, follow_redirects(call)).await;
    let reply = outcome.map_err(|_elapsed| {
        let error = call.rest.error(Kind::Timeout, call.operation);
        Failure::Transient(error.with("timeout per attempt", &format!("{time:?}")))
    })??;
    match (call.rest.judge)(&reply).filter(|kind| is_transient(*kind)) {
        None => Ok(reply),
        Some(kind) => Err(Failure::Transient(call.refused(kind, &reply))),
    }
}

/// Sends the request, following same-origin redirects for GET and HEAD.
async fn follow_redirects(call: &Call<'_>) -> Result<Reply, Failure> {
    let (lookup, mut url) = (call.rest.lookup, call.url.clone());
    for _redirect in 0..=REDIRECTS_MAX {
        // A provider may have taken the refusal for a gap, and gone on to its next zone.
        lookup.check_size().map_err(Failure::Permanent)?;
        let (http, request) = (lookup.io.http(), request(call, url.clone()));
        let sent = match (&call.rest.socket, &call.rest.server_name) {
            (Some(path), _) => http.send_to_socket(request, path),
            (None, Some(name)) => http.send_with_server_name(request, name),
            (None, None) => http.send(request),
        };
        let reply = sent.await.map_err(|error| failed(call, error))?;
        lookup
            .count_bytes(reply.body.len())
            .map_err(Failure::Permanent)?;
        let is_redirect = matches!(reply.status, 301 | 302 | 303 | 307 | 308);
        let Some(target) = reply.header("location").filter(|_| is_redirect) else {
            return Ok(reply);
        };
        let next = url.join(target).ok();
        let is_followed = call.method == Method::GET || call.method == Method::HEAD;
        let next = next.filter(|next| is_followed && is_same_server(next, &call.url));
        url =
            next.ok_or_else(|| redirect_error(call, reply.status, "a redirect to another server"))?;
    }
    Err(redirect_error(call, 302, "too many redirects"))
}

fn redirect_error(call: &Call<'_>, status: u16, what: &str) -> Failure {
    let error = call.rest.error(Kind::Answer, call.operation);
    let error = error.with("status", &status.to_string());
    Failure::Permanent(error.with("reply", what))
}

fn request(call: &Call<'_>, url: Url) -> Request {
    let mut request = Request {
        method: call.method.clone(),
        url,
        headers: call.headers.clone(),
        body: call.body.clone(),
        body_bytes_max: call.rest.lookup.limits.body_bytes,
        route: Arc::clone(&call.rest.route),
    };
    if let Some(signer) = &call.rest.signer {
        let now = call.rest.lookup.io.clock().now();
        signer.sign(&mut request, call.signed_at.unwrap_or(now));
    }
    request
}

/// Converts a transport error, and decides whether the request may be retried.
fn failed(call: &Call<'_>, error: HttpError) -> Failure {
    let (kind, is_retryable) = match error {
        HttpError::Connect { .. } | HttpError::Broken { .. } => (Kind::Unavailable, true),
        HttpError::Cut { .. } => (Kind::Answer, true),
        HttpError::TooLarge { .. } => (Kind::Answer, false),
        // The TLS or proxy settings are unusable. An operator can fix a certificate file while the
        // agent runs, so avoid `Kind::Query`: that kind would stop all further lookups.
        HttpError::Route { .. } => (Kind::Unavailable, false),
        HttpError::Shut => (Kind::Internal, false),
    };
    let mut failed = call.rest.error(kind, call.operation);
    if let (HttpError::Connect { .. }, None) = (&error, &call.rest.socket) {
        failed = failed.with("host", call.url.host_str().unwrap_or_default());
    }
    let failed = failed.with_source(error);
    if is_retryable {
        Failure::Transient(failed)
    } else {
        Failure::Permanent(failed)
    }
}
