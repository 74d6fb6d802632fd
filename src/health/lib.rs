//! Says whether the agent is ready and if not, why, and warns of trouble that readiness does not show.
//! It reads the member list, raft and each subject's `status()`. It passes three findings on: the
//! other voters' time to the clock, a lost address to the node's check, and that a server which had
//! left has a leader again.
//!
//! | module | job |
//! |---|---|
//! | `why` | collects the facts from which `quorate_autojoin::why` finds the reason |
//! | `warnings` | the checks and probes behind the warnings, and their report to the leader |
//! | `status` | publishes and logs the result |
//!
//! A new warning needs a row in the table of `quorate_base::types::WarningCode`, and a check in
//! `warnings::CHECKS`.
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod handle;
mod handler;
mod protection;
pub mod status;
mod subjects;
pub mod warnings;
mod why;

pub use handle::{Health, Inputs};
pub use subjects::Subjects;
