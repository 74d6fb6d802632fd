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

mod common;
mod join;
mod lifecycle;
mod membership;
mod peers;
mod ports;
mod route;
mod running;
mod server;
mod why;

pub use common::error::{AgentError, End};
pub(crate) use common::runtime::as_client;
pub use lifecycle::Agent;
#[cfg(test)]
pub(crate) use lifecycle::dev::DevAgent;
#[doc(hidden)]
pub use lifecycle::internals::Internals;
pub use lifecycle::run::run;
pub(crate) use lifecycle::run::{await_interfaces, report_failed_start, run_agent};
pub use running::reload::Reload;
pub(crate) use running::reload::Reloader;
pub use server::recover;

// The parts of a start that `preflight` tries.
pub(crate) use join::Sources;
pub(crate) use join::lookup::{Listed, Lookup, Source};
pub(crate) use lifecycle::secret::{load as load_secret, load_tls};
pub(crate) use lifecycle::start::check_addresses;
pub(crate) use ports::dns::open as open_dns;
pub(crate) use ports::http::try_socket;
pub(crate) use running::clocks::{advice as clock_advice, difference as clock_difference};
pub(crate) use running::cloud::listed::listed_server;
