//! Agents that only join and bootstrap, inside a test's process. They use real gossip, raft and data
//! directories over loopback, and have no API, no catalog and no autopilot.

#![expect(
    clippy::unwrap_used,
    reason = "a test panics after an unexpected result"
)]

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::warnings::Warnings;
use quorate_base::host::Real;
use quorate_base::tls::Tls;
use quorate_base::types::ClusterId;
use quorate_cluster::startup::{Startup, open_dir};
use quorate_cluster::tasks::{Endings, Tasks};
use quorate_cluster::{Cluster, server_port};
use quorate_config::testing::test_config;
use quorate_config::{Config, Mode};
use quorate_directory::Directory;
use quorate_discovery::Io;
use quorate_enrol::Rules;
use quorate_server::rpc::{Limits, Listener};
use quorate_server::serve::handlers::Handlers;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::handle::{Formation, Inputs};
use crate::join::Sources;
use crate::search::Search;
use crate::server::OpenServer;
use crate::server::identity::Starting;

/// Waits for something that takes a few seconds at most, and fails the test if it never happens.
pub async fn soon<T>(event: impl Future<Output = T>) -> T {
    timeout(Duration::from_mins(1), event).await.unwrap()
}

/// A running agent. It ends with the test's runtime, or with [`Self::stop`].
pub struct TestAgent {
    pub config: Arc<Config>,
    pub startup: Startup,
    pub cluster: Cluster,
    pub formation: Formation,
    pub warnings: Warnings,
    pub endings: Endings,
    /// The test of a higher crate adds its own before [`Self::serve`].
    pub handlers: Handlers,
    listener: Option<Listener>,
}

impl TestAgent {
    /// Starts the agent `name` in a folder of that name, with further flags of `quorate agent`.
    pub async fn start(name: &str, parent: &Path, flags: &[&str]) -> Self {
        let mut agent = Box::pin(Self::open(name, parent, flags)).await;
        agent.serve();
        agent
    }

    /// Like [`Self::start`], but the server port answers only after [`Self::serve`].
    pub async fn open(name: &str, parent: &Path, flags: &[&str]) -> Self {
        let node = format!("--node={name}");
        let data_dir = format!("--data-dir={}", parent.join(name).display());
        let own = [
            &*node,
            &*data_dir,
            "--bind=127.0.0.1",
            "--serf-lan-port=0",
            "--server-port=0",
        ];
        let config = Arc::new(test_config(&[&own[..], flags].concat()));
        let dir = open_dir(&Real, &config).await.unwrap();
        let tls = Tls::load_signed(&config.tls_of_rpc(), None).unwrap();
        let (tasks, endings) = Tasks::new();
        let directory = Directory::new(Io::real());
        let startup = Startup::open(Arc::new(Real), directory, dir, &config, tls, tasks);
        let startup = startup.await.unwrap();
        let (listener, server) = match config.mode {
            Mode::Server => Some(Box::pin(open_server(&config, &startup)).await).unzip(),
            Mode::Client => (None, None),
        };
        let role = server.as_ref().map(|server| &server.role);
        let gossip = startup
            .start_gossip(&config, role, None, None)
            .await
            .unwrap();
        let search = Search::new(Sources::parse(&config).unwrap(), &config);
        let mut connected = None;
        if let Some(server) = server {
            let rules = Rules::new(&config).unwrap();
            let connecting = server.connect(&config, &startup, &gossip, rules, &search);
            connected = Some(Box::pin(connecting).await.unwrap());
        }
        let warnings = Warnings::default();
        let inputs = quorate_cluster::Inputs {
            gossip,
            server: connected.as_ref().map(|server| server.parts.clone()),
            evidence: search.evidence(),
            registered: watch::channel(true).1,
            warnings: warnings.clone(),
        };
        let cluster = Cluster::start(&config, &startup, inputs);
        let inputs = Inputs {
            cluster: cluster.clone(),
            search,
            server: connected,
            joiner: None,
            settings: watch::channel(Arc::clone(&config)).1,
            warnings: warnings.clone(),
        };
        let mut handlers = Handlers::default();
        let formation = Formation::start(&config, &startup, inputs, &mut handlers);
        Self {
            config,
            startup,
            cluster,
            formation,
            warnings,
            endings,
            handlers,
            listener,
        }
    }

    pub fn serve(&mut self) {
        if let Some(listener) = self.listener.take() {
            let handlers = std::mem::take(&mut self.handlers);
            server_port::serve(&self.cluster, listener, self.startup.tls.clone(), handlers);
        }
    }

    /// The address at which other agents join this one.
    pub fn addr(&self) -> SocketAddr {
        self.cluster.gossip.local_addr()
    }

    /// Waits until this agent is in a cluster, and a server also until it knows a leader.
    pub async fn formed(&self) -> ClusterId {
        if self.cluster.is_server() {
            let mut view = self.cluster.raft_view.clone();
            soon(view.wait_for(|view| view.leader.is_some()))
                .await
                .unwrap();
        }
        let mut id = self.cluster.membership.watch();
        soon(id.wait_for(Option::is_some)).await.unwrap().unwrap()
    }

    /// Stops without a word to the others, as in a crash.
    pub async fn stop(self) {
        self.cluster.tasks.stop().await;
        if let Some(raft) = self.cluster.raft() {
            raft.shutdown().await;
        }
        self.cluster.gossip.stop().await;
    }
}

async fn open_server(config: &Config, startup: &Startup) -> (Listener, OpenServer) {
    let identity = startup.identity.clone();
    let listener =
        Listener::bind(&Real, config.server_bind(), identity, Limits::default()).unwrap();
    let starting = Starting::new(config, startup.node_id);
    let raft_id = startup
        .dir
        .work(move |dir| starting.raft_id(dir))
        .await
        .unwrap();
    let server = OpenServer::open(config, startup, raft_id, listener.addr())
        .await
        .unwrap();
    (listener, server)
}
