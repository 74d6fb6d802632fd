//! Starts and stops an agent, connects its subjects, and opens its ports.
//!
//! The subjects are crates of their own: `cluster`, `formation`, `credentials`, `recovery` and
//! `health`. `lifecycle/start.rs` shows what each one gets. This crate also has what needs several of
//! them: the API's backend, the leader's duties, the cloud's notices, reloads, and leaving. To embed
//! an agent, call [`Agent::start`].
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod catalog;
mod cloud;
mod error;
mod leader;
mod lifecycle;
mod listeners;
mod node;
pub mod preflight;
mod settings;
mod shutdown;
mod statsd;
#[cfg(test)]
mod tests;
mod watches;

// The tests need the built-in providers, which register themselves when they are linked.
#[cfg(test)]
use quorate_providers as _;

pub use error::AgentError;
pub use lifecycle::internals::Internals;
pub use lifecycle::run::{await_address, await_interfaces, pick_address, report_failed_start, run};
pub use lifecycle::start::boxed as start;
pub use lifecycle::{Agent, testing};
pub use listeners::http::ADMIN_SOCKET;
pub use node::embedded::{Api, Node};
pub use settings::Reloader;
pub use settings::changed_files::loaded_files;
pub use settings::outcome::{RELOAD_OUTCOME, RUNTIME_DIRECTORY};
