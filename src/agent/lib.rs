//! The agent. It wires all modules together according to its configuration, and executes the
//! decisions of the join, bootstrap and autopilot logic.
//!
//! ```text
//! sources --> join engine --> gossip --> bootstrap rules --> raft --> leader's duties
//!    ^  (join)                  |         (server)            |       (server)
//!    +--- again when alone -----+                             +--> state <- local <- route <- http
//! ```
//!
//! This crate owns the clock, the randomness and the tasks. Most rules live in pure modules;
//! `docs/internals/architecture.md` lists those that remain here. To embed an agent,
//! call [`Agent::start`].
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod access;
mod address;
mod catalog;
mod cloud;
mod components;
mod error;
mod join;
mod leader;
mod lifecycle;
mod listeners;
mod machine;
mod membership;
mod node;
mod peers;
pub mod preflight;
mod restore;
mod route;
mod server;
mod settings;
mod shutdown;
mod statsd;
mod status;
mod tasks;
#[cfg(test)]
mod tests;
mod warnings;
mod watches;
mod why;

pub use address::Cards;
pub use error::{AgentError, End};
pub use lifecycle::internals::Internals;
pub use lifecycle::run::{await_address, await_interfaces, pick_address, report_failed_start, run};
pub use lifecycle::start::boxed as start;
pub use lifecycle::{Agent, testing};
pub use listeners::http::ADMIN_SOCKET;
pub use membership::cluster_id::is_member;
pub use node::embedded::{Api, Node};
pub use server::recover;
pub use settings::Reloader;
pub use settings::changed_files::loaded_files;
pub use settings::outcome::{RELOAD_OUTCOME, RUNTIME_DIRECTORY};
pub use settings::secret_history::refusal_of_secret;
pub use tasks::runtime::{as_client, runtime_builder};
