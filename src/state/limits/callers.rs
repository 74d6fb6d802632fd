//! Counts each caller's requests, bytes and additions to the state, in one table of bounded size.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Caller, CallerId};
use crate::parts::{ByPart, Growth, Part};

/// The table covers the current period and the one before it.
pub const PERIOD: Duration = Duration::from_mins(5);
/// Maximum number of callers per period, at about 250 bytes each. A full table evicts the less
/// active half.
const CALLERS_MAX: usize = 2_048;

/// What one caller has asked. This is sent between agents.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Caller", rename_all = "PascalCase")]
pub struct Activity {
    /// Empty without ACLs, and for an unknown token.
    #[serde(rename = "AccessorID")]
    pub accessor: String,
    pub node: String,
    pub requests: usize,
    pub refused: usize,
    pub bytes_written: usize,
    pub bytes_read: usize,
}

impl Activity {
    const fn add(&mut self, more: &Self) {
        self.requests += more.requests;
        self.refused += more.refused;
        self.bytes_written += more.bytes_written;
        self.bytes_read += more.bytes_read;
    }

    /// A request costs a server about as much as sending 4 KiB, and a byte that is written goes to
    /// every server and its disk.
    const fn load(&self) -> usize {
        self.requests * 4_096 + self.bytes_written * 8 + self.bytes_read
    }
}

/// What one caller has lately added to a part of the state. This is sent between agents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Addition {
    #[serde(rename = "AccessorID")]
    pub accessor: String,
    pub node: String,
    pub part: Part,
    pub bytes: usize,
}

#[derive(Debug, Default)]
struct Row {
    activity: Activity,
    /// What the caller has added, minus what it has deleted itself.
    added: ByPart<usize>,
    /// What the quota has kept the caller from adding.
    refused_bytes: usize,
}

/// The callers of one server.
#[derive(Debug, Default)]
pub struct Callers {
    current: BTreeMap<CallerId, Row>,
    previous: BTreeMap<CallerId, Row>,
}

impl Callers {
    /// Forgets the older period. Call this once in each [`PERIOD`].
    pub fn begin_period(&mut self) {
        self.previous = std::mem::take(&mut self.current);
    }

    /// Adds the numbers of `counts` to those of a caller.
    pub fn count(&mut self, caller: Caller<'_>, counts: &Activity) {
        self.row(caller).activity.add(counts);
    }

    pub fn count_growth(&mut self, caller: Caller<'_>, growth: Growth) {
        let row = self.row(caller);
        row.added = ByPart::new(|part| row.added[part].saturating_add_signed(growth[part]));
    }

    /// What a caller has added in both periods.
    pub fn added(&self, caller: CallerId) -> ByPart<usize> {
        let rows = [self.current.get(&caller), self.previous.get(&caller)];
        ByPart::new(|part| rows.iter().flatten().map(|row| row.added[part]).sum())
    }

    /// Counts a write that the quota has refused. A caller that goes on trying to add `top_writer_bytes`
    /// keeps its additions for another period. Otherwise a loop would be forgotten while it is refused,
    /// and use up the others' room step by step.
    pub fn count_refused(&mut self, caller: Caller<'_>, bytes: usize, top_writer_bytes: usize) {
        let row = self.row(caller);
        row.refused_bytes += bytes;
        if row.refused_bytes < top_writer_bytes {
            return;
        }
        self.row(caller).added = self.added(caller.id());
        if let Some(old) = self.previous.get_mut(&caller.id()) {
            old.added = ByPart::default();
        }
    }

    /// Forgets additions that are certainly gone, because a part has shrunk below them.
    pub fn limit_additions(&mut self, sizes: ByPart<usize>) {
        for row in self.current.values_mut().chain(self.previous.values_mut()) {
            row.added = ByPart::new(|part| row.added[part].min(sizes[part]));
        }
    }

    /// The activities of both periods. A caller may occur twice.
    pub fn activities(&self) -> Vec<Activity> {
        self.rows().map(|row| row.activity.clone()).collect()
    }

    /// The additions of both periods. A caller may occur twice.
    pub fn additions(&self) -> Vec<Addition> {
        let mut all = Vec::new();
        for row in self.rows() {
            let parts = Part::ALL.into_iter().filter(|part| row.added[*part] > 0);
            all.extend(parts.map(|part| Addition {
                accessor: row.activity.accessor.clone(),
                node: row.activity.node.clone(),
                part,
                bytes: row.added[part],
            }));
        }
        all
    }

    fn rows(&self) -> impl Iterator<Item = &Row> {
        self.current.values().chain(self.previous.values())
    }

    fn row(&mut self, caller: Caller<'_>) -> &mut Row {
        if self.current.len() >= CALLERS_MAX {
            let mut all: Vec<_> = std::mem::take(&mut self.current).into_iter().collect();
            all.sort_by_key(|(_, row)| Reverse(row.activity.load() + row.added.sum()));
            self.current.extend(all.into_iter().take(CALLERS_MAX / 2));
        }
        self.current.entry(caller.id()).or_insert_with(|| {
            let mut row = Row::default();
            caller.accessor.clone_into(&mut row.activity.accessor);
            caller.node.clone_into(&mut row.activity.node);
            row
        })
    }
}

/// Adds up the rows of each caller, and returns the `count` busiest, in order.
pub fn busiest(rows: Vec<Activity>, count: usize) -> Vec<Activity> {
    let mut sums = BTreeMap::<_, Activity>::new();
    for row in rows {
        let caller = Caller::new(&row.accessor, &row.node).id();
        sums.entry(caller)
            .and_modify(|sum| sum.add(&row))
            .or_insert(row);
    }
    let mut all: Vec<_> = sums.into_values().collect();
    all.sort_by_key(|activity| Reverse(activity.load()));
    all.truncate(count);
    all
}

/// Adds up the rows of each caller and part, and returns the `count` largest, in order.
pub fn largest(rows: Vec<Addition>, count: usize) -> Vec<Addition> {
    let mut sums = BTreeMap::<_, Addition>::new();
    for row in rows {
        let caller = Caller::new(&row.accessor, &row.node).id();
        sums.entry((caller, row.part))
            .and_modify(|sum| sum.bytes += row.bytes)
            .or_insert(row);
    }
    let mut all: Vec<_> = sums.into_values().collect();
    all.sort_by_key(|addition| Reverse(addition.bytes));
    all.truncate(count);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOOP: Caller<'_> = Caller::new("loop", "web1");

    #[test]
    fn busy_caller_outlasts_a_crowd() {
        let mut callers = Callers::default();
        let requests = |requests| Activity {
            requests,
            ..Activity::default()
        };
        callers.count(LOOP, &requests(5));
        for number in 0..CALLERS_MAX * 3 {
            callers.count(Caller::new(&number.to_string(), "web1"), &requests(1));
        }
        assert!(callers.activities().len() <= CALLERS_MAX);
        callers.begin_period();
        callers.count(LOOP, &requests(2));
        assert_eq!(busiest(callers.activities(), 1)[0].requests, 7);
    }

    #[test]
    fn additions_count_only_while_a_refused_caller_tries_to_add_much() {
        let mut callers = Callers::default();
        callers.count_growth(LOOP, ByPart::new(|_| 900));
        callers.count_growth(LOOP, ByPart::new(|_| -100));
        for _ in 0..3 {
            callers.count_refused(LOOP, 500, 500);
            callers.begin_period();
            assert_eq!(callers.added(LOOP.id())[Part::Keys], 800);
        }
        assert_eq!(callers.added(Caller::new("loop", "web2").id()).sum(), 0);
        callers.count_refused(LOOP, 499, 500);
        callers.begin_period();
        assert_eq!(callers.additions(), []);
    }
}
