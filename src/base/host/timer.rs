//! The timer of tasks that repeat.

use std::time::Duration;

use tokio::time::{Interval, MissedTickBehavior, interval};

/// A timer that neither drifts nor catches up after a pause. So the tasks that start with the agent
/// keep waking together, which costs an idle agent less than a `sleep` in each.
pub fn every(period: Duration) -> Interval {
    let mut tick = interval(period);
    tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
    tick
}
