//! Notices that the writes through this agent keep timing out.

use std::time::Duration;

/// How long a timeout counts.
const WINDOW: Duration = Duration::from_mins(1);

/// When the last two writes timed out, in time since the agent's start.
#[derive(Debug, Default)]
pub struct WriteTimeouts([Option<Duration>; 2]);

impl WriteTimeouts {
    /// Records a timeout. Writes that waited at the same time count as one, because the next write
    /// may go to another server.
    pub fn record(&mut self, began: Duration, now: Duration) {
        let [before, last] = &mut self.0;
        if last.is_none_or(|last| last <= began) {
            *before = last.replace(now);
        }
    }

    /// The number of timeouts in the last minute, up to two.
    pub fn recent(&self, now: Duration) -> usize {
        let all = self.0.iter().flatten();
        all.filter(|at| now.saturating_sub(**at) < WINDOW).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_timeouts_count_once_and_expire_after_a_minute() {
        let (mut timeouts, at) = (WriteTimeouts::default(), Duration::from_secs);
        timeouts.record(at(0), at(7));
        timeouts.record(at(1), at(8));
        assert_eq!(timeouts.recent(at(8)), 1);
        timeouts.record(at(8), at(15));
        assert_eq!([66, 67, 75].map(|now| timeouts.recent(at(now))), [2, 1, 0]);
    }
}
