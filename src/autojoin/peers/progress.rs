//! Detects log entries that do not get through although heartbeats do, as with a wrong MTU.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::types::RaftId;

use super::Table;

/// A server is stalled once it has made no progress in this many rounds of one second. This exceeds
/// two timeouts of a message with entries. Rounds are counted, so that a suspended leader does not
/// blame the others.
const STALLED_ROUNDS: u32 = 6;

/// For each server with outstanding entries: the index that it has reached, and for how many rounds.
pub(super) type Progress = BTreeMap<RaftId, (Option<u64>, u32)>;

impl Table {
    /// Records one round of a leader. `behind` lists each answering server that lacks entries, with
    /// the last index that it has. The leader lists itself with its commit index.
    pub fn note_progress(&mut self, behind: impl Iterator<Item = (RaftId, Option<u64>)>) {
        let counted = behind.map(|(server, index)| {
            let before = self.progress.get(&server).filter(|(at, _)| *at == index);
            let rounds = before.map_or(0, |(_, rounds)| *rounds);
            (server, (index, rounds.saturating_add(1)))
        });
        self.progress = counted.collect();
    }

    /// The stalled servers. The leader is among them if it commits nothing.
    pub fn stalled(&self) -> BTreeSet<RaftId> {
        let all = self.progress.iter();
        let stalled = all.filter(|(_, (_, rounds))| *rounds >= STALLED_ROUNDS);
        stalled.map(|(server, _)| *server).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_server_without_progress_stalls() {
        let [slow, stuck] = [1, 2].map(RaftId::new);
        let mut table = Table::default();
        for round in 1..=STALLED_ROUNDS {
            assert_eq!(table.stalled(), BTreeSet::new());
            table.note_progress([(slow, Some(round.into())), (stuck, Some(7))].into_iter());
        }
        assert_eq!(table.stalled(), [stuck].into());
        table.note_progress([(stuck, Some(8))].into_iter());
        assert_eq!(table.stalled(), BTreeSet::new());
    }
}
