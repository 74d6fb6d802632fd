//! Simulated wall clocks. They also replace the C library's, because TLS checks certificates
//! against that one.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, SystemTime};

use quorate_discovery::SystemClock;
use quorate_providers::BoxFuture;
use rustix::time::{ClockId, Timespec};

use crate::story;

/// The start time of every simulation, in Unix milliseconds.
const EPOCH_MS: i64 = 1_700_000_000_000;
/// An hour in milliseconds.
pub const HOUR_MS: i64 = 3_600_000;
/// A day in milliseconds.
pub const DAY_MS: i64 = 24 * HOUR_MS;

/// The error of the clock of the computer that runs now.
static CURRENT_ERROR_MS: AtomicI64 = AtomicI64::new(0);

/// The time that has passed without being simulated.
static SKIPPED_MS: AtomicI64 = AtomicI64::new(0);

/// A computer's wall clock. Clones share state.
#[derive(Debug, Clone, Default)]
pub struct Clock(Arc<AtomicI64>);

impl Clock {
    /// Makes the clock run ahead by this many milliseconds; zero corrects it.
    pub fn set_error(&self, ms: i64) {
        self.0.store(ms, Ordering::Relaxed);
    }

    /// Whether the clock is wrong.
    pub fn is_wrong(&self) -> bool {
        self.0.load(Ordering::Relaxed) != 0
    }

    /// Makes this the clock of the whole process.
    pub fn enter(&self) {
        CURRENT_ERROR_MS.store(self.0.load(Ordering::Relaxed), Ordering::Relaxed);
    }
}

/// The providers' clock. `SystemClock` would measure their deadlines in real time, which differs in
/// every run.
#[derive(Debug)]
pub struct ForProviders;

impl quorate_discovery::Clock for ForProviders {
    fn now(&self) -> SystemTime {
        SystemClock.now()
    }

    fn elapsed(&self) -> Duration {
        Duration::from_millis(story::now())
    }

    fn sleep(&self, pause: Duration) -> BoxFuture<'_, ()> {
        SystemClock.sleep(pause)
    }

    fn chance(&self) -> f64 {
        SystemClock.chance()
    }
}

/// The time on the clock that was entered last, in Unix milliseconds.
pub fn now_ms() -> i64 {
    true_ms() + CURRENT_ERROR_MS.load(Ordering::Relaxed)
}

/// The time on a clock that is right.
pub fn true_ms() -> i64 {
    EPOCH_MS + story::now() as i64 + SKIPPED_MS.load(Ordering::Relaxed)
}

/// Moves all wall clocks ahead.
pub fn skip(ms: i64) {
    SKIPPED_MS.fetch_add(ms, Ordering::Relaxed);
}

/// Overrides libc's `clock_gettime`. All other clocks than the wall clock read the machine's
/// monotonic clock.
#[expect(unsafe_code, reason = "the name must be the C library's")]
#[unsafe(no_mangle)]
extern "C" fn clock_gettime(clock: i32, time: &mut std::mem::MaybeUninit<Timespec>) -> i32 {
    time.write(if clock == ClockId::Realtime as i32 {
        Timespec {
            tv_sec: now_ms() / 1_000,
            tv_nsec: now_ms() % 1_000 * 1_000_000,
        }
    } else {
        rustix::time::clock_gettime(ClockId::Monotonic)
    });
    0
}
