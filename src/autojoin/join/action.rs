//! The actions that the retry-join state machine returns. The state machine does no I/O itself, so
//! its caller (the driver) performs the actions.

use std::time::Duration;

use quorate_base::types::Address;

use super::{Ended, Reason, SourceId};

/// The actions to perform in response to one event. The caller should start them in order.
pub type Actions = Vec<Action>;

/// An action for the driver to perform.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Action {
    /// Look up the addresses of a `retry_join` entry, with a timeout. Report the result as
    /// [`Resolved`](super::Event::Resolved). The caller may cancel any earlier work for this entry.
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
        /// If true, addresses of live gossip members count as joined without being contacted. This
        /// is set only while the cluster is healthy, because the member list may be wrong at other
        /// times.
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
    GiveUp,
}

/// A correlation id, which matches an event to the action that caused it.
///
/// Each join attempt gets a new token. The same token is used for the backoff after that attempt.
/// After joining, the agent repeats its lookups on a refresh timer. Each setting of that timer also
/// gets a new token.
///
/// The state machine awaits at most one token per `retry_join` entry, plus one for the timer. It
/// ignores an event whose token or kind it does not expect. The caller therefore never needs to
/// cancel an action.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Token {
    /// The source; `None` for the periodic refresh.
    pub(super) source: Option<SourceId>,
    /// A sequence number that tells apart tokens with the same `source`.
    pub(super) number: u64,
}

impl Token {
    /// Returns the `retry_join` entry that this token belongs to. Returns `None` if the token
    /// belongs to the timer that periodically repeats the lookups.
    pub const fn source(self) -> Option<SourceId> {
        self.source
    }

    /// Returns a copy of this token with the next sequence number.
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

/// Tells the operator how the attempts to join a cluster are going.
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
        /// The number of the failed attempt. Numbering restarts at 1 whenever this agent begins a
        /// new search for other agents.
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
    /// The agent has stopped searching for other agents, because it has joined and knows a leader.
    Rests,
    /// A new round of lookups begins.
    Woken(Waker),
}

/// What triggered a new round of lookups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Waker {
    /// The periodic lookups of an agent that has joined are due.
    Refresh,
    /// The data behind one `retry_join` entry changed, for example because an address file was
    /// edited. Only that entry is looked up.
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
