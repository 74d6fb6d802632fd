//! The state of one source of join addresses: its current activity, attempt count and latest
//! results.
//!
//! This module only stores state. The engine makes all decisions.

use super::evidence::Listing;
use super::{Action, Reason, Token, Window};

/// The zero-based index of a source in the list passed to [`Engine::new`](super::Engine::new).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SourceId(pub u16);

/// How much load a lookup puts on external services.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Cost {
    /// Looking up the addresses is free or needs only DNS.
    Light,
    /// Looking up the addresses needs an API call, for example to a cloud provider. A client that has
    /// a leader leaves such entries out of its periodic lookups.
    Call,
}

/// What a source is doing. Attempts are counted from 1 in each round of lookups.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Activity {
    /// Not started, or done for this round.
    #[default]
    Idle,
    /// The source is being resolved.
    Resolving { attempt: u32 },
    /// The agent is trying to join the addresses that the source listed.
    Joining { attempt: u32 },
    /// The source waits for the attempt after this one.
    Sleeping { attempt: u32 },
    /// The source is not tried again.
    Ended(Ended),
}

impl Activity {
    /// The number of the attempt that is in progress.
    pub const fn running_attempt(self) -> Option<u32> {
        match self {
            Self::Resolving { attempt } | Self::Joining { attempt } => Some(attempt),
            Self::Idle | Self::Sleeping { .. } | Self::Ended(_) => None,
        }
    }
}

/// Why a source is not tried again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Ended {
    /// The `retry_join` entry used up its `retry_max` retries before the agent first joined. The
    /// entry is tried again if a new search starts.
    Exhausted,
    /// The source cannot work until the configuration is changed.
    Misconfigured,
}

/// One source as the engine sees it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Source {
    pub(super) id: SourceId,
    pub(super) cost: Cost,
    pub(super) activity: Activity,
    pub(super) last_failure: Option<Reason>,
    pub(super) listing: Listing,
    /// The remaining budget of fast retries. A fast retry repeats a successful address lookup
    /// within seconds instead of backing off. Servers use fast retries only until the cluster is
    /// bootstrapped.
    fast_retries_left: u32,
    /// The attempt number from which the exponential backoff counts.
    ///
    /// A bootstrapping server begins with fast retries, and those do not increase the backoff. This
    /// field holds the attempt number of the last fast retry in the current round of lookups, or 0.
    last_fast_retry: u32,
    /// Whether the backoff is capped at a few seconds. See `Engine::polling`.
    pub(super) polls: bool,
    /// Whether an attempt was put off, so that nobody should wait for its result.
    was_put_off: bool,
    token: Token,
}

impl Source {
    pub(super) fn new(id: SourceId, cost: Cost, fast_retries_left: u32) -> Self {
        Self {
            id,
            cost,
            activity: Activity::Idle,
            last_failure: None,
            listing: Listing::default(),
            fast_retries_left,
            last_fast_retry: 0,
            polls: false,
            was_put_off: false,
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

    /// Whether the last answer has led to this agent. `None` unless the source calls a provider's API:
    /// a file or a name may rightly list only the other servers.
    pub fn provider_lists_self(&self) -> Option<bool> {
        (self.cost == Cost::Call).then_some(self.listing.has_own)
    }

    /// Whether the source was queried, and its addresses were tried, at least once.
    pub const fn was_tried(&self) -> bool {
        match self.activity {
            Activity::Resolving { attempt } | Activity::Joining { attempt } => attempt > 1,
            Activity::Sleeping { .. } | Activity::Ended(_) => true,
            Activity::Idle => {
                let has_listed = self.listing.is_complete() || self.listing.has_own;
                has_listed || self.last_failure.is_some() || self.was_put_off
            }
        }
    }

    /// Returns the token that identifies the latest attempt to join through this `retry_join`
    /// entry.
    pub const fn token(&self) -> Token {
        self.token
    }

    /// Starts a join attempt, and returns the action that looks up the addresses. The attempt gets
    /// a new `Token`, so that late results from earlier attempts are ignored.
    #[must_use]
    pub(super) const fn resolve(&mut self, attempt: u32) -> Action {
        self.token = self.token.next();
        let token = self.token;
        if attempt == 1 {
            self.last_fast_retry = 0;
        }
        self.activity = Activity::Resolving { attempt };
        Action::Resolve {
            source: self.id,
            token,
        }
    }

    /// Puts off the attempt that follows `attempt`. The new `Token` ends any earlier sleep.
    #[must_use]
    pub(super) const fn put_off(&mut self, attempt: u32, window: Window) -> Action {
        self.token = self.token.next();
        let token = self.token;
        self.was_put_off = true;
        self.activity = Activity::Sleeping { attempt };
        Action::Sleep { token, window }
    }

    /// Takes one fast retry from a limited budget, or returns `false` if none is left. A fast retry
    /// shortens the delay after `attempt`, so that a new cluster bootstraps sooner.
    pub(super) const fn take_fast_retry(&mut self, attempt: u32) -> bool {
        let has_one = self.fast_retries_left > 0;
        if has_one {
            self.fast_retries_left = self.fast_retries_left.saturating_sub(1);
            self.last_fast_retry = attempt;
        }
        has_one
    }

    /// Disables the fast retries and the polling of a new agent. Called once a leader is known.
    pub(super) const fn stop_fast_retries(&mut self) {
        self.fast_retries_left = 0;
        self.polls = false;
    }

    /// Returns which step of the exponential backoff applies to `attempt`. A server uses fast
    /// retries while it waits to bootstrap. Only the attempts after the last fast retry count as
    /// steps.
    pub(super) const fn backoff_step(&self, attempt: u32) -> u32 {
        attempt.saturating_sub(self.last_fast_retry)
    }

    /// Whether this `retry_join` entry has a lookup or join running as a first attempt, rather than
    /// as a retry.
    pub(super) const fn is_on_first_attempt(&self) -> bool {
        matches!(self.activity.running_attempt(), Some(1))
    }

    /// Whether a new lookup of this `retry_join` entry can start. False if an attempt is running or
    /// the entry is misconfigured.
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
