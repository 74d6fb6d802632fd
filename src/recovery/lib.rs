//! Takes backups, restores them, and carries out `operator raft recover`. The crate `backup` has the
//! rules and the client of the store; this crate collects their facts and acts on their decisions.
//!
//! | module | job |
//! |---|---|
//! | `backups` | the leader's scheduled backups, the last one before a stop, and the operator's access to them |
//! | `restore` | watches the store: restores at bootstrap, and fences a server whose cluster was replaced |
//! | `command` | `operator raft recover` on a running server |
//! | `votes` | keeps a server out of elections while it knows that its cluster was recovered elsewhere |
//! | `disk` | continues a cluster from one server's disk, at that server's next start |
//! | `losses` | records lost writes in the replicated state, and warns of them |
//! | `succession` | records which cluster has replaced which, and moves a client to the successor |
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod backups;
mod command;
mod contacts;
pub mod disk;
mod follow;
mod handle;
mod handler;
mod loss_warnings;
mod losses;
mod lost_writes;
mod restore;
mod server;
mod succession;
#[cfg(test)]
mod tests;
mod votes;

pub use backups::last::BACKUP_TIMEOUT;
pub use handle::{Inputs, Recovery, RecoveryStatus};
pub use restore::hold::load_state;
