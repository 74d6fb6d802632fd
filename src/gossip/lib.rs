//! Gossip: the member list, what each member announces, and which members have left or failed.
//!
//! Gossip neither discovers peers nor bootstraps the cluster. The `join` module supplies the
//! addresses to join, and the agent reads the resulting member list. In this table, each part
//! imports only from the parts below it:
//!
//! | part | job |
//! |---|---|
//! | `handle` | [`Gossip`], the interface for the agent |
//! | `driver` | sockets and tasks on port 8301 |
//! | `machine` | connects the parts below in atomic steps, without I/O |
//! | `admission` | merges, defers or refuses what other agents send |
//! | `detector` | detects failures (SWIM), sends broadcasts, measures coordinates |
//! | `keyring` | chooses between configured and stored keys |
//! | `trust` | admits callers by their address |
//! | `table` | the member list and its rules |
//! | `wire` | bytes and encryption |
//!
//! Each member describes itself in an *announcement*. Announcements spread as *news* (broadcasts
//! piggybacked on datagrams) and by *push/pull*: an exchange of whole member lists over TCP, on
//! joining and periodically with a random member.
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod admission;
mod call;
mod config;
mod conflict;
mod conflict_log;
mod counters;
mod detector;
mod driver;
mod error;
mod handle;
mod identity;
mod key;
mod keyring;
mod keys;
pub mod knock;
mod machine;
pub mod members;
mod table;
mod trust;
mod wire;

pub mod testing;
#[cfg(test)]
mod tests;

pub use config::{GossipConfig, Spread, Tuning};
pub use conflict::{Conflict, ConflictKind, PeerIdentity, RefusedBy};
pub use conflict_log::SeenConflict;
pub use counters::Counters;
pub use driver::keyring::{KeyringReport, MemberKeys};
pub use error::GossipError;
pub use handle::{Gossip, JoinReport};
pub use key::{Fingerprint, Key, KeyError};
pub use keyring::{Keyring, KeyringFile, StoredKeyring};
pub use keys::{KeyChange, KeyUse, Keys, ShownKeys};
pub use table::Roster;
pub use trust::{StoredMembers, Trust};
