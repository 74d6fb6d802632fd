//! Distinguishes a slow request from a hung agent.
//!
//! A short request timeout would not work: a leave, a join or a blocking query can be slow, and the
//! client doesn't know the agent's `rpc_hold_timeout`. So while a request is pending, the client
//! periodically sends a trivial probe request. If the probe times out, the agent is considered
//! hung.

use std::time::Duration;

use tokio::time::timeout;

/// Timeouts for detecting a hung agent.
#[derive(Debug, Clone, Copy)]
pub(super) struct Liveness {
    /// Time between liveness probes while a request is pending.
    pub(super) probe_interval: Duration,
    /// How long the agent may take to respond to a probe.
    pub(super) probe_timeout: Duration,
}

impl Liveness {
    /// The default timeouts. The probe interval exceeds the 7 s that an agent waits for a leader,
    /// so most requests end before the first probe. An agent that needs over 4 s to answer a probe
    /// is unusable.
    pub(super) const DEFAULT: Self = Self {
        probe_interval: Duration::from_secs(8),
        probe_timeout: Duration::from_secs(4),
    };

    /// The total time until an unresponsive agent is considered hung.
    pub(super) const fn total(self) -> Duration {
        self.probe_interval.saturating_add(self.probe_timeout)
    }

    /// Waits for `work`, or returns `None` if the agent is hung. `probe` sends a liveness probe,
    /// and returns on any response or connection error.
    pub(super) async fn with<T>(
        self,
        work: impl Future<Output = T>,
        probe: impl AsyncFn(),
    ) -> Option<T> {
        tokio::pin!(work);
        loop {
            if let Ok(done) = timeout(self.probe_interval, &mut work).await {
                return Some(done);
            }
            tokio::select! {
                biased;
                done = &mut work => return Some(done),
                asked = timeout(self.probe_timeout, probe()) => {
                    asked.ok()?;
                }
            }
        }
    }
}
