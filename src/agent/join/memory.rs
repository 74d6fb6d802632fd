//! Decides when the members' addresses are written to disk for the next start. The module
//! `remember` chooses the addresses.
//!
//! A change to the servers is written at once, because a restarted agent needs to find a server.
//! Changes to clients are batched. When hundreds of agents start together, each learns of new
//! members many times a second. Writing every change would slow down the raft log of any server on
//! the same disk.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::datadir::PeerAddress;
use quorate_base::types::{Member, NodeId};
use quorate_gossip::Roster;
use quorate_gossip::members::other_servers;
use tokio::time::Instant;

use super::remember::addresses_to_store;

/// Minimum interval between disk writes of the member addresses. The delay batches the changes when
/// many agents start together. A change that concerns a server skips the delay.
const WRITE_INTERVAL: Duration = Duration::from_secs(20);

/// Tracks which member addresses are on disk and when the next write is due.
#[derive(Debug, Default)]
pub(super) struct StoredAddresses {
    stored: Addresses,
    /// The time of the last write attempt, or of the last comparison since.
    tried_at: Option<Instant>,
    /// The addresses of the write in progress.
    next: Addresses,
    is_stale: bool,
    /// The servers in the last roster.
    servers: Arc<[Member]>,
}

/// The member addresses at one point in time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Addresses {
    all: Vec<PeerAddress>,
    /// The live servers.
    servers: BTreeSet<SocketAddr>,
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
        let due = self.due(&roster.iter().cloned().collect::<Vec<_>>(), own);
        self.tried_at = self.tried_at.map(|_| Instant::now());
        due
    }

    fn due(&mut self, members: &[Member], own: NodeId) -> Option<Vec<PeerAddress>> {
        let now = addresses_of(members, own);
        self.is_stale = !now.all.is_empty() && now.all != self.stored.all;
        let is_urgent = self.tried_at.is_none() || now.servers != self.stored.servers;
        if !self.is_stale || !(is_urgent || self.is_overdue()) {
            return None;
        }
        self.tried_at = Some(Instant::now());
        self.next = now;
        Some(self.next.all.clone())
    }

    /// Returns the time at which to write the changed addresses to disk, or `None` if no write is
    /// pending.
    pub(super) fn due_at(&self) -> Option<Instant> {
        Some(self.tried_at.filter(|_| self.is_stale)? + WRITE_INTERVAL)
    }

    /// Whether the stored addresses are outdated and `WRITE_INTERVAL` allows another write.
    pub(super) fn is_overdue(&self) -> bool {
        let has_elapsed = |at: Instant| at.elapsed() >= WRITE_INTERVAL;
        self.is_stale && self.tried_at.is_none_or(has_elapsed)
    }

    /// Records that the addresses were written.
    pub(super) fn mark_stored(&mut self) {
        self.stored = std::mem::take(&mut self.next);
        self.is_stale = false;
    }
}

fn addresses_of(members: &[Member], own: NodeId) -> Addresses {
    let servers = other_servers(members, own);
    Addresses {
        all: addresses_to_store(members, own),
        servers: servers.map(|member| member.says.gossip_addr).collect(),
    }
}

#[cfg(test)]
mod tests {

    use quorate_base::types::MemberStatus::Alive;

    use super::*;
    use crate::join::remember::tests::member;

    const OWN: NodeId = NodeId::new(9);

    fn store(memory: &mut StoredAddresses, members: &[Member]) -> bool {
        let is_due = memory.due_in(&Roster::of(members), OWN).is_some();
        if is_due {
            memory.mark_stored();
        }
        is_due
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
        members.retain(|it| it.says.server().is_some());
        members.insert(0, member(3, false, Alive));
        assert!(!store(&mut memory, &members), "a client");
        tokio::time::advance(WRITE_INTERVAL).await;
        assert!(memory.is_overdue());
        assert!(store(&mut memory, &members), "after a while");
        assert!(!memory.is_overdue());
    }
}
