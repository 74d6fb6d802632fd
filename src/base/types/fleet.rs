//! Intervals that grow with the fleet, so that its load on the servers does not.

use std::time::Duration;

/// No retry follows a failure sooner than this.
const RETRY_MIN: Duration = Duration::from_millis(250);

/// The interval of something that every agent does.
#[derive(Debug, Clone, Copy)]
pub struct FleetInterval {
    /// The interval in a small cluster.
    pub least: Duration,
    /// How often the whole fleet may do it in a second.
    pub per_second: u32,
}

impl FleetInterval {
    /// The interval in a fleet of this size.
    pub fn at(self, members: usize) -> Duration {
        let members = Duration::from_secs(u64::try_from(members).unwrap_or(u64::MAX));
        self.least.max(members / self.per_second)
    }

    /// The delay after a failure that follows `failures` others. It doubles from an eighth of the
    /// interval, so that an election does not cost a whole one.
    pub fn backoff(self, members: usize, failures: u32) -> Duration {
        let most = self.at(members);
        (most / 2_u32.pow(3_u32.saturating_sub(failures))).max(RETRY_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interval_and_backoff_grow_only_in_a_large_fleet() {
        let interval = FleetInterval {
            least: Duration::from_secs(1),
            per_second: 100,
        };
        for (members, expected) in [
            (0, [250, 250, 500, 1_000, 1_000]),
            (100, [250, 250, 500, 1_000, 1_000]),
            (8_000, [10_000, 20_000, 40_000, 80_000, 80_000]),
        ] {
            let delay = |failures| interval.backoff(members, failures).as_millis();
            assert_eq!([0, 1, 2, 3, u32::MAX].map(delay), expected);
        }
    }
}
