//! How a server gets and keeps its place in raft: its raft id, its address, and its data directory at the start.

pub mod addresses;
mod former_cluster;
pub mod identity;
pub mod lost_writes;
mod open;
pub mod rejoin_age;
pub mod removed;

pub use open::{ConnectedServer, OpenServer, ServerError};
