//! Counts the requests that fail, by their kind of error, and warns of the failures that persist.
//! That also shows trouble whose cause the agent does not know.

use std::fmt::Display;
use std::sync::Mutex;
use std::time::Duration;

use quorate_base::host::lock;
use quorate_base::types::{ErrorKind, Warning, WarningCode};
use tokio::time::Instant;

/// Longer than an election with its retries, or a person's few attempts.
const LASTS: Duration = Duration::from_secs(20);
/// As many as one caller's requests that each time out after 7 s.
const COUNT_MIN: u64 = 4;
/// An error may quote a key of any length.
const ERROR_CHARS_MAX: usize = 300;

/// Why a request has failed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Error(ErrorKind),
    /// This agent's `http_config` forbids it.
    Blocked,
}

/// Failures of one kind, without a long pause between them.
struct Streak {
    kind: Kind,
    began: Instant,
    last: Instant,
    count: u64,
    /// The count that the warning shows. Each new text causes a report, so it only doubles.
    shown: u64,
    warning: Option<Warning>,
}

/// The failures of an agent's HTTP API and DNS.
#[derive(Default)]
pub struct Failures(Mutex<Vec<Streak>>);

impl Failures {
    /// Counts a failure. `request` describes the request, and must hold no secret.
    pub fn count(&self, kind: ErrorKind, request: impl Display, error: impl Display) {
        // Readiness explains an outage.
        if !matches!(kind, ErrorKind::NoLeader | ErrorKind::NoServers) {
            self.add(Kind::Error(kind), &request, &error);
        }
    }

    /// Like [`Self::count`], for a request that this agent's own settings forbid.
    pub fn count_blocked(&self, request: impl Display, error: impl Display) {
        self.add(Kind::Blocked, &request, &error);
    }

    fn add(&self, kind: Kind, request: &dyn Display, error: &dyn Display) {
        let mut streaks = lock(&self.0);
        streaks.retain(Streak::goes_on);
        let now = Instant::now();
        let Some(streak) = streaks.iter_mut().find(|streak| streak.kind == kind) else {
            return streaks.push(Streak {
                kind,
                began: now,
                last: now,
                count: 1,
                shown: 0,
                warning: None,
            });
        };
        streak.last = now;
        streak.count += 1;
        let persists = streak.count >= COUNT_MIN && streak.began.elapsed() >= LASTS;
        if persists && streak.count >= streak.shown * 2 {
            streak.shown = streak.count;
            streak.warning = Some(streak.describe(request, error));
        }
    }

    /// Quotes an error of each kind that persists.
    pub fn warning(&self) -> Option<Warning> {
        let streaks = lock(&self.0);
        let current = streaks.iter().filter(|streak| streak.goes_on());
        Warning::joined(current.map(|streak| streak.warning.clone()))
    }
}

impl Streak {
    fn goes_on(&self) -> bool {
        self.last.elapsed() < WarningCode::RequestsFailing.clear_after()
    }

    fn describe(&self, request: &dyn Display, error: &dyn Display) -> Warning {
        let error: String = error.to_string().chars().take(ERROR_CHARS_MAX).collect();
        let (count, seconds) = (self.count, self.began.elapsed().as_secs());
        let advice = match self.kind {
            Kind::Blocked => {
                "This agent's `http_config` forbids them. If that program should be served, change \
                 the setting there, such as `block_endpoints` or `allow_write_http_from`."
            }
            Kind::Error(kind) if kind.is_refusal() => {
                "Give that program a token that exists, and has the permission for this request."
            }
            Kind::Error(_) => {
                "The cause is unknown. `quorate monitor -log-level=debug` on that machine shows each failure."
            }
        };
        Warning::new(
            format!(
                "requests keep failing, {count} within {seconds} s, such as {request}: {error}"
            ),
            advice,
        )
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_unexplained_failures_that_persist_are_quoted_until_they_end() {
        for (kind, pause, is_quoted) in [
            (ErrorKind::UnknownToken, 7, true),
            (ErrorKind::Other, 7, true),
            (ErrorKind::UnknownToken, 1, false),
            (ErrorKind::UnknownToken, 31, false),
            (ErrorKind::NoLeader, 7, false),
        ] {
            let failures = Failures::default();
            for _ in 0..5 {
                advance(Duration::from_secs(pause)).await;
                failures.count(kind, "a read", "the error");
            }
            let line = failures.warning().map(|warning| warning.line);
            let quote = "requests keep failing, 4 within 21 s, such as a read: the error";
            assert_eq!(line.as_deref(), is_quoted.then_some(quote));
            advance(WarningCode::RequestsFailing.clear_after()).await;
            assert_eq!(failures.warning(), None);
        }
    }
}
