//! The events that the retry-join engine receives from its driver (the caller that does the I/O).

use std::time::Duration;

use quorate_base::types::Address;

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
        /// The addresses of the agents that this agent joined. Empty if the join failed.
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
    /// According to gossip, this agent is now the only live member.
    Isolated,
    /// The number of members or servers fell below the expected minimum. Send this event only once
    /// per drop, because each event triggers a lookup of all `retry_join` entries.
    BelowFloor,
    /// An operator requested an immediate lookup of all `retry_join` entries.
    Asked,
    /// The data behind a `retry_join` entry has changed since the last lookup. For example, a file
    /// of addresses was edited.
    Changed(SourceId),
}

/// The result of looking up the addresses of one `retry_join` entry.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Found {
    /// The addresses to try, each with a port. Addresses known to be this agent's own are left out.
    pub addresses: Vec<Address>,
    /// Whether the lookup also returned this agent's own address, which is left out of `addresses`.
    pub has_own: bool,
    /// False if part of the address lookup failed. The agent still tries to join `addresses`, but
    /// the cluster bootstrap assumes that the list may be missing some servers.
    pub complete: bool,
}

/// Why a lookup or join failed, and whether to retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Failure {
    /// The reason shown to the operator.
    pub reason: Reason,
    /// Whether and when to try again.
    pub retry: Retry,
}

/// When to retry a failed address lookup or join. Retries are scheduled from this value, regardless
/// of what caused the failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Retry {
    /// Do not retry: the source cannot work until the configuration is changed.
    Never,
    /// Retry after a backoff.
    Backoff,
    /// Retry after a backoff, because the address lookup works and may soon find more agents. The
    /// backoff is shorter on a server that has yet to bootstrap its cluster
    /// ([`Policy::founds`](super::Policy::founds)).
    Soon,
    /// The discovery provider requested this delay. Retry after the delay plus a backoff.
    After(Duration),
}
