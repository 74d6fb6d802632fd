//! A server that waits for others to bootstrap with: how soon it retries, and for how long.

use super::*;
use crate::join::backoff::FAST_RETRIES_MAX;

/// The outcome of an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    /// The source lists this agent alone.
    OnlySelf,
    /// The source lists nobody.
    Empty,
    /// The source does not answer.
    Failed,
    /// There is no such name yet.
    Absent,
    /// Others were reached, and there is no leader.
    Joined,
    /// Nobody was reached.
    Unreachable,
    /// The agent that was reached refused.
    Refused,
}

/// The events that end attempt `number` with this outcome.
fn events(end: End, number: u64) -> Vec<Event> {
    let token = work(A, number);
    let other = &["10.0.0.2"];
    match end {
        End::OnlySelf => vec![answered(token, &[], true, true)],
        End::Empty => vec![answered(token, &[], false, true)],
        End::Failed => vec![unresolved(token, Retry::Backoff)],
        End::Absent => vec![unresolved(token, Retry::Soon)],
        End::Joined => vec![found(token, other), joined(token, other, &[])],
        End::Unreachable => vec![found(token, other), joined(token, &[], &[])],
        End::Refused => vec![found(token, other), join_failed(token)],
    }
}

/// The longest pauses, in milliseconds, after attempts of one source with these outcomes.
fn pauses(policy: Policy, ends: impl IntoIterator<Item = End>) -> Vec<u128> {
    pauses_of(Engine::new(policy, [Cost::Call]), ends)
}

fn pauses_of(engine: Engine, ends: impl IntoIterator<Item = End>) -> Vec<u128> {
    let mut engine = after(engine, [Event::Started]);
    let mut pauses = Vec::new();
    for (number, end) in (1..).zip(ends) {
        let (slept, done) = last(engine, events(end, number));
        let sleep = done.iter().find_map(|action| match action {
            Action::Sleep { window, .. } => Some(*window),
            Action::Resolve { .. } | Action::Join { .. } | Action::Notice(_) | Action::GiveUp => {
                None
            }
        });
        let Some(window) = sleep else {
            return pauses;
        };
        // A pause has a minimum only when `retry_max` applies, and then it has no jitter.
        assert!(window.from.is_zero() || window.from == window.to);
        pauses.push(window.to.as_millis());
        engine = after(slept, [Event::Woke(work(A, number))]);
    }
    pauses
}

fn bootstrapping() -> Policy {
    Policy::default().founding(true)
}

#[test]
fn bootstrapping_server_retries_within_3_s() {
    for end in [
        End::OnlySelf,
        End::Empty,
        End::Absent,
        End::Joined,
        End::Unreachable,
    ] {
        let actual = pauses(bootstrapping(), [end; 7]);
        assert_eq!(
            actual,
            [250, 500, 1_000, 2_000, 3_000, 3_000, 3_000],
            "{end:?}"
        );
    }
    let other = pauses(Policy::default(), [End::OnlySelf; 7]);
    assert_eq!(other, [250, 500, 1_000, 2_000, 4_000, 8_000, 16_000]);
}

#[test]
fn failing_source_gets_normal_backoff() {
    for end in [End::Failed, End::Refused] {
        let actual = pauses(bootstrapping(), [end; 6]);
        assert_eq!(actual, [250, 500, 1_000, 2_000, 4_000, 8_000], "{end:?}");
    }
}

#[test]
fn failure_after_fast_retries_restarts_backoff() {
    let ends = [End::OnlySelf; 20].into_iter().chain([
        End::Failed,
        End::Failed,
        End::Failed,
        End::OnlySelf,
    ]);
    let actual = pauses(bootstrapping(), ends);
    assert_eq!(actual[19..], [3_000, 250, 500, 1_000, 3_000]);
}

#[test]
fn fast_retries_are_limited() {
    let count = usize::try_from(FAST_RETRIES_MAX).unwrap();
    let actual = pauses(bootstrapping(), vec![End::OnlySelf; count + 9]);
    assert!(actual[..count].iter().all(|pause| *pause <= 3_000));
    assert_eq!(actual[count..count + 3], [250, 500, 1_000]);
    assert_eq!(actual[count + 8], 30_000);
}

#[test]
fn shorter_configured_interval_wins() {
    let policy = Policy::configured(Duration::from_secs(1), None).founding(true);
    assert_eq!(pauses(policy, [End::OnlySelf; 5])[4], 1_000);
}

#[test]
fn leader_ends_fast_retries() {
    let start = after(Engine::new(bootstrapping(), [Cost::Call]), [Event::Started]);
    let led = after(start, events(End::Joined, 1));
    let led = after(led, [Event::LeaderKnown, Event::LeaderLost]);
    let mut engine = led;
    for number in 2..8 {
        let (slept, done) = last(engine, events(End::Joined, number));
        let cap = 250 << (number - 2);
        let token = work(A, number);
        assert_eq!(done.last(), Some(&sleep(token, 0, cap)), "{number}");
        engine = after(slept, [Event::Woke(token)]);
    }
}

#[test]
fn counted_attempts_get_no_fast_retries() {
    let limited = |end| {
        let policy = Policy {
            retry_max: NonZeroU32::new(20),
            ..bootstrapping()
        };
        pauses(policy, [end; 9])[8]
    };
    assert_eq!(limited(End::Unreachable), 30_000, "counted");
    assert_eq!(limited(End::Empty), 30_000, "counted");
    assert_eq!(limited(End::OnlySelf), 3_000, "never used up");
    assert_eq!(limited(End::Joined), 3_000, "no more counted");
}

#[test]
fn agent_without_cluster_polls_cheap_sources_only() {
    let longest = |cost, retry_max, end| {
        let policy = Policy::configured(Duration::from_secs(30), NonZeroU32::new(retry_max));
        pauses_of(Engine::new(policy, [cost]).polling(true), [end; 10])
            .into_iter()
            .max()
    };
    for end in [End::Absent, End::Failed, End::Empty, End::Unreachable] {
        assert_eq!(longest(Cost::Light, 0, end), Some(4_000), "{end:?}");
        assert_eq!(longest(Cost::Call, 0, end), Some(30_000), "{end:?}");
        assert_eq!(longest(Cost::Light, 9, end), Some(30_000), "{end:?}");
    }
}
