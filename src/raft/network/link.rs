//! Adapts messages to a slow link, and decides when to warn about a peer that cannot catch up.

use std::time::Duration;

use quorate_base::host::LogLimiter;
use tokio::time::Instant;

use super::super::log::READ_BYTES_MAX;
use super::super::type_config::{Entry, encoded_len};

/// The smallest size that messages shrink to, in bytes. With the default timeout of 2 s, this suits
/// a link of 256 kbit/s.
const BYTES_MIN: usize = 64 * 1024;

/// The longest timeout for a message. The server port closes a stalled connection after this time.
const DEADLINE_MAX: Duration = Duration::from_secs(30);

/// Errors other than timeouts are logged once they have lasted this long. Shorter ones are normal
/// while a server restarts or joins.
const QUIET_FOR: Duration = Duration::from_secs(5);

/// What a leader has learnt about the link to one peer.
#[derive(Debug)]
pub(super) struct Link {
    /// How many bytes the peer is expected to take within the normal timeout.
    bytes: usize,
    failing_since: Option<Instant>,
    warnings: LogLimiter<()>,
}

impl Default for Link {
    fn default() -> Self {
        Self {
            bytes: READ_BYTES_MAX,
            failing_since: None,
            warnings: LogLimiter::default(),
        }
    }
}

impl Link {
    /// Drops the entries that do not fit into one message, and returns the size of the rest. The
    /// first entry always stays.
    pub(super) fn fit(&self, entries: &mut Vec<Entry>) -> usize {
        let (mut total, mut count) = (0_usize, 0);
        for bytes in entries.iter().map(encoded_len) {
            if count > 0 && total.saturating_add(bytes) > self.bytes {
                break;
            }
            (total, count) = (total.saturating_add(bytes), count + 1);
        }
        entries.truncate(count);
        total
    }

    /// The timeout for a message of `bytes`. An entry cannot be split, so a large one gets longer.
    pub(super) fn deadline(&self, bytes: usize, normal: Duration) -> Duration {
        let factor = u32::try_from(bytes.div_ceil(self.bytes)).unwrap_or(u32::MAX);
        normal.saturating_mul(factor.max(1)).min(DEADLINE_MAX)
    }

    /// Shrinks later messages after a large one timed out.
    pub(super) fn timed_out(&mut self, bytes: usize) {
        if bytes > BYTES_MIN {
            self.bytes = (self.bytes.min(bytes) / 2).max(BYTES_MIN);
        }
    }

    /// Lets messages grow again if this one shows that twice the size would arrive in half the time
    /// allowed.
    pub(super) fn answered(&mut self, bytes: usize, took: Duration, deadline: Duration) {
        self.failing_since = None;
        if bytes > self.bytes / 2 && took < deadline / 4 {
            self.bytes = (self.bytes * 2).min(READ_BYTES_MAX);
        }
    }

    /// Records a failure. If it should be logged, returns the number of failures to report.
    pub(super) fn failed(&mut self, is_timeout: bool, now: Instant) -> Option<u64> {
        let since = *self.failing_since.get_or_insert(now);
        if !is_timeout && now - since < QUIET_FOR {
            return None;
        }
        self.warnings.allow((), now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lasting_failure_is_logged_once_a_minute_and_a_timeout_at_once() {
        let (mut link, start) = (Link::default(), Instant::now());
        let logged = |second: &u64| {
            link.failed(false, start + Duration::from_secs(*second))
                .is_some()
        };
        assert_eq!((0..100).filter(logged).collect::<Vec<_>>(), [5, 65]);
        assert_eq!(Link::default().failed(true, start), Some(1));
    }
}
