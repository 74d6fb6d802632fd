//! Counts the requests that fail, by their kind of error, and warns of the failures that persist.
//! That also shows trouble whose cause the agent does not know.

use std::sync::Mutex;
use std::time::Duration;

use quorate_api::ErrorKind;
use quorate_base::host::lock;
use quorate_base::types::{Warning, WarningCode};
use tokio::sync::watch;
use tokio::time::Instant;

use super::listener::Origin;
use super::reply::Refusal;

/// Longer than an election with its retries, or a person's few attempts.
const LASTS: Duration = Duration::from_secs(20);
/// As many as one caller's requests that each time out after 7 s.
const COUNT_MIN: u64 = 4;
/// An error may quote a key of any length.
const ERROR_CHARS_MAX: usize = 300;

/// Failures of one kind, without a long pause between them.
struct Streak {
    kind: ErrorKind,
    began: Instant,
    last: Instant,
    count: u64,
    /// The count that the warning shows. Each new text causes a report, so it only doubles.
    shown: u64,
    warning: Option<Warning>,
}

#[derive(Default)]
pub(crate) struct Failures {
    streaks: Mutex<Vec<Streak>>,
    /// Is sent again with each failure that persists.
    pub(super) warning: watch::Sender<Option<Warning>>,
}

impl Failures {
    pub(super) fn count(&self, refusal: &Refusal, endpoint: &str, origin: Origin) {
        let kind = refusal.kind;
        // Readiness and the warnings about limits explain the others.
        let is_outage = matches!(kind, ErrorKind::NoLeader | ErrorKind::NoServers);
        if is_outage || !(refusal.is_failure() || kind.is_refusal()) {
            return;
        }
        let mut streaks = lock(&self.streaks);
        streaks.retain(|streak| streak.last.elapsed() < WarningCode::RequestsFailing.clear_after());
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
        if streak.count < COUNT_MIN || streak.began.elapsed() < LASTS {
            return;
        }
        if streak.count >= streak.shown * 2 {
            streak.shown = streak.count;
            streak.warning = Some(describe(streak, refusal, endpoint, origin));
        }
        let all = streaks.iter().map(|streak| streak.warning.clone());
        self.warning.send_replace(Warning::joined(all));
    }
}

fn describe(streak: &Streak, refusal: &Refusal, endpoint: &str, origin: Origin) -> Warning {
    let error: String = refusal.to_string().chars().take(ERROR_CHARS_MAX).collect();
    let (count, seconds) = (streak.count, streak.began.elapsed().as_secs());
    let caller = origin.0.map_or_default(|ip| format!(" from {ip}"));
    let advice = if streak.kind.is_refusal() {
        "Give that program a token that exists, and has the permission for this request."
    } else {
        "The cause is unknown. `quorate monitor -log-level=debug` on that machine shows each failure."
    };
    Warning::new(
        format!(
            "requests keep failing, {count} within {seconds} s, such as one to {endpoint}{caller}: {error}"
        ),
        advice,
    )
}

#[cfg(test)]
mod tests {
    use quorate_api::NodeError;
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_unexplained_failures_that_persist_are_quoted() {
        let unknown_token = || Refusal::from(NodeError::of_kind(ErrorKind::UnknownToken, ""));
        let rows = [
            (unknown_token(), 7, Some("ACL not found")),
            (Refusal::failed("timed out"), 7, Some("timed out")),
            (unknown_token(), 1, None),
            (unknown_token(), 31, None),
            (Refusal::not_found("no key"), 7, None),
            (NodeError::NoLeader.into(), 7, None),
        ];
        for (refusal, pause, quoted) in rows {
            let failures = Failures::default();
            for _ in 0..5 {
                failures.count(&refusal, "/v1/kv/", Origin(None));
                advance(Duration::from_secs(pause)).await;
            }
            let line = failures
                .warning
                .borrow()
                .clone()
                .map(|warning| warning.line);
            let start = "requests keep failing, 4 within 21 s, such as one to /v1/kv/";
            assert_eq!(line, quoted.map(|error| format!("{start}: {error}")));
        }
    }
}
