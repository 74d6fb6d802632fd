//! The actions that the retry-join engine asks its driver (the caller that does the I/O) to take.

use std::time::Duration;

use crate::types::Address;

use super::{Ended, Reason, SourceId};

/// The actions that result from one event, in the order to start them.
pub type Actions = Vec<Action>;

/// An action for the driver to perform.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Action {
    /// Look up a join source's addresses within a deadline, and report
    /// [`Resolved`](super::Event::Resolved). Earlier work for the same source may be dropped.
    Resolve {
        /// The source.
        source: SourceId,
        /// Must be returned with the resulting event.
        token: Token,
    },
    /// Try to join the addresses, each within a deadline, and report
    /// [`Joined`](super::Event::Joined) or [`JoinFailed`](super::Event::JoinFailed).
    Join {
        /// The source that listed the addresses.
        source: SourceId,
        /// Must be returned with the resulting event.
        token: Token,
        /// The addresses to try, in the source's order. Not empty, and without duplicates.
        addresses: Vec<Address>,
        /// Skip addresses of live members and count them as reached. Set only while the cluster is
        /// healthy; otherwise the member list may be wrong, so every address is tried.
        spare_members: bool,
    },
    /// Report [`Woke`](super::Event::Woke) after a delay chosen uniformly at random from `window`.
    Sleep {
        /// Must be returned with the resulting event.
        token: Token,
        /// The shortest and longest sleep.
        window: Window,
    },
    /// Log this notice and update the metrics.
    Notice(Notice),
    /// Shut the agent down with an error. The engine has stopped.
    GiveUp(Outcome),
}

/// A correlation id, which matches an event to the action that caused it. Each attempt to join
/// through a source has its own token, and the backoff after the attempt reuses it. Each timer for
/// the periodic refresh also has its own.
///
/// The engine awaits at most one token per source and one for the refresh. It ignores events with
/// any other token or of an unexpected kind, so the driver never needs to cancel anything.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Token {
    /// The source; `None` for the periodic refresh.
    pub(super) source: Option<SourceId>,
    /// A sequence number. Each join source has its own sequence, and so does the refresh timer.
    pub(super) number: u64,
}

impl Token {
    /// The join source that the token belongs to; `None` for the periodic refresh.
    pub const fn source(self) -> Option<SourceId> {
        self.source
    }

    /// The token with the next sequence number, for the same join source or the refresh timer.
    #[must_use]
    pub(super) const fn next(self) -> Self {
        Self {
            source: self.source,
            number: self.number.wrapping_add(1),
        }
    }
}

/// The range from which a random sleep duration is chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Window {
    /// The shortest sleep.
    pub from: Duration,
    /// The longest sleep; not below `from`.
    pub to: Duration,
}

/// A progress report from the retry-join engine, for the operator's information.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Notice {
    /// A source's lookup succeeded.
    Resolved {
        /// The source.
        source: SourceId,
        /// Number of addresses found, excluding this agent's own.
        count: usize,
        /// No part of the lookup failed.
        complete: bool,
    },
    /// This agent joined at least one other agent.
    Joined {
        /// The source that listed the agents.
        source: SourceId,
        /// How many agents were joined.
        count: usize,
    },
    /// An attempt failed and will be retried.
    Failed {
        /// The source.
        source: SourceId,
        /// The attempt's number, counted from 1 in each round of lookups.
        attempt: u32,
        /// The cause.
        reason: Reason,
    },
    /// An attempt failed, and the source is not tried again.
    Ended {
        /// The source.
        source: SourceId,
        /// Why the source is not retried.
        ended: Ended,
        /// Why the last attempt failed.
        reason: Reason,
    },
    /// The engine is going idle, because the agent has joined and knows a leader.
    Rests,
    /// A new round of lookups begins.
    Woken(Waker),
}

/// What triggered a new round of lookups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Waker {
    /// The idle engine's periodic refresh is due. It queries the cheap join sources, such as DNS
    /// names. Sources that call an API take turns, one per refresh.
    Refresh,
    /// A join source's content, such as its file, changed. Only that source is queried.
    Changed(SourceId),
    /// No leader has been known for ten seconds.
    LeaderLost,
    /// No other member is alive.
    Isolated,
    /// The number of members or servers fell below the expected minimum.
    BelowFloor,
    /// An operator's request.
    Asked,
}

/// Why the engine stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// The engine received a `Stop` event.
    Told,
    /// The agent never joined, and every join source is out of attempts or misconfigured.
    Exhausted,
    /// A join source of `Kind::Once`, which must succeed on its first attempt, failed.
    OnceFailed {
        /// The source.
        source: SourceId,
        /// The cause.
        reason: Reason,
    },
}
