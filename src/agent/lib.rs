//! The agent. It wires all modules together according to its configuration, and executes the
//! decisions of the join, bootstrap and autopilot logic.
//!
//! ```text
//! sources --> join engine --> gossip --> bootstrap rules --> raft --> leader's duties
//!    ^  (join)                  |         (server)            |       (server)
//!    +--- again when alone -----+                             +--> state <- local <- route <- http
//! ```
//!
//! This module owns the clock, the randomness and the tasks. Most rules live in pure modules;
//! `docs/internals/architecture.md` lists those that remain here. To embed an agent,
//! call [`Agent::start`].
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod common;
mod join;
mod lifecycle;
mod membership;
mod peers;
mod ports;
pub mod preflight;
mod route;
mod running;
mod server;
#[cfg(test)]
mod tests;
mod why;

pub use common::error::{AgentError, End};
pub use common::runtime::as_client;
pub use lifecycle::Agent;
#[doc(hidden)]
pub use lifecycle::internals::Internals;
pub use lifecycle::run::run;
pub use lifecycle::run::{await_interfaces, report_failed_start, run_agent};
pub use lifecycle::testing;
pub use running::reload::Reload;
pub use running::reload::Reloader;
pub use server::recover;
