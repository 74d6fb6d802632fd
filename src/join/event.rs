//! The events that the retry-join engine receives from its driver (the caller that does the I/O).

use std::time::Duration;

use crate::types::Address;

use super::{Reason, SourceId, Token};

/// An input to the retry-join state machine.
///
/// An event that reports an action's result repeats that action's `Token`. The state machine uses
/// the token to ignore late and duplicate results.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Event {
    /// The agent has started. Only the first `Started` event has an effect.
    Started,
    /// A join source's lookup succeeded, failed or timed out.
    Resolved {
        /// The correlation id of the action that produced this result.
        token: Token,
        /// The result of the lookup.
        answer: Result<Found, Failure>,
    },
    /// Every address of a [`Join`](super::Action::Join) was tried.
    Joined {
        /// The correlation id of the action that produced this result.
        token: Token,
        /// The addresses at which another agent was joined. If empty, the join failed.
        reached: Vec<Address>,
        /// The addresses that were tried and turned out to be this agent's own.
        own: Vec<Address>,
    },
    /// A [`Join`](super::Action::Join) failed. Either none of the connection attempts finished, or
    /// they all failed and the caller knows why.
    JoinFailed {
        /// The correlation id of the action that produced this result.
        token: Token,
        /// The cause.
        failure: Failure,
    },
    /// A [`Sleep`](super::Action::Sleep) has elapsed.
    Woke(Token),
    /// A leader is known.
    LeaderKnown,
    /// No leader has been known for ten seconds.
    LeaderLost,
    /// Gossip reports another live member. Either this agent joined that member, or that member
    /// joined this agent.
    Met,
    /// Gossip sees no other member alive any more.
    Isolated,
    /// The number of members or servers fell below the expected minimum. The driver should report
    /// each drop only once, because every report triggers a lookup of all join sources.
    BelowFloor,
    /// An operator requested an immediate lookup of all join sources.
    Asked,
    /// A join source's content has changed since its last attempt, for example because its file was
    /// edited.
    Changed(SourceId),
    /// The agent stops or leaves.
    Stop,
}

/// The parts of a lookup result that the engine needs.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Found {
    /// The addresses to try, each with a port. Addresses known to be this agent's own are left out.
    pub addresses: Vec<Address>,
    /// Whether the lookup also returned this agent's own address, which is left out of `addresses`.
    pub has_own: bool,
    /// Whether the whole lookup succeeded. If only a part did, the agent still tries to join
    /// `addresses`. However, the cluster bootstrap then assumes that more servers may exist.
    pub complete: bool,
    /// The result's TTL, if any. A healthy agent does not query the source again before it expires.
    pub fresh_for: Option<Duration>,
}

/// Why a lookup or join failed, and whether to retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Failure {
    /// The reason shown to the operator.
    pub reason: Reason,
    /// Whether and when to try again.
    pub retry: Retry,
}

/// When to retry a failed lookup or join. The engine acts only on this, not on the failure's cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Retry {
    /// Do not retry: the source cannot work until the configuration is changed.
    Never,
    /// Retry after a backoff.
    Backoff,
    /// The lookup itself works, and may return more addresses in a moment. Retry after a backoff.
    /// Servers shorten that backoff until the cluster is bootstrapped
    /// ([`Policy::founds`](super::Policy::founds)).
    Soon,
    /// Retry after this delay, which the discovery provider requested, plus a backoff.
    After(Duration),
}
