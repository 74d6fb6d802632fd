//! Distinguishes a slow request from a hung agent.
//!
//! A short request timeout would not work. Leaves, joins and blocking queries can be slow, and the
//! client does not know how long the agent waits for a leader (`rpc_hold_timeout`).
//!
//! Instead, while a request is pending, the client periodically sends a second, trivial request. If
//! this probe times out, the agent is considered hung.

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
    /// The default timeouts.
    ///
    /// An agent holds a request for up to 7 s while it waits for a leader, so most requests finish
    /// before the first probe at 8 s. A probe gets 4 s, because an agent that is slower than that
    /// is unusable.
    pub(super) const DEFAULT: Self = Self {
        probe_interval: Duration::from_secs(8),
        probe_timeout: Duration::from_secs(4),
    };

    /// The total time until an unresponsive agent is considered hung.
    pub(super) const fn total(self) -> Duration {
        self.probe_interval.saturating_add(self.probe_timeout)
    }

    /// Awaits `work`, and calls `probe` periodically to check that the agent still responds.
    /// Returns `None` if a probe times out.
    ///
    /// `probe` must complete as soon as it gets any response or a connection error.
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
