//! The pace of what clients ask of the servers.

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
/// The least pause of a client that the leader sends away, and the time between two that return.
const RETURN_MIN: Duration = Duration::from_secs(2);
const RETURN_SPACING: Duration = Duration::from_millis(20);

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

/// Tells clients whose proof cannot be verified when to come back. A new client does not know the size
/// of the fleet, so the leader spreads their returns.
#[derive(Debug, Default)]
pub(super) struct Returns {
    latest: Option<Instant>,
}

impl Returns {
    /// The pause of one more client.
    pub(super) fn next_pause(&mut self) -> Duration {
        let now = Instant::now();
        let ahead = self.latest.map_or_default(|at| at.duration_since(now));
        let pause = (ahead + RETURN_SPACING).clamp(RETURN_MIN, LONGEST);
        self.latest = Some(now + pause);
        pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn clients_that_are_sent_away_return_fifty_a_second_and_within_a_minute() {
        let mut returns = Returns::default();
        let pauses: Vec<_> = (0..10_000).map(|_| returns.next_pause()).collect();
        let seconds = [0, 50, 2_000, 9_999].map(|at| pauses[at].as_secs());
        assert_eq!(seconds, [2, 3, 42, 60]);
        tokio::time::advance(LONGEST).await;
        assert_eq!(returns.next_pause(), RETURN_MIN);
    }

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
