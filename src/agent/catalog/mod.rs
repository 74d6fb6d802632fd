//! Writes this agent's node, services and checks to the catalog.
//!
//! The `services` module decides what to write and when. This module sends those writes to the
//! servers. It also notifies `services` when the servers, the leader or the settings change.

mod aliases;
mod service_store;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::ApiCaller;
use quorate_base::acl::Initiator;
use quorate_base::types::{CONSUL_VERSION, FleetInterval, MemberStatus};
use quorate_cluster::Cluster;
use quorate_cluster::machine::OwnMachine;
use quorate_cluster::route::Router;
use quorate_cluster::startup::Startup;
use quorate_config::Config;
use quorate_credentials::access::Access;
use quorate_gossip::Gossip;
use quorate_http::{Consistency, Found, NodeError, Read};
use quorate_server::protocol::call;
use quorate_services::{CatalogFor, Catalogue, Services};
use quorate_state::{
    Answer, Applied, CatalogNode, Command, NodeEntry, NodeInfo, NodeItems, NodeRecord, Query,
};
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep_until};

/// How long a blocking read of another node's catalog entry waits for a change.
const BLOCKING_WAIT: Duration = Duration::from_mins(5);
/// When the leader or the set of servers changes, every agent syncs its services with the
/// catalog. Each agent first waits a random time up to this limit, to spread the load (as in
/// Consul).
const SYNC_JITTER: FleetInterval = FleetInterval {
    least: Duration::from_secs(3),
    per_second: 250,
};

/// This agent's node and services, and what their entries in the catalog are made from.
#[derive(Debug, Clone)]
pub(crate) struct OwnNode {
    pub(crate) cluster: Cluster,
    pub(crate) services: Services,
    pub(crate) access: Access,
    pub(crate) machine: Arc<OwnMachine>,
    pub(crate) settings: watch::Receiver<Arc<Config>>,
}

impl OwnNode {
    /// Starts the tasks that run the checks, and keep the catalog in line with the services.
    pub(crate) fn start(&self, config: &Config) {
        let tasks = &self.cluster.tasks;
        tasks.spawn("services-sync", sync_on_changes(self.clone()));
        if config.acl.enabled || !self.cluster.is_server() {
            tasks.spawn(
                "alias-rights",
                aliases::guard_aliases(self.access.clone(), self.services.clone()),
            );
        }
        tasks.spawn("services", run_services(Arc::new(self.clone())));
    }

    /// Applies the tokens and the definitions of reloaded settings.
    pub(crate) async fn take_settings(&self, config: &Config) {
        self.access.tokens.reload(&config.acl.tokens).await;
        configure(&self.services, config).await;
    }
}

/// Loads this agent's services from the configuration files, then restores the services that were
/// registered before the last restart.
pub(crate) async fn load_services(
    config: &Config,
    startup: &Startup,
    gossip: &Gossip,
    machine: &OwnMachine,
) -> Services {
    let file_store = service_store::DataDirFiles {
        dir: startup.dir.clone(),
        host: Arc::clone(&startup.host),
    };
    let node = own_node(gossip, machine, config);
    let services = Services::new(service_store::rules(config), node, Arc::new(file_store));
    services.limit_to(startup.host.memory());
    configure(&services, config).await;
    services.set_boot(quorate_base::host::boot_id(&*startup.host));
    if startup.former.is_none() && gossip.own().cluster.is_none() {
        Box::pin(services.adopt_old_files()).await;
    }
    services.restore().await;
    services
}

/// Reads and writes the service catalog by sending requests to the servers.
#[derive(Debug)]
struct AgentCatalog {
    node: Arc<OwnNode>,
    caller: ApiCaller,
    /// The epoch for the next write, as `serve/sync_epochs.rs` describes. It is `None` if an earlier
    /// write may still be on its way, including one from before this agent's start.
    epoch: Arc<Mutex<Option<u64>>>,
}

/// Runs the checks of this agent's services, and keeps the catalog in line with them.
async fn run_services(node: Arc<OwnNode>) {
    let (services, epoch) = (node.services.clone(), Arc::default());
    let catalog_for: CatalogFor = Arc::new(move |caller| {
        Arc::new(AgentCatalog {
            node: Arc::clone(&node),
            caller,
            epoch: Arc::clone(&epoch),
        })
    });
    services.run(catalog_for).await;
}

impl AgentCatalog {
    fn router(&self) -> &Router {
        &self.node.cluster.router
    }

    /// Whether this agent is leaving or has left, in which case it must not register itself again.
    fn is_leaving(&self) -> bool {
        let gossip = &self.node.cluster.gossip;
        let (own, roster) = (gossip.own().node_id, gossip.roster());
        let own = roster.get(own);
        own.is_some_and(|own| matches!(own.status, MemberStatus::Leaving | MemberStatus::Left))
    }

    async fn read_node(&self, node: String, newer_than: Option<u64>) -> Result<Found, NodeError> {
        // The sync writes nothing if the entry is right, so no late write may follow the read.
        if node == self.node.cluster.gossip.own().name.as_str() {
            self.ensure_epoch(&mut *self.epoch.lock().await).await?;
        }
        let read = Read {
            query: Query::NodeItems { node },
            consistency: Consistency::Default,
            min_index: newer_than,
            wait: BLOCKING_WAIT,
        };
        self.router()
            .ask_for(self.caller.clone(), call::read(read))
            .await
    }

    /// Gets an epoch if this agent has none, so that no earlier write can arrive any more.
    async fn ensure_epoch(&self, epoch: &mut Option<u64>) -> Result<(), NodeError> {
        if epoch.is_none() {
            *epoch = Some(self.router().ask(call::sync_epoch()).await?);
        }
        Ok(())
    }

    async fn write(&self, command: Command) -> Result<Applied, NodeError> {
        let mut epoch = self.epoch.lock().await;
        // The second attempt is for a new leader, which knows no epoch of the former one.
        for _attempt in 0..2 {
            self.ensure_epoch(&mut epoch).await?;
            let sent = epoch.take();
            let mut caller = self.caller.clone().initiated_by(Initiator::CatalogSync);
            caller.sync_epoch = sent;
            match self
                .router()
                .ask_for(caller, call::write(command.clone()))
                .await
            {
                Ok(Applied::Mismatch) => {}
                Err(error) if !is_rejection(&error) => return Err(error),
                known => {
                    *epoch = sent;
                    return known;
                }
            }
        }
        Err(NodeError::Failed(
            "the leader has changed during the write, or another agent writes under this node's name"
                .to_owned(),
        ))
    }
}

/// Whether a server has turned a write down, so that it cannot arrive later.
fn is_rejection(error: &NodeError) -> bool {
    error.exceeds_allowance() || error.is_refusal()
}

impl Catalogue for AgentCatalog {
    fn node(&self) -> NodeInfo {
        let (gossip, machine) = (&self.node.cluster.gossip, &self.node.machine);
        let settings = Arc::clone(&self.node.settings.borrow());
        NodeInfo {
            locality: machine.location().locality.clone(),
            ..own_node(gossip, machine, &settings)
        }
    }

    fn agents(&self) -> usize {
        self.node.cluster.gossip.roster().alive()
    }

    fn ready(&self) -> BoxFuture<'_, ()> {
        async {
            self.router().servers_known().await;
            let mut view = self.node.cluster.raft_view.clone();
            let mut members = self.node.cluster.gossip.watch_servers();
            while !self.router().may_register() || self.is_leaving() {
                tokio::select! {
                    Ok(()) = view.changed() => {}
                    Ok(()) = members.changed() => {}
                    else => std::future::pending().await,
                }
            }
        }
        .boxed()
    }

    fn look(
        &self,
        node: String,
        newer_than: Option<u64>,
    ) -> BoxFuture<'_, Result<(u64, Option<NodeItems>), String>> {
        async move {
            let found = self.read_node(node, newer_than).await;
            let found = found.map_err(|error| error.to_string())?;
            match found.answer {
                Answer::NodeItems(items) => Ok((found.index, items)),
                _ => Err("unexpected response from a server".to_owned()),
            }
        }
        .boxed()
    }

    fn write(&self, command: Command) -> BoxFuture<'_, Result<Applied, String>> {
        async move { self.write(command).await.map_err(|error| error.to_string()) }.boxed()
    }
}

/// Triggers a catalog sync when the servers, the leader or the settings change, and passes
/// reloaded service definitions to `services`. A rejoin triggers one too, because the leader may
/// have deregistered this node while it was away.
async fn sync_on_changes(node: OwnNode) {
    let mut settings = node.settings.clone();
    let (services, mut view) = (&node.services, node.cluster.raft_view.clone());
    let servers = || {
        let mut servers: Vec<SocketAddr> = node.cluster.router.servers();
        servers.sort_unstable();
        servers
    };
    let mut members = node.cluster.gossip.watch_servers();
    let mut rejoins = node.cluster.gossip.watch_rejoins();
    let mut known = (servers(), view.borrow().leader, *rejoins.borrow());
    let mut due = None;
    loop {
        tokio::select! {
            Ok(()) = settings.changed() => {
                let now = Arc::clone(&settings.borrow_and_update());
                node.take_settings(&now).await;
                services.look_again();
                continue;
            }
            () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                due = None;
                services.look_again();
            }
            Ok(()) = members.changed() => {}
            Ok(()) = view.changed() => {}
            Ok(()) = rejoins.changed() => {}
            else => return,
        }
        let now = (servers(), view.borrow().leader, *rejoins.borrow());
        if now != known {
            known = now;
            let pause = SYNC_JITTER.at(node.cluster.peers.fleet());
            due.get_or_insert_with(|| Instant::now() + pause.mul_f64(rand::random()));
        }
    }
}

/// Gives the services the definitions in the files, and the rules for checks.
async fn configure(services: &Services, config: &Config) {
    services.configure(service_store::rules(config), config.tls_of_checks());
    let files = &config.definitions;
    services.take_files(&files.services, &files.checks).await;
}

/// The metadata of the node: its place, overridden by `node_meta`, and the entries that Consul adds.
pub(crate) fn own_meta(machine: &OwnMachine, config: &Config) -> BTreeMap<String, String> {
    let mut all = machine.location().meta.clone();
    all.extend(config.node_meta.clone());
    all.insert("consul-network-segment".to_owned(), String::new());
    all.insert("consul-version".to_owned(), CONSUL_VERSION.to_owned());
    all
}

/// This agent's catalog entry, without its locality.
fn own_node(gossip: &Gossip, machine: &OwnMachine, config: &Config) -> NodeInfo {
    let own = gossip.own();
    let record = NodeRecord {
        id: own.node_id,
        name: own.name,
        address: own.gossip_addr.ip(),
        datacenter: own.datacenter.to_string(),
        meta: own_meta(machine, config).into_iter().collect(),
    };
    let entry = NodeEntry {
        record,
        create_index: 0,
        modify_index: 0,
    };
    let mut info = CatalogNode::from(entry).info;
    let tagged = config.tagged_addresses.clone();
    info.tagged_addresses.extend(tagged);
    info
}
