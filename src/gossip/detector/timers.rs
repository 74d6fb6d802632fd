//! The failure detector's timers, stored as deadlines. Nothing here sleeps: `gossip::driver` waits
//! for the next deadline.

use std::collections::BTreeMap;

use tokio::time::Instant;

use crate::identity::Identity;

/// The event that a timer fires.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Due {
    /// The next probe of a random member.
    Probe,
    /// The probed member has had its time to answer directly.
    IndirectProbe,
    /// The next ping of a suspect.
    Suspicion(Identity),
}

/// A queue of timers ordered by deadline, with ties in insertion order.
#[derive(Debug, Default)]
pub(super) struct Timers {
    queue: BTreeMap<(Instant, u64), Due>,
    set: u64,
}

impl Timers {
    pub(super) fn set(&mut self, at: Instant, due: Due) {
        self.set = self.set.wrapping_add(1);
        self.queue.insert((at, self.set), due);
    }

    /// When the earliest timer is due.
    pub(super) fn next(&self) -> Option<Instant> {
        self.queue.first_key_value().map(|((at, _), _)| *at)
    }

    /// Takes the earliest timer if it is due.
    pub(super) fn pop(&mut self, now: Instant) -> Option<(Instant, Due)> {
        let first = self.queue.first_entry()?;
        let (at, _) = *first.key();
        (at <= now).then(|| (at, first.remove()))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::testing::announcement_of;

    fn probe(token: u8) -> Due {
        Due::Suspicion(Identity::of(&announcement_of("s", token.into()), 0))
    }

    #[test]
    fn timers_fire_in_order_and_never_early() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut timers = Timers::default();
        for (ms, token) in [(30, 3), (10, 1), (20, 2)] {
            timers.set(at(ms), probe(token));
        }
        assert_eq!(timers.next(), Some(at(10)));
        assert_eq!(timers.pop(at(9)), None);
        assert_eq!(timers.pop(at(20)), Some((at(10), probe(1))));
        assert_eq!(timers.pop(at(20)), Some((at(20), probe(2))));
        assert_eq!(timers.pop(at(20)), None);
        assert_eq!(timers.pop(at(30)), Some((at(30), probe(3))));
    }

    #[test]
    fn simultaneous_timers_keep_insertion_order() {
        let now = Instant::now();
        let mut timers = Timers::default();
        for token in 0..20 {
            timers.set(now, probe(token));
        }
        for token in 0..20 {
            assert_eq!(timers.pop(now), Some((now, probe(token))));
        }
    }
}
