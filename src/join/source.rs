//! The state of one source of join addresses: its current activity, attempt count and latest
//! results.
//!
//! This module only stores state. The engine makes all decisions.

use super::evidence::Listing;
use super::{Action, Reason, Token};

/// The zero-based index of a source in the list passed to [`Engine::new`](super::Engine::new).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SourceId(pub u16);

/// Whether a join source's failure is retried or fatal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Kind {
    /// The source is retried after a failure. The agent uses this kind for all its sources.
    Retry,
    /// The first attempt must succeed, or the state machine stops. After that, this behaves like
    /// `Retry`. This variant is meant for other programs that use `Engine` as a library.
    Once,
}

/// How much load a lookup puts on external services.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Cost {
    /// A lookup is free or needs only DNS queries. After joining, the agent includes this source in
    /// all its periodic lookups, unless the last result is still within its TTL.
    Light,
    /// A lookup calls an API, such as a cloud provider's. After joining, the agent queries only one
    /// such source per refresh interval, in round-robin order.
    Call,
}

/// The per-source settings of the engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Manner {
    /// Whether a failure is retried or fatal.
    pub kind: Kind,
    /// How expensive a lookup is.
    pub cost: Cost,
}

impl From<Kind> for Manner {
    /// Defaults to the higher cost, [`Cost::Call`].
    fn from(kind: Kind) -> Self {
        Self {
            kind,
            cost: Cost::Call,
        }
    }
}

/// What a source is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Activity {
    /// Not started, or done for this round.
    Idle,
    /// The source is being resolved.
    Resolving {
        /// The attempt's number, counted from 1 in each round of lookups.
        attempt: u32,
        /// The token of the awaited event.
        token: Token,
    },
    /// The agent is trying to join the addresses that the source listed.
    Joining {
        /// The attempt's number, counted from 1 in each round of lookups.
        attempt: u32,
        /// The token of the awaited event.
        token: Token,
    },
    /// The source waits for its next attempt.
    Sleeping {
        /// The number of the attempt that was made last.
        attempt: u32,
        /// The token of the awaited event.
        token: Token,
    },
    /// The source is not tried again.
    Ended(Ended),
}

/// Why a source is not tried again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Ended {
    /// The source exceeded `retry_max` before the first join. A new round of lookups restarts it.
    Exhausted,
    /// The source cannot work until the configuration is changed.
    Misconfigured,
}

/// One source as the engine sees it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Source {
    id: SourceId,
    pub(super) kind: Kind,
    pub(super) cost: Cost,
    pub(super) activity: Activity,
    pub(super) last_failure: Option<Reason>,
    pub(super) listing: Listing,
    /// How many more times a successful lookup may be repeated within seconds, instead of after the
    /// normal backoff. Servers do this only until the cluster is bootstrapped.
    fast_retries_left: u32,
    /// The attempt number from which the exponential backoff counts.
    ///
    /// A bootstrapping server first retries with shortened delays, and those retries do not grow
    /// the backoff. This is the last such attempt in the current round of lookups, or 0.
    last_fast_retry: u32,
    /// How many periodic refreshes to skip because the last lookup result is still valid.
    fresh: u32,
    token: Token,
}

impl Source {
    pub(super) const fn new(id: SourceId, manner: Manner, fast_retries_left: u32) -> Self {
        Self {
            id,
            kind: manner.kind,
            cost: manner.cost,
            activity: Activity::Idle,
            last_failure: None,
            listing: Listing::new(),
            fast_retries_left,
            last_fast_retry: 0,
            fresh: 0,
            token: Token {
                source: Some(id),
                number: 0,
            },
        }
    }

    /// What the source is doing.
    pub const fn activity(&self) -> Activity {
        self.activity
    }

    /// Why the source's last attempt failed, if it did.
    pub const fn last_failure(&self) -> Option<Reason> {
        self.last_failure
    }

    /// Whether the source was queried, and its addresses were tried, at least once.
    pub const fn was_tried(&self) -> bool {
        match self.activity {
            Activity::Resolving { attempt, .. } | Activity::Joining { attempt, .. } => attempt > 1,
            Activity::Sleeping { .. } | Activity::Ended(_) => true,
            Activity::Idle => {
                let has_listed = self.listing.is_complete() || self.listing.has_own();
                has_listed || self.last_failure.is_some()
            }
        }
    }

    /// The correlation id of the join source's last attempt.
    pub(super) const fn token(&self) -> Token {
        self.token
    }

    /// Starts an attempt under a new correlation id, so that late results of earlier attempts are
    /// ignored.
    #[must_use]
    pub(super) const fn resolve(&mut self, attempt: u32) -> Action {
        self.token = self.token.next();
        let token = self.token;
        if attempt == 1 {
            self.last_fast_retry = 0;
        }
        self.activity = Activity::Resolving { attempt, token };
        Action::Resolve {
            source: self.id,
            token,
        }
    }

    /// Returns whether the delay after `attempt` may be shortened to speed up the cluster
    /// bootstrap. Only a limited number of delays may be shortened, and returning `true` uses one
    /// up.
    pub(super) const fn take_fast_retry(&mut self, attempt: u32) -> bool {
        let has_one = self.fast_retries_left > 0;
        if has_one {
            self.fast_retries_left = self.fast_retries_left.saturating_sub(1);
            self.last_fast_retry = attempt;
        }
        has_one
    }

    /// Disables the fast retries that speed up a bootstrap. Called once a leader is known.
    pub(super) const fn stop_fast_retries(&mut self) {
        self.fast_retries_left = 0;
    }

    /// Returns the attempt number to compute the exponential backoff from. A bootstrapping server
    /// first retries with shortened delays, and the count restarts after the last such retry.
    pub(super) const fn backoff_step(&self, attempt: u32) -> u32 {
        attempt.saturating_sub(self.last_fast_retry)
    }

    /// Skips the next `refreshes` periodic lookups of this source, because its latest result is
    /// valid for that long.
    pub(super) const fn keep_for(&mut self, refreshes: u32) {
        self.fresh = refreshes;
    }

    /// Returns whether this source is due for its periodic lookup. If not, decrements the number of
    /// lookups left to skip.
    pub(super) const fn take_refresh(&mut self) -> bool {
        let is_due = self.fresh == 0;
        self.fresh = self.fresh.saturating_sub(1);
        is_due
    }

    /// Whether the source's first attempt in this round of lookups is still running.
    pub(super) const fn is_on_first_attempt(&self) -> bool {
        matches!(
            self.activity,
            Activity::Resolving { attempt: 1, .. } | Activity::Joining { attempt: 1, .. }
        )
    }

    /// Whether a new round of lookups would query this source: it is neither mid-attempt nor
    /// misconfigured.
    pub(super) const fn is_startable(&self) -> bool {
        matches!(
            self.activity,
            Activity::Idle | Activity::Sleeping { .. } | Activity::Ended(Ended::Exhausted)
        )
    }

    pub(super) const fn is_ended(&self) -> bool {
        matches!(self.activity, Activity::Ended(_))
    }
}
