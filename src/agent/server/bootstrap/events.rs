//! Wakes the bootstrap loop when its next step may have changed. That happens when the gossip
//! member list changes, when `retry_join` yields new results, and when raft commits its first
//! entry.

use quorate_gossip::Roster;
use quorate_raft::StatusWatch;
use tokio::sync::watch;

use super::Dependencies;
use crate::membership::evidence::Evidence;

/// Wakes the bootstrap loop when its inputs change, such as the gossip member list. If an input
/// changes while the loop is busy, the next wait returns immediately.
#[derive(Debug)]
pub(super) struct Events {
    members: watch::Receiver<Roster>,
    evidence: watch::Receiver<Evidence>,
    raft: StatusWatch,
    had_committed: bool,
}

impl Events {
    pub(super) fn new(deps: &Dependencies) -> Self {
        Self {
            members: deps.gossip.watch_roster(),
            evidence: deps.evidence.clone(),
            raft: deps.raft.watch_status(),
            had_committed: false,
        }
    }

    /// Marks all changes so far as seen, so that `next` waits for a new change. Call this before
    /// gathering the data for the next bootstrap step.
    pub(super) fn mark(&mut self) {
        self.members.mark_unchanged();
        self.evidence.mark_unchanged();
        self.had_committed = self.raft.status().commit.is_some();
    }

    /// Waits for the first change since [`Self::mark`].
    pub(super) async fn next(&mut self) {
        // Raft's status changes several times with each write, so it is watched no longer than needed.
        let committed = self.raft.wait_for(|status| status.commit.is_some());
        // A closed channel means that the agent is stopping. Then only the timer wakes the loop.
        tokio::select! {
            Ok(()) = self.members.changed() => {}
            Ok(()) = self.evidence.changed() => {}
            Ok(_) = committed, if !self.had_committed => {}
            else => std::future::pending().await,
        }
    }
}
