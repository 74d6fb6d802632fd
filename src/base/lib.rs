//! What every other crate builds on: shared types, the machine, certificates, access rules and logs.
//!
//! | module | job |
//! |---|---|
//! | [`types`] | ids, names, addresses and members; pure |
//! | [`acl`] | rules, tokens and the authorizer; pure |
//! | [`host`] | sockets, wall clock and disk, behind a trait that the simulation implements too |
//! | [`datadir`] | what an agent keeps across restarts |
//! | [`tls`] | the certificates of agents and of the API |
//! | [`log`] | the macros with which all crates log |
//! | [`telemetry`] | the format of the log, metrics, and the audit log |
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

pub mod acl;
pub mod datadir;
pub mod host;
pub mod log;
pub mod telemetry;
pub mod tls;
pub mod types;
