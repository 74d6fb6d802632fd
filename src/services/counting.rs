//! Delays a check's change of state until the check has passed or failed enough times in a row.

use quorate_base::types::Health;
use quorate_definitions::RunLimits;

/// Counts a check's consecutive successes and failures, to decide when its state changes. The
/// check's first result sets its state at once, regardless of the thresholds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Counter {
    limits: RunLimits,
    successes: u32,
    failures: u32,
}

impl Counter {
    pub(super) const fn new(limits: RunLimits) -> Self {
        Self {
            limits,
            successes: limits.before_passing,
            failures: limits.before_critical,
        }
    }

    /// Records one result of a health check, and returns the check's new state. Returns `None` if
    /// the streak of successes or failures is still too short to change the state.
    pub(super) fn count(&mut self, found: Health) -> Option<Health> {
        if found == Health::Critical {
            self.successes = 0;
            self.failures = self.failures.saturating_add(1);
            if self.failures >= self.limits.before_critical {
                return Some(Health::Critical);
            }
            let warns = self.failures >= self.limits.before_warning;
            return warns.then_some(Health::Warning);
        }
        self.failures = 0;
        self.successes = self.successes.saturating_add(1);
        (self.successes >= self.limits.before_passing).then_some(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn runs(limits: RunLimits, found: &[Health]) -> Vec<Option<Health>> {
        let mut counter = Counter::new(limits);
        found.iter().map(|one| counter.count(*one)).collect()
    }

    #[test]
    fn without_limits_every_run_counts() {
        use Health::{Critical, Passing, Warning};
        let found = [Critical, Passing, Warning, Critical];
        assert_eq!(runs(RunLimits::default(), &found), found.map(Some));
    }

    #[test]
    fn state_changes_after_enough_runs_in_a_row() {
        use Health::{Critical, Passing, Warning};
        let limits = RunLimits {
            before_passing: 2,
            before_warning: 2,
            before_critical: 3,
        };
        let rows = [
            (Passing, Some(Passing)),
            (Critical, None),
            (Critical, Some(Warning)),
            (Critical, Some(Critical)),
            (Passing, None),
            (Critical, None),
            (Passing, None),
            (Warning, Some(Warning)),
            (Passing, Some(Passing)),
        ];
        let found = rows.map(|(found, _)| found);
        assert_eq!(runs(limits, &found), rows.map(|(_, state)| state));
    }
}
