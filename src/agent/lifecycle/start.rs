//! Creates an agent. The configuration is checked completely before anything is written, and all
//! ports are open before any task runs.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_api::Reader;
use quorate_api::warnings::Warnings;
use quorate_autojoin::bootstrap::Predecessors;
use quorate_base::acl::DefaultPolicy;
use quorate_base::datadir::{DataDir, PeerAddress};
use quorate_base::host::{Clock, Host, Location, is_disk_full, leaving_from, work_on};
use quorate_base::log::warn;
use quorate_base::tls::Tls;
use quorate_base::types::{ClusterId, NodeId, NodeName, Warning, WarningCode, chain};
use quorate_config::{Config, Mode, ProofKind};
use quorate_directory::Directory;
use quorate_enrol::{
    AgentToken as _, Client, Joiner, Rules, StoredCredentials, former_name, has_same_sources,
    unused_enrolment,
};
use quorate_gossip::Gossip;
use quorate_raft::view::RaftView;
use quorate_server::protocol::generations::Generations;
use quorate_server::rpc::{Identity, Limits, Pool};
use quorate_server::serve::backups::BackupStatus;
use quorate_server::serve::local::Local;
use quorate_services::Services;
use tokio::sync::{mpsc, watch};

use super::enrolled::{CredentialRenewer, inherit};
use super::{Agent, gossip, secret, server, spawn, write_pid};
use crate::access::tokens::{Inherited, Tokens};
use crate::access::{Access, DeniedLookup, servers_policy};
use crate::catalog::service_store::{self, DataDirFiles};
use crate::components::Components;
use crate::error::{AgentError, End};
use crate::join::Sources;
use crate::join::lookup::Lookup;
use crate::listeners::{dns, http};
use crate::machine::OwnMachine;
use crate::membership::cluster_id::Membership;
use crate::node::AgentNode;
use crate::peers::Peers;
use crate::restore::hold::{fenced_cluster, last_machine};
use crate::route::Router;
use crate::settings::{Settings, changed_files};
use crate::status::Why;
use crate::tasks::{Tasks, runtime};
use crate::{address, catalog, cloud};

/// The components that both servers and clients set up first.
pub(crate) struct Base {
    pub(crate) host: Arc<dyn Host>,
    pub(crate) directory: Directory,
    pub(crate) clock: Arc<Clock>,
    pub(crate) tls: Tls,
    pub(crate) dir: DataDir,
    pub(crate) node_id: NodeId,
    pub(crate) generation: u64,
    pub(crate) membership: Arc<Membership>,
    pub(crate) identity: Identity,
    pub(crate) pool: Pool,
    /// Tracks which process currently owns each node id. If a data directory is copied, two
    /// processes share an id, and raft must reject one of them.
    pub(crate) generations: Generations,
    /// The cluster id on disk from an earlier run.
    pub(crate) former: Option<ClusterId>,
    /// Addresses of members from the last run.
    pub(crate) remembered: Vec<PeerAddress>,
    pub(crate) tasks: Tasks,
    pub(crate) end: mpsc::Sender<End>,
}

/// Starts an agent. An async function is compiled in each crate that awaits it, with all that it
/// awaits. Behind this box, that happens only here.
#[inline(never)]
pub fn boxed(
    host: Arc<dyn Host>,
    directory: Directory,
    config: Config,
) -> BoxFuture<'static, Result<Agent, AgentError>> {
    Box::pin(start(host, directory, config))
}

#[expect(
    clippy::too_many_lines,
    clippy::cognitive_complexity,
    reason = "one sequence whose order matters"
)]
async fn start(
    host: Arc<dyn Host>,
    directory: Directory,
    config: Config,
) -> Result<Agent, AgentError> {
    let sources = Sources::parse(&config)?;
    // A reload compares the settings as they are written, without the content of the secret file.
    let mut written = Box::new(config.clone());
    let mut config = Box::pin(secret::load(config)).await?;
    let (tls, https) = secret::load_tls(&config, host.now_ms())?;
    let rules = Rules::new(&config).map_err(AgentError::Enrolment)?;
    let mut api = http::open(&config, &https).await?;
    let dns = dns::open(&config).await?;
    check_addresses(&*host, &config)?;
    let dir = open_dir(&*host, &config).await?;
    config.node_name = inherit::name(&config, &dir).await;
    let host_name = std::mem::replace(&mut written.node_name, config.node_name.clone());
    let unbound_host = Arc::clone(&host);
    let host = leaving_from(host, config.bind_addr);
    let (tasks, panics) = Tasks::new();
    let (end, ends) = mpsc::channel(4);
    let base = open_base(host, directory, dir, &config, tls, tasks.clone(), end).await?;
    remember_settings(&config, &base.dir).await?;
    Box::pin(secret::resume(&base, &https)).await?;
    let opened = match config.mode {
        Mode::Server => Some(server::open(&config, &base, rules).await?),
        Mode::Client => None,
    };
    let stored = Box::pin(StoredCredentials::open(
        &config, &base.dir, &base.tls, &https,
    ))
    .await;
    let stored = stored.map_err(AgentError::Enrolment)?;
    let role = opened.as_ref().map(|server| &server.role);
    let gossip = gossip::start(&config, &base, role, stored.as_ref()).await?;

    let (evidence, mut seen) = watch::channel(sources.initial_evidence());
    let secret_renewer = secret::SecretRenewer::new(&config, &mut seen);
    let (peers, prober) = Peers::new(gossip.clone(), base.pool.clone());
    let (server, resources) = match opened {
        Some(opened) => {
            let connecting = opened.connect(&config, &base, &gossip, &peers, seen, &sources);
            Some(Box::pin(connecting).await?)
        }
        None => None,
    }
    .unzip();
    unless_disk_full(write_pid(&config), config.mode)?;

    let (source_statuses, seen_sources) = watch::channel(sources.initial_status());
    let why = Why::new(seen_sources, base.host.now_ms());
    warn_of_settings(&config, &base, stored.is_some(), &why.warnings).await;
    let local = server.as_ref().map(|server| &server.local);
    let (settings, reload_requests) = Settings::new(
        *written,
        base.tls.clone(),
        https,
        gossip.clone(),
        why.warnings.clone(),
        local.map(|local| Arc::clone(local.issuer())),
    );
    let backups = backup_status(&config, &base, local).await?;
    let mut router = Router::new(
        gossip.clone(),
        base.pool.clone(),
        Arc::clone(&peers),
        local.cloned(),
        config.rpc_hold_timeout,
        &*base.host,
    );
    router.datacenters = resources.as_ref().map(|own| Arc::clone(&own.datacenters));
    router.join_evidence = Some(evidence.subscribe());
    router.needs_acls = config.acl.default_policy() == Some(DefaultPolicy::Deny);
    let router = Arc::new(router);
    let machine = Arc::new(OwnMachine::new(&config.cloud));
    let services = services(&config, &base, &gossip, &machine).await;
    let inherited = inherit::load(&config, &base.dir, base.former.is_none()).await;
    let tokens = Arc::new(tokens(&config, &base, inherited, &services).await?);
    let joiner = config
        .enrolment
        .proof_kind()
        .zip(stored)
        .map(|(kind, stored)| {
            let client = Client {
                kind,
                config: config.clone(),
                host: Arc::clone(&base.host),
                io: base.directory.io().clone(),
                tls: base.tls.clone(),
                tokens: Arc::<Tokens>::clone(&tokens),
                machine: host_name.clone(),
            };
            Arc::new(Joiner::new(client, gossip.clone(), stored))
        });
    // This must follow `Joiner::new`, which publishes the stored token: for a client without one, that
    // would count as an answer of servers without ACLs, and open the API again.
    if joiner
        .as_ref()
        .is_some_and(|joiner| joiner.stored.awaits_keys())
    {
        match base.former {
            Some(_) => tokens.guard_without_token(),
            None => tokens.guard_until_enrolled(),
        }
    }
    let components = Arc::new(Components {
        access: Access::new(&config, tokens, Arc::clone(&router), Arc::clone(&base.host)),
        denied_lookup: DeniedLookup::default(),
        joiner,
        dir: base.dir,
        membership: base.membership,
        directory: base.directory.clone(),
        lookup: Lookup::new(base.directory, config.mode, gossip.local_addr().port())
            .answering(&config.dns)
            .advertising(config.advertise_addr),
        evidence: evidence.subscribe(),
        gossip,
        router,
        raft_view: match &server {
            Some(server) => server.raft.view(),
            None => watch::channel(RaftView::default()).1,
        },
        server,
        registered: services.listed(),
        services,
        machine,
        backups,
        end: base.end,
        settings: Arc::new(settings),
        why,
        peers,
        host: base.host,
        unbound_host,
        clock: base.clock,
        tls: base.tls,
        config,
    });

    spawn::renewal(&components, &tasks);
    if let Some(secret_renewer) = secret_renewer {
        tasks.spawn("secret", secret_renewer.run(Arc::clone(&components)));
    }
    if let Some(renewer) = CredentialRenewer::new(&components, host_name, inherited) {
        tasks.spawn("enrolled", renewer.run());
    }
    let reader = Reader::new(Arc::new(AgentNode::new(
        Arc::clone(&components),
        quorate_api::ApiCaller::default(),
    )));
    api.extend(http::open_admin_socket(&components.dir));
    let (api, http_addr) = http::serve(api, &components, reader.clone(), &tasks);
    let dns_addr = dns::serve(dns, &components, &reader, &tasks);
    match components.server.as_ref().zip(resources) {
        Some((server, resources)) => spawn::server(&components, server, &tasks, prober, resources),
        None => spawn::client(&components, &tasks, prober),
    }
    spawn::common(&components, &tasks);
    spawn::why(&components, &tasks, reader.clone());
    let queries = sources.queries().cloned().collect();
    let sources = sources.with_remembered(base.remembered);
    spawn::join(&components, &tasks, sources, evidence, source_statuses);
    tasks.spawn("cloud", cloud::run(Arc::clone(&components), queries));
    Ok(Agent {
        components,
        tasks,
        api,
        reader,
        http_addr,
        dns_addr,
        panics,
        ends,
        reload_requests: Some(reload_requests),
        comes_back: false,
    })
}

/// Stores the picked address for the next start, and the files' digests for `setup`, which may ask
/// as soon as the agent has started.
async fn remember_settings(config: &Config, dir: &DataDir) -> Result<(), AgentError> {
    if !config.files.is_empty() {
        changed_files::store(dir, config.files.clone()).await;
    }
    if !config.picks_address {
        return Ok(());
    }
    let ip = config.advertise_addr;
    let stored = dir.work(move |dir| address::store(dir, ip)).await;
    unless_disk_full(stored.map_err(Into::into), config.mode)
}

/// Raises the warnings that only a restart with other settings ends.
async fn warn_of_settings(config: &Config, base: &Base, enrols: bool, warnings: &Warnings) {
    if !enrols && config.mode == Mode::Client && base.tls.expiry().is_none() {
        let warning = base.dir.work(unused_enrolment).await;
        warnings.set(WarningCode::NotEnrolled, warning);
    }
    let advice = "Correct or remove that block, and restart this server.";
    let ignored = config.backup.ignored.first();
    let warning = ignored.map(|why| Warning::new(why, advice));
    warnings.set_from("backup", WarningCode::SettingWithoutEffect, warning);
}

/// Loads what the data directory says about restores and replacements of this cluster.
async fn backup_status(
    config: &Config,
    base: &Base,
    local: Option<&Local>,
) -> Result<Arc<BackupStatus>, AgentError> {
    let backups = local.map(|local| Arc::clone(&local.backups));
    let backups = backups.unwrap_or_else(|| Arc::new(BackupStatus::new(&config.backup)));
    let is_blank = base.membership.cluster().is_none();
    if config.backup.has_store() {
        // A blank server may be about to join a successor that has not restored its backup yet.
        backups.set_successor(is_blank || base.membership.predecessors().held().is_some());
    }
    if config.backup.obeys_store() {
        let has_served = !is_blank && base.dir.work(last_machine).await?.is_some();
        backups.set_moved(has_served && config.cloud.enabled);
        backups.set_fenced(
            !is_blank && base.dir.work(fenced_cluster).await? == base.membership.cluster(),
        );
    }
    Ok(backups)
}

/// Loads the agent's own tokens, and the rights that an enrolled client had in its last run.
async fn tokens(
    config: &Config,
    base: &Base,
    inherited: Option<Inherited>,
    services: &Services,
) -> Result<Tokens, AgentError> {
    let tokens = Tokens::load(&config.acl, inherited, base.dir.clone(), services.clone()).await?;
    if let Some(file) = base.tls.secret() {
        tokens.set_issued(Some(file.in_use().server_token.clone()));
    }
    if inherited.is_some()
        && let Some(rights) = inherit::load_rights(&base.dir).await
    {
        tokens.set_rights(rights);
    }
    if inherited.is_none() && config.mode == Mode::Client {
        tokens
            .apply_policy(servers_policy::load(&base.dir).await)
            .await;
    }
    Ok(tokens)
}

/// Loads this agent's services from the configuration files, then restores the services that were
/// registered before the last restart.
async fn services(config: &Config, base: &Base, gossip: &Gossip, machine: &OwnMachine) -> Services {
    let file_store = DataDirFiles {
        dir: base.dir.clone(),
        host: Arc::clone(&base.host),
    };
    let node = catalog::own_node(gossip, machine, config);
    let services = Services::new(service_store::rules(config), node, Arc::new(file_store));
    services.limit_to(base.host.memory());
    catalog::configure(&services, config).await;
    services.set_boot(quorate_base::host::boot_id(&*base.host));
    if base.former.is_none() && gossip.own().cluster.is_none() {
        Box::pin(services.adopt_old_files()).await;
    }
    services.restore().await;
    services
}

async fn open_base(
    host: Arc<dyn Host>,
    directory: Directory,
    dir: DataDir,
    config: &Config,
    tls: Tls,
    tasks: Tasks,
    end: mpsc::Sender<End>,
) -> Result<Base, AgentError> {
    let (node_id, now_ms) = (config.node_id, host.now_ms());
    let derives_id = node_id.is_none() && !config.disable_host_node_id;
    let rejoins = config.rejoin_after_leave || has_same_sources(&dir, config).await;
    let mode = config.mode;
    let kind = config.enrolment.proof_kind();
    // With `auto_encrypt` a client joins gossip before it has enrolled.
    let may_renew_id = node_id.is_none() && kind.is_some_and(|it| it != ProofKind::AclToken);
    let name = config.node_name.clone();
    let read = dir.work(move |dir| {
        let derived = derives_id.then(quorate_config::host_node_id).flatten();
        if mode == Mode::Client && node_id.is_none() {
            unless_disk_full(renew_id_of_clone(dir, &name, derived), mode)?;
        }
        let node_id = match derived {
            // The joiner stores it once a server has accepted the new name.
            _ if may_renew_id && former_name(dir, &name).is_some() => {
                NodeId::random(rand::random())
            }
            Some(derived) => dir.stored_node_id(derived)?,
            None => dir.node_id(node_id)?,
        };
        let generation = dir.next_generation(now_ms)?;
        // The stored value matters only if the clock goes back before the next start.
        unless_disk_full(dir.store_generation(generation).map_err(Into::into), mode)?;
        Ok::<_, AgentError>((
            node_id,
            generation,
            Membership::remembered(dir)?,
            dir.peers_to_meet(rejoins)?,
            dir.has_left()?,
        ))
    });
    let (node_id, generation, former, remembered, has_left) = read.await?;
    // Only a client uses the stored cluster id here. A server gets its cluster id later, when it
    // opens its on-disk bootstrap state.
    let cluster = former.filter(|_| config.mode == Mode::Client);
    let mut membership = Membership::new(dir.clone(), cluster);
    membership.strays = dir.work(crate::membership::cluster_id::take_strays).await?;
    let membership = Arc::new(membership);
    membership
        .has_left
        .store(has_left, std::sync::atomic::Ordering::Relaxed);
    membership.add_predecessors(Predecessors::default()).await?;
    let (name, datacenter) = (config.node_name.clone(), config.datacenter.clone());
    let identity = Identity::new(node_id, name, datacenter, membership.watch())
        .in_life(generation)
        .proven_by(tls.clone());
    // Nearly all of a client's requests are its users'. Each would otherwise change threads twice.
    let runtime = (config.mode == Mode::Client).then(runtime::for_users);
    let pool = Pool::new(
        runtime,
        Arc::clone(&host),
        identity.clone(),
        Limits::default(),
    );
    Ok(Base {
        clock: Arc::new(Clock::new(Arc::clone(&host))),
        host,
        dir,
        node_id,
        generation,
        membership,
        identity,
        pool,
        generations: Generations::new(generation),
        directory,
        tls,
        former,
        remembered,
        tasks,
        end,
    })
}

/// Gives a client a new node id if its data directory has never joined a cluster, and was used under
/// another name. That is so in each clone of a template in which the agent has run.
fn renew_id_of_clone(
    dir: &DataDir,
    name: &NodeName,
    derived: Option<NodeId>,
) -> Result<(), AgentError> {
    const RECORD: &str = "name-before-join";
    let earlier: Option<NodeName> = dir.load(RECORD).ok().flatten();
    if earlier.as_ref() == Some(name) || Membership::remembered(dir)?.is_some() {
        return Ok(());
    }
    if earlier.is_some() {
        dir.store_node_id(derived.unwrap_or_else(|| NodeId::random(rand::random())))?;
    }
    Ok(dir.store(RECORD, name)?)
}

/// Lets a client start although its disk is full, so that its machine keeps DNS and the API. A
/// server could not write its log anyway.
fn unless_disk_full(written: Result<(), AgentError>, mode: Mode) -> Result<(), AgentError> {
    match written {
        Err(error) if mode == Mode::Client && is_disk_full(&error) => {
            warn!(target: "agent", error = %chain(&error), "disk is full, starting without this file");
            Ok(())
        }
        written => written,
    }
}

async fn open_dir(host: &dyn Host, config: &Config) -> Result<DataDir, AgentError> {
    if let Some(simulated) = Location::simulated_by(host) {
        return Ok(DataDir::open(simulated)?);
    }
    let Some(path) = config.data_dir.clone() else {
        return Ok(DataDir::memory());
    };
    let is_server = config.mode == Mode::Server;
    let opened = work_on(None, move || {
        if is_server {
            DataDir::check_not_consul(path.as_path())?;
        }
        let dir = DataDir::open(Location::real(path.as_path()))?;
        dir.finish_reset().map(|kept| (dir, kept))
    });
    let (dir, kept) = opened.await?;
    if let Some(kept) = kept {
        warn!(target: "agent", path = %kept.display(), "starting as a new agent after a reset, the former data is kept");
    }
    Ok(dir)
}

/// Checks that the gossip and server ports can be bound, before anything is written to disk.
pub(crate) fn check_addresses(host: &dyn Host, config: &Config) -> Result<(), AgentError> {
    let listen = |addr: SocketAddr, port_flag: &str| {
        let bound = host.listen(addr).map(drop);
        bound.map_err(|error| AgentError::listen_for_agents(addr, port_flag, error))
    };
    listen(config.gossip_bind(), "-serf-lan-port")?;
    if config.mode == Mode::Server {
        listen(config.server_bind(), "-server-port")?;
    }
    Ok(())
}
