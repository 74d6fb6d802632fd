//! Scheduled backups: where they go, what they are called, which ones may be deleted, and which one
//! new servers may restore (ADR 62). `recovery` has the planner of `operator raft recover`.
//!
//! Only [`bucket`] does I/O: it reads and writes what the other modules describe. `tests/model`
//! includes [`decide`] and what it uses, which is why those files import only ids.
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

pub mod bucket;
pub mod decide;
mod import;
mod location;
mod manifest;
pub mod observed;
mod records;
pub mod recovery;
mod seals;
pub mod stop;

pub use import::History;
pub use location::{Credentials, Location, Service};
pub use manifest::{Fork, Manifest, Order, Phase, Purpose, Signature, UNKNOWN_SOURCE};
pub use records::{Backup, Machine, Name, Position, Server, SuccessorRecord};
pub use seals::Seals;

#[cfg(test)]
mod tests;

// The tests need the built-in providers, which register themselves when they are linked.
#[cfg(test)]
use quorate_providers as _;
