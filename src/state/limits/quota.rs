//! Says how large the state may grow.
//!
//! Only the leader applies this rule, before a command enters the log. Applying an entry never
//! looks at the quota, so all servers reach the same result, and larger data still loads.

use super::{Class, Rule};

/// The percentages of the quota at which the servers warn, and at which growth stops.
pub const WARNING_PERCENT: usize = 60;
pub const TOP_WRITER_PERCENT: usize = 80;
const DATA_PERCENT: usize = 90;
const RESERVE_PERCENT: usize = 6;

/// A quota, and the thresholds that follow from it.
#[derive(Debug, Clone, Copy)]
pub struct Thresholds {
    pub quota: usize,
    /// The size of the state when the quota began to apply to it. After a restore or a lower quota,
    /// this may be more than the quota.
    pub initial_bytes: usize,
}

/// The threshold that a write would cross.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Exceeded {
    pub rule: Rule,
    pub limit: usize,
}

impl Thresholds {
    pub const fn new(quota: usize) -> Self {
        Self {
            quota,
            initial_bytes: 0,
        }
    }

    pub const fn percent(self, percent: usize) -> usize {
        self.quota / 100 * percent
    }

    /// A caller that has lately added this many bytes to a part of the state is a top writer there.
    pub fn top_writer_bytes(self) -> usize {
        (self.quota / 1_000).max(256 << 10)
    }

    /// The size up to which requests of this class may grow the state.
    pub fn limit(self, class: Class) -> usize {
        match class {
            Class::Data => self.percent(DATA_PERCENT),
            Class::Record if self.initial_bytes < self.quota => self.quota,
            // New machines must be able to register in a state that began above its quota.
            Class::Record | Class::Health | Class::Vital => {
                self.quota.max(self.initial_bytes) + self.percent(RESERVE_PERCENT)
            }
        }
    }

    /// Decides on a write that grows the state to `bytes`, from a caller that has lately `added`
    /// so many bytes to the same part.
    pub fn check(self, class: Class, added: usize, bytes: usize) -> Result<(), Exceeded> {
        let limit = self.limit(class);
        if bytes > limit {
            return Err(Exceeded {
                rule: Rule::Quota,
                limit,
            });
        }
        let limit = self.percent(TOP_WRITER_PERCENT);
        if bytes > limit && added >= self.top_writer_bytes() && !class.is_vital() {
            return Err(Exceeded {
                rule: Rule::TopWriter,
                limit,
            });
        }
        Ok(())
    }

    /// Says in words what the servers refuse at this size, if anything.
    pub fn refused_at(self, bytes: usize) -> Option<&'static str> {
        // Writes stop a little below a threshold, because the next one would cross it.
        let bytes = bytes + self.percent(1);
        if bytes > self.quota {
            Some(
                "new keys are refused, and there is little or no room for new services, sessions and tokens",
            )
        } else if bytes > self.limit(Class::Data) {
            Some("new keys are refused")
        } else if bytes > self.percent(TOP_WRITER_PERCENT) {
            Some("callers that have lately added much are refused")
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: usize = 1_000_000;

    /// The largest size in MB to which each class can grow the state.
    fn stops(initial_bytes: usize, added: usize) -> [usize; 4] {
        let thresholds = Thresholds {
            quota: 1_000 * MB,
            initial_bytes,
        };
        [Class::Data, Class::Record, Class::Health, Class::Vital].map(|class| {
            (1..9_000)
                .take_while(|size| thresholds.check(class, added, size * MB).is_ok())
                .count()
        })
    }

    #[test]
    fn each_class_leaves_room_for_the_next() {
        assert_eq!(stops(0, MB - 1), [900, 1_000, 1_060, 1_060]);
    }

    #[test]
    fn top_writer_stops_first_except_with_vital_writes() {
        assert_eq!(stops(0, MB), [800, 800, 1_060, 1_060]);
    }

    #[test]
    fn state_that_begins_above_its_quota_has_the_reserve_on_top() {
        assert_eq!(stops(3_000 * MB, 0), [900, 3_060, 3_060, 3_060]);
    }
}
