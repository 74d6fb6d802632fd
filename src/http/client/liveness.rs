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
pub(super) struct Patience {
    /// How long to wait for the response before each liveness probe.
    pub(super) before_asking: Duration,
    /// How long the agent may take to respond to a probe.
    pub(super) to_say_it_lives: Duration,
}

impl Patience {
    /// The default timeouts. An agent without a leader holds requests for 7 s, so it is rarely
    /// probed more than once. An agent that needs over 4 s for a trivial request is unusable.
    pub(super) const USUAL: Self = Self {
        before_asking: Duration::from_secs(8),
        to_say_it_lives: Duration::from_secs(4),
    };

    /// The total time until an unresponsive agent is considered hung.
    pub(super) const fn whole(self) -> Duration {
        self.before_asking.saturating_add(self.to_say_it_lives)
    }

    /// Waits for `work`, or returns `None` if the agent is hung. `probe` sends a liveness probe,
    /// and returns on any response or connection error.
    pub(super) async fn with<T>(
        self,
        work: impl Future<Output = T>,
        lives: impl AsyncFn(),
    ) -> Option<T> {
        tokio::pin!(work);
        loop {
            if let Ok(done) = timeout(self.before_asking, &mut work).await {
                return Some(done);
            }
            tokio::select! {
                biased;
                done = &mut work => return Some(done),
                asked = timeout(self.to_say_it_lives, lives()) => {
                    asked.ok()?;
                }
            }
        }
    }
}
