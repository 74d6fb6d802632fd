//! A clock for tests that pause tokio's time. Unlike `FakeClock`, it also advances while a request
//! hangs.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;

use crate::{BoxFuture, Clock, FakeClock, SystemClock};

/// A clock that follows tokio's time. Its wall-clock time starts at the same value as `FakeClock`.
#[derive(Debug)]
pub(crate) struct RuntimeClock(Instant);

impl RuntimeClock {
    pub(crate) fn start() -> Self {
        Self(Instant::now())
    }
}

impl Clock for RuntimeClock {
    fn now(&self) -> SystemTime {
        UNIX_EPOCH + FakeClock::BEGINNING + self.elapsed()
    }

    fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }

    fn sleep(&self, pause: Duration) -> BoxFuture<'_, ()> {
        SystemClock.sleep(pause)
    }

    fn chance(&self) -> f64 {
        1.0
    }
}
