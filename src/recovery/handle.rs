//! Starts the tasks of backups and recovery, and is the handle through which others reach them.

use std::sync::Arc;

use futures_util::FutureExt as _;
use quorate_api::backups::{self, BackupAvailability, Choice, RecoveryReport, StoredBackup};
use quorate_api::node::{Chunks, Pending};
use quorate_api::warnings::Warnings;
use quorate_api::{ApiCaller, NodeError};
use quorate_base::host::lock;
use quorate_cluster::Cluster;
use quorate_cluster::machine::OwnMachine;
use quorate_cluster::startup::Startup;
use quorate_config::Config;
use quorate_enrol::Joiner;
use quorate_formation::ServerFormation;
use quorate_raft::Status;
use quorate_server::serve::backups::RestoreState;
use quorate_server::serve::handlers::Handlers;
use tokio::sync::{Mutex, Notify, watch};

use crate::backups::{Backups, api};
use crate::handler::RecoveryHandler;
use crate::restore::at_bootstrap;
use crate::server::ServerRecovery;
use crate::succession::Successions;
use crate::{command, follow, losses, lost_writes, votes};

/// The backups and the recovery of a running agent.
#[derive(Debug, Clone)]
pub struct Recovery {
    cluster: Cluster,
    /// `None` on a client, which only follows its cluster's successor.
    pub(crate) server: Option<Arc<ServerRecovery>>,
}

/// The state of the recovery at one moment. A client has the default.
#[derive(Debug, Clone, Default)]
pub struct RecoveryStatus {
    pub state: RestoreState,
    /// The URL of the store from which a new cluster would restore.
    pub store_url: Option<String>,
    /// Whether this server has found that store empty.
    pub is_store_empty: bool,
}

/// What [`Recovery::start`] needs.
pub struct Inputs {
    pub cluster: Cluster,
    /// `None` on a client.
    pub formation: Option<ServerFormation>,
    /// Set on a client that gets its certificate from the servers.
    pub joiner: Option<Arc<Joiner>>,
    pub machine: Arc<OwnMachine>,
    pub settings: watch::Receiver<Arc<Config>>,
    /// Whether the agent is ready to serve.
    pub is_ready: watch::Receiver<bool>,
    /// Called once a new cluster serves, because a restore may have replaced the catalog.
    pub on_restored: Box<dyn FnOnce() + Send>,
    pub warnings: Warnings,
}

impl Recovery {
    /// Begins to follow successions. A server also begins to take backups and to watch its store, and
    /// registers the handler of the other servers' questions.
    pub fn start(
        config: &Arc<Config>,
        startup: &Startup,
        inputs: Inputs,
        handlers: &mut Handlers,
    ) -> Self {
        let cluster = inputs.cluster;
        let tasks = &cluster.tasks;
        let successions = Successions {
            cluster: cluster.clone(),
            dir: startup.dir.clone(),
            joiner: inputs.joiner,
            bootstrap: inputs
                .formation
                .as_ref()
                .map(|server| Arc::clone(&server.bootstrap)),
        };
        let mut running = None;
        if let Some(local) = cluster.local()
            && let Some(formation) = inputs.formation
        {
            let server = Arc::new(ServerRecovery {
                cluster: cluster.clone(),
                raft: local.raft().clone(),
                bootstrap: formation.bootstrap,
                successions: successions.clone(),
                stores: formation.stores,
                backups: Arc::clone(&local.backups),
                is_succession_due: Mutex::new(true),
                loss_recorded: Notify::new(),
                empty_start_ordered: Notify::new(),
                directory: startup.directory.clone(),
                machine: inputs.machine,
                config: Arc::clone(config),
                settings: inputs.settings,
                dir: startup.dir.clone(),
                clock: Arc::clone(&startup.clock),
                warnings: inputs.warnings,
            });
            tasks.spawn("losses", losses::run(Arc::clone(&server)));
            tasks.spawn(
                "lost-writes",
                lost_writes::watch_leader(Arc::clone(&server)),
            );
            tasks.spawn("restores", lost_writes::watch_restores(Arc::clone(&server)));
            tasks.spawn("empty-start", command::empty::run(Arc::clone(&server)));
            if let Some(backups) = Backups::new(&server) {
                let restoring =
                    at_bootstrap::run(Arc::clone(&server), formation.gate, inputs.on_restored);
                tasks.spawn("restore", Box::pin(restoring));
                tasks.spawn("backups", backups.run());
            }
            let voter = Arc::clone(&server);
            let voting = async move {
                voter.run_stored_plan().await;
                votes::guard(&voter).await;
            };
            tasks.spawn("votes", Box::pin(voting));
            handlers.register(RecoveryHandler(Arc::clone(&server)));
            running = Some(server);
        }
        tasks.spawn(
            "succession",
            follow::run(successions, running.clone(), inputs.is_ready),
        );
        Self {
            cluster,
            server: running,
        }
    }

    fn server(&self) -> Result<&ServerRecovery, NodeError> {
        let why = "this agent is a client; run this command on a server";
        let server = self.server.as_deref();
        server.ok_or_else(|| NodeError::Invalid(why.to_owned()))
    }

    pub fn status(&self) -> RecoveryStatus {
        let Some(server) = &self.server else {
            return RecoveryStatus::default();
        };
        let finding = *lock(&server.backups.finding);
        RecoveryStatus {
            state: server.backups.state(),
            store_url: server.backups.first_url(),
            is_store_empty: finding == BackupAvailability::Empty,
        }
    }

    /// Stores the leader's snapshot, and returns its URL. The leader checks the caller's rights.
    pub async fn save_backup(&self, caller: ApiCaller) -> Result<String, NodeError> {
        api::save(&self.cluster, self.server.as_deref(), caller).await
    }

    /// Call this once raft has shut down. `before` is its status from just before that, at `before_ms`.
    pub async fn take_last_backup(&self, before: &Status, before_ms: u64) {
        if let Some(server) = &self.server {
            server.take_last_backup(before, before_ms).await;
        }
    }
}

impl backups::Recovery for Recovery {
    fn recover(&self, choice: Choice, digest: Option<String>) -> Pending<'_, RecoveryReport> {
        async move { self.server()?.recover(choice, digest).await }.boxed()
    }

    fn cancel_stored_plan(&self) -> Pending<'_, bool> {
        async { self.server()?.cancel_stored_plan().await }.boxed()
    }

    fn stored_backups(&self) -> Pending<'_, Vec<StoredBackup>> {
        api::list(self.server.as_deref()).boxed()
    }

    fn read_backup(&self, url: String) -> Pending<'_, Chunks> {
        api::read(self.server.as_deref(), url).boxed()
    }
}
