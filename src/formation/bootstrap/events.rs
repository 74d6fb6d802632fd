//! Wakes the bootstrap loop when its next step may have changed. That happens when the gossip
//! member list changes, when `retry_join` yields new results, and when raft commits its first
//! entry.

use futures_util::future::BoxFuture;

use super::Dependencies;

/// Completes at the first change after this call. So call it before gathering the data for a step.
pub(super) fn next_change(deps: &Dependencies) -> BoxFuture<'static, ()> {
    let mut members = deps.gossip.watch_roster();
    let mut evidence = deps.evidence.clone();
    members.mark_unchanged();
    evidence.mark_unchanged();
    let mut raft = deps.raft.watch_status();
    let had_committed = raft.status().commit.is_some();
    Box::pin(async move {
        // Raft's status changes several times with each write, so it is watched no longer than needed.
        let committed = raft.wait_for(|status| status.commit.is_some());
        // A closed channel means that the agent is stopping. Then only the timer wakes the loop.
        tokio::select! {
            Ok(()) = members.changed() => {}
            Ok(()) = evidence.changed() => {}
            Ok(_) = committed, if !had_committed => {}
            else => std::future::pending().await,
        }
    })
}
