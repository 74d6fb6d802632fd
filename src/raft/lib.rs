//! Consensus. Wraps openraft so that no other crate depends on it.
//!
//! This crate keeps the log and the vote on disk, applies committed commands to [`State`], makes
//! and installs snapshots, and turns openraft's metrics and errors into plain values. It decides
//! nothing about membership: [`Raft::initialize`] is called only by the bootstrap protocol, and
//! peers are added, promoted and removed by the leading agent.
//!
//! This crate does not depend on sockets or gossip. Messages are sent through [`Transport`] and
//! received through [`Raft::handle`]. Each message carries its target's raft id, and any other node
//! rejects it, so a wiped server cannot respond under its old id. The enclosing RPC frame carries
//! the cluster id, so the logs of two clusters cannot mix.
//!
//! Comments about openraft's behaviour refer to version 0.10.2.
//!
//! ```text
//! Raft (handle) --> openraft core --> log      votes and entries, fsync before acknowledgement
//!    ^    |                       --> machine  State behind arc-swap --> snapshot files
//!    |    +-- status, errors      --> network  messages --> Transport
//!    +-- handle(bytes) from peers
//! ```
//!
//! [`State`]: quorate_state::State
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod admission;
mod age;
mod compaction;
mod config;
mod delays;
mod disks;
mod error;
mod handle;
mod lease;
mod log;
mod machine;
mod measure;
mod membership;
mod network;
pub mod offline;
mod pace;
mod read_batch;
mod shutdown;
mod snapshot;
mod status;
mod stores;
mod type_config;
pub mod view;
mod vote_gate;
mod watchers;

pub mod testing;
#[cfg(test)]
mod tests;

pub use config::{ConfigError, RaftConfig};
pub use error::{HandleError, MembershipError, RaftError, ReadError, TransferError, WriteError};
pub use handle::{Freshness, Raft};
pub use log::LogError;
pub use network::{Transport, TransportError};
pub use snapshot::SnapshotError;
pub use status::{PeerStatus, ServerState, Status, StatusWatch};
pub use type_config::Peer;
pub use vote_gate::VoteGate;
