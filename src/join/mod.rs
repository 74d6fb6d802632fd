//! The retry-join engine: when to look for peers, when to rest, when to begin again, and when to
//! give up.
//!
//! The engine only decides. The driver hands over each [`Event`] as it happens, carries out the
//! [`Action`]s that come back, and owns everything that is not decided here: clock, randomness,
//! sockets, look-ups, their deadlines, logs.
//!
//! Pure: no I/O, no clock, no randomness, no logging. An [`Engine`] is a value: it can be cloned,
//! compared and hashed, so a checker can visit every state (`tests/model/join.rs`).
//!
//! ```text
//!        Started            joined, leader known, every source heard
//!  New ----------> Seeking ------------------------------------------> Resting
//!                   |   ^                                                 |
//!                   |   +--- refresh, LeaderLost, Isolated, BelowFloor, --+
//!                   |        Asked, Changed
//!                   v
//!                Stopped: told to (from every state), all sources exhausted, a `Once` failed
//!
//!  each source:  Idle -> Resolving -> Joining -> Sleeping -> Resolving ...
//!                           |            |
//!                           +------------+-----> Ended: exhausted, misconfigured
//! ```
//!
//! It differs from Consul's retry joiner on purpose:
//!
//! - Reaching the agent's own address is not a join, so an agent that found only itself keeps
//!   looking. Consul would count that as success, so such a source is never exhausted or fatal
//!   here.
//! - After joining it rests instead of ending: it refreshes periodically, and at once when the
//!   cluster is lost. While it rests, API calls are at least [`Policy::refresh`] apart, no source
//!   is queried before its last answer expires, and addresses of live members are skipped.
//! - A server that waits for others to bootstrap with repeats a successful lookup within seconds
//!   instead of backing off, a limited number of times ([`Policy::founds`]).
//! - Sources run side by side, each with its own count and backoff.

#![warn(
    clippy::wildcard_enum_match_arm,
    clippy::arithmetic_side_effects,
    clippy::float_arithmetic,
    clippy::iter_over_hash_type,
    clippy::missing_const_for_fn
)]

mod action;
mod backoff;
mod engine;
mod event;
mod evidence;
mod policy;
mod source;
#[cfg(test)]
mod tests;

pub use action::{Action, Actions, Notice, Outcome, Token, Waker, Window};
pub use engine::{Engine, Phase};
pub use event::{Event, Failure, Found, Retry};
pub use evidence::Evidence;
pub use policy::Policy;
pub use source::{Activity, Cost, Ended, Kind, Manner, Source, SourceId};

pub use crate::types::Reason;
