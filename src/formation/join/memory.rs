//! Decides when the members' addresses are written to disk for the next start. The module
//! `remember` chooses the addresses.
//!
//! A change to the servers is written at once, because a restarted agent needs to find a server.
//! Changes to clients are batched. When hundreds of agents start together, each learns of new
//! members many times a second. Writing every change would slow down the raft log of any server on
//! the same disk.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::datadir::PeerAddress;
use quorate_base::types::{Member, NodeId};
use quorate_gossip::Roster;
use tokio::time::Instant;

use super::remember::addresses_to_store;

/// Minimum interval between disk writes of the member addresses. The delay batches the changes when
/// many agents start together. A change that concerns a server skips the delay.
const WRITE_INTERVAL: Duration = Duration::from_secs(20);

/// Tracks which member addresses are on disk and when the next write is due.
#[derive(Debug, Default)]
pub(super) struct StoredAddresses {
    stored: Vec<PeerAddress>,
    /// The time of the last write attempt, or of the last comparison since.
    tried_at: Option<Instant>,
    is_stale: bool,
    /// The servers in the last roster.
    servers: Arc<[Member]>,
}

impl StoredAddresses {
    /// Returns the member addresses to save to disk, or `None` if no write is due now. Changes of
    /// clients make it walk the roster only once in `WRITE_INTERVAL`.
    pub(super) fn due_in(&mut self, roster: &Roster, own: NodeId) -> Option<Vec<PeerAddress>> {
        let before = std::mem::replace(&mut self.servers, Arc::clone(roster.servers()));
        self.is_stale = true;
        if before == self.servers && !self.is_overdue() {
            return None;
        }
        let all = addresses_to_store(&roster.iter().cloned().collect::<Vec<_>>(), own);
        self.is_stale = !all.is_empty() && all != self.stored;
        // The first member that this agent meets is stored at once.
        if self.is_stale || self.tried_at.is_some() {
            self.tried_at = Some(Instant::now());
        }
        self.is_stale.then_some(all)
    }

    /// Returns the time at which to write the changed addresses to disk, or `None` if no write is
    /// pending.
    pub(super) fn due_at(&self) -> Option<Instant> {
        if !self.is_stale {
            return None;
        }
        Some(self.tried_at? + WRITE_INTERVAL)
    }

    /// Whether the stored addresses are outdated and `WRITE_INTERVAL` allows another write.
    pub(super) fn is_overdue(&self) -> bool {
        let has_elapsed = |at: Instant| at.elapsed() >= WRITE_INTERVAL;
        self.is_stale && self.tried_at.is_none_or(has_elapsed)
    }

    /// Records that the addresses were written.
    pub(super) fn mark_stored(&mut self, addresses: Vec<PeerAddress>) {
        self.stored = addresses;
        self.is_stale = false;
    }
}

#[cfg(test)]
mod tests {

    use quorate_base::types::MemberStatus::Alive;

    use super::*;
    use crate::join::remember::tests::member;

    const OWN: NodeId = NodeId::new(9);

    fn store(memory: &mut StoredAddresses, members: &[Member]) -> bool {
        let due = memory.due_in(&Roster::of(members), OWN);
        due.map(|addresses| memory.mark_stored(addresses)).is_some()
    }

    #[tokio::test(start_paused = true)]
    async fn client_changes_are_batched_and_server_changes_stored_at_once() {
        let mut memory = StoredAddresses::default();
        let mut members = vec![member(1, true, Alive)];
        assert!(store(&mut memory, &members), "the first to be met");
        assert!(!store(&mut memory, &members), "no change");
        for n in 10..200 {
            members.push(member(n, false, Alive));
            assert!(!store(&mut memory, &members), "{n}");
            assert!(!memory.is_overdue(), "{n}");
        }
        members.push(member(2, true, Alive));
        assert!(store(&mut memory, &members), "a server");
        // Replace all clients, because only a few are stored.
        members.retain(|member| member.info.server().is_some());
        members.insert(0, member(3, false, Alive));
        assert!(!store(&mut memory, &members), "a client");
        tokio::time::advance(WRITE_INTERVAL).await;
        assert!(memory.is_overdue());
        assert!(store(&mut memory, &members), "after a while");
        assert!(!memory.is_overdue());
    }
}
