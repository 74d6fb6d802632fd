//! How a server gets and keeps its place in raft: the bootstrap, its identity, and recovery.

pub(crate) mod addresses;
pub(crate) mod admission;
pub(crate) mod autopilot;
pub(crate) mod bootstrap;
pub(crate) mod identity;
pub(crate) mod lost_writes;
pub mod recover;
pub(crate) mod rejoin_age;
pub(crate) mod removed;
