//! Counts the requests that a server answers, by token and node, in a table of bounded size.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::growth::heavy_bytes;
use super::{Sender, is_shared};
use crate::api::limits::Caller;
use crate::host::lock;

/// The table covers the current period and the one before it.
const PERIOD: Duration = Duration::from_mins(5);
/// Maximum number of callers per period, at about 200 bytes each. A full table evicts the less
/// active half.
const CALLERS_MAX: usize = 2_048;
/// A caller with this many refusals is busy, although it writes nothing.
const BUSY_REFUSALS: usize = 100;

/// Whether a token has written a lot, or has often been refused.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Busy {
    /// Counts only the requests through the sender's node.
    pub(crate) at_node: bool,
    /// Counts the requests through all nodes together.
    pub(crate) across_nodes: bool,
}

/// The callers of one server.
#[derive(Debug)]
pub(crate) struct Callers {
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
    pub(crate) fn count(&self, accessor: &str, node: &str, counts: &Caller) {
        self.add(accessor, node, counts);
        if !is_shared(accessor) && counts.bytes_written + counts.refused > 0 {
            self.add(accessor, "", counts);
        }
    }

    fn add(&self, accessor: &str, node: &str, counts: &Caller) {
        let key = self.hasher.hash_one((accessor, node));
        let mut periods = lock(&self.periods);
        periods.advance();
        if periods.current.len() >= CALLERS_MAX {
            let mut all: Vec<_> = std::mem::take(&mut periods.current).into_iter().collect();
            all.sort_unstable_by_key(|(_, caller)| caller.rank());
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

    /// Whether a token has written or been refused a lot in both periods: through the sender's node, and
    /// through all nodes. A token that unrelated programs share counts only with the node.
    pub(crate) fn busy(&self, Sender { accessor, node }: Sender<'_>, quota: usize) -> Busy {
        let all = if is_shared(accessor) { node } else { "" };
        let periods = lock(&self.periods);
        let is_busy = |node: &str| {
            let key = self.hasher.hash_one((accessor, node));
            let mut sum = Caller::default();
            for period in [&periods.current, &periods.previous] {
                period.get(&key).inspect(|caller| sum.add(caller));
            }
            sum.bytes_written >= heavy_bytes(quota) || sum.refused >= BUSY_REFUSALS
        };
        Busy {
            at_node: is_busy(node),
            across_nodes: is_busy(all),
        }
    }

    /// Returns the callers of the current and the previous period. A caller may occur twice.
    pub(super) fn all(&self) -> Vec<Caller> {
        let mut periods = lock(&self.periods);
        periods.advance();
        periods
            .current
            .values()
            .chain(periods.previous.values())
            .filter(|caller| !caller.node.is_empty())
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
    async fn token_is_busy_by_its_writes_through_all_agents() {
        let callers = Callers::default();
        let write = Caller {
            bytes_written: heavy_bytes(0) / 2,
            ..Caller::default()
        };
        for (accessor, node) in [("a", "web1"), ("a", "web2"), ("", "web1"), ("", "web2")] {
            callers.count(accessor, node, &write);
        }
        let are_busy =
            ["a", "b", ""].map(|accessor| callers.busy(Sender::new(accessor, "web1"), 0));
        assert_eq!(are_busy.map(|busy| busy.at_node), [false; 3]);
        assert_eq!(are_busy.map(|busy| busy.across_nodes), [true, false, false]);
        assert_eq!(callers.all().len(), 4);
    }
}
