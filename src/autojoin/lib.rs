//! Quorate's main job: the decisions by which machines find each other and form exactly one cluster.
//!
//! Every module takes facts and returns what to do. None has a runtime, sockets, a clock, randomness
//! or logs, so `tests/model` can try every order of events. The crate `agent` supplies the facts and
//! carries out the decisions.
//!
//! | module | decides |
//! |---|---|
//! | [`address`] | which of its machine's addresses an agent advertises |
//! | [`join`] | when to look for peers, and when to stop |
//! | [`peers`] | which servers answer on their server port, and what follows from that |
//! | [`bootstrap`] | whether this server creates a cluster, and with whom |
//! | [`autopilot`] | which servers vote |
//! | [`cloud`] | what to do about the cloud's notices and lists |
//! | [`why`] | which reason an agent gives while it is not ready |
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

pub mod address;
pub mod autopilot;
pub mod bootstrap;
pub mod cloud;
pub mod join;
pub mod peers;
pub mod why;
