//! The actions that the engine asks its driver to perform.

use std::time::Duration;

use crate::types::Address;

use super::{Ended, Reason, SourceId};

/// The actions that result from one event, in the order to start them.
pub type Actions = Vec<Action>;

/// One thing to do.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Action {
    /// Resolve a source, within a deadline, and report
    /// [`Resolved`](super::Event::Resolved). Earlier work for the same source may be dropped.
    Resolve {
        /// The source.
        source: SourceId,
        /// Must be returned with the resulting event.
        token: Token,
    },
    /// Try the addresses, each within a deadline, and report [`Joined`](super::Event::Joined) or
    /// [`JoinFailed`](super::Event::JoinFailed).
    Join {
        /// The source that listed them.
        source: SourceId,
        /// Must be returned with the resulting event.
        token: Token,
        /// The addresses to try, in the source's order. Not empty, and without duplicates.
        addresses: Vec<Address>,
        /// Skip addresses of live members and count them as reached. Set only while the cluster is
        /// healthy; otherwise the member list may be wrong, so every address is tried.
        spare_members: bool,
    },
    /// Report [`Woke`](super::Event::Woke) after a time drawn evenly from the window.
    Sleep {
        /// Must be returned with the resulting event.
        token: Token,
        /// The shortest and longest sleep.
        window: Window,
    },
    /// Log and count this.
    Notice(Notice),
    /// End the agent with an error. The engine is stopped.
    GiveUp(Outcome),
}

/// Identifies one attempt of a source, including the sleep after it, or one refresh. The engine
/// awaits at most one token per source and one for the refresh. It ignores events with any other
/// token or of an unexpected kind, so nothing needs to be cancelled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Token {
    /// The source; `None` for the periodic refresh.
    pub(super) source: Option<SourceId>,
    /// A sequence number, counted separately for each source and for the refresh.
    pub(super) number: u64,
}

impl Token {
    /// The source that the token belongs to; `None` for the periodic refresh.
    pub const fn source(self) -> Option<SourceId> {
        self.source
    }

    /// The next token of the same source or refresh.
    #[must_use]
    pub(super) const fn next(self) -> Self {
        Self {
            source: self.source,
            number: self.number.wrapping_add(1),
        }
    }
}

/// A span of time to draw a sleep from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Window {
    /// The shortest sleep.
    pub from: Duration,
    /// The longest sleep; not below `from`.
    pub to: Duration,
}

/// Something that an operator may want to know.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Notice {
    /// A source gave an answer.
    Resolved {
        /// The source.
        source: SourceId,
        /// Addresses other than this agent's own.
        count: usize,
        /// The answer is complete.
        complete: bool,
    },
    /// Other agents took part in a join.
    Joined {
        /// The source that listed them.
        source: SourceId,
        /// How many agents were joined.
        count: usize,
    },
    /// An attempt failed; there will be another.
    Failed {
        /// The source.
        source: SourceId,
        /// The number of the attempt in this round, from 1.
        attempt: u32,
        /// The cause.
        reason: Reason,
    },
    /// An attempt failed, and the source is not tried again.
    Ended {
        /// The source.
        source: SourceId,
        /// What ended the source.
        ended: Ended,
        /// Why the last attempt failed.
        reason: Reason,
    },
    /// The engine rests: joined, and a leader is known.
    Rests,
    /// A new round begins.
    Woken(Waker),
}

/// What began a new round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Waker {
    /// The periodic refresh of an idle engine. It queries the cheap sources, and one API source in
    /// rotation.
    Refresh,
    /// A source's content changed. Only that source is queried.
    Changed(SourceId),
    /// No leader for ten seconds.
    LeaderLost,
    /// No other member alive.
    Isolated,
    /// Too few members.
    BelowFloor,
    /// An operator's request.
    Asked,
}

/// Why the engine stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// The engine received a `Stop` event.
    Told,
    /// Nothing was ever joined, and every source has ended.
    Exhausted,
    /// A `Once` source failed its first attempt.
    OnceFailed {
        /// The source.
        source: SourceId,
        /// The cause.
        reason: Reason,
    },
}
