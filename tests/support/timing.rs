//! Bounds on wall time. The tests of two packages include this file by its path.

use std::time::Duration;

/// What a busy machine may add. A missed wake-up or a timer that runs out usually costs far more.
const SLACK: Duration = Duration::from_secs(10);

/// Fails if something took longer than `bound` and the slack for a busy machine. `just ci timings` allows no slack.
#[track_caller]
pub(crate) fn assert_time(took: Duration, bound: Duration) {
    assert_time_with_slack(took, bound, SLACK);
}

/// Like [`assert_time`], for a bug that would cost less than the usual slack.
#[track_caller]
pub(crate) fn assert_time_with_slack(took: Duration, bound: Duration, slack: Duration) {
    let is_idle = std::env::var_os("QUORATE_TIMINGS").is_some();
    let limit = if is_idle { bound } else { bound + slack };
    let place = std::panic::Location::caller();
    println!("{place}: {took:.1?}, of at most {limit:?}");
    assert!(took < limit, "took {took:?}, more than {limit:?}");
}
