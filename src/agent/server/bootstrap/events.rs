//! Events that may change a bootstrap decision: changes to the gossip member list, results from
//! join sources, and raft's first commit.

use std::sync::Arc;

use tokio::sync::watch;

use super::Dependencies;
use crate::agent::membership::evidence::Evidence;
use crate::raft::StatusWatch;
use crate::types::Member;

/// Watches the inputs of the bootstrap decision, so that a change between making a decision and
/// starting to wait is not missed.
#[derive(Debug)]
pub(super) struct Events {
    members: watch::Receiver<Arc<[Member]>>,
    evidence: watch::Receiver<Evidence>,
    raft: StatusWatch,
    had_committed: bool,
}

impl Events {
    pub(super) fn new(deps: &Dependencies) -> Self {
        Self {
            members: deps.gossip.watch(),
            evidence: deps.evidence.clone(),
            raft: deps.raft.watch_status(),
            had_committed: false,
        }
    }

    /// Marks all events so far as seen. Call this before reading the inputs of a bootstrap
    /// decision.
    pub(super) fn mark(&mut self) {
        self.members.mark_unchanged();
        self.evidence.mark_unchanged();
        self.had_committed = self.raft.status().commit.is_some();
    }

    /// Waits for the first change since [`Self::mark`].
    pub(super) async fn next(&mut self) {
        let had_committed = self.had_committed;
        // A closed channel means that the agent is stopping. Then only the timer wakes the loop.
        tokio::select! {
            Ok(()) = self.members.changed() => {}
            Ok(()) = self.evidence.changed() => {}
            Ok(_) = self.raft.wait_for(|status| status.commit.is_some() != had_committed) => {}
            else => std::future::pending().await,
        }
    }
}
