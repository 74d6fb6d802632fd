//! Counts what each token has added to each part of the state, in a table of bounded size.
//!
//! Entries have no owner, so nobody knows whose data a delete has removed. Each delete therefore
//! counts against every token. What remains of a token's count is certainly still in the state.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::{Sender, is_shared};
use crate::api::limits::Adder;
use crate::host::lock;
use crate::state::quota::{ByPart, Growth, Part, Writer};

/// A token's recent growth is halved after this time, and forgotten after twice as long a pause.
const PERIOD: Duration = Duration::from_mins(5);
/// How many tokens the table holds, at about 300 bytes each. Then the lighter half goes.
const ROWS_MAX: usize = 2_048;

/// How many bytes a token has to add to a part in order to be heavy there.
pub(super) fn heavy_bytes(quota: usize) -> usize {
    (quota / 1_024).max(256 << 10)
}

/// What the tokens have added while this server has led.
#[derive(Debug, Default)]
pub(in crate::agent::route) struct Adders {
    hasher: RandomState,
    rows: Mutex<BTreeMap<u64, Row>>,
}

#[derive(Debug)]
struct Row {
    accessor: String,
    /// The node of the latest write.
    node: String,
    /// Once this many bytes have been freed in a part, nothing of this token need be left there.
    gone_at: ByPart<usize>,
    /// What it has added lately, less what it has deleted itself.
    recent: ByPart<usize>,
    period_began: Instant,
}

impl Row {
    fn age(&mut self) {
        let age = self.period_began.elapsed();
        if age >= PERIOD {
            let keep = |it| if age < PERIOD * 2 { it / 2 } else { 0 };
            (self.recent, self.period_began) = (self.recent.map(keep), Instant::now());
        }
    }

    fn left(&self, freed: &ByPart<usize>) -> ByPart<usize> {
        ByPart::new(|part| self.gone_at[part].saturating_sub(freed[part]))
    }
}

impl Adders {
    /// A program that runs away on one machine of a scaling group does so on all, so a token counts
    /// with all its nodes.
    fn key(&self, [accessor, node]: Sender<'_>) -> u64 {
        let node = if is_shared(accessor) { node } else { "" };
        self.hasher.hash_one((accessor, node))
    }

    /// Counts a write that has been applied.
    pub(in crate::agent::route) fn count(&self, sender: Sender<'_>, growth: &Growth) {
        if growth.bytes == ByPart::default() {
            return;
        }
        let ([accessor, node], mut rows) = (sender, lock(&self.rows));
        if rows.len() >= ROWS_MAX {
            let mut all: Vec<_> = std::mem::take(&mut *rows).into_iter().collect();
            all.sort_by_key(|(_, it)| Reverse(it.left(&growth.freed).sum() + it.recent.sum()));
            rows.extend(all.into_iter().take(ROWS_MAX / 2));
        }
        let row = rows.entry(self.key(sender)).or_insert_with(|| Row {
            accessor: accessor.to_owned(),
            node: String::new(),
            gone_at: ByPart::default(),
            recent: ByPart::default(),
            period_began: Instant::now(),
        });
        row.age();
        node.clone_into(&mut row.node);
        let added = |part| usize::try_from(growth.bytes[part]).unwrap_or(0);
        row.gone_at = ByPart::new(|it| row.gone_at[it].max(growth.freed[it]) + added(it));
        row.recent = ByPart::new(|it| row.recent[it].saturating_add_signed(growth.bytes[it]));
    }

    /// Keeps a loop heavy while the quota refuses it, although it adds nothing then.
    pub(in crate::agent::route) fn note_refusal(&self, sender: Sender<'_>) {
        if let Some(row) = lock(&self.rows).get_mut(&self.key(sender)) {
            row.period_began = Instant::now();
        }
    }

    /// Judges a token in each part. One that is heavy in two parts is heavy in all.
    pub(in crate::agent::route) fn writer(
        &self,
        sender: Sender<'_>,
        quota: usize,
    ) -> ByPart<Writer> {
        let mut rows = lock(&self.rows);
        let is_heavy = rows
            .get_mut(&self.key(sender))
            .map_or_else(ByPart::default, |row| {
                row.age();
                row.recent.map(|it| it >= heavy_bytes(quota))
            });
        let is_runaway = is_heavy.map(usize::from).sum() > 1;
        is_heavy.map(|it| {
            if it || is_runaway {
                Writer::Heavy
            } else {
                Writer::Modest
            }
        })
    }

    /// What is certainly left of each token's data, now that `freed` bytes have been freed in all.
    pub(super) fn all(&self, freed: &ByPart<usize>) -> Vec<Adder> {
        let mut all = Vec::new();
        for row in lock(&self.rows).values() {
            let left = row.left(freed);
            let parts = Part::ALL.into_iter().filter(|it| left[*it] > 0);
            all.extend(parts.map(|part| Adder {
                accessor: row.accessor.clone(),
                node: row.node.clone(),
                part,
                bytes: left[part],
            }));
        }
        all
    }
}

/// Joins the rows of each token and part with `join`, and returns the `count` largest, in order.
pub(super) fn largest(
    mut all: Vec<Adder>,
    count: usize,
    join: fn(usize, usize) -> usize,
) -> Vec<Adder> {
    let key = |it: &Adder| {
        let node = is_shared(&it.accessor).then(|| it.node.clone());
        (it.part, it.accessor.clone(), node)
    };
    all.sort_by_cached_key(key);
    all.dedup_by(|next, kept| {
        let is_same = key(next) == key(kept);
        if is_same {
            kept.bytes = join(kept.bytes, next.bytes);
        }
        is_same
    });
    all.sort_by_key(|it| Reverse(it.bytes));
    all.truncate(count);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A change of `bytes` in one part, after which `freed` bytes have been freed there.
    fn growth(part: Part, bytes: isize, freed: usize) -> Growth {
        Growth {
            bytes: ByPart::new(|it| if it == part { bytes } else { 0 }),
            freed: ByPart::new(|it| if it == part { freed } else { 0 }),
        }
    }

    #[test]
    fn only_data_that_nobody_can_have_deleted_counts() {
        let adders = Adders::default();
        for (sender, bytes, freed) in [
            (["producer", "web1"], 900, 0),
            (["consumer", "web1"], -900, 900),
            (["fleet", "web1"], 100, 900),
            (["fleet", "web2"], 200, 900),
        ] {
            adders.count(sender, &growth(Part::Keys, bytes, freed));
        }
        for n in 0..ROWS_MAX * 2 {
            adders.count(["", &n.to_string()], &growth(Part::Keys, 1, 900));
        }
        assert!(lock(&adders.rows).len() <= ROWS_MAX);
        let all = adders.all(&growth(Part::Keys, 0, 910).freed);
        let rows = all.iter().map(|it| (&*it.accessor, &*it.node, it.bytes));
        assert_eq!(rows.collect::<Vec<_>>(), [("fleet", "web2", 290)]);
    }

    #[tokio::test(start_paused = true)]
    async fn token_is_heavy_where_it_has_added_much_and_while_it_is_refused() {
        let (adders, sender) = (Adders::default(), ["a", "web1"]);
        let heavy = || {
            let writer = adders.writer(sender, 0);
            let parts = Part::ALL.into_iter();
            parts.filter(|it| writer[*it] == Writer::Heavy).count()
        };
        let half = heavy_bytes(0).cast_signed() / 2;
        for (node, part, bytes, parts) in [
            ("web1", Part::Keys, half, 0),
            ("web1", Part::Keys, -half, 0),
            ("web1", Part::Keys, half, 0),
            ("web2", Part::Keys, half, 1),
            ("web1", Part::Sessions, half * 2, 6),
        ] {
            adders.count(["a", node], &growth(part, bytes, 0));
            assert_eq!(heavy(), parts);
        }
        for _ in 0..4 {
            tokio::time::advance(PERIOD / 2).await;
            assert_eq!(heavy(), 6);
            adders.note_refusal(sender);
        }
        tokio::time::advance(PERIOD).await;
        assert_eq!(heavy(), 0);
    }
}
