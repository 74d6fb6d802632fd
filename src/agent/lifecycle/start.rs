//! Creates an agent. The configuration is checked completely before anything is written, and all
//! ports are open before any task runs.

use std::net::SocketAddr;
use std::sync::Arc;

use quorate_providers::Io;
use tokio::sync::{mpsc, watch};

use super::gossip;
use super::server;
use super::{Agent, write_pid};
use crate::agent::api::server_port::ServerPort;
use crate::agent::api::{coordinate, dns, http};
use crate::agent::common::AgentError;
use crate::agent::common::tasks::Tasks;
use crate::agent::join::lookup::Lookup;
use crate::agent::join::{JoinDriver, Sources};
use crate::agent::membership::cluster_id::{self, Membership};
use crate::agent::membership::evidence::Evidence;
use crate::agent::membership::{adopt, conflicts, duplicate, lost_cluster, member_log, udp_check};
use crate::agent::protocol::generations::Lives;
use crate::agent::route::Router;
use crate::agent::route::local::Local;
use crate::agent::route::rebalance;
use crate::agent::route::session_timers;
use crate::agent::running::Parts;
use crate::agent::running::register;
use crate::agent::running::register::AgentCatalogue;
use crate::agent::running::reload::Settings;
use crate::agent::running::service_store::{self, DirKeeper};
use crate::agent::server::leader::Reconciler;
use crate::agent::server::leader::health::Health;
use crate::agent::server::leader::newcomer::Newcomers;
use crate::agent::server::{addresses, rejoin_age, removed};
use crate::agent::why::{self, Teller, Why, Word};
use crate::config::{Config, Mode};
use crate::datadir::{DataDir, Home};
use crate::dns::Ports;
use crate::gossip::Gossip;
use crate::host::{Host, Storage, why_not_bound};
use crate::raft::Raft;
use crate::rpc::{Identity, Limits, Listener, Pool};
use crate::services::Services;
use crate::tls::Tls;
use crate::types::{ClusterId, NodeId};

/// The parts that servers and clients have.
pub(crate) struct Ground {
    pub(crate) host: Arc<dyn Host>,
    pub(crate) dir: DataDir,
    pub(crate) node_id: NodeId,
    pub(crate) generation: u64,
    pub(crate) membership: Arc<Membership>,
    pub(crate) identity: Identity,
    pub(crate) pool: Pool,
    /// Which process may speak for each node id.
    pub(crate) lives: Lives,
    /// The cluster id on disk from an earlier run.
    pub(crate) former: Option<ClusterId>,
    /// Addresses of members from the last run.
    pub(crate) remembered: Vec<Home>,
}

pub(crate) async fn start(
    host: Arc<dyn Host>,
    io: Io,
    config: Config,
) -> Result<Agent, AgentError> {
    let (sources, tls) = (Sources::parse(&config)?, Tls::load(&config.tls_of_rpc())?);
    let https = Tls::load(&config.tls_of_https())?;
    let api = http::open(&config, &https).await?;
    let dns = Ports::bind(&config.dns, &config.datacenter).await?;
    check_addresses(&*host, &config)?;
    let ground = lay_ground(host, &config, tls.clone()).await?;
    let server = match config.mode {
        Mode::Server => Some(server::open(&config, &ground).await?),
        Mode::Client => None,
    };
    let gossip = gossip::start(&config, &ground, server.as_ref().map(|it| &it.role)).await?;
    write_pid(&config)?;
    let (tasks, deaths) = Tasks::new();
    let (end, ends) = mpsc::channel(4);
    let (evidence, seen) = watch::channel(sources.untold());
    let (sights, seen_sources) = watch::channel(sources.unasked());
    let (why, teller) = Why::new(seen_sources, ground.host.now_ms());
    let (word, told) = watch::channel(None);
    let (settings, wishes) = Settings::new(config.clone(), (tls.clone(), https), gossip.clone());

    let raft = server.as_ref().map(|server| server.raft.clone());
    let router = router(&config, &ground, &gossip, raft.as_ref(), &tasks);
    let founded = server.map(|server| server.found(&gossip, &ground, seen, &end));
    let (founding, listener) = founded.unzip();
    let services = services(&config, &ground, &gossip).await;
    let parts = Arc::new(Parts {
        dir: ground.dir.clone(),
        membership: ground.membership,
        lookup: Lookup::new(io, gossip.local_addr().port()),
        gossip,
        router: Arc::new(router),
        raft,
        founding,
        registered: services.listed(),
        services,
        end,
        settings: Arc::new(settings),
        why,
        told,
        host: ground.host,
        tls,
        config,
    });
    let http_addr = http::serve(api, &parts, &tasks);
    let dns_addr = dns::serve(dns, &parts, &tasks);
    if let Some(listener) = listener {
        spawn_server(&parts, &tasks, listener, ground.lives);
    }
    spawn_common(&parts, &tasks, evidence.subscribe());
    spawn_why(&parts, &tasks, teller, word);
    let sources = sources.with_remembered(ground.remembered);
    tasks.spawn(
        "join",
        JoinDriver::new(&parts, sources, evidence, sights).run(),
    );
    Ok(Agent {
        parts,
        tasks,
        http_addr,
        dns_addr,
        deaths,
        ends,
        wishes: Some(wishes),
    })
}

/// The services from configuration files, and those that were registered before the restart.
async fn services(config: &Config, ground: &Ground, gossip: &Gossip) -> Services {
    let keeper = DirKeeper {
        dir: ground.dir.clone(),
        host: Arc::clone(&ground.host),
    };
    let node = register::own_node(gossip, config);
    let services = Services::new(service_store::rules(config), node, Arc::new(keeper));
    services.configure(service_store::rules(config), config.tls_of_checks());
    let definitions = &config.definitions;
    services
        .take_files(&definitions.services, &definitions.checks)
        .await;
    services.restore().await;
    services
}

/// Sends requests to this agent's own raft node, if it has one, and to other servers.
fn router(
    config: &Config,
    ground: &Ground,
    gossip: &Gossip,
    raft: Option<&Raft>,
    tasks: &Tasks,
) -> Router {
    let (pool, hold) = (ground.pool.clone(), config.rpc_hold_timeout);
    let local = raft.map(|raft| {
        let host = Arc::clone(&ground.host);
        Local::new(raft.clone(), gossip.clone(), host, tasks.stopping())
    });
    Router::new(gossip.clone(), pool, local, hold)
}

/// The tasks of servers and clients.
fn spawn_common(parts: &Arc<Parts>, tasks: &Tasks, evidence: watch::Receiver<Evidence>) {
    let (gossip, membership) = (&parts.gossip, &parts.membership);
    spawn_services(parts, tasks);
    if parts.config.auto_reload_config {
        tasks.spawn(
            "auto-reload",
            super::auto_reload::watch(Arc::clone(&parts.settings)),
        );
    }
    tasks.spawn("coordinate", coordinate::publish(Arc::clone(parts)));
    tasks.spawn("member-log", member_log::run(gossip.watch()));
    tasks.spawn("unreached", udp_check::run(gossip.clone()));
    tasks.spawn(
        "announce",
        cluster_id::announce(membership.watch(), gossip.clone()),
    );
    tasks.spawn("open", conflicts::open(gossip.clone(), evidence.clone()));
    let end = parts.end.clone();
    let is_id_configured = parts.config.node_id.is_some();
    tasks.spawn(
        "twin",
        duplicate::run(gossip.clone(), evidence.clone(), is_id_configured, end),
    );
    if parts.raft.is_none() {
        let router = Arc::clone(&parts.router);
        tasks.spawn("rebalance", rebalance::run(router, gossip.clone()));
        let membership = Arc::clone(membership);
        tasks.spawn("adopt", adopt::run(gossip.clone(), membership, evidence));
        let warning = lost_cluster::run(
            gossip.clone(),
            Arc::clone(&parts.membership),
            parts.dir.clone(),
        );
        tasks.spawn("lost-cluster", warning);
    }
}

/// Runs health checks, and keeps the catalogue in line with the services.
fn spawn_services(parts: &Arc<Parts>, tasks: &Tasks) {
    let (router, gossip) = (Arc::clone(&parts.router), parts.gossip.clone());
    let (services, settings) = (parts.services.clone(), parts.settings.watch());
    let news = register::tell_news(services, router, gossip, settings);
    tasks.spawn("services-news", news);
    let (router, gossip) = (Arc::clone(&parts.router), parts.gossip.clone());
    let catalogue = AgentCatalogue::new(router, gossip, parts.settings.watch());
    let services = parts.services.clone();
    tasks.spawn("services", async move {
        services.run(Arc::new(catalogue)).await;
    });
}

/// Finds out why the agent does not serve. A client also asks the servers.
fn spawn_why(parts: &Arc<Parts>, tasks: &Tasks, teller: Teller, word: watch::Sender<Word>) {
    tasks.spawn("why", why::run(Arc::clone(parts), teller));
    if parts.raft.is_none() {
        let router = Arc::clone(&parts.router);
        let registered = parts.registered.clone();
        tasks.spawn("told", why::ask_servers(router, registered, word));
    }
}

/// The tasks of servers only.
fn spawn_server(parts: &Arc<Parts>, tasks: &Tasks, listener: Listener, lives: Lives) {
    let (Some(raft), Some(founding), Some(local)) =
        (&parts.raft, &parts.founding, parts.router.local())
    else {
        return;
    };
    let (initial, gossip) = (parts.config.autopilot.clone(), parts.gossip.clone());
    let health = Health::new(Arc::clone(&parts.host), local.report());
    let newcomers = Newcomers::new(parts.router.pool().clone(), parts.tls.clone());
    let duties = Reconciler::new(raft.clone(), gossip, health, newcomers, initial);
    let membership = Arc::clone(&parts.membership);
    tasks.spawn("reconcile", duties.run(move || membership.cluster()));
    let sessions = session_timers::run(raft.clone(), local.timers());
    tasks.spawn("sessions", sessions);
    tasks.spawn("metrics", crate::agent::server::metrics::run(raft.clone()));
    tasks.spawn(
        "addresses",
        addresses::run(parts.gossip.watch(), raft.clone()),
    );
    tasks.spawn("removed", removed::run(Arc::clone(parts), raft.clone()));
    let host = Arc::clone(&parts.host);
    tasks.spawn("age", rejoin_age::run(parts.dir.clone(), host));
    tasks.spawn("founding", Arc::clone(founding).run());
    let port = Arc::new(ServerPort {
        raft: raft.clone(),
        local: local.clone(),
        router: Arc::clone(&parts.router),
        founding: Arc::clone(founding),
        lives,
        why: parts.why.clone(),
        tls: parts.tls.clone(),
    });
    let stopping = tasks.stopping();
    tasks.spawn_to_end("rpc", listener.serve(port, stopping.cancelled_owned()));
}

async fn lay_ground(host: Arc<dyn Host>, config: &Config, tls: Tls) -> Result<Ground, AgentError> {
    let dir = open_dir(&*host, config).await?;
    let (node_id, now_ms) = (config.node_id, host.now_ms());
    let derives_id = node_id.is_none() && !config.disable_host_node_id;
    let rejoins = config.rejoin_after_leave;
    let read = dir.work(move |dir| {
        let node_id = match derives_id.then(crate::config::host_node_id).flatten() {
            Some(derived) => dir.stored_node_id(derived)?,
            None => dir.node_id(node_id)?,
        };
        let generation = dir.generation(now_ms)?;
        Ok::<_, AgentError>((
            node_id,
            generation,
            Membership::remembered(dir)?,
            dir.peers_to_meet(rejoins)?,
        ))
    });
    let (node_id, generation, former, remembered) = read.await?;
    // A server takes its cluster from the bootstrap record, which is opened later.
    let cluster = former.filter(|_| config.mode == Mode::Client);
    let membership = Arc::new(Membership::new(dir.clone(), cluster));
    let (name, datacenter) = (config.node_name.clone(), config.datacenter.clone());
    let identity = Identity::new(node_id, name, datacenter, membership.watch())
        .in_life(generation)
        .proven_by(tls);
    let pool = Pool::on(Arc::clone(&host), identity.clone(), Limits::default());
    Ok(Ground {
        host,
        dir,
        node_id,
        generation,
        membership,
        identity,
        pool,
        lives: Lives::new(generation),
        former,
        remembered,
    })
}

async fn open_dir(host: &dyn Host, config: &Config) -> Result<DataDir, AgentError> {
    if let Some(store) = host.store() {
        return Ok(DataDir::on(store));
    }
    let Some(path) = config.data_dir.clone() else {
        return Ok(DataDir::memory());
    };
    let place = Storage::Directory(path.as_path().to_owned());
    Ok(place.work(move || DataDir::open(path.as_path())).await?)
}

/// Checks that the other ports can be opened, before anything is written.
fn check_addresses(host: &dyn Host, config: &Config) -> Result<(), AgentError> {
    let listen = |addr: SocketAddr, setting: &'static str| {
        let bound = host.listen(addr).map(drop);
        bound.map_err(|error| AgentError::Listen {
            addr,
            setting,
            source: why_not_bound(addr, error),
        })
    };
    listen(config.gossip_bind(), "-bind and -serf-lan-port")?;
    if config.mode == Mode::Server {
        listen(config.server_bind(), "-bind and -server-port")?;
    }
    Ok(())
}
