//! Starts the tasks that join and bootstrap, and is the handle through which others reach them.

use std::sync::Arc;

use quorate_api::NodeError;
use quorate_api::node::Abandoned;
use quorate_api::warnings::Warnings;
use quorate_cluster::Cluster;
use quorate_cluster::startup::Startup;
use quorate_config::Config;
use quorate_enrol::Joiner;
use quorate_server::serve::backups::Stores;
use quorate_server::serve::handlers::Handlers;
use tokio::sync::watch;

use crate::bootstrap::{BootstrapDriver, Dependencies, Gate};
use crate::corrected_sources;
use crate::handler::FormationHandler;
use crate::join::lookup::Lookup;
use crate::join::lookup::wan::WanLookup;
use crate::join::{self, JoinDriver, SourceStatus};
use crate::search::Search;
use crate::server::{ConnectedServer, addresses, rejoin_age};
use crate::server_admission::ServerAdmission;
use crate::status::FormationStatus;

/// The join and the bootstrap of a running agent.
#[derive(Debug, Clone)]
pub struct Formation {
    pub(crate) cluster: Cluster,
    pub(crate) lookup: Lookup,
    pub(crate) joiner: Option<Arc<Joiner>>,
    sources: watch::Receiver<Vec<SourceStatus>>,
    server: Option<ServerFormation>,
}

/// The parts that only a server has.
#[derive(Debug, Clone)]
pub struct ServerFormation {
    pub bootstrap: Arc<BootstrapDriver>,
    pub admission: Arc<ServerAdmission>,
    /// Holds the bootstrap while a restore may be due. It begins closed if there is a store for backups.
    pub gate: watch::Sender<Gate>,
    /// Set if the server takes backups.
    pub stores: Option<Stores>,
}

/// What [`Formation::start`] needs.
pub struct Inputs {
    pub cluster: Cluster,
    pub search: Search,
    /// `None` on a client.
    pub server: Option<ConnectedServer>,
    /// Set on a client that gets its certificate from the servers.
    pub joiner: Option<Arc<Joiner>>,
    /// The current settings. A reload may change the join sources.
    pub settings: watch::Receiver<Arc<Config>>,
    pub warnings: Warnings,
}

impl Formation {
    /// Begins to look for other agents, and on a server to bootstrap. Registers the handler of the
    /// messages of raft and of the bootstrap.
    pub fn start(
        config: &Config,
        startup: &Startup,
        inputs: Inputs,
        handlers: &mut Handlers,
    ) -> Self {
        let Inputs {
            cluster, search, ..
        } = inputs;
        let tasks = &cluster.tasks;
        let gossip_port = cluster.gossip.local_addr().port();
        let lookup = Lookup::new(startup.directory.clone(), config.mode, gossip_port)
            .answering(&config.dns)
            .advertising(config.advertise_addr);
        let server = inputs.server.map(|server| {
            let wan = WanLookup::new(config, &lookup, Arc::clone(&server.parts.datacenters));
            tasks.spawn("wan-lookup", wan.run(inputs.warnings));
            start_server(config, startup, &cluster, &search, server, handlers)
        });
        if server.is_none() {
            let correction = corrected_sources::run(cluster.clone(), startup.dir.clone());
            tasks.spawn("correction", correction);
        }
        let (statuses, sources) = watch::channel(search.sources.initial_status());
        if let Some(gate) = search.gate {
            tasks.spawn("evidence-gate", gate.run(cluster.clone(), sources.clone()));
        }
        let join_inputs = join::Inputs {
            settings: inputs.settings,
            server_status: cluster.peers.reason(),
            lookup: lookup.clone(),
            joiner: inputs.joiner.clone(),
            gossip: cluster.gossip.clone(),
            raft: cluster.raft().cloned(),
            admission: server.as_ref().map(|server| Arc::clone(&server.admission)),
            raft_view: cluster.raft_view.clone(),
            membership: Arc::clone(&cluster.membership),
            dir: startup.dir.clone(),
            host: Arc::clone(&startup.host),
            tasks: tasks.clone(),
        };
        let all_sources = search.sources.with_remembered(startup.remembered.clone());
        let driver = JoinDriver::new(join_inputs, all_sources, search.found, statuses);
        tasks.spawn("join", driver.run());
        Self {
            cluster,
            lookup,
            joiner: inputs.joiner,
            sources,
            server,
        }
    }

    pub fn status(&self) -> FormationStatus {
        // The clone ends the borrow before the calls below take other locks.
        let sources = self.sources.borrow().clone();
        FormationStatus {
            sources,
            bootstrap: self.bootstrap().map(BootstrapDriver::readiness),
            remembers_cluster: self
                .bootstrap()
                .is_some_and(BootstrapDriver::remembers_cluster),
            disk_error: self.bootstrap().and_then(BootstrapDriver::disk_error),
            not_admitted: self.server().and_then(|server| server.admission.warning()),
        }
    }

    /// Subscribes to [`FormationStatus::sources`].
    pub fn watch_sources(&self) -> watch::Receiver<Vec<SourceStatus>> {
        self.sources.clone()
    }

    /// `None` on a client.
    pub const fn server(&self) -> Option<&ServerFormation> {
        self.server.as_ref()
    }

    /// `None` on a client.
    pub fn bootstrap(&self) -> Option<&BootstrapDriver> {
        self.server().map(|server| &*server.bootstrap)
    }

    /// Withdraws this server from a bootstrap that is stuck.
    pub async fn abandon_bootstrap(&self) -> Result<Abandoned, NodeError> {
        match self.bootstrap() {
            Some(bootstrap) => bootstrap.abandon().await,
            None => Err(NodeError::Invalid(
                "this agent is a client; run this command against a server".to_owned(),
            )),
        }
    }
}

fn start_server(
    config: &Config,
    startup: &Startup,
    cluster: &Cluster,
    search: &Search,
    server: ConnectedServer,
    handlers: &mut Handlers,
) -> ServerFormation {
    let raft = server.parts.local.raft();
    let admission = server.admission;
    let tasks = &cluster.tasks;
    let gate = watch::Sender::new(if config.backup.has_store() {
        Gate::Closed
    } else {
        Gate::Open
    });
    let stores = Stores::new(
        config,
        &startup.tls,
        startup.directory.io(),
        &search.queries(),
    );
    let dependencies = Dependencies {
        stores: stores.clone(),
        admission: Arc::clone(&admission),
        raft: raft.clone(),
        gossip: cluster.gossip.clone(),
        pool: startup.pool.clone(),
        peers: Arc::clone(&cluster.peers),
        membership: Arc::clone(&cluster.membership),
        evidence: search.checked_evidence(),
        host: Arc::clone(&startup.host),
        gate: gate.subscribe(),
        tasks: tasks.clone(),
    };
    let bootstrap =
        BootstrapDriver::new(server.bootstrap_settings, dependencies, server.ledger_store);
    let bootstrap = Arc::new(bootstrap);
    let servers = cluster.gossip.watch_servers();
    tasks.spawn(
        "addresses",
        addresses::run(servers, raft.clone(), cluster.raft_view.clone()),
    );
    tasks.spawn(
        "age",
        rejoin_age::run(startup.dir.clone(), Arc::clone(&startup.clock)),
    );
    tasks.spawn("admission", Arc::clone(&admission).run());
    tasks.spawn("bootstrap", Arc::clone(&bootstrap).run());
    handlers.register(FormationHandler {
        raft: raft.clone(),
        bootstrap: Arc::clone(&bootstrap),
        peers: Arc::clone(&cluster.peers),
        generations: startup.generations.clone(),
    });
    ServerFormation {
        bootstrap,
        admission,
        gate,
        stores,
    }
}
