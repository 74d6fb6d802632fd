//! The intervals and limits of retry-join.

use std::num::NonZeroU32;
use std::time::Duration;

use super::backoff;

/// The longest delay between join attempts for a server that already belongs to a cluster.
///
/// If all servers change address, there is no leader until they find each other again. With this
/// limit, a leader is back within 15 s after `retry_join` resolves to the new addresses. A few
/// servers polling at this rate put little load on a discovery API.
const MEMBER_BACKOFF_MAX: Duration = Duration::from_secs(10);

/// The delays and limits for an agent's attempts to join a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Policy {
    /// The maximum backoff, `retry_interval`. Default 30 s, as in Consul. A smaller value finds
    /// late peers sooner but calls provider APIs more often.
    pub interval: Duration,
    /// The retry limit. N allows N + 1 attempts per join source, as in Consul. `None`, the default,
    /// is unlimited (0 in Consul). The limit applies only until the agent first joins.
    pub retry_max: Option<NonZeroU32>,
    /// Whether this agent is a server that needs other servers to bootstrap a cluster. Default
    /// false.
    ///
    /// If true, the agent waits at most 3 s before repeating a successful address lookup, so that
    /// it finds new servers quickly. Normal delays resume after 200 such retries, or once a leader
    /// is known.
    pub founds: bool,
    /// The minimum time between two lookups of a source while the cluster is healthy. Default 5 min.
    pub refresh: Duration,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            interval: Duration::from_secs(30),
            retry_max: None,
            founds: false,
            refresh: Duration::from_mins(5),
        }
    }
}

impl Policy {
    /// The policy for `retry_interval` and `retry_max`, with the meaning they have in Consul.
    ///
    /// Consul waits `interval` between attempts, so it gives up after `retry_max * interval`. This
    /// agent backs off exponentially, so its first few attempts follow each other faster. To avoid
    /// giving up sooner than Consul, it does not count those attempts against `retry_max`.
    pub fn configured(interval: Duration, retry_max: Option<NonZeroU32>) -> Self {
        let retry_max = retry_max.map(|max| max.saturating_add(backoff::quick_attempts(interval)));
        Self {
            interval,
            retry_max,
            ..Self::default()
        }
    }

    /// Sets whether this agent is a server that is waiting to bootstrap ([`Self::founds`]).
    #[must_use]
    pub const fn founding(self, founds: bool) -> Self {
        Self { founds, ..self }
    }

    /// Like [`Self::configured`], but with a shorter backoff, for a server that is already in a
    /// cluster.
    ///
    /// If all servers change address, the cluster has no leader until they find each other, so
    /// retries should be quick. `retry_max` is scaled up to match, so that the server does not give
    /// up sooner.
    pub fn of_member(interval: Duration, retry_max: Option<NonZeroU32>) -> Self {
        let shortened = interval.min(MEMBER_BACKOFF_MAX);
        let times = interval
            .as_millis()
            .div_ceil(MEMBER_BACKOFF_MAX.as_millis());
        let times = u32::try_from(times).unwrap_or(u32::MAX);
        let times = NonZeroU32::new(times).unwrap_or(NonZeroU32::MIN);
        Self::configured(shortened, retry_max.map(|max| max.saturating_mul(times)))
    }

    /// Whether a source has exceeded `retry_max` after this many failed attempts.
    pub(super) fn is_used_up(&self, attempts: u32) -> bool {
        self.retry_max.is_some_and(|max| attempts > max.get())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_retries_more_often_for_same_total_time() {
        let max = NonZeroU32::new;
        let rows = [
            (1, Some(5), 1, Some(7)),
            (10, Some(5), 10, Some(11)),
            (30, Some(5), 10, Some(21)),
            (31, Some(5), 10, Some(26)),
            (30, None, 10, None),
            (0, Some(5), 0, Some(5)),
            (u64::MAX, Some(5), 10, Some(u32::MAX)),
        ];
        for (interval, retry_max, longest, attempts) in rows {
            let retry_max = retry_max.and_then(max);
            let policy = Policy::of_member(Duration::from_secs(interval), retry_max);
            assert_eq!(policy.interval, Duration::from_secs(longest), "{interval}");
            assert_eq!(policy.retry_max, attempts.and_then(max), "{interval}");
        }
    }
}
