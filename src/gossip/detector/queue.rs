//! The updates that an agent is still gossiping. Filling a datagram touches only those that go in.

use std::collections::BTreeMap;
use std::sync::Arc;

/// The transmissions that an update has left, and its number in the order of arrival.
type Rank = (u32, u64);

/// An encoded update with its key.
type Update<K> = (K, Arc<[u8]>);

/// Encoded updates, at most one for each key.
#[derive(Debug, Default)]
pub(super) struct Queue<K> {
    by_rank: BTreeMap<Rank, Update<K>>,
    ranks: BTreeMap<K, Rank>,
    added: u64,
}

impl<K: Ord + Copy> Queue<K> {
    pub(super) fn len(&self) -> usize {
        self.ranks.len()
    }

    /// Queues an update in place of the one with the same key.
    pub(super) fn add(&mut self, key: K, bytes: Vec<u8>, transmissions: u32) {
        self.added = self.added.wrapping_add(1);
        let rank = (transmissions, self.added);
        if let Some(old) = self.ranks.insert(key, rank) {
            self.by_rank.remove(&old);
        }
        self.by_rank.insert(rank, (key, bytes.into()));
    }

    /// Returns the updates for one datagram, and counts their transmission. Those with the most
    /// transmissions left go first, then the newest. Each needs `prefix` more bytes of `room`.
    pub(super) fn take(&mut self, mut room: usize, prefix: usize) -> Vec<Arc<[u8]>> {
        let mut taken = Vec::new();
        while let Some(next) = self.by_rank.last_entry()
            && let Some(left) = room.checked_sub(next.get().1.len() + prefix)
        {
            room = left;
            taken.push(next.remove_entry());
        }
        for ((left, number), (key, bytes)) in &taken {
            if *left > 1 {
                let rank = (left - 1, *number);
                self.ranks.insert(*key, rank);
                self.by_rank.insert(rank, (*key, Arc::clone(bytes)));
            } else {
                self.ranks.remove(key);
            }
        }
        taken.into_iter().map(|(_, (_, bytes))| bytes).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn updates_take_turns_and_a_newer_one_replaces_the_old() {
        let mut queue = Queue::default();
        for (key, byte, transmissions) in [(1, 1, 2), (2, 2, 2), (3, 3, 1), (1, 4, 2)] {
            queue.add(key, vec![byte], transmissions);
        }
        assert!(queue.take(1, 1).is_empty());
        let sent: Vec<_> = (0..4).map(|_| queue.take(5, 1).concat()).collect();
        assert_eq!(sent, [&[4, 2][..], &[4, 3], &[2], &[]]);
        assert_eq!(queue.len(), 0);
    }
}
