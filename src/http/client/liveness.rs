//! Distinguishes a slow request from a hung agent.
//!
//! A short request timeout would not work, because some requests are legitimately slow: joining,
//! leaving and blocking queries. The agent may also wait for a leader, and the client does not know
//! for how long (`rpc_hold_timeout`).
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
    /// The client first checks for a hung agent after 8 s. Most requests finish sooner, because an
    /// agent waits at most 7 s for a leader by default. The check times out after 4 s; a slower
    /// agent is unusable.
    pub(super) const DEFAULT: Self = Self {
        probe_interval: Duration::from_secs(8),
        probe_timeout: Duration::from_secs(4),
    };

    /// Returns how long the client takes to detect that the agent is hung.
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
