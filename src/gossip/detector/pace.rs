//! Schedules gossip rounds. A new update is sent immediately, then in a few quick rounds, then at a
//! slower interval until the broadcast queue is empty.

use std::time::Duration;

use tokio::time::Instant;

use crate::config::Spread;

/// Minimum interval between gossip rounds, so that updates from many joins are batched into few
/// datagrams.
const SHORT: Duration = Duration::from_millis(20);

/// Number of gossip rounds that use the `SHORT` interval after a new update. Four rounds are enough
/// to cover a small cluster: each round reaches three members, and those members forward the update
/// immediately.
const QUICK_ROUNDS: u8 = 4;

/// The quick rounds are `SHORT` apart for each so many members. Joins come in larger bursts there,
/// and a full datagram costs little more than an empty one.
const MEMBERS_PER_SHORT: usize = 128;

/// The most times `SHORT` that quick rounds are apart: half the usual interval.
const SHORTS_MAX: usize = 5;

/// Minimum number of times an update is gossiped. In a cluster of three, SWIM's formula alone would
/// give only two transmissions, so one lost datagram could make a member miss the update.
const TRANSMISSIONS_MIN: u32 = 10;

/// Reaches nineteen members in twenty.
const BULK_TRANSMISSIONS: u32 = 3;

/// What it costs if a member misses an update. If every agent sends it `t` times, that happens to
/// one member in `e^t`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Urgency {
    /// Another client's announcement during a burst of joins, which ends with an exchange of lists.
    Bulk,
    /// A client's announcement. These are most of all gossip, and the next exchange of lists
    /// supplies one that was missed.
    Low,
    /// Everything else. Two transmissions per doubling proved too few: in a cluster of fifty, one
    /// agent never heard of a member's failure.
    High,
}

/// How often an update is gossiped in a cluster of this size.
pub(super) fn transmissions(spread: &Spread, members: usize, urgency: Urgency) -> u32 {
    let doublings = members.checked_ilog2().unwrap_or(0);
    let usual = match urgency {
        Urgency::Bulk => BULK_TRANSMISSIONS,
        Urgency::Low => (doublings + 2).max(TRANSMISSIONS_MIN),
        Urgency::High => (doublings * 3).max(TRANSMISSIONS_MIN),
    };
    let scaled = usual.saturating_mul(spread.retransmit_mult);
    (scaled / Spread::default().retransmit_mult).clamp(1, u8::MAX.into())
}

/// Decides when the next gossip round is due.
#[derive(Debug)]
pub(super) struct Pace {
    /// The interval after the quick rounds.
    pub(super) interval: Duration,
    quick: Duration,
    last: Instant,
    quick_left: u8,
    next: Option<Instant>,
}

impl Pace {
    /// The first round may start at once.
    pub(super) fn new(now: Instant) -> Self {
        Self {
            interval: Spread::default().interval,
            quick: SHORT,
            last: now.checked_sub(SHORT).unwrap_or(now),
            quick_left: 0,
            next: None,
        }
    }

    pub(super) fn set_size(&mut self, members: usize) {
        let shorts = (members / MEMBERS_PER_SHORT).clamp(1, SHORTS_MAX);
        self.quick = SHORT * u32::try_from(shorts).unwrap_or(1);
    }

    /// Uses the short interval for the next few gossip rounds, to spread a new update quickly.
    pub(super) const fn start_quick_rounds(&mut self) {
        self.quick_left = QUICK_ROUNDS;
    }

    /// When the next round is due.
    pub(super) const fn next(&self) -> Option<Instant> {
        self.next
    }

    /// Returns whether it is time for the next round of gossip. If so, assumes that the caller
    /// sends the round now.
    pub(super) fn take_round(&mut self, now: Instant) -> bool {
        if now < self.due() {
            return false;
        }
        self.last = now;
        self.quick_left = self.quick_left.saturating_sub(1);
        true
    }

    /// Schedules the next round, or cancels it if there is nothing to send.
    pub(super) fn plan(&mut self, has_news: bool) {
        self.next = has_news.then(|| self.due());
    }

    fn due(&self) -> Instant {
        if self.quick_left > 0 {
            return self.last + self.quick.min(self.interval);
        }
        self.last + self.interval
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broadcast_rounds_start_fast_then_slow_down() {
        let start = Instant::now();
        let mut pace = Pace::new(start);
        pace.start_quick_rounds();
        let rounds: Vec<u64> = (0..700)
            .filter(|ms| {
                let due = pace.take_round(start + Duration::from_millis(*ms));
                pace.plan(true);
                due
            })
            .collect();
        assert_eq!(rounds, [0, 20, 40, 60, 260, 460, 660]);
    }

    #[test]
    fn transmissions_grow_slowly_with_the_cluster() {
        for (members, expected) in [(1, [10, 10]), (64, [10, 18]), (10_000, [15, 39])] {
            let times = |urgency| transmissions(&Spread::default(), members, urgency);
            assert_eq!([Urgency::Low, Urgency::High].map(times), expected);
        }
    }

    #[test]
    fn no_round_is_planned_without_broadcasts() {
        let mut pace = Pace::new(Instant::now());
        pace.start_quick_rounds();
        pace.plan(false);
        assert_eq!(pace.next(), None);
    }
}
