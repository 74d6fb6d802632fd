//! Decides whether the leader's lease allows a local read, or a write.
//!
//! Asking openraft's core task to check the lease would cost a channel round trip for every read.
//! This module reads the same data from openraft's metrics instead. It handles only the common
//! case, in which the lease is valid and all acknowledged writes are applied. Other cases fall back
//! to the core task.
//!
//! Why this is sound: a write is acknowledged only after its leader has applied and published it
//! (see `machine`). So once a leader has applied an entry of its own term, its state contains every
//! acknowledged write, unless a newer leader exists. No newer leader can be elected while a quorum
//! has heard from this leader within the lease, because those voters refuse to vote (Raft
//! dissertation, section 6.4.1).
//!
//! A restarted voter has forgotten when it last heard from the leader, so it waits out the read
//! lease before voting (`Inbox::votes_from`). A leader can lose its role during a lease in only two
//! ways: it transfers leadership, or it is removed from the voters. `holds` checks for both.
//!
//! The monotonic clock stands still while the machine is suspended, so it may show a lease as valid
//! long after its end. [`Suspends`] detects this with the wall clock.

use std::sync::Mutex;
use std::time::Duration;

use openraft::{Instant, RaftMetrics, ServerState};
use quorate_base::host::lock;
use quorate_base::types::RaftId;

use super::type_config::TypeConfig;

/// Returns the wall-clock time in milliseconds, like [`Host::now_ms`](quorate_base::host::Host::now_ms).
pub(crate) type WallClock = Box<dyn Fn() -> u64 + Send + Sync>;

/// Notices when the wall clock and the monotonic clock have moved apart. That is either a suspend
/// or a jump of the wall clock, and both are treated alike: earlier acknowledgements no longer count.
pub(super) struct Suspends {
    wall: WallClock,
    /// Both clocks when they were last seen to have moved apart, or at the start.
    last: Mutex<(tokio::time::Instant, u64)>,
}

impl Suspends {
    pub(super) fn new(wall: WallClock) -> Self {
        let last = Mutex::new((tokio::time::Instant::now(), wall()));
        Self { wall, last }
    }

    /// How long the machine has certainly been running. Clocks may differ by `tolerance`.
    pub(super) fn awake_for(&self, tolerance: Duration) -> Duration {
        let mut last = lock(&self.last);
        let (now, wall_ms) = (tokio::time::Instant::now(), (self.wall)());
        let expected = Duration::from_millis(last.1).saturating_add(now - last.0);
        if Duration::from_millis(wall_ms).abs_diff(expected) > tolerance {
            *last = (now, wall_ms);
        }
        now - last.0
    }
}

/// Whether this node may serve a read without contacting other servers.
///
/// The node must be the leader, and must have applied all acknowledged writes. A quorum must also
/// have responded to it within `lease`. `revoked_term` is the last term in which the node gave up
/// leadership. The node must not use a lease in that term.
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

/// Whether this node is a leader whose lease has expired, in which case openraft rejects writes.
/// Each acknowledgement by a quorum renews the lease. On a slow link, the lease can expire before
/// the next acknowledgement arrives.
pub(super) fn is_expired(metrics: &RaftMetrics<TypeConfig>, lease: Duration) -> bool {
    metrics.state == ServerState::Leader && !is_acked_within(metrics, lease)
}

/// Returns the age of the latest acknowledgement by a quorum, if there is one. The age counts from
/// when this leader sent the message, not from when the responses arrived.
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
