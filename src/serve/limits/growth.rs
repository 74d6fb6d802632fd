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
use crate::api::limits::Addition;
use crate::host::lock;
use crate::state::quota::{ByPart, Growth, Part, Writer};

/// A token's recent growth is halved after this time, and forgotten if the token is idle for twice
/// as long.
const PERIOD: Duration = Duration::from_mins(5);
/// Maximum number of rows, at about 500 bytes each. A full table evicts the half that has added the
/// least.
const ROWS_MAX: usize = 2_048;

/// Returns how many bytes a token must add to a part of the state to count as a heavy writer in
/// that part.
pub(super) fn heavy_bytes(quota: usize) -> usize {
    (quota / 1_024).max(256 << 10)
}

/// What the quota needs to know about a token at a node, in each part.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Standing {
    pub(super) writer: ByPart<Writer>,
    /// The bytes that the token has recently added through that node.
    pub(super) recent: ByPart<usize>,
}

impl Standing {
    pub(crate) fn new(writer: Writer) -> Self {
        Self {
            writer: ByPart::new(|_| writer),
            recent: ByPart::default(),
        }
    }
}

/// What the tokens have added while this server has led. A token has one row for all its nodes, and
/// one for each node.
#[derive(Debug, Default)]
pub(crate) struct Additions {
    hasher: RandomState,
    rows: Mutex<BTreeMap<u64, Row>>,
}

#[derive(Debug)]
struct Row {
    accessor: String,
    /// The node through which it has lately added the most to each part.
    node: ByPart<String>,
    /// Once this many bytes have been freed in a part, all of the token's data there may be gone.
    gone_at_freed: ByPart<usize>,
    /// The bytes that the token has recently added, minus those that it has deleted itself.
    recent: ByPart<usize>,
    period_began: Instant,
}

impl Row {
    fn new(accessor: &str) -> Self {
        Self {
            accessor: accessor.to_owned(),
            node: ByPart::default(),
            gone_at_freed: ByPart::default(),
            recent: ByPart::default(),
            period_began: Instant::now(),
        }
    }

    fn add_recent(&mut self, growth: &Growth) {
        self.age();
        self.recent =
            ByPart::new(|part| self.recent[part].saturating_add_signed(growth.bytes[part]));
    }

    fn recent_in(&mut self, part: Part) -> usize {
        self.age();
        self.recent[part]
    }

    /// A sender that is heavy in two parts is heavy in all.
    fn is_heavy(&mut self, quota: usize) -> ByPart<bool> {
        self.age();
        let is_heavy = self.recent.map(|bytes| bytes >= heavy_bytes(quota));
        let is_runaway = is_heavy.map(usize::from).sum() > 1;
        is_heavy.map(|in_part| in_part || is_runaway)
    }

    fn age(&mut self) {
        let age = self.period_began.elapsed();
        if age >= PERIOD {
            let keep = |bytes| if age < PERIOD * 2 { bytes / 2 } else { 0 };
            (self.recent, self.period_began) = (self.recent.map(keep), Instant::now());
        }
    }

    fn left(&self, freed: &ByPart<usize>) -> ByPart<usize> {
        ByPart::new(|part| self.gone_at_freed[part].saturating_sub(freed[part]))
    }
}

/// The keys of the two rows that count a sender.
struct RowKeys {
    of_token: u64,
    of_node: u64,
}

impl Additions {
    /// The keys of the token's row and of its row for this node. They are equal for a token that
    /// unrelated programs share.
    fn keys(&self, Sender { accessor, node }: Sender<'_>) -> RowKeys {
        let all = if is_shared(accessor) { node } else { "" };
        RowKeys {
            of_token: self.hasher.hash_one((accessor, all)),
            of_node: self.hasher.hash_one((accessor, node)),
        }
    }

    /// Counts a write that has been applied.
    pub(crate) fn count(&self, sender: Sender<'_>, growth: &Growth) {
        if growth.bytes == ByPart::default() {
            return;
        }
        let Sender { accessor, node } = sender;
        let mut rows = lock(&self.rows);
        if rows.len() >= ROWS_MAX - 1 {
            let mut all: Vec<_> = std::mem::take(&mut *rows).into_iter().collect();
            all.sort_by_key(|(_, row)| Reverse(row.left(&growth.freed).sum() + row.recent.sum()));
            rows.extend(all.into_iter().take(ROWS_MAX / 2));
        }
        let RowKeys { of_token, of_node } = self.keys(sender);
        let mut is_top = growth.bytes.map(|bytes| bytes > 0);
        if of_node != of_token {
            let row = rows.entry(of_node).or_insert_with(|| Row::new(""));
            row.add_recent(growth);
            let own = row.recent;
            is_top = ByPart::new(|part| {
                let top = rows.get(&of_token).map(|row| &*row.node[part]);
                let top = top.filter(|top| is_top[part] && *top != node);
                let key = top.map(|top| self.keys(Sender::new(accessor, top)).of_node);
                let top = key.and_then(|key| rows.get_mut(&key));
                is_top[part] && top.is_none_or(|top| top.recent_in(part) < own[part])
            });
        }
        let row = rows.entry(of_token).or_insert_with(|| Row::new(accessor));
        row.add_recent(growth);
        for part in Part::ALL.into_iter().filter(|part| is_top[*part]) {
            node.clone_into(&mut row.node[part]);
        }
        let added = |part| usize::try_from(growth.bytes[part]).unwrap_or(0);
        row.gone_at_freed =
            ByPart::new(|part| row.gone_at_freed[part].max(growth.freed[part]) + added(part));
    }

    /// Keeps a sender classed as heavy while the quota refuses its writes, although refused writes
    /// add nothing.
    pub(crate) fn note_refusal(&self, sender: Sender<'_>) {
        let mut rows = lock(&self.rows);
        let RowKeys { of_token, of_node } = self.keys(sender);
        for key in [of_token, of_node] {
            if let Some(row) = rows.get_mut(&key) {
                row.period_began = Instant::now();
            }
        }
    }

    /// Returns, for each part of the state, whether the sender is a heavy writer and how much it
    /// has recently added.
    pub(crate) fn standing(&self, sender: Sender<'_>, quota: usize) -> Standing {
        let mut rows = lock(&self.rows);
        let RowKeys { of_token, of_node } = self.keys(sender);
        let [(anywhere, _), (here, recent)] = [of_token, of_node].map(|key| {
            let row = rows.get_mut(&key);
            row.map_or_else(Default::default, |row| (row.is_heavy(quota), row.recent))
        });
        let writer = ByPart::new(|part| match (anywhere[part], here[part]) {
            (true, true) => Writer::Heavy,
            (true, false) => Writer::HeavyElsewhere,
            (false, _) => Writer::Modest,
        });
        Standing { writer, recent }
    }

    /// What is certainly left of each token's data, now that `freed` bytes have been freed in all.
    pub(super) fn all(&self, freed: &ByPart<usize>) -> Vec<Addition> {
        let mut all = Vec::new();
        for row in lock(&self.rows).values() {
            let left = row.left(freed);
            let parts = Part::ALL.into_iter().filter(|part| left[*part] > 0);
            all.extend(parts.map(|part| Addition {
                accessor: row.accessor.clone(),
                node: row.node[part].clone(),
                part,
                bytes: left[part],
            }));
        }
        all
    }
}

/// Joins the rows of each token and part with `join`, and returns the `count` largest, in order.
pub(super) fn largest(
    mut all: Vec<Addition>,
    count: usize,
    join: fn(usize, usize) -> usize,
) -> Vec<Addition> {
    let key = |addition: &Addition| {
        let node = is_shared(&addition.accessor).then(|| addition.node.clone());
        (addition.part, addition.accessor.clone(), node)
    };
    all.sort_by_cached_key(key);
    all.dedup_by(|next, kept| {
        let is_same = key(next) == key(kept);
        if is_same {
            kept.bytes = join(kept.bytes, next.bytes);
        }
        is_same
    });
    all.sort_by_key(|addition| Reverse(addition.bytes));
    all.truncate(count);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A change of `bytes` in one part, after which `freed` bytes have been freed there.
    fn growth(part: Part, bytes: isize, freed: usize) -> Growth {
        Growth {
            bytes: ByPart::new(|other| if other == part { bytes } else { 0 }),
            freed: ByPart::new(|other| if other == part { freed } else { 0 }),
        }
    }

    #[test]
    fn only_data_that_nobody_can_have_deleted_counts() {
        let additions = Additions::default();
        for (sender, bytes, freed) in [
            (Sender::new("producer", "web1"), 900, 0),
            (Sender::new("consumer", "web1"), -900, 900),
            (Sender::new("fleet", "web1"), 100, 900),
            (Sender::new("fleet", "web2"), 200, 900),
            (Sender::new("fleet", "web3"), 10, 900),
        ] {
            additions.count(sender, &growth(Part::Keys, bytes, freed));
        }
        for n in 0..ROWS_MAX * 2 {
            additions.count(Sender::new("", &n.to_string()), &growth(Part::Keys, 1, 900));
        }
        assert!(lock(&additions.rows).len() <= ROWS_MAX);
        let all = additions.all(&growth(Part::Keys, 0, 910).freed);
        let rows = all
            .iter()
            .map(|addition| (&*addition.accessor, &*addition.node, addition.bytes));
        assert_eq!(rows.collect::<Vec<_>>(), [("fleet", "web2", 300)]);
    }

    #[test]
    fn each_part_names_the_node_that_has_added_the_most_to_it() {
        let additions = Additions::default();
        additions.count(Sender::new("a", "web1"), &growth(Part::Keys, 900, 0));
        additions.count(Sender::new("a", "web2"), &growth(Part::Sessions, 9, 0));
        let all = additions.all(&ByPart::default());
        assert!(
            all.iter()
                .map(|addition| &addition.node)
                .eq(["web1", "web2"])
        );
    }

    #[test]
    fn node_that_has_added_little_is_told_apart_from_the_loop_with_its_token() {
        let additions = Additions::default();
        let much = heavy_bytes(0).cast_signed();
        additions.count(Sender::new("a", "web1"), &growth(Part::Catalog, much, 0));
        additions.count(
            Sender::new("a", "web2"),
            &growth(Part::Catalog, much / 2, 0),
        );
        let judged = |node| additions.standing(Sender::new("a", node), 0).writer[Part::Catalog];
        assert_eq!(judged("web1"), Writer::Heavy);
        assert_eq!(["web2", "web3"].map(judged), [Writer::HeavyElsewhere; 2]);
        additions.count(
            Sender::new("a", "web2"),
            &growth(Part::Catalog, much / 2, 0),
        );
        assert_eq!(judged("web2"), Writer::Heavy);
    }

    #[tokio::test(start_paused = true)]
    async fn token_is_heavy_where_it_has_added_much_and_while_it_is_refused() {
        let additions = Additions::default();
        let sender = Sender::new("a", "web1");
        let heavy = || {
            let writer = additions.standing(sender, 0).writer;
            let parts = Part::ALL.into_iter();
            parts.filter(|part| writer[*part] != Writer::Modest).count()
        };
        let half = heavy_bytes(0).cast_signed() / 2;
        for (node, part, bytes, parts) in [
            ("web1", Part::Keys, half, 0),
            ("web1", Part::Keys, -half, 0),
            ("web1", Part::Keys, half, 0),
            ("web2", Part::Keys, half, 1),
            ("web1", Part::Sessions, half * 2, 6),
        ] {
            additions.count(Sender::new("a", node), &growth(part, bytes, 0));
            assert_eq!(heavy(), parts);
        }
        for _ in 0..4 {
            tokio::time::advance(PERIOD / 2).await;
            assert_eq!(heavy(), 6);
            additions.note_refusal(sender);
        }
        tokio::time::advance(PERIOD).await;
        assert_eq!(heavy(), 0);
    }
}
