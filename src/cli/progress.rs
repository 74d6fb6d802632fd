//! Tells on standard error how far long work has come.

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

/// Counts the keys that a command has handled, and reports their number now and then.
pub(super) struct KeyCount {
    verb: &'static str,
    pub(super) count: usize,
    due: Instant,
}

impl KeyCount {
    pub(super) fn new(verb: &'static str) -> Self {
        let due = Instant::now() + PROGRESS_INTERVAL;
        Self {
            verb,
            count: 0,
            due,
        }
    }

    pub(super) fn add(&mut self, count: usize, out: &mut Out) {
        self.count += count;
        if Instant::now() >= self.due {
            self.due = Instant::now() + PROGRESS_INTERVAL;
            out.problem(format_args!("{} {} keys so far", self.verb, self.count));
        }
    }
}
