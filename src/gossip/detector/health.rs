//! Tracks whether the fault may lie with this agent, so that it can wait longer before it declares
//! other members failed. This is the "local health" of Lifeguard, an extension of SWIM.

use std::time::Duration;

use super::LARGE_CLUSTER;

/// If a timer is late by more than this, the agent considers itself overloaded. The value is half
/// the default probe timeout.
pub(super) const LATE: Duration = Duration::from_millis(250);

/// The worst score (memberlist's `AwarenessMaxMultiplier`).
const WORST: u8 = 8;

/// The worst score that the network alone can cause. An agent that is cut off cannot be told from
/// the last survivor, which should report its peers as failed within about ten seconds.
const WORST_BY_NETWORK: u8 = 3;

/// The overload that slows probes by one period. One bad second stays below it.
const OVERLOAD_STEP: u8 = 4;

/// Packet loss and a few bad machines cause some false suspicions in any fleet. Overload begins
/// above one a second, plus one for every 500 members: above 11 a second among 5,000.
const MEMBERS_PER_USUAL_REFUTATION: usize = 500;

/// A score of self-doubt. Each second it rises by one if a timer fired late, if several members
/// are silent and nobody else was heard, or if this agent had to refute an accusation. Otherwise it
/// falls by one.
#[derive(Debug, Default)]
pub(super) struct Health {
    score: u8,
    /// Rises in each second with a late timer or false suspicions, and otherwise falls more slowly.
    overload: u8,
    had_false_suspicions: bool,
    was_late: bool,
    has_heard: bool,
    /// This agent's renewal and incarnation at the last tick. Each refutation changes them.
    refutations: (u32, u16),
}

impl Health {
    pub(super) const fn score(&self) -> u8 {
        self.score
    }

    /// How many times longer probes take. On overloaded machines, answers are late too, and the
    /// false suspicions would add to the load.
    pub(super) fn slowdown(&self) -> u32 {
        1 + u32::from(self.overload / OVERLOAD_STEP)
    }

    pub(super) fn note_delay(&mut self, delay: Duration) {
        self.was_late |= delay > LATE;
    }

    /// Records how many other members have refuted suspicions in the last second.
    pub(super) const fn note_refutations(&mut self, count: usize, members: usize) {
        self.had_false_suspicions =
            members >= LARGE_CLUSTER && count > 1 + members / MEMBERS_PER_USUAL_REFUTATION;
    }

    /// Records that something has arrived from another machine.
    pub(super) const fn note_contact(&mut self) {
        self.has_heard = true;
    }

    /// `suspects` is the number of members whose answer this agent is missing.
    pub(super) fn tick(&mut self, suspects: usize, refutations: (u32, u16)) {
        let is_cut_off = !std::mem::take(&mut self.has_heard) && suspects > 1;
        let was_accused = std::mem::replace(&mut self.refutations, refutations) != refutations;
        let change = if std::mem::take(&mut self.had_false_suspicions) || self.was_late {
            OVERLOAD_STEP.cast_signed() - 1
        } else {
            -1
        };
        self.overload = self
            .overload
            .saturating_add_signed(change)
            .min(WORST * OVERLOAD_STEP);
        let step = if std::mem::take(&mut self.was_late) {
            1
        } else if is_cut_off || was_accused {
            i8::from(self.score < WORST_BY_NETWORK)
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
                health.tick(0, (0, 0));
            }
            assert_eq!(health.score(), expected);
        }
    }

    #[test]
    fn probes_slow_down_only_while_timers_keep_being_late() {
        let mut health = Health::default();
        let mut after = |seconds, delay| {
            for _ in 0..seconds {
                health.note_delay(delay);
                health.tick(9, (0, 0));
            }
            health.slowdown()
        };
        assert_eq!(after(1, LATE * 2), 1);
        assert_eq!(after(20, LATE * 2), u32::from(WORST) + 1);
        assert_eq!(after(30, Duration::ZERO), 1);
    }

    #[test]
    fn larger_fleet_needs_more_false_suspicions_to_slow_its_probes() {
        let rows = [
            (50, 10, false),
            (400, 1, false),
            (400, 2, true),
            (5_000, 11, false),
            (5_000, 12, true),
        ];
        for row @ (members, each_second, is_slowed) in rows {
            let mut health = Health::default();
            for _ in 0..10 {
                health.note_refutations(each_second, members);
                health.tick(0, (0, 0));
            }
            assert_eq!(health.slowdown() > 1, is_slowed, "{row:?}");
        }
    }

    #[test]
    fn agent_doubts_itself_when_nobody_answers_or_it_is_accused() {
        let rows = [
            (2, false, false, WORST_BY_NETWORK),
            (0, true, true, WORST_BY_NETWORK),
            (1, false, false, 0),
            (20, true, false, 0),
        ];
        for row @ (suspects, hears, is_accused, expected) in rows {
            let mut health = Health::default();
            for second in 1..10 {
                if hears {
                    health.note_contact();
                }
                health.tick(suspects, (0, second * u16::from(is_accused)));
            }
            assert_eq!(health.score(), expected, "{row:?}");
        }
    }
}
