//! The handle through which the other crates reach the cluster, and the tasks that keep it current.

use std::sync::Arc;

use quorate_api::warnings::Warnings;
use quorate_base::acl::DefaultPolicy;
use quorate_config::Config;
use quorate_gossip::Gossip;
use quorate_raft::Raft;
use quorate_raft::view::RaftView;
use quorate_server::serve::local::Local;
use tokio::sync::watch;

use crate::membership::cluster_id::{self, Membership};
use crate::membership::evidence::Evidence;
use crate::membership::{adopt, conflicts, member_log};
use crate::peers::{Peers, Prober};
use crate::route::{Router, secondaries};
use crate::startup::{ServerParts, Startup};
use crate::tasks::{End, Tasks};

/// The cluster as one agent sees it. All clones refer to the same agent.
#[derive(Debug, Clone)]
pub struct Cluster {
    /// The member list.
    pub gossip: Gossip,
    /// The id of the cluster, and the ids of those that it has replaced.
    pub membership: Arc<Membership>,
    /// What the probes have shown about the servers.
    pub peers: Arc<Peers>,
    /// Sends a request to a server that can answer it.
    pub router: Arc<Router>,
    /// The leader and the raft configuration. On a client it stays empty.
    pub raft_view: watch::Receiver<RaftView>,
    /// What the join sources have listed.
    pub evidence: watch::Receiver<Evidence>,
    pub tasks: Tasks,
}

/// What [`Cluster::start`] needs.
#[derive(Debug)]
pub struct Inputs {
    pub gossip: Gossip,
    /// `None` on a client.
    pub server: Option<ServerParts>,
    pub evidence: watch::Receiver<Evidence>,
    /// Whether this node is in the catalog.
    pub registered: watch::Receiver<bool>,
    pub warnings: Warnings,
}

impl Cluster {
    /// Creates the handle, and starts the tasks that follow the members and probe the servers.
    pub fn start(config: &Config, startup: &Startup, inputs: Inputs) -> Self {
        let gossip = inputs.gossip;
        let local = inputs.server.as_ref().map(|server| server.local.clone());
        let raft_view = match &local {
            Some(local) => local.raft().view(),
            None => watch::channel(RaftView::default()).1,
        };
        let (peers, prober) = Peers::new(gossip.clone(), startup.pool.clone());
        let mut router = Router::new(
            gossip.clone(),
            startup.pool.clone(),
            Arc::clone(&peers),
            local,
            config.rpc_hold_timeout,
            &*startup.host,
        );
        router.datacenters = (inputs.server.as_ref()).map(|server| Arc::clone(&server.datacenters));
        router.join_evidence = Some(inputs.evidence.clone());
        router.needs_acls = config.acl.default_policy() == Some(DefaultPolicy::Deny);
        let cluster = Self {
            gossip,
            membership: Arc::clone(&startup.membership),
            peers,
            router: Arc::new(router),
            raft_view,
            evidence: inputs.evidence,
            tasks: startup.tasks.clone(),
        };
        cluster.spawn_common_tasks();
        match inputs.server {
            Some(server) => cluster.spawn_server_tasks(config, server, prober, inputs.warnings),
            None => cluster.spawn_client_tasks(prober, inputs.registered),
        }
        cluster
    }

    pub fn is_server(&self) -> bool {
        self.local().is_some()
    }

    /// What answers requests from this server's own state and log; `None` on a client.
    pub fn local(&self) -> Option<&Local> {
        self.router.local()
    }

    /// `None` on a client.
    pub fn raft(&self) -> Option<&Raft> {
        self.local().map(Local::raft)
    }

    /// The number of agents that share the budget for a repeated request. Servers are few, so it is
    /// zero for them.
    pub fn clients_sharing_budget(&self) -> usize {
        if self.is_server() {
            0
        } else {
            self.peers.fleet()
        }
    }

    fn spawn_common_tasks(&self) {
        let Self {
            gossip,
            membership,
            tasks,
            ..
        } = self;
        tasks.spawn("failed-servers", self.router.close_failed());
        let log = member_log::run(gossip.watch_roster(), membership.departures.clone());
        tasks.spawn("member-log", log);
        let announcing = cluster_id::announce(membership.watch(), gossip.clone());
        tasks.spawn("announce", announcing);
        tasks.spawn(
            "open",
            conflicts::open(gossip.clone(), self.evidence.clone()),
        );
    }

    fn spawn_client_tasks(&self, prober: Prober, registered: watch::Receiver<bool>) {
        let membership = Arc::clone(&self.membership);
        let adoption = adopt::run(self.gossip.clone(), membership, self.evidence.clone());
        self.tasks.spawn("adopt", adoption);
        self.tasks.spawn("prober", prober.run_client(registered));
    }

    fn spawn_server_tasks(
        &self,
        config: &Config,
        server: ServerParts,
        prober: Prober,
        warnings: Warnings,
    ) {
        let ServerParts { local, datacenters } = server;
        let raft = local.raft().clone();
        let tasks = &self.tasks;
        tasks.spawn("raft-failure", end_with_raft(raft.clone(), tasks.clone()));
        tasks.spawn("prober", prober.run_server(raft, self.membership.watch()));
        let search = Arc::clone(&self.router).find_current_server(local);
        tasks.spawn("current-server", search);
        if config.acl.enabled {
            let watch = secondaries::watch(Arc::clone(&self.router), warnings.clone());
            tasks.spawn("acl-secondaries", watch);
        }
        tasks.spawn("datacenters-record", Arc::clone(&datacenters).keep_stored());
        tasks.spawn("datacenters", datacenters.run(warnings));
    }
}

async fn end_with_raft(raft: Raft, tasks: Tasks) {
    let reason = raft.failed().await;
    tasks.end_agent(End::Failed(format!("raft failed: {reason}")));
}
