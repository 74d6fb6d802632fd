//! Detects that this node, as leader, has lost contact with its quorum.
//!
//! In openraft, a leader steps down only when it sees a higher term. If a leader can send but not
//! receive, its heartbeats would prevent elections forever. A leader therefore pauses its
//! heartbeats when no quorum has responded for twice the lease duration. This lets the other voters
//! elect a new leader. While the quorum stays lost, pauses alternate with periods of heartbeats.

use std::sync::OnceLock;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use quorate_base::types::RaftId;
use tokio::time::Instant;

use super::super::config::Timers;
use super::super::lease;
use super::super::status::Metrics;
use super::super::type_config::LogId;

/// Tracks whether this node, as leader, still hears from a quorum. The tracker is created before
/// openraft starts, so openraft's metrics are supplied later through `set_metrics`.
pub(crate) struct Quorum {
    timers: Timers,
    metrics: OnceLock<Metrics>,
}

impl Quorum {
    pub(crate) const fn new(timers: Timers) -> Self {
        Self {
            timers,
            metrics: OnceLock::new(),
        }
    }

    /// Sets the metrics to read. Only the first call has an effect.
    pub(crate) fn set_metrics(&self, metrics: Metrics) {
        let _first = self.metrics.set(metrics);
    }

    /// The last entry that a peer has acknowledged to this leader.
    pub(super) fn acknowledged_by(&self, peer: RaftId) -> Option<LogId> {
        let metrics = self.metrics.get()?.borrow_watched();
        *metrics.replication.as_ref()?.get(&peer)?
    }

    /// Whether this leader has lost contact with its quorum. `began` is when it became leader.
    pub(super) fn is_lost(&self, began: Instant) -> bool {
        self.since_quorum_ack(began) > self.timers.contact_timeout()
    }

    /// Whether this leader may send heartbeats now. A leader without a quorum pauses them from time
    /// to time, so that the other voters can elect a new leader. `began` is when this node became
    /// leader.
    pub(super) fn may_send_heartbeat(&self, began: Instant) -> bool {
        sends_heartbeats_after(self.since_quorum_ack(began), self.timers)
    }

    /// Returns the time since a quorum last responded. If no quorum has responded since this node
    /// became leader at `began`, counts from `began`.
    fn since_quorum_ack(&self, began: Instant) -> Duration {
        let metrics = self.metrics.get().map(WatchReceiver::borrow_watched);
        let answered = metrics.and_then(|metrics| lease::since_quorum_ack(&metrics));
        answered.map_or_else(|| began.elapsed(), |ago| ago.min(began.elapsed()))
    }
}

fn sends_heartbeats_after(since_quorum_ack: Duration, timers: Timers) -> bool {
    let grace_period = timers.lease() * 2;
    let turns = since_quorum_ack.saturating_sub(grace_period).as_millis()
        / timers.heartbeat_pause().as_millis();
    since_quorum_ack < grace_period || turns % 2 == 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_without_quorum_pauses_heartbeats_for_an_election() {
        for multiplier in [1, 5, 10] {
            let timers = Timers::new(multiplier);
            let (grace_period, turn) = (timers.lease() * 2, timers.heartbeat_pause());
            let soon = Duration::from_millis(1);
            assert!(sends_heartbeats_after(
                grace_period.checked_sub(soon).unwrap(),
                timers
            ));
            assert!(!sends_heartbeats_after(grace_period, timers));
            assert!(!sends_heartbeats_after(
                (grace_period + turn).checked_sub(soon).unwrap(),
                timers
            ));
            assert!(sends_heartbeats_after(grace_period + turn, timers));
            assert!(!sends_heartbeats_after(grace_period + 2 * turn, timers));
            let election = timers.lease() + timers.grace_period() + 2 * timers.vote();
            assert!(turn > election);
        }
    }
}
