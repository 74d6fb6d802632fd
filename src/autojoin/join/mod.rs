//! The retry-join engine: decides when to look for peers, when to go idle, when to resume, and when
//! to give up.
//!
//! The engine only makes decisions. Its caller, the *driver*, passes in each [`Event`] and performs
//! the returned [`Action`]s. The driver owns the clock, randomness, sockets, lookups, timeouts and
//! logging.
//!
//! An [`Engine`] is therefore a plain value that can be cloned, compared and hashed. That lets a
//! model checker visit every state (`tests/model/join`).
//!
//! ```text
//!        Started            joined, leader known, every source heard
//!  New ----------> Seeking ------------------------------------------> Resting
//!                   |   ^                                                 |
//!                   |   +--- refresh, LeaderLost, Isolated, BelowFloor, --+
//!                   |        Asked, Changed
//!                   v
//!                Stopped: all sources exhausted
//!
//!  each source:  Idle -> Resolving -> Joining -> Sleeping -> Resolving ...
//!                           |            |
//!                           +------------+-----> Ended: exhausted, misconfigured
//! ```
//!
//! The engine differs from Consul's retry joiner on purpose:
//!
//! - Reaching the agent's own address is not a join, so an agent that found only itself keeps
//!   looking. Consul does count it as a join. For compatibility, a source that lists this agent
//!   therefore never runs out of attempts and never stops the agent.
//! - After joining, the engine goes idle instead of exiting. It refreshes periodically, and
//!   immediately if contact with the cluster is lost. While idle, addresses of live members are
//!   skipped.
//! - A server waiting to bootstrap does not back off after a successful lookup, but repeats the
//!   lookup within seconds. The number of these repeats is limited ([`Policy::founds`]).
//! - Sources run concurrently, each with its own attempt count and backoff.
//! - The agent's clients share a budget: a fleet of any size makes about one lookup a second in an
//!   outage, and calls no API while it has a leader.

#![warn(
    clippy::wildcard_enum_match_arm,
    clippy::arithmetic_side_effects,
    clippy::float_arithmetic,
    clippy::iter_over_hash_type,
    clippy::missing_const_for_fn
)]

mod action;
mod backoff;
mod budget;
mod engine;
mod event;
mod evidence;
mod pace;
mod policy;
mod source;
#[cfg(test)]
mod tests;

pub use action::{Action, Actions, Notice, Token, Waker, Window};
pub use engine::{Engine, Phase};
pub use event::{Event, Failure, Found, Retry};
pub use evidence::Evidence;
pub use pace::{Asker, Call, Pace};
pub use policy::Policy;
pub use source::{Activity, Cost, Ended, Source, SourceId};

pub use quorate_base::types::Reason;
