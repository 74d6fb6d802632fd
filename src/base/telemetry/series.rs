//! Process-wide counters and timers for the metrics endpoints.
//!
//! Each metric keeps a running total since startup. As in Consul, it also keeps statistics for
//! ten-second intervals. Recording a sample does not allocate, and there is no background task.

use std::sync::{LazyLock, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use crate::host::lock;

/// The length of an aggregation interval.
pub const INTERVAL: Duration = Duration::from_secs(10);

/// Number of recent samples kept for quantiles: enough for a 99th percentile, and only 2 KiB.
const LATEST: usize = 256;

static START: LazyLock<Instant> = LazyLock::new(Instant::now);

macro_rules! series {
    ($($id:ident: $kind:ident $name:literal $help:literal;)*) => {
        $(#[doc = $help] pub static $id: Series = Series::new(Kind::$kind, $name, $help);)*
        /// Every series.
        pub static ALL: &[&Series] = &[$(&$id),*];
    };
}

series! {
    ACL_APPLY: Timer "acl.apply" "Milliseconds to write an ACL object";
    ACL_RESOLVE_TOKEN: Timer "acl.ResolveToken" "Milliseconds to find the rights of a token";
    ACL_DENIED: Counter "acl.denied" "Requests that lacked a permission";
    ACL_REPLICATION_FAILED: Counter "acl.replication.failed" "Copies of the primary's ACLs that failed or were incomplete";
    ACL_REPLICATION_LOOKUP: Counter "acl.replication.lookup" "Requests to the primary about unknown tokens";
    ACL_REPLICATION_ROUND: Timer "acl.replication.round" "Milliseconds to copy the primary's ACLs";
    ACL_WOULD_DENY: Counter "acl.would_deny" "Requests that only the default policy allowed";
    AUDIT_DROPPED: Counter "audit.dropped" "Lines that the audit log has lost to a slow or failing disk";
    CATALOG_DEREGISTER: Timer "catalog.deregister" "Milliseconds to remove a catalog entry";
    CATALOG_REGISTER: Timer "catalog.register" "Milliseconds to write catalog entries";
    CLIENT_RPC: Counter "client.rpc" "Requests from this agent to the servers";
    CLIENT_RPC_EXCEEDED: Counter "client.rpc.exceeded" "Requests beyond the rate of this client";
    CLIENT_RPC_FAILED: Counter "client.rpc.failed" "Requests to the servers that failed";
    CROSS_DC: Counter "rpc.cross-dc" "Requests from this server to other datacenters";
    CROSS_DC_FAILED: Counter "rpc.cross-dc.failed" "Requests for a datacenter that was silent";
    DISK_SLOWEST_SYNC: Timer "disk.slowestSync" "Milliseconds of the slowest recent fsync, finished or not";
    DNS_DOMAIN_QUERY: Timer "dns.domain_query" "Milliseconds to look up a name in the domain";
    DNS_PTR_QUERY: Timer "dns.ptr_query" "Milliseconds to look up an address";
    ENROLMENT_REFUSED: Counter "secure_join.refused" "Enrolments that this server refused";
    KVS_APPLY: Timer "kvs.apply" "Milliseconds to write a key";
    LEADER_RECONCILE: Timer "leader.reconcile" "Milliseconds to match the voters with the members";
    RAFT_APPEND_ENTRIES: Timer "raft.rpc.appendEntries" "Milliseconds until a follower has stored entries";
    RAFT_FSM_APPLY: Timer "raft.fsm.apply" "Milliseconds to apply a log entry to the state";
    RAFT_APPLY: Counter "raft.apply" "Log entries that this server wrote as the leader";
    RAFT_COMMIT_TIME: Timer "raft.commitTime" "Milliseconds to commit and apply a log entry";
    RAFT_LAST_CONTACT: Timer "raft.leader.lastContact" "Milliseconds since a follower answered";
    RAFT_CANDIDATE: Counter "raft.state.candidate" "Elections that this server started";
    RAFT_LEADER: Counter "raft.state.leader" "Elections that this server won";
    RATE_LIMIT_EXCEEDED: Counter "rpc.rate_limit.exceeded" "Requests beyond the rate of their caller or of this server";
    RPC_REQUEST: Counter "rpc.request" "Requests of other agents that this server received";
    SESSION_APPLY: Timer "session.apply" "Milliseconds to create or destroy a session";
    TXN_APPLY: Timer "txn.apply" "Milliseconds to apply a transaction";
}

/// What a series records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Events, each with the value 1.
    Counter,
    /// Durations in milliseconds.
    Timer,
}

/// A counter or timer.
#[derive(Debug)]
pub struct Series {
    pub kind: Kind,
    /// Consul's name, without the prefix.
    pub name: &'static str,
    pub help: &'static str,
    values: Mutex<Values>,
}

/// Statistics of the samples that a metric recorded during one ten-second interval.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Summary {
    pub count: u32,
    pub sum: f64,
    pub min: f64,
    pub max: f64,
    squares: f64,
}

/// What a series has recorded.
#[derive(Debug, Clone)]
pub struct Values {
    pub total_count: usize,
    pub total_sum: f64,
    /// Samples are grouped into ten-second intervals, numbered from 0. This is the number of the
    /// interval that `current` covers.
    interval: u64,
    current: Summary,
    previous: Summary,
    /// A ring buffer of the latest values; `total_count` determines the next slot.
    latest: [f64; LATEST],
}

impl Series {
    const fn new(kind: Kind, name: &'static str, help: &'static str) -> Self {
        Self {
            kind,
            name,
            help,
            values: Mutex::new(Values::EMPTY),
        }
    }

    /// Counts one event.
    pub fn count(&self) {
        self.lock().add(1.0);
    }

    /// Records a duration.
    pub fn record(&self, took: Duration) {
        self.lock().add(took.as_secs_f64() * 1_000.0);
    }

    /// Records the time until the result is dropped.
    pub fn time(&self) -> Timing<'_> {
        Timing(self, Instant::now())
    }

    /// The values as of now.
    pub fn read(&self) -> Values {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Values> {
        let interval = interval_now();
        let mut values = lock(&self.values);
        values.advance(interval);
        values
    }
}

/// A running measurement.
#[derive(Debug)]
#[must_use]
pub struct Timing<'a>(&'a Series, Instant);

impl Drop for Timing<'_> {
    fn drop(&mut self) {
        self.0.record(self.1.elapsed());
    }
}

fn interval_now() -> u64 {
    START.elapsed().as_secs() / INTERVAL.as_secs()
}

/// Returns the time left in the current ten-second interval over which metrics are aggregated.
pub fn until_next_interval() -> Duration {
    let end = Duration::from_secs((interval_now() + 1) * INTERVAL.as_secs());
    end.saturating_sub(START.elapsed())
}

impl Values {
    const EMPTY: Self = Self {
        total_count: 0,
        total_sum: 0.0,
        interval: 0,
        current: Summary::EMPTY,
        previous: Summary::EMPTY,
        latest: [0.0; LATEST],
    };

    fn advance(&mut self, interval: u64) {
        // Move `current` into `previous` once for each interval that has passed. After two moves
        // both are empty, so further moves would change nothing.
        for _ in (self.interval..interval).take(2) {
            self.previous = std::mem::replace(&mut self.current, Summary::EMPTY);
        }
        self.interval = self.interval.max(interval);
    }

    fn add(&mut self, value: f64) {
        if let Some(place) = self.latest.get_mut(self.total_count % LATEST) {
            *place = value;
        }
        self.total_count = self.total_count.wrapping_add(1);
        self.total_sum += value;
        let now = &mut self.current;
        now.count = now.count.saturating_add(1);
        now.sum += value;
        now.squares += value * value;
        (now.min, now.max) = (now.min.min(value), now.max.max(value));
    }

    /// Returns this metric's statistics for the last complete interval, or `None` if that interval
    /// had no samples. Intervals are ten seconds long. During the very first interval, returns the
    /// statistics so far.
    pub fn last_interval(&self) -> Option<Summary> {
        let summary = match self.interval {
            0 => self.current,
            _ => self.previous,
        };
        (summary.count > 0).then_some(summary)
    }

    /// Returns a percentile of the samples from the current and previous ten-second intervals. Uses
    /// at most `LATEST` samples, taking the newest. Returns NaN if there are no samples.
    pub fn percentile(&self, percent: usize) -> f64 {
        let recent = self.current.count.saturating_add(self.previous.count);
        let (newer, older) = self.latest.split_at(self.total_count % LATEST);
        let newest_first = older.iter().chain(newer).rev().zip(0..recent);
        let mut values: Vec<f64> = newest_first.map(|(value, _)| *value).collect();
        values.sort_by(f64::total_cmp);
        let sample = values.get(values.len() * percent / 100);
        sample.copied().unwrap_or(f64::NAN)
    }
}

impl Summary {
    const EMPTY: Self = Self {
        count: 0,
        sum: 0.0,
        min: f64::INFINITY,
        max: 0.0,
        squares: 0.0,
    };

    pub fn mean(&self) -> f64 {
        self.sum / f64::from(self.count)
    }

    /// The standard deviation of the sample.
    pub fn deviation(&self) -> f64 {
        let spread = (self.squares - self.sum * self.mean()).max(0.0);
        (spread / f64::from(self.count.max(2) - 1)).sqrt()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statistics_cover_recent_intervals_and_totals_cover_all() {
        let mut values = Values::EMPTY;
        (0..LATEST - 1).for_each(|_| values.add(900.0));
        values.advance(5);
        assert_eq!(values.last_interval(), None);
        assert!(values.percentile(50).is_nan());
        for value in [6.0, 2.0, 4.0] {
            values.add(value);
        }
        values.advance(6);
        let last = values.last_interval().unwrap();
        let actual = (last.min, last.mean(), last.max, last.deviation());
        assert_eq!(actual, (2.0, 4.0, 6.0, 2.0));
        assert_eq!((values.percentile(50), values.percentile(99)), (4.0, 6.0));
        assert_eq!(values.total_count, LATEST + 2);
    }
}
