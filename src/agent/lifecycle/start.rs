//! Creates an agent, and connects its subjects. The configuration is checked completely before anything
//! is written, and all ports are open before any task runs.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_api::Reader;
use quorate_api::warnings::Warnings;
use quorate_base::datadir::DataDir;
use quorate_base::host::{Host, leaving_from};
use quorate_base::tls::Tls;
use quorate_base::types::{Warning, WarningCode};
use quorate_cluster::machine::OwnMachine;
use quorate_cluster::startup::{Startup, open_dir, unless_disk_full};
use quorate_cluster::tasks::{Endings, Tasks};
use quorate_cluster::{Cluster, server_port};
use quorate_config::{Config, Mode};
use quorate_credentials::enrolled::inherit;
use quorate_credentials::{Credentials, Loaded, Loading, secret};
use quorate_directory::Directory;
use quorate_dns::{Handover, Ports};
use quorate_enrol::{Rules, StoredCredentials, unused_enrolment};
use quorate_formation::join::Sources;
use quorate_formation::server::ConnectedServer;
use quorate_formation::{Formation, Search, WanLinks, address};
use quorate_gossip::Gossip;
use quorate_health::status::Why;
use quorate_health::{Health, Subjects};
use quorate_recovery::Recovery;
use quorate_server::rpc::Listener;
use quorate_server::serve::handlers::Handlers;
use quorate_services::Services;
use tokio::sync::{mpsc, watch};

use super::{Agent, server, write_pid};
use crate::catalog::{self, OwnNode};
use crate::cloud::{self, Placement};
use crate::error::AgentError;
use crate::listeners::http::ApiListener;
use crate::listeners::{dns, http};
use crate::node::{AgentNode, Backends, coordinate};
use crate::settings::{self, ReloadRequest, Settings, changed_files};
use crate::shutdown::{self, Departure};
use crate::{leader, watches};

/// Starts an agent. An async function is compiled in each crate that awaits it, with all that it
/// awaits. Behind this box, that happens only here.
#[inline(never)]
pub fn boxed(
    host: Arc<dyn Host>,
    directory: Directory,
    config: Config,
) -> BoxFuture<'static, Result<Agent, AgentError>> {
    taking_over(host, directory, config, Handover::default())
}

/// Starts an agent with what the DNS server of the process's previous agent has left.
pub(super) fn taking_over(
    host: Arc<dyn Host>,
    directory: Directory,
    config: Config,
    dns_handover: Handover,
) -> BoxFuture<'static, Result<Agent, AgentError>> {
    Box::pin(async {
        let opened = Box::pin(open(host, directory, config, dns_handover)).await?;
        Ok(run(opened))
    })
}

/// An agent that has opened its ports and files, so that nothing can fail any more.
struct Opened {
    config: Arc<Config>,
    startup: Startup,
    endings: Endings,
    listeners: Listeners,
    gossip: Gossip,
    search: Search,
    /// `None` on a client.
    server: Option<ConnectedServer>,
    credentials: Loaded,
    settings: Arc<Settings>,
    reload_requests: mpsc::Receiver<ReloadRequest>,
    services: Services,
    machine: Arc<OwnMachine>,
    warnings: Warnings,
    /// The same machine as in `startup`, whose connections need not leave from `bind_addr`.
    unbound_host: Arc<dyn Host>,
}

struct Listeners {
    api: Vec<ApiListener>,
    dns: Ports,
    dns_handover: Handover,
    /// `None` on a client.
    server_port: Option<Listener>,
}

/// Does everything that can fail.
#[expect(
    clippy::cognitive_complexity,
    reason = "one sequence whose order matters"
)]
async fn open(
    unbound_host: Arc<dyn Host>,
    directory: Directory,
    config: Config,
    dns_handover: Handover,
) -> Result<Opened, AgentError> {
    let sources = Sources::parse(&config)?;
    // A reload compares the settings as they are written, without the content of the secret file.
    let mut written = Box::new(config.clone());
    let mut config = Box::pin(secret::load(config)).await?;
    let (tls, https) = secret::load_tls(&config, unbound_host.now_ms())?;
    let rules = Rules::new(&config).map_err(AgentError::Enrolment)?;
    let mut api = http::open(&config, &https).await?;
    let dns = dns::open(&config, &dns_handover).await?;
    check_addresses(&*unbound_host, &config)?;

    let dir = open_dir(&*unbound_host, &config).await?;
    dir.work(quorate_recovery::disk::former::take_back).await?;
    dir.work(quorate_recovery::disk::detach_drill).await?;
    config.node_name = inherit::name(&config, &dir).await;
    let host_name = std::mem::replace(&mut written.node_name, config.node_name.clone());
    let host = leaving_from(Arc::clone(&unbound_host), config.bind_addr);
    let (tasks, endings) = Tasks::new();
    let startup = Startup::open(host, directory, dir, &config, tls, tasks).await?;
    remember_settings(&config, &startup.dir).await?;
    Box::pin(secret::resume(&startup, &https)).await?;
    let (server_port, server) = match config.mode {
        Mode::Server => Some(Box::pin(server::open(&config, &startup)).await?).unzip(),
        Mode::Client => (None, None),
    };
    let stored = StoredCredentials::open(&config, &startup.dir, &startup.tls, &https);
    let stored = Box::pin(stored).await.map_err(AgentError::Enrolment)?;

    let role = server.as_ref().map(|server| &server.role);
    let prefix = address::prefix_of(config.advertise_addr);
    let gossip = startup
        .start_gossip(&config, role, stored.as_ref(), prefix)
        .await?;
    let search = Search::new(sources, &config);
    let server = match server {
        Some(server) => {
            Some(Box::pin(server.connect(&config, &startup, &gossip, rules, &search)).await?)
        }
        None => None,
    };
    unless_disk_full(write_pid(&config), config.mode)?;

    let warnings = Warnings::default();
    warn_of_settings(
        &config,
        &startup.dir,
        &startup.tls,
        stored.is_some(),
        &warnings,
    )
    .await;
    let local = server.as_ref().map(|server| &server.parts.local);
    let issuer = local.map(|local| Arc::clone(local.issuer()));
    let (settings, reload_requests) = Settings::new(
        *written,
        startup.tls.clone(),
        https,
        gossip.clone(),
        warnings.clone(),
        issuer,
    );
    if let Some(local) = local {
        quorate_recovery::load_state(&config, &startup, &local.backups).await?;
    }
    let machine = Arc::new(OwnMachine::new(&config.cloud));
    let services = catalog::load_services(&config, &startup, &gossip, &machine).await;
    let loading = Loading {
        gossip: &gossip,
        services: &services,
        stored,
        host_name,
    };
    let credentials = Box::pin(Loaded::load(&config, &startup, loading)).await?;
    api.extend(http::open_admin_socket(&startup.dir));
    Ok(Opened {
        config: Arc::new(config),
        startup,
        endings,
        listeners: Listeners {
            api,
            dns,
            dns_handover,
            server_port,
        },
        gossip,
        search,
        server,
        credentials,
        settings: Arc::new(settings),
        reload_requests,
        services,
        machine,
        warnings,
        unbound_host,
    })
}

/// Starts the subjects from the lowest to the highest, each with the handles that it uses, and then
/// serves the ports.
#[expect(
    clippy::too_many_lines,
    reason = "it shows in one place what each subject gets"
)]
fn run(opened: Opened) -> Agent {
    let Opened {
        config,
        startup,
        settings,
        services,
        machine,
        warnings,
        listeners,
        ..
    } = opened;
    let queries = opened.search.queries();
    let is_ready = watch::Sender::new(false);
    let mut handlers = Handlers::default();

    let inputs = quorate_cluster::Inputs {
        gossip: opened.gossip,
        server: opened.server.as_ref().map(|server| server.parts.clone()),
        evidence: opened.search.evidence(),
        registered: services.listed(),
        warnings: warnings.clone(),
    };
    let cluster = Cluster::start(&config, &startup, inputs);
    settings::start(&settings, &cluster, &startup.dir);

    let inputs = quorate_formation::Inputs {
        cluster: cluster.clone(),
        search: opened.search,
        server: opened.server,
        joiner: opened.credentials.joiner(),
        settings: settings.watch(),
        warnings: warnings.clone(),
    };
    let formation = Formation::start(&config, &startup, inputs, &mut handlers);

    let inputs = quorate_credentials::Inputs {
        cluster: cluster.clone(),
        loaded: opened.credentials,
        https: settings.https().clone(),
        services: services.clone(),
        settings: settings.watch(),
        is_ready: is_ready.subscribe(),
        warnings: warnings.clone(),
    };
    let credentials = Credentials::start(&config, &startup, &inputs, &mut handlers);

    let restored_services = services.clone();
    let inputs = quorate_recovery::Inputs {
        cluster: cluster.clone(),
        formation: formation.server().cloned(),
        joiner: credentials.joiner.clone(),
        machine: Arc::clone(&machine),
        settings: settings.watch(),
        is_ready: is_ready.subscribe(),
        on_restored: Box::new(move || restored_services.look_again()),
        warnings: warnings.clone(),
    };
    let recovery = Recovery::start(&config, &startup, inputs, &mut handlers);

    let why = Why::new(
        formation.watch_sources(),
        warnings.clone(),
        is_ready,
        startup.host.now_ms(),
    );
    let inputs = quorate_health::Inputs {
        cluster: cluster.clone(),
        subjects: Subjects {
            formation: formation.clone(),
            credentials: credentials.clone(),
            recovery: recovery.clone(),
        },
        services: services.clone(),
        settings: settings.watch(),
        why: why.clone(),
    };
    let health = Health::new(&config, &startup, inputs);

    let departure = Departure::new(&config, cluster.clone(), why.clone(), startup.dir.clone());
    shutdown::start(
        &config,
        &cluster,
        &startup.dir,
        credentials.joiner.clone(),
        &why,
    );
    if let Some(server) = formation.server() {
        leader::start(
            &config,
            &startup,
            &cluster,
            Arc::clone(&server.admission),
            &warnings,
        );
    }
    let own_node = OwnNode {
        cluster: cluster.clone(),
        services: services.clone(),
        access: credentials.access.clone(),
        machine: Arc::clone(&machine),
        settings: settings.watch(),
    };
    own_node.start(&config);
    let placement = Placement {
        config: Arc::clone(&config),
        directory: startup.directory.clone(),
        machine: Arc::clone(&machine),
        services,
        warnings: warnings.clone(),
    };
    let host = Arc::clone(&startup.host);
    cloud::start(
        &cluster,
        placement,
        queries,
        credentials.joiner.clone(),
        departure.clone(),
        host,
    );

    let node = AgentNode::new(Backends {
        cluster: cluster.clone(),
        wan: WanLinks::new(&formation, Arc::clone(&config), warnings.clone()),
        formation,
        credentials: credentials.clone(),
        recovery: recovery.clone(),
        health: health.clone(),
        departure: departure.clone(),
        own_node,
        settings: Arc::clone(&settings),
        host: Arc::clone(&startup.host),
        warnings: warnings.clone(),
    });
    let reader = Reader::new(Arc::new(node.clone()));
    let tasks = &cluster.tasks;
    let https = settings.https().clone();
    health.start(
        &startup,
        https,
        opened.unbound_host,
        reader.clone(),
        &mut handlers,
    );
    tasks.spawn("coordinate", coordinate::publish(node.clone()));
    let (api, http_addr) = http::serve(
        listeners.api,
        &node,
        reader.clone(),
        warnings.clone(),
        tasks,
    );
    let watching = watches::run(
        api.clone(),
        credentials.access,
        settings.watch(),
        warnings.clone(),
    );
    tasks.spawn("watches", watching);
    let reading = dns::Reading {
        reader,
        last_results: listeners.dns_handover.last_results.clone(),
        has_issued_token: config.secret.is_set() || credentials.joiner.is_some(),
    };
    let dns_backend = dns::backend(
        &config,
        &cluster,
        &startup.host,
        &machine,
        &warnings,
        reading,
    );
    let dns_addr = dns::serve(listeners.dns, dns_backend.clone(), settings.watch(), tasks);
    if let Some(listener) = listeners.server_port {
        server_port::serve(&cluster, listener, startup.tls.clone(), handlers);
    }
    Agent {
        cluster,
        recovery,
        departure,
        why,
        settings,
        machine,
        dir: startup.dir,
        clock: startup.clock,
        node,
        api,
        dns_backend,
        dns_handover: listeners.dns_handover,
        http_addr,
        dns_addr,
        endings: opened.endings,
        reload_requests: Some(opened.reload_requests),
        comes_back: false,
    }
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
async fn warn_of_settings(
    config: &Config,
    dir: &DataDir,
    tls: &Tls,
    enrols: bool,
    warnings: &Warnings,
) {
    if !enrols && config.mode == Mode::Client && tls.expiry().is_none() {
        let warning = dir.work(unused_enrolment).await;
        warnings.set(WarningCode::NotEnrolled, warning);
    }
    let advice = "Correct or remove that block, and restart this server.";
    let ignored = config.backup.ignored.first();
    let warning = ignored.map(|why| Warning::new(why, advice));
    warnings.set_from("backup", WarningCode::SettingWithoutEffect, warning);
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

#[cfg(test)]
mod tests {
    use quorate_base::host::Real;
    use quorate_config::testing::dev_config;

    use super::*;

    #[tokio::test]
    async fn port_in_use_suggests_flag() {
        let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = format!("--server-port={}", taken.local_addr().unwrap().port());
        let config = dev_config(&[&port]);
        let error = check_addresses(&Real, &config).unwrap_err();
        assert!(error.to_string().contains("-server-port"), "{error}");
    }
}
