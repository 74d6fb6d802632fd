//! The timers of tasks that repeat.
//!
//! Waking a thread costs an idle agent more than the work that it then does. So these timers all
//! fire on the process's tick, which comes once a second. Each process has its own phase.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::time::{Instant, Interval, MissedTickBehavior, Sleep, interval_at, sleep_until};

const TICK: Duration = Duration::from_secs(1);

/// A timer for a `period` of whole seconds, which neither drifts nor catches up after a pause. It
/// fires at once, and then counts from the last tick.
pub fn every(period: Duration) -> Interval {
    let now = Instant::now();
    let mut timer = interval_at(last_tick(now).unwrap_or(now), period);
    timer.set_missed_tick_behavior(MissedTickBehavior::Skip);
    timer
}

/// Sleeps until the last tick within `pause`, but at least until the next one. It is for polling, and
/// may end up to a second early.
pub fn sleep_to_tick(pause: Duration) -> Sleep {
    let now = Instant::now();
    sleep_until(last_tick(now + pause.max(TICK)).unwrap_or(now + pause))
}

/// The last tick up to `time`. There are none on a runtime with a single thread, because simulated
/// time must not depend on when the process has started.
fn last_tick(time: Instant) -> Option<Instant> {
    static FIRST: LazyLock<Instant> = LazyLock::new(Instant::now);
    let is_real = Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread;
    is_real.then(|| *FIRST + Duration::from_secs(time.duration_since(*FIRST).as_secs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn timers_fire_whole_seconds_apart() {
        let tick = every(TICK * 5).tick().await;
        for pause in [10, 1_000, 2_500].map(Duration::from_millis) {
            let before = Instant::now();
            let end = sleep_to_tick(pause).deadline();
            assert_eq!((end - tick).subsec_nanos(), 0, "{pause:?}");
            assert!(end > before && end + TICK > before + pause, "{pause:?}");
            assert!(end <= Instant::now() + pause.max(TICK), "{pause:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn simulated_time_has_no_ticks() {
        let pause = Duration::from_millis(1_500);
        assert_eq!(sleep_to_tick(pause).deadline(), Instant::now() + pause);
    }
}
