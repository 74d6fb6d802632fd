//! The pace of what an enrolled client asks of the servers.

use std::time::Duration;

use quorate_base::types::{ExponentialBackoff, FleetInterval};
use tokio::time::Instant;

const FIRST: Duration = Duration::from_secs(1);
/// At least a fifth of a day is left when a renewal begins. 10,000 clients that all fail then make
/// about 220 attempts a second.
const LONGEST: Duration = Duration::from_mins(1);
/// The leader gets half of the renewals that it can decide.
const SPREAD: FleetInterval = FleetInterval {
    least: FIRST,
    per_second: 100,
};

/// The time of the next attempt, and the pauses after that.
#[derive(Debug)]
pub struct Backoff {
    at: Instant,
    pauses: ExponentialBackoff,
}

impl Default for Backoff {
    fn default() -> Self {
        Self {
            at: Instant::now(),
            pauses: ExponentialBackoff::new(FIRST, LONGEST),
        }
    }
}

impl Backoff {
    /// For an event that all `members` may see at once. Up to 100 need not wait, because they look
    /// at different times of a second anyway.
    pub fn spread(members: usize) -> Self {
        let span = SPREAD.at(members).saturating_sub(FIRST);
        Self {
            at: Instant::now() + span.mul_f64(rand::random()),
            ..Self::default()
        }
    }

    pub fn is_due(&self) -> bool {
        Instant::now() >= self.at
    }

    /// Whether an attempt is due. If so, the next one waits twice as long as this one did.
    pub fn attempt(&mut self) -> bool {
        let is_due = self.is_due();
        if is_due {
            let pause = self.pauses.next_pause();
            self.at = Instant::now() + pause.mul_f64(rand::random_range(0.5..1.0));
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn small_fleet_acts_at_once_and_a_large_one_stays_within_its_budget() {
        assert!(Backoff::spread(100).is_due());
        let mut fleet: Vec<_> = (0..10_000).map(|_| Backoff::spread(10_000)).collect();
        let mut attempts = Vec::new();
        for _ in 0..400 {
            tokio::time::advance(FIRST).await;
            let due = fleet.iter_mut().map(Backoff::attempt);
            attempts.push(due.filter(|it| *it).count());
        }
        assert!((50..170).contains(&attempts[0]), "{attempts:?}");
        assert!((120..330).contains(&attempts[399]), "{attempts:?}");
    }
}
