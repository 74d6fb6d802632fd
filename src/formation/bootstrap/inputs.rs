//! Defines the settings, dependencies and error type of `BootstrapDriver`.

use std::sync::Arc;

use quorate_autojoin::bootstrap::{self, Server};
use quorate_base::datadir::DataDirError;
use quorate_base::host::Host;
use quorate_base::types::ClusterId;
use quorate_cluster::membership::cluster_id::Membership;
use quorate_cluster::membership::evidence::Evidence;
use quorate_cluster::peers::Peers;
use quorate_cluster::tasks::Tasks;
use quorate_gossip::Gossip;
use quorate_raft::{Raft, RaftError};
use quorate_server::rpc::Pool;
use quorate_server::serve::backups::Stores;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::server_admission::ServerAdmission;

/// This server's identity and its settings for the bootstrap.
#[derive(Debug, Clone)]
pub struct BootstrapSettings {
    /// This server's ids and address.
    pub server: Server,
    /// `bootstrap_expect`, `-bootstrap` or neither.
    pub expectation: bootstrap::Expectation,
    /// `bootstrap_safety`.
    pub(crate) safety: bootstrap::Safety,
    /// With `-dev`: the time from which join addresses that do not answer are no longer awaited.
    pub(crate) open_at: Option<Instant>,
    /// The cluster that this server has served under an earlier raft id, as before a reset.
    pub(crate) former_cluster: Option<ClusterId>,
}

impl BootstrapSettings {
    pub(super) fn safety_now(&self) -> bootstrap::Safety {
        match self.open_at {
            Some(at) if at <= Instant::now() => bootstrap::Safety::Open,
            _ => self.safety,
        }
    }
}

/// The modules that the bootstrap needs.
#[derive(Debug, Clone)]
pub struct Dependencies {
    pub raft: Raft,
    pub gossip: Gossip,
    pub host: Arc<dyn Host>,
    pub pool: Pool,
    pub peers: Arc<Peers>,
    pub admission: Arc<ServerAdmission>,
    pub membership: Arc<Membership>,
    pub evidence: watch::Receiver<Evidence>,
    pub gate: watch::Receiver<super::Gate>,
    /// Their keys sign the id of a successor.
    pub stores: Option<Stores>,
    pub tasks: Tasks,
}

/// Why a step of the bootstrap failed.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// This server could not write its bootstrap state to disk. It has not told any other server
    /// about the unsaved state.
    #[error("write the bootstrap record")]
    Disk(#[from] DataDirError),
    /// Raft did not accept its first entry.
    #[error("initialize raft")]
    Raft(#[from] RaftError),
    /// This server does not agree to a cluster yet.
    #[error("this server has not settled whether a backup is to be restored")]
    RestoreUndecided,
    /// This server waits for a machine that may have a cluster on its disk.
    #[error("this server waits for a machine that has not answered")]
    MachineAwaited,
}
