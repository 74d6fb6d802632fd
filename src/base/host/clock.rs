//! The time for decisions with lasting effects, which one wrong wall clock must not cause (ADR 37).
//!
//! A clock is described by its *origin*: what it shows, minus the monotonic time since this agent
//! started. The origin of a good clock does not change, and those of two good clocks are equal.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use super::{Host, lock};

/// Clocks that differ by more than this disagree. NTP keeps them far closer, and certificates are
/// backdated by five times as much.
pub const CLOCK_TOLERANCE_MS: u64 = 60_000;
/// A reading is remembered for one to two times this long, so a jump is believed only after that.
/// It gives an operator a day to correct a clock.
const DOUBT: Duration = Duration::from_hours(24);

/// The wall clock, checked against its own past and against the clocks of the other voters. All
/// times are in milliseconds since the Unix epoch.
#[derive(Debug)]
pub struct Clock {
    host: Arc<dyn Host>,
    started: Instant,
    origins: Mutex<Origins>,
}

impl Clock {
    /// The machine whose clock this is.
    pub fn host(&self) -> &dyn Host {
        &*self.host
    }

    pub fn new(host: Arc<dyn Host>) -> Self {
        let origins = Mutex::new(Origins::new(host.now_ms()));
        let started = Instant::now();
        Self {
            host,
            started,
            origins,
        }
    }

    /// The time to issue and check credentials with: this machine's, unless most voters agree on
    /// another.
    pub fn now_ms(&self) -> u64 {
        self.read(Origins::agreed)
    }

    /// A time that has certainly passed, by which expired things may be deleted. It is 0 while the
    /// clocks of too few voters are known.
    pub fn earliest_ms(&self) -> u64 {
        self.read(Origins::earliest)
    }

    /// The latest time that it may be.
    pub fn latest_ms(&self) -> u64 {
        self.read(Origins::latest)
    }

    /// What this machine's clock shows.
    pub fn wall_ms(&self) -> u64 {
        self.host.now_ms()
    }

    /// The origin of a clock that shows `now_ms`.
    pub fn origin(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.elapsed_ms())
    }

    /// Takes the last reading of an earlier run into account. The time since then is doubted like
    /// a jump, because the machine may have booted with a wrong clock.
    pub fn recall(&self, then_ms: u64) {
        lock(&self.origins).remember(self.origin(then_ms));
    }

    /// Sets the origins of the other voters' clocks; `None` for a voter that does not answer.
    pub fn set_voters(&self, others: Vec<Option<u64>>) {
        lock(&self.origins).others = others;
    }

    fn read(&self, choose: fn(&Origins) -> Option<u64>) -> u64 {
        let (now_ms, elapsed_ms) = (self.wall_ms(), self.elapsed_ms());
        let mut origins = lock(&self.origins);
        origins.observe(now_ms.saturating_sub(elapsed_ms), self.started.elapsed());
        choose(&origins).map_or(0, |origin| origin.saturating_add(elapsed_ms))
    }

    fn elapsed_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

/// The lowest and the highest origin within a period.
type Bounds = (u64, u64);

#[derive(Debug)]
struct Origins {
    own: u64,
    current: Bounds,
    previous: Bounds,
    /// When the current period began.
    since: Duration,
    others: Vec<Option<u64>>,
}

impl Origins {
    fn new(own: u64) -> Self {
        Self {
            own,
            current: (own, own),
            previous: (own, own),
            since: Duration::ZERO,
            // Until the voters are known, this server is no majority.
            others: vec![None],
        }
    }

    fn observe(&mut self, own: u64, now: Duration) {
        if now.saturating_sub(self.since) >= DOUBT {
            (self.previous, self.current, self.since) = (self.current, (own, own), now);
        }
        self.own = own;
        self.remember(own);
    }

    fn remember(&mut self, origin: u64) {
        self.current = (self.current.0.min(origin), self.current.1.max(origin));
    }

    fn voters(&self) -> impl Iterator<Item = u64> {
        std::iter::once(self.own).chain(self.others.iter().flatten().copied())
    }

    fn is_majority(&self, counts: impl Fn(u64) -> bool) -> bool {
        self.voters().filter(|it| counts(*it)).count() * 2 > self.others.len() + 1
    }

    fn agreed(&self) -> Option<u64> {
        let is_shared = |one: &u64| self.is_majority(|it| it.abs_diff(*one) <= CLOCK_TOLERANCE_MS);
        self.voters().find(is_shared).or(Some(self.own))
    }

    fn earliest(&self) -> Option<u64> {
        let is_passed = |one: &u64| self.is_majority(|it| it >= *one);
        let passed = self.voters().filter(is_passed).max()?;
        Some(passed.min(self.current.0).min(self.previous.0))
    }

    fn latest(&self) -> Option<u64> {
        self.agreed().max(Some(self.current.1.max(self.previous.1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    #[test]
    fn one_clock_neither_deletes_nor_sets_the_time() {
        // In hours: this clock since its start, the others, and the agreed and the earliest time.
        let rows = [
            (5, &[][..], 5, Some(5)),
            (9, &[Some(5), Some(5)], 5, Some(5)),
            (1, &[Some(5), Some(5)], 5, Some(1)),
            (5, &[Some(9), Some(5)], 5, Some(5)),
            (5, &[Some(1), Some(5)], 5, Some(5)),
            (9, &[Some(5), None], 9, Some(5)),
            (9, &[None, None], 9, None),
            (9, &[Some(9), Some(5), Some(5), Some(5)], 5, Some(5)),
        ];
        for (own, others, agreed, earliest) in rows {
            let mut origins = Origins::new(own * HOUR);
            origins.others = others
                .iter()
                .map(|it: &Option<u64>| it.map(|it| it * HOUR))
                .collect();
            assert_eq!(origins.agreed(), Some(agreed * HOUR), "{origins:?}");
            let earliest = earliest.map(|it| it * HOUR);
            assert_eq!(origins.earliest(), earliest, "{origins:?}");
        }
    }

    #[test]
    fn jump_is_believed_only_after_a_day() {
        let mut origins = Origins::new(5 * HOUR);
        origins.others.clear();
        // In hours: the time since the start, the clock's origin, the earliest and the latest.
        let rows = [
            (1, 9, 5, 9),
            (2, 5, 5, 9),
            (24, 7, 5, 9),
            (47, 7, 5, 9),
            (48, 7, 7, 7),
            (49, 1, 1, 7),
        ];
        for (hours, own, earliest, latest) in rows {
            origins.observe(own * HOUR, Duration::from_hours(hours));
            let expected = (Some(earliest * HOUR), Some(latest * HOUR));
            assert_eq!((origins.earliest(), origins.latest()), expected, "{hours}");
        }
    }
}
