//! Decides when a query is looked up again.
//!
//! This module does no I/O. The caller supplies the random number for jitter.

use std::time::Duration;

use crate::rest::doubled;
use crate::{Answer, ResolveError, Retry};

/// Minimum interval between lookups, whatever the answer's TTL is. Name servers rarely use a
/// smaller TTL.
pub(super) const REFRESH_MIN: Duration = Duration::from_secs(1);

/// The backoff after the first failed lookup. It doubles with each further failure. Jitter shortens
/// each delay by up to half.
const BACKOFF_FIRST: Duration = Duration::from_secs(1);

/// The initial backoff after a lookup that returned only some of its results. A retry is less
/// urgent than after a total failure, because a partial list of addresses is enough to join the
/// cluster. The API is also likely to be overloaded.
const BACKOFF_PARTIAL: Duration = Duration::from_secs(10);

/// The minimum width of the jitter range for an API's `Retry-After` delay. Jitter keeps clients
/// from all retrying at once. The range widens with repeated failures.
const JITTER_MIN: Duration = Duration::from_secs(10);

/// Limits for the interval of a query.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bounds {
    /// Minimum interval that the provider allows.
    pub(super) min: Duration,
    /// Maximum interval while lookups succeed.
    pub(super) refresh: Duration,
}

/// Returns the delay until the next lookup, or `None` if the query has failed permanently.
/// `failures` is the number of lookups in a row that failed or were partial, including the lookup
/// that produced `outcome`.
pub(super) fn delay(
    outcome: Result<&Answer, &ResolveError>,
    failures: u32,
    bounds: Bounds,
    chance: f64,
) -> Option<Duration> {
    let Bounds { min, refresh } = bounds;
    let chance = chance.clamp(0.0, 1.0);
    let again = |first, retry| match retry {
        Retry::Never => None,
        Retry::Backoff => {
            let delay = doubled(first, failures).min(refresh);
            Some(delay.mul_f64(0.5 + chance / 2.0))
        }
        Retry::After(time) => Some(time + jitter(time, failures).mul_f64(chance)),
    };
    let next = match outcome {
        Err(error) => again(BACKOFF_FIRST, error.retry()),
        Ok(answer) if answer.is_complete() => {
            let stays = answer.fresh_for.unwrap_or(refresh);
            let interval = stays.max(REFRESH_MIN).min(refresh);
            Some(interval.mul_f64(1.0 + chance / 4.0))
        }
        Ok(answer) => {
            let retries = answer.gaps.iter().map(|gap| gap.error.retry());
            let pauses = retries.map(|retry| again(BACKOFF_PARTIAL, retry));
            // Each zone or page that failed has its own retry delay, so wait for the longest.
            // Permanent failures have no delay. If all failures are permanent, repeat the query at
            // the normal interval.
            Some(pauses.flatten().max().unwrap_or(refresh))
        }
    };
    next.map(|delay| delay.max(min))
}

fn jitter(asked: Duration, failures: u32) -> Duration {
    doubled(JITTER_MIN, failures.min(3)).max(asked / 4)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Gap, Kind};

    const REFRESH: Bounds = Bounds {
        min: Duration::ZERO,
        refresh: Duration::from_mins(5),
    };

    fn secs(delay: Option<Duration>) -> Option<f64> {
        delay.map(|delay| delay.as_secs_f64())
    }

    #[test]
    fn refresh_delay_follows_ttl() {
        let rows = [
            (None, 0.0, 300.0),
            (None, 1.0, 375.0),
            (Some(60), 0.0, 60.0),
            (Some(60), 1.0, 75.0),
            (Some(0), 0.0, 1.0),
            (Some(86_400), 0.0, 300.0),
        ];
        for (ttl, chance, wanted) in rows {
            let answer = Answer {
                fresh_for: ttl.map(Duration::from_secs),
                ..Answer::default()
            };
            let found = delay(Ok(&answer), 0, REFRESH, chance);
            assert_eq!(secs(found), Some(wanted), "{ttl:?} {chance}");
        }
    }

    #[test]
    fn retry_delay_follows_error() {
        let error = |kind| ResolveError::new(kind, "http", "list");
        let wait = error(Kind::Throttled).with_pause(Duration::from_mins(1));
        let rows = [
            (error(Kind::Query), 1, 0.0, None),
            (error(Kind::Timeout), 1, 0.0, Some(0.5)),
            (error(Kind::Timeout), 3, 1.0, Some(4.0)),
            (error(Kind::Denied), 60, 1.0, Some(300.0)),
            (wait.clone(), 1, 0.0, Some(60.0)),
            (wait, 1, 1.0, Some(75.0)),
        ];
        for (error, failures, chance, wanted) in rows {
            let found = delay(Err(&error), failures, REFRESH, chance);
            assert_eq!(secs(found), wanted, "{error} {failures} {chance}");
        }
    }

    #[test]
    fn delay_respects_provider_minimum() {
        let bounds = Bounds {
            min: Duration::from_mins(1),
            ..REFRESH
        };
        let error = |kind| ResolveError::new(kind, "http", "list");
        let soon = Answer {
            fresh_for: Some(Duration::ZERO),
            ..Answer::default()
        };
        let (busy, wrong) = (error(Kind::Unavailable), error(Kind::Query));
        for (outcome, wanted) in [
            (Ok(&soon), Some(60.0)),
            (Ok(&Answer::default()), Some(300.0)),
            (Err(&busy), Some(60.0)),
            (Err(&wrong), None),
        ] {
            assert_eq!(secs(delay(outcome, 1, bounds, 0.0)), wanted, "{outcome:?}");
        }
    }

    #[test]
    fn gap_is_retried_later_than_error() {
        let error = ResolveError::new(Kind::Unavailable, "http", "list");
        let gap = Gap {
            part: "zone b".to_owned(),
            error,
        };
        let answer = Answer {
            gaps: vec![gap],
            ..Answer::default()
        };
        let found = delay(Ok(&answer), 1, REFRESH, 1.0);
        assert_eq!(secs(found), Some(10.0));
    }
}
