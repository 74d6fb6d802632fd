//! Counts the requests that a server answers, by token and node, in a table of bounded size.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::is_shared;
use crate::api::limits::Caller;
use crate::host::lock;
use crate::state::quota::Writer;

/// The table covers the current period and the one before it.
const PERIOD: Duration = Duration::from_mins(5);
/// How many callers a period holds, at about 200 bytes each. Then the lighter half goes.
const CALLERS_MAX: usize = 2_048;
/// A modest caller has written less than this part of the quota, or than this many bytes.
const MODEST_DIVISOR: usize = 1_024;
const MODEST_BYTES_MIN: usize = 256 << 10;
/// It has also had fewer refusals than this.
const MODEST_REFUSALS_MAX: usize = 100;

/// The callers of one server.
#[derive(Debug)]
pub(in crate::agent::route) struct Callers {
    hasher: RandomState,
    periods: Mutex<Periods>,
}

/// Both tables are keyed by a hash of the names, so that counting a request allocates nothing. A row
/// without a node has the writes of a token through all agents.
#[derive(Debug)]
struct Periods {
    began: Instant,
    current: BTreeMap<u64, Caller>,
    previous: BTreeMap<u64, Caller>,
}

impl Periods {
    fn advance(&mut self) {
        let age = self.began.elapsed();
        if age >= PERIOD {
            (self.previous, self.began) = (std::mem::take(&mut self.current), Instant::now());
        }
        if age >= PERIOD * 2 {
            self.previous.clear();
        }
    }
}

impl Default for Callers {
    fn default() -> Self {
        let periods = Periods {
            began: Instant::now(),
            current: BTreeMap::new(),
            previous: BTreeMap::new(),
        };
        Self {
            hasher: RandomState::new(),
            periods: periods.into(),
        }
    }
}

impl Callers {
    /// Adds the numbers of `counts` to those of a token at a node.
    pub(in crate::agent::route) fn count(&self, accessor: &str, node: &str, counts: &Caller) {
        self.add(accessor, node, counts);
        if !is_shared(accessor) && counts.bytes_written + counts.refused > 0 {
            self.add(accessor, "", counts);
        }
    }

    /// Counts the bytes by which a write of this caller has made the state grow or shrink.
    pub(in crate::agent::route) fn count_growth(&self, accessor: &str, node: &str, bytes: isize) {
        if bytes != 0 {
            let counts = Caller {
                bytes_added: bytes,
                ..Caller::default()
            };
            self.add(accessor, node, &counts);
        }
    }

    fn add(&self, accessor: &str, node: &str, counts: &Caller) {
        let key = self.hasher.hash_one((accessor, node));
        let mut periods = lock(&self.periods);
        periods.advance();
        if periods.current.len() >= CALLERS_MAX {
            let mut all: Vec<_> = std::mem::take(&mut periods.current).into_iter().collect();
            all.sort_unstable_by_key(|(_, it)| it.rank());
            periods
                .current
                .extend(all.into_iter().take(CALLERS_MAX / 2));
        }
        let new = || Caller {
            accessor: accessor.to_owned(),
            node: node.to_owned(),
            ..Caller::default()
        };
        periods.current.entry(key).or_insert_with(new).add(counts);
    }

    /// Judges a token, or the node of a shared one, by what it has written in both periods. A loop stays
    /// heavy while it is refused, although it writes nothing then.
    pub(in crate::agent::route) fn writer(
        &self,
        accessor: &str,
        node: &str,
        quota: usize,
    ) -> Writer {
        // A program that runs away on one machine of a scaling group does so on all.
        let node = if is_shared(accessor) { node } else { "" };
        let (key, periods) = (self.hasher.hash_one((accessor, node)), lock(&self.periods));
        let mut sum = Caller::default();
        for period in [&periods.current, &periods.previous] {
            period.get(&key).inspect(|it| sum.add(it));
        }
        let most = MODEST_BYTES_MIN.max(quota / MODEST_DIVISOR);
        if sum.bytes_written < most && sum.refused < MODEST_REFUSALS_MAX {
            Writer::Modest
        } else {
            Writer::Heavy
        }
    }

    /// Sets the bytes that each caller has added back to zero.
    pub(super) fn forget_added(&self) {
        let periods = &mut *lock(&self.periods);
        for caller in periods
            .current
            .values_mut()
            .chain(periods.previous.values_mut())
        {
            caller.bytes_added = 0;
        }
    }

    /// Both periods. A caller may occur twice.
    pub(super) fn all(&self) -> Vec<Caller> {
        let mut periods = lock(&self.periods);
        periods.advance();
        periods
            .current
            .values()
            .chain(periods.previous.values())
            .filter(|it| !it.node.is_empty())
            .cloned()
            .collect()
    }
}

/// Adds up the rows of each caller, and returns the `count` heaviest, the heaviest first.
pub(super) fn heaviest(mut all: Vec<Caller>, count: usize) -> Vec<Caller> {
    all.sort_unstable_by(|a, b| (&a.accessor, &a.node).cmp(&(&b.accessor, &b.node)));
    all.dedup_by(|next, kept| {
        let is_same = next.accessor == kept.accessor && next.node == kept.node;
        if is_same {
            kept.add(next);
        }
        is_same
    });
    all.sort_by_key(Caller::rank);
    all.truncate(count);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn heavy_caller_outlasts_a_crowd_and_is_forgotten_after_two_periods() {
        let callers = Callers::default();
        let requests = |requests| Caller {
            requests,
            ..Caller::default()
        };
        callers.count("heavy", "web1", &requests(5));
        for n in 0..CALLERS_MAX * 3 {
            callers.count(&n.to_string(), "web1", &requests(1));
        }
        assert!(callers.all().len() <= CALLERS_MAX);
        tokio::time::advance(PERIOD).await;
        callers.count("heavy", "web1", &requests(2));
        let first = heaviest(callers.all(), 1).remove(0);
        assert_eq!((first.accessor.as_str(), first.requests), ("heavy", 7));
        tokio::time::advance(PERIOD * 2).await;
        assert_eq!(callers.all(), []);
    }

    #[tokio::test]
    async fn token_is_heavy_by_its_writes_through_all_agents() {
        let (callers, mut write) = (Callers::default(), Caller::default());
        write.bytes_written = MODEST_BYTES_MIN / 2;
        for (accessor, node) in [("a", "web1"), ("a", "web2"), ("", "web1"), ("", "web2")] {
            callers.count(accessor, node, &write);
        }
        let writers = ["a", "b", ""].map(|it| callers.writer(it, "web1", 0));
        assert_eq!(writers, [Writer::Heavy, Writer::Modest, Writer::Modest]);
        assert_eq!(callers.all().len(), 4);
    }
}
