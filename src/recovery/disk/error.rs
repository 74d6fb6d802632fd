//! Errors from recovering a cluster, with advice for the operator.

use std::path::PathBuf;

use quorate_base::datadir::DataDirError;
use quorate_base::types::RaftId;
use quorate_raft::offline::OfflineError;

/// The error returned when a cluster recovery is refused or fails.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecoverError {
    /// The data directory is in use, or cannot be read or written.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// No server has ever used this directory.
    #[error("{} is not the data directory of a server: it holds no raft-id", dir.display())]
    NotAServer {
        /// The data directory.
        dir: PathBuf,
    },
    /// The server is in no cluster.
    #[error(
        "the server of {} is in no cluster, so there is nothing to recover; start it to join or \
         bootstrap a cluster",
        dir.display()
    )]
    NoCluster {
        /// The data directory.
        dir: PathBuf,
    },
    /// The server is not in its own raft configuration.
    #[error(
        "this server (raft id {id}) was removed from its cluster, so its data may be old; recover \
         another server"
    )]
    NotAPeer {
        /// The server's raft id.
        id: RaftId,
    },
    /// The server is the only voter.
    #[error("this server is the only voter already, so no quorum is lost; start it")]
    Alone,
    /// The server cannot start with its data, so nothing can check that the old cluster is gone.
    #[error(
        "this server cannot start with its data, so it cannot check that the old cluster is gone. Recover \
         another server if you can. If the others will never serve again, run `quorate operator raft \
         recover -data-dir=PATH -force --apply` with its data directory"
    )]
    Unchecked,
    /// The recovery cannot be cancelled any more.
    #[error("the recovery has begun to change the data; start the server, so that it finishes")]
    Begun,
    /// The raft log or a snapshot cannot be read or written.
    #[error(transparent)]
    Raft(#[from] OfflineError),
    /// A start failed partway through a recovery.
    #[error("the recovery is unfinished, and goes on at the next start once this is corrected")]
    Unfinished(#[source] Box<Self>),
    /// `peers.json` is invalid; nothing was changed. The message begins like Consul's.
    #[error("recovery failed to parse peers.json: {why}")]
    PeersJson {
        /// What is wrong, and what to write instead.
        why: String,
    },
    /// `peers.json` was found on a server without raft state. The message matches Consul's.
    #[error(
        "recovery failed: refused to recover cluster with no initial state, this is probably an \
         operator error"
    )]
    NoState,
}
