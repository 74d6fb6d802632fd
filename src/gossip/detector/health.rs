//! Tracks whether this agent is overloaded, so that it can wait longer before it declares other
//! members failed. This is the "local health" of Lifeguard, an extension of SWIM.

use std::time::Duration;

/// If a timer is late by more than this, the agent considers itself overloaded. The value is half
/// the default probe timeout.
pub(super) const LATE: Duration = Duration::from_millis(250);

/// The worst score (memberlist's `AwarenessMaxMultiplier`).
const WORST: u8 = 8;

/// An overload score. Each second it rises by one if a timer fired late, and otherwise falls by
/// one.
#[derive(Debug, Default)]
pub(super) struct Health {
    score: u8,
    was_late: bool,
}

impl Health {
    pub(super) const fn score(&self) -> u8 {
        self.score
    }

    pub(super) fn note_delay(&mut self, delay: Duration) {
        self.was_late |= delay > LATE;
    }

    pub(super) fn tick(&mut self) {
        let step = if std::mem::take(&mut self.was_late) {
            1
        } else {
            -1
        };
        self.score = self.score.saturating_add_signed(step).min(WORST);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn health_gets_worse_while_timers_are_late_and_recovers() {
        let mut health = Health::default();
        for (delay, expected) in [(LATE * 2, WORST), (LATE / 2, 0)] {
            for _ in 0..10 {
                health.note_delay(delay);
                health.tick();
            }
            assert_eq!(health.score(), expected);
        }
    }
}
