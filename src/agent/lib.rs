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

#[path = "../credentials/access/mod.rs"]
mod access;
#[path = "../formation/address.rs"]
mod address;
mod catalog;
mod cloud;
mod components;
mod error;
#[path = "../formation/join/mod.rs"]
mod join;
mod leader;
mod lifecycle;
mod listeners;
#[path = "../cluster/machine.rs"]
mod machine;
#[path = "../cluster/membership/mod.rs"]
mod membership;
mod node;
#[path = "../cluster/peers/mod.rs"]
mod peers;
pub mod preflight;
#[path = "../recovery/succession.rs"]
mod restore;
#[path = "../cluster/route/mod.rs"]
mod route;
mod server;
mod settings;
mod shutdown;
mod statsd;
#[path = "../health/status/mod.rs"]
mod status;
#[path = "../cluster/tasks/mod.rs"]
mod tasks;
#[cfg(test)]
mod tests;
#[path = "../health/warnings/mod.rs"]
mod warnings;
mod watches;
#[path = "../health/why/mod.rs"]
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
