//! What the restore, the operator's command and the last backup share on a server.

use std::sync::Arc;

use quorate_api::warnings::Warnings;
use quorate_backup::Server;
use quorate_base::datadir::DataDir;
use quorate_base::host::{Clock, lock};
use quorate_cluster::Cluster;
use quorate_cluster::machine::OwnMachine;
use quorate_config::Config;
use quorate_directory::Directory;
use quorate_discovery::Query;
use quorate_formation::bootstrap::BootstrapDriver;
use quorate_formation::join::Sources;
use quorate_raft::Raft;
use quorate_server::serve::backups::{BackupStatus, Stores};
use tokio::sync::{Mutex, Notify, watch};

use crate::succession::Successions;

/// The recovery of one server.
#[derive(Debug)]
pub(crate) struct ServerRecovery {
    pub(crate) cluster: Cluster,
    pub(crate) raft: Raft,
    pub(crate) bootstrap: Arc<BootstrapDriver>,
    pub(crate) successions: Successions,
    /// Set if the server takes backups.
    pub(crate) stores: Option<Stores>,
    pub(crate) backups: Arc<BackupStatus>,
    /// Whether the data directory may have a succession that this server has to finish before it
    /// restarts. Locked while that record is read or written.
    pub(crate) is_succession_due: Mutex<bool>,
    /// Tells that the data directory has a new loss of writes.
    pub(crate) loss_recorded: Notify,
    /// Tells that an operator has ordered an empty cluster.
    pub(crate) empty_start_ordered: Notify,
    /// Asks the cloud whether the old servers are gone.
    pub(crate) directory: Directory,
    pub(crate) machine: Arc<OwnMachine>,
    /// The settings at the start.
    pub(crate) config: Arc<Config>,
    /// The settings after the last reload.
    pub(crate) settings: watch::Receiver<Arc<Config>>,
    pub(crate) dir: DataDir,
    pub(crate) clock: Arc<Clock>,
    pub(crate) warnings: Warnings,
}

impl ServerRecovery {
    /// The current entries of `retry_join`, apart from the provider strings.
    pub(crate) fn join_addresses(&self) -> Vec<String> {
        let settings = Arc::clone(&self.settings.borrow());
        Sources::parse(&settings).map_or_default(|sources| sources.addresses())
    }

    /// The provider strings of `retry_join`.
    pub(crate) fn queries(&self) -> Vec<Query> {
        Sources::parse(&self.config).map_or_default(|sources| sources.queries().cloned().collect())
    }

    /// This server as the store's records describe it.
    pub(crate) fn as_server(&self) -> Server {
        Server {
            raft_id: self.raft.status().id,
            name: self.config.node_name.to_string(),
            machine: lock(&self.backups.machine).clone(),
        }
    }
}
