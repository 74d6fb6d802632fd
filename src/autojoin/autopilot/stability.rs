//! Tracks how long each server has been healthy or unhealthy.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::types::RaftId;

use super::ServerHealth;

/// The time of each server's last health change. The caller supplies times from one monotonic
/// clock.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Stability {
    servers: BTreeMap<RaftId, (bool, Duration)>,
}

impl Stability {
    /// Records each server's current health. If the health changed, also records the time. Forgets
    /// servers that are not in `health`.
    pub fn observe(&mut self, now: Duration, health: &[ServerHealth]) {
        let entry = |server: &ServerHealth| {
            let id = server.raft_id;
            let known = self.servers.get(&id);
            let unchanged = known.filter(|(was_healthy, _)| *was_healthy == server.is_healthy);
            (id, unchanged.copied().unwrap_or((server.is_healthy, now)))
        };
        self.servers = health.iter().map(entry).collect();
    }

    /// The servers that have been healthy for `at_least` or longer.
    pub fn stable(&self, now: Duration, at_least: Duration) -> Vec<RaftId> {
        let is_stable = |(is_healthy, since): &(bool, Duration)| {
            *is_healthy && now.saturating_sub(*since) >= at_least
        };
        let servers = self.servers.iter();
        servers
            .filter(|(_, state)| is_stable(state))
            .map(|(id, _)| *id)
            .collect()
    }

    /// When a server's health last changed.
    pub fn since(&self, id: RaftId) -> Option<Duration> {
        self.servers.get(&id).map(|(_, since)| *since)
    }
}
