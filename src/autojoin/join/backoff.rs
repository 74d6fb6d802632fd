//! Computes the delays between join attempts. Each delay is returned as a range, and the caller
//! picks a random duration in that range.
//!
//! Uses "full jitter": the delay ranges from zero to a cap that doubles with each attempt. Full
//! jitter needs the fewest requests, and spreads out the retries of agents that failed together (M.
//! Brooker, "Exponential Backoff And Jitter", AWS Architecture Blog, 2015).

use std::time::Duration;

use super::{Policy, Retry, Window};

/// Maximum backoff after the first attempt. It is short because servers that are started together
/// come up within a fraction of a second.
const INITIAL_BACKOFF: Duration = Duration::from_millis(250);

/// Maximum delay before a bootstrapping server repeats a successful address lookup. The goal is to
/// have a leader within 5 s after the last server becomes discoverable: 3 s to find that server,
/// and 2 s to bootstrap.
const FAST_RETRY_DELAY: Duration = Duration::from_secs(3);

/// Maximum delay before an agent without a cluster reads names and files again. It leaves a second
/// for the lookup, so that a corrected name is noticed within 5 s.
pub(super) const POLL_DELAY: Duration = Duration::from_secs(4);

/// Maximum number of fast retries per `retry_join` entry.
///
/// Until the cluster is bootstrapped, a server repeats its address lookups every few seconds
/// instead of backing off. The limit allows about five minutes of this, enough for all machines to
/// start. The normal backoff then takes over, to limit API calls.
pub(super) const FAST_RETRIES_MAX: u32 = 200;

/// Returns the normal backoff range, capped at `FAST_RETRY_DELAY`.
///
/// Until the cluster is bootstrapped, a server uses this shorter delay between successful lookups,
/// because more servers may appear at any moment.
pub(super) fn fast_retry(policy: &Policy, attempt: u32) -> Window {
    let window = after_attempt(policy, attempt, Retry::Soon);
    Window {
        to: window.to.min(FAST_RETRY_DELAY),
        ..window
    }
}

/// Returns the shortest and longest delay before retrying a failed attempt. `attempt` counts from
/// 1.
pub(super) fn after_attempt(policy: &Policy, attempt: u32, retry: Retry) -> Window {
    let doublings = attempt.saturating_sub(1);
    let factor = 2_u32.checked_pow(doublings).unwrap_or(u32::MAX);
    let cap = INITIAL_BACKOFF.saturating_mul(factor).min(policy.interval);
    let from = match retry {
        // The caller handles `Never`, so its value here does not matter.
        Retry::Never | Retry::Backoff | Retry::Soon => Duration::ZERO,
        Retry::After(pause) => pause,
    };
    Window {
        from,
        to: from.saturating_add(cap),
    }
}

/// Returns the backoff range to use while `retry_max` limits the number of attempts.
///
/// This is like [`after_attempt`], except that the jitter stops once the backoff reaches
/// `policy.interval`. Further jitter would shorten the delays and make the agent give up too early.
/// Nor is jitter needed by then, because the earlier delays have already staggered the agents.
pub(super) fn counted(policy: &Policy, attempt: u32, retry: Retry) -> Window {
    let window = after_attempt(policy, attempt, retry);
    let is_grown = window.to.saturating_sub(window.from) >= policy.interval;
    Window {
        from: if is_grown { window.to } else { window.from },
        ..window
    }
}

/// Returns the number of attempts whose maximum backoff is shorter than `interval`. The maximum
/// starts at `INITIAL_BACKOFF` and doubles with each attempt.
pub(super) fn quick_attempts(interval: Duration) -> u32 {
    let caps = std::iter::successors(Some(INITIAL_BACKOFF), |cap| cap.checked_mul(2));
    let quick = caps.take_while(|cap| *cap < interval).count();
    u32::try_from(quick).unwrap_or(u32::MAX)
}

/// Returns the shortest and longest wait before an agent that has already joined looks up its
/// `retry_join` entries again.
///
/// The delay is at least `policy.refresh`, to limit API calls. Jitter adds up to 40%, so that
/// agents with the same start time soon drift apart.
pub(super) fn refresh(policy: &Policy) -> Window {
    let fifth = policy.refresh.checked_div(5).unwrap_or_default();
    Window {
        from: policy.refresh,
        to: policy.refresh.saturating_add(fifth.saturating_mul(2)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn cap_millis(attempt: u32) -> u128 {
        let window = after_attempt(&Policy::default(), attempt, Retry::Backoff);
        assert_eq!(window.from, Duration::ZERO);
        window.to.as_millis()
    }

    #[test]
    fn quick_attempts_end_when_cap_reaches_interval() {
        for (seconds, quick) in [(0, 0), (1, 2), (30, 7), (u64::MAX, 66)] {
            let interval = Duration::from_secs(seconds);
            assert_eq!(quick_attempts(interval), quick, "{seconds}");
        }
        assert_eq!(quick_attempts(Duration::from_millis(250)), 0);
    }

    #[test]
    fn cap_doubles_from_a_quarter_second_to_the_interval() {
        let caps = [1, 2, 3, 4, 5, 6, 7, 8, 9, u32::MAX].map(cap_millis);
        let expected = [
            250, 500, 1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000, 30_000,
        ];
        assert_eq!(caps, expected);
    }

    #[test]
    fn short_interval_overrides_first_cap() {
        let policy = Policy {
            interval: Duration::from_millis(100),
            ..Policy::default()
        };
        let window = after_attempt(&policy, 1, Retry::Backoff);
        assert_eq!(window.to, Duration::from_millis(100));
    }

    #[test]
    fn retry_after_shifts_window() {
        let policy = Policy::default();
        let window = after_attempt(&policy, 1, Retry::After(Duration::from_secs(7)));
        assert_eq!(window.from, Duration::from_secs(7));
        assert_eq!(window.to, Duration::from_millis(7_250));
        let long = Duration::from_mins(20);
        let window = after_attempt(&policy, 1, Retry::After(long));
        assert_eq!(
            window.from, long,
            "longer than from one refresh to the next"
        );
    }

    #[test]
    fn refresh_window_is_five_to_seven_minutes() {
        let window = refresh(&Policy::default());
        assert_eq!(window.from, Duration::from_mins(5));
        assert_eq!(window.to, Duration::from_mins(7));
    }

    fn any_duration() -> impl Strategy<Value = Duration> {
        prop_oneof![
            (0..u64::MAX).prop_map(Duration::from_millis),
            (0..600_000_u64).prop_map(Duration::from_millis),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn windows_are_ordered_and_never_shrink(
            interval in any_duration(),
            refresh_every in any_duration(),
            pause in any_duration(),
            attempt in any::<u32>(),
        ) {
            let policy = Policy { interval, refresh: refresh_every, ..Policy::default() };
            for retry in [Retry::Backoff, Retry::After(pause)] {
                let now = after_attempt(&policy, attempt, retry);
                let next = after_attempt(&policy, attempt.saturating_add(1), retry);
                prop_assert!(now.from <= now.to);
                prop_assert!(now.to <= next.to);
                prop_assert!(now.to.saturating_sub(now.from) <= interval);
            }
            let rest = refresh(&policy);
            prop_assert!(rest.from <= refresh_every && refresh_every <= rest.to);
        }
    }
}
