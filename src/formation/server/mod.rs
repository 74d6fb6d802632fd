//! How a server gets and keeps its place in raft: its raft id, its admission and its address.

pub mod addresses;
pub mod admission;
pub mod identity;
pub mod lost_writes;
mod open;
pub mod rejoin_age;
pub mod removed;

pub use open::{ConnectedServer, OpenServer, ServerError};
