//! Measures how long a disk's syncs take, on tokio's clock. Unfinished syncs count too, because a
//! disk that hangs never reports a duration.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use super::lock;

/// How long a finished sync is remembered. This is longer than an election on a slow disk, and
/// short enough that a disk that has recovered soon counts as fast again.
const WINDOW: Duration = Duration::from_secs(5);

/// The durations of recent syncs. Clones share them, and keep no file open.
#[derive(Debug, Clone, Default)]
pub struct SyncTimes(Arc<Mutex<Times>>);

#[derive(Debug, Default)]
struct Times {
    /// The start of each unfinished sync, by its number.
    unfinished: BTreeMap<u64, Instant>,
    started: u64,
    /// The end and the duration of each recent sync that took longer than all later ones.
    longest: VecDeque<(Instant, Duration)>,
}

/// A sync in progress. Dropping it ends the measurement.
#[derive(Debug)]
pub struct Timer {
    times: SyncTimes,
    number: u64,
}

impl SyncTimes {
    /// A disk hangs if it finishes no sync for this long. A disk with an fsync of 2 s stays below
    /// this even when it needs two in a row.
    pub const HUNG: Duration = Duration::from_secs(5);

    /// The age of the oldest unfinished sync, or the duration of the longest sync that ended in the
    /// last five seconds, whichever is longer. Zero for an idle or in-memory log.
    pub fn slowest(&self) -> Duration {
        let times = lock(&self.0);
        let oldest = times.unfinished.values().next().map(Instant::elapsed);
        let recent = times.longest.iter().find(|(end, _)| end.elapsed() < WINDOW);
        oldest
            .max(recent.map(|(_, took)| *took))
            .unwrap_or_default()
    }

    /// For how long syncs have been waiting without any of them finishing; `None` if none waits.
    pub fn stalled(&self) -> Option<Duration> {
        let times = lock(&self.0);
        let oldest = *times.unfinished.values().next()?;
        let since = times
            .longest
            .back()
            .map_or(oldest, |(end, _)| oldest.max(*end));
        Some(since.elapsed())
    }

    /// The end and the duration of the last finished sync.
    pub fn last(&self) -> Option<(Instant, Duration)> {
        lock(&self.0).longest.back().copied()
    }

    /// Starts to measure a sync.
    pub fn start(&self) -> Timer {
        let mut times = lock(&self.0);
        times.started += 1;
        let number = times.started;
        times.unfinished.insert(number, Instant::now());
        Timer {
            times: self.clone(),
            number,
        }
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        let mut times = lock(&self.times.0);
        let Some(start) = times.unfinished.remove(&self.number) else {
            return;
        };
        let now = Instant::now();
        let took = now.duration_since(start);
        let is_needed = |(end, other): &(Instant, Duration)| *other > took && now < *end + WINDOW;
        times.longest.retain(is_needed);
        times.longest.push_back((now, took));
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slowest_counts_unfinished_and_recent_syncs() {
        let second = Duration::from_secs(1);
        let times = SyncTimes::default();
        assert_eq!(times.slowest(), Duration::ZERO);
        let slow = times.start();
        advance(2 * second).await;
        let fast = times.start();
        assert_eq!(times.slowest(), 2 * second);
        drop(slow);
        advance(second).await;
        assert_eq!(times.stalled(), Some(second));
        drop(fast);
        assert_eq!(times.stalled(), None);
        assert_eq!(times.slowest(), 2 * second);
        advance(4 * second).await;
        assert_eq!(times.slowest(), second);
        advance(second).await;
        assert_eq!(times.slowest(), Duration::ZERO);
    }
}
