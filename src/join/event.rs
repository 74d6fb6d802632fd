//! The events that the retry-join engine receives from its driver (the caller that does the I/O).

use std::time::Duration;

use crate::types::Address;

use super::{Reason, SourceId, Token};

/// An input to the engine. The result of an action carries that action's token, so late and
/// duplicate results can be ignored.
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
    /// A [`Join`](super::Action::Join) failed: either no connection attempt completed, or all
    /// failed for a reason that the driver can name.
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
    /// Gossip sees another member alive, whichever side started the join.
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
    /// The result also contained an address of this agent, which the driver removed.
    pub has_own: bool,
    /// No part of the lookup failed. The addresses of a partial result are still tried, but the
    /// bootstrap does not assume that they include all servers.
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
    /// The join source works, and may list more addresses in a moment. Retry after a backoff, or
    /// sooner if this server is waiting to bootstrap ([`Policy::founds`](super::Policy::founds)).
    Soon,
    /// Retry after this delay, which the discovery provider requested, plus a backoff.
    After(Duration),
}
