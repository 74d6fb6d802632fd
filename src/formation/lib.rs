//! **The main job**: resolves the join sources, joins what they list, and bootstraps the cluster, as
//! the pure crate `autojoin` decides.
//!
//! ```text
//! sources --> join --> gossip --> evidence gate --> bootstrap --> raft
//!    ^                   |
//!    +- again when alone +
//! ```
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

pub mod address;
pub mod bootstrap;
mod corrected_sources;
mod evidence_gate;
mod expectation;
mod handle;
mod handler;
pub mod join;
mod manual_join;
mod search;
pub mod server;
pub mod server_admission;
mod status;
pub mod testing;
#[cfg(test)]
mod tests;
mod wan;

// The tests need the built-in providers, which register themselves when they are linked.
#[cfg(test)]
use quorate_providers as _;

pub use handle::{Formation, Inputs, ServerFormation};
pub use search::Search;
pub use status::FormationStatus;
pub use wan::WanLinks;
