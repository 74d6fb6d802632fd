//! The events that the driver reports to the engine.

use std::time::Duration;

use crate::types::Address;

use super::{Reason, SourceId, Token};

/// An event. A result carries the token of its action; late and duplicate results are ignored.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Event {
    /// The agent has started. Only the first `Started` event has an effect.
    Started,
    /// A source was resolved, or could not be within its deadline.
    Resolved {
        /// The token of the action that this event answers.
        token: Token,
        /// The result of the lookup.
        answer: Result<Found, Failure>,
    },
    /// Every address of a [`Join`](super::Action::Join) was tried.
    Joined {
        /// The token of the action that this event answers.
        token: Token,
        /// The action's addresses at which another agent was joined. If empty, the join failed.
        reached: Vec<Address>,
        /// The action's addresses that turned out to be this agent's own.
        own: Vec<Address>,
    },
    /// No address of a [`Join`](super::Action::Join) could be tried to the end, or all failed and
    /// the driver knows why.
    JoinFailed {
        /// The token of the action that this event answers.
        token: Token,
        /// The cause.
        failure: Failure,
    },
    /// A sleep is over.
    Woke(Token),
    /// A leader is known.
    LeaderKnown,
    /// No leader has been known for ten seconds.
    LeaderLost,
    /// Gossip sees another member alive, whichever side started the join.
    Met,
    /// Gossip sees no other member alive any more.
    Isolated,
    /// The number of members, or of servers, fell below the expected minimum. Report each fall
    /// once: it starts one round over all sources.
    BelowFloor,
    /// An operator wants a round now.
    Asked,
    /// A source's content has changed since its last attempt, for example because its file was
    /// edited.
    Changed(SourceId),
    /// The agent stops or leaves.
    Stop,
}

/// The parts of a source's answer that the engine needs.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Found {
    /// The addresses to try, ports filled in, without this agent's own addresses as far as the
    /// driver knows them.
    pub addresses: Vec<Address>,
    /// The answer also had an address of this agent, which the driver took out.
    pub has_own: bool,
    /// The answer is complete. An incomplete answer is still tried, but the bootstrap does not rely
    /// on it.
    pub complete: bool,
    /// The answer's TTL, if it has one. A healthy agent does not query the source again sooner.
    pub fresh_for: Option<Duration>,
}

/// Why something did not work, and what to do about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Failure {
    /// Why, in the words that the operator sees.
    pub reason: Reason,
    /// Whether and when to try again.
    pub retry: Retry,
}

/// When to try again. It is the only part of a failure that the engine acts on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Retry {
    /// The attempt cannot work before the configuration is changed: the source ends.
    Never,
    /// Retry after a backoff.
    Backoff,
    /// Retry after a backoff, or sooner while waiting for servers to bootstrap with
    /// ([`Policy::founds`](super::Policy::founds)): the source works, and may list more addresses
    /// in a moment.
    Soon,
    /// Retry after this delay, which the provider requested, plus a backoff.
    After(Duration),
}
