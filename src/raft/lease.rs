//! Decides whether the leader's lease allows a local read, or a write.
//!
//! openraft can check the lease in its core task, but that costs a channel round trip for every
//! read. Its metrics expose the same data, so this module handles the common case: the lease is
//! valid and all acknowledged writes are applied. Other cases fall back to the core task.
//!
//! Why this is sound: a write is acknowledged only after its leader has applied and published it
//! (see `machine`). So once a leader has applied an entry of its own term, its state contains every
//! acknowledged write, unless a newer leader exists. No newer leader can be elected while a quorum
//! has heard from this leader within the lease, because those voters refuse to vote (Raft
//! dissertation, section 6.4.1).
//!
//! A restarted voter has forgotten when it last heard from the leader, so it waits out the read
//! lease before voting (`Inbox::votes_from`). Leadership ends before the lease expires only if the
//! leader transfers it or is removed. Checking `revoked_term` and the voter set covers both cases.

use std::time::Duration;

use openraft::{Instant, RaftMetrics, ServerState};

use super::type_config::TypeConfig;
use crate::types::RaftId;

/// Whether this node may serve a read locally: it is the leader, its read lease of length `lease`
/// is valid, and all acknowledged writes are applied. `revoked_term` is the last term in which it
/// gave up leadership.
pub(super) fn holds(
    metrics: &RaftMetrics<TypeConfig>,
    revoked_term: Option<u64>,
    lease: Duration,
) -> bool {
    let term = metrics.current_term;
    metrics.running_state.is_ok()
        && metrics.state == ServerState::Leader
        && revoked_term.is_none_or(|revoked| term > revoked)
        && metrics
            .last_applied
            .is_some_and(|applied| applied.committed_leader_id().term == term)
        && is_voter(metrics, metrics.id)
        && is_acked_within(metrics, lease)
}

/// Whether this node leads but the quorum's last acknowledgement is older than the lease, so that
/// openraft would reject a write. On a slow link this happens between acknowledgements.
pub(super) fn is_expired(metrics: &RaftMetrics<TypeConfig>, lease: Duration) -> bool {
    metrics.state == ServerState::Leader && !is_acked_within(metrics, lease)
}

/// Time since this leader sent the latest message that a quorum has acknowledged, if any.
pub(super) fn since_quorum_ack(metrics: &RaftMetrics<TypeConfig>) -> Option<Duration> {
    if is_only_voter(metrics) {
        return Some(Duration::ZERO);
    }
    metrics.last_quorum_acked.map(|acked| acked.elapsed())
}

fn is_voter(metrics: &RaftMetrics<TypeConfig>, id: RaftId) -> bool {
    let configs = metrics.membership_config.get_joint_config();
    configs.iter().any(|voters| voters.contains(&id))
}

pub(super) fn is_only_voter(metrics: &RaftMetrics<TypeConfig>) -> bool {
    let configs = metrics.membership_config.get_joint_config();
    configs
        .iter()
        .all(|voters| voters.len() == 1 && voters.contains(&metrics.id))
}

fn is_acked_within(metrics: &RaftMetrics<TypeConfig>, lease: Duration) -> bool {
    since_quorum_ack(metrics).is_some_and(|ago| ago < lease)
}
