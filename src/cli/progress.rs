//! Tells on standard error how far long work has come.

use std::fmt::Display;
use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::out::Out;

/// How often progress is reported. Most commands end before the first report.
pub(super) const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Awaits `work`, and meanwhile prints what `line` makes of the time so far.
pub(super) async fn reporting<T>(
    out: &mut Out,
    work: impl Future<Output = T>,
    line: impl Fn(Duration) -> String,
) -> T {
    let (mut work, began) = (pin!(work), Instant::now());
    loop {
        match timeout(PROGRESS_INTERVAL, &mut work).await {
            Ok(done) => return done,
            Err(_elapsed) => out.problem(line(began.elapsed())),
        }
    }
}

/// Reports the progress of work that tells about each of its steps, but only now and then.
pub(super) struct Progress {
    due: Instant,
}

impl Progress {
    pub(super) fn new() -> Self {
        let due = Instant::now() + PROGRESS_INTERVAL;
        Self { due }
    }

    pub(super) fn report(&mut self, out: &mut Out, line: impl Display) {
        if Instant::now() >= self.due {
            *self = Self::new();
            out.problem(line);
        }
    }
}
