//! Distinguishes an agent that needs long for an answer from one that hangs.
//!
//! A leave, a join or a blocking read may take any time, and `rpc_hold_timeout` is a setting of the
//! agent. So requests have no time limit of their own. Instead, while a request takes long, the
//! client sends another one that the agent can answer at once. If there is no answer to that
//! either, the agent hangs.

use std::time::Duration;

use tokio::time::timeout;

/// How long an agent may be silent.
#[derive(Debug, Clone, Copy)]
pub(super) struct Patience {
    /// After this time without an answer, the client checks whether the agent is alive, and again
    /// after each further interval.
    pub(super) before_asking: Duration,
    /// How long the agent may take to answer that check.
    pub(super) to_say_it_lives: Duration,
}

impl Patience {
    /// The default limits. Chosen: an agent without a leader holds requests for 7 s, so it is
    /// usually checked only once. If it then needs more than 4 s for a trivial answer, it is of no
    /// use.
    pub(super) const USUAL: Self = Self {
        before_asking: Duration::from_secs(8),
        to_say_it_lives: Duration::from_secs(4),
    };

    /// The time after which a silent agent is given up.
    pub(super) const fn whole(self) -> Duration {
        self.before_asking.saturating_add(self.to_say_it_lives)
    }

    /// Waits for `work`; `None` if the agent is silent. `lives` sends the check, and returns after
    /// any answer or a refused connection.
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
