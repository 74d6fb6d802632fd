//! Spawns the agent's background tasks and passes each task the components that it needs.

use std::sync::Arc;

use quorate_server::serve::backups::Backups;
use quorate_server::serve::{limits, session_timers};
use tokio::sync::watch;

use super::enrolled::ca_file;
use super::replica_link::ReplicaLink;
use super::server::TaskResources;
use crate::catalog::AgentCatalog;
use crate::components::Parts;
use crate::components::ServerParts;
use crate::error::End;
use crate::join::lookup::wan::WanLookup;
use crate::join::{self, JoinDriver, SourceStatus, Sources};
use crate::leader::Reconciler;
use crate::listeners::server_port::ServerPort;
use crate::membership::cluster_id;
use crate::membership::evidence::Evidence;
use crate::membership::{adopt, conflicts, duplicate, generation, lost_cluster, member_log};
use crate::node::coordinate;
use crate::peers::Prober;
use crate::peers::datacenters::Datacenters;
use crate::route::secondaries;
use crate::server::bootstrap::Gate;
use crate::server::{addresses, rejoin_age};
use crate::settings::auto_reload;
use crate::shutdown::removal;
use crate::status::Publisher;
use crate::tasks::Tasks;
use crate::warnings;
use crate::warnings::{acl, clocks};
use crate::why;
use crate::{catalog, restore};

/// Starts the tasks that run on both servers and clients.
pub(super) fn common(parts: &Arc<Parts>, tasks: &Tasks) {
    let (gossip, membership, evidence) = (&parts.gossip, &parts.membership, &parts.evidence);
    limits(parts, tasks);
    services(parts, tasks);
    if parts.config.auto_reload_config {
        tasks.spawn(
            "auto-reload",
            auto_reload::watch(Arc::clone(&parts.settings)),
        );
    }
    if parts.config.https_port.is_some() && parts.config.awaits_https_certificate() {
        tasks.spawn("ca-file", ca_file::run(Arc::clone(parts)));
    }
    tasks.spawn("acl-warnings", acl::run(Arc::clone(parts)));
    tasks.spawn("unknown-tokens", acl::watch_tokens(Arc::clone(parts)));
    tasks.spawn("failed-servers", parts.router.close_failed());
    tasks.spawn("clocks", clocks::run(Arc::clone(parts)));
    tasks.spawn("coordinate", coordinate::publish(Arc::clone(parts)));
    tasks.spawn("member-log", member_log::run(gossip.watch_roster()));
    tasks.spawn(
        "announce",
        cluster_id::announce(membership.watch(), gossip.clone()),
    );
    tasks.spawn("open", conflicts::open(gossip.clone(), evidence.clone()));
    tasks.spawn(
        "succession",
        restore::run(Arc::clone(parts), evidence.clone()),
    );
    let outranked = generation::run(gossip.clone(), parts.dir.clone(), parts.end.clone());
    tasks.spawn("generation", outranked);
    let end = parts.end.clone();
    let is_id_configured = parts.config.node_id.is_some();
    tasks.spawn(
        "duplicate",
        duplicate::run(
            gossip.clone(),
            evidence.clone(),
            parts.raft().cloned(),
            parts.dir.clone(),
            is_id_configured,
            parts.joiner.clone(),
            end,
        ),
    );
}

/// Starts the tasks that run only on clients.
pub(super) fn client(parts: &Parts, tasks: &Tasks, prober: Prober) {
    let (gossip, membership, evidence) = (&parts.gossip, &parts.membership, &parts.evidence);
    let correction = adopt::restart_when_corrected(
        gossip.clone(),
        Arc::clone(membership),
        evidence.clone(),
        parts.dir.clone(),
        parts.end.clone(),
    );
    tasks.spawn("correction", correction);
    let adoption = adopt::run(gossip.clone(), Arc::clone(membership), evidence.clone());
    tasks.spawn("adopt", adoption);
    let warning = lost_cluster::run(gossip.clone(), Arc::clone(membership));
    tasks.spawn("lost-cluster", warning);
    tasks.spawn("prober", prober.run_client(parts.registered.clone()));
}

/// Starts the tasks that run only on servers.
pub(super) fn server(
    parts: &Arc<Parts>,
    server: &ServerParts,
    tasks: &Tasks,
    prober: Prober,
    resources: TaskResources,
) {
    let ServerParts { raft, local, .. } = server;
    let warnings = &parts.why.warnings;
    let (failing, end) = (raft.clone(), parts.end.clone());
    tasks.spawn("raft-failure", async move {
        let reason = failing.failed().await;
        let _already_ending = end.try_send(End::Failed(format!("raft failed: {reason}")));
    });
    let link = ReplicaLink(Arc::downgrade(parts));
    local.replica().connect(Box::new(link));
    tasks.spawn(
        "reconcile",
        Reconciler::new(Arc::clone(parts), server).run(),
    );
    let sessions = session_timers::run(raft.clone(), parts.raft_view.clone(), local.timers());
    tasks.spawn("sessions", sessions);
    let servers = parts.gossip.watch_servers();
    let addresses = addresses::run(servers, raft.clone(), parts.raft_view.clone());
    tasks.spawn("addresses", addresses);
    if parts.config.acl.enabled {
        tasks.spawn("acl-replication", Arc::clone(local.replica()).run());
        let watch = secondaries::watch(Arc::clone(&parts.router), warnings.clone());
        tasks.spawn("acl-secondaries", watch);
    }
    let reviewer = local.clone();
    tasks.spawn("enrolled-nodes", async move {
        reviewer.issuer().run(&reviewer).await
    });
    tasks.spawn("quota", limits::watch(local.clone(), warnings.clone()));
    tasks.spawn("removed", removal::run(Arc::clone(parts)));
    let clock = Arc::clone(&parts.clock);
    tasks.spawn("age", rejoin_age::run(parts.dir.clone(), clock));
    tasks.spawn("bootstrap", Arc::clone(&server.bootstrap).run());
    let port = Arc::new(ServerPort {
        parts: Arc::clone(parts),
        server: server.clone(),
        generations: resources.generations,
    });
    let listener = resources.listener.with_enrolments(Arc::new(local.clone()));
    tasks.spawn_to_end(
        "rpc",
        listener.dispatch(port, tasks.stopping().cancelled_owned()),
    );
    tasks.spawn(
        "prober",
        prober.run_server(raft.clone(), parts.membership.watch()),
    );
    datacenters(parts, tasks, resources.datacenters);
    backups(parts, tasks, resources.gate);
}

/// Starts a server's scheduled backups, and its restore at bootstrap.
fn backups(parts: &Arc<Parts>, tasks: &Tasks, gate: watch::Sender<Gate>) {
    let Some((raft, stores)) = parts.raft_and_stores() else {
        return;
    };
    let restore = restore::restore::run(Arc::clone(parts), gate, parts.evidence.clone());
    tasks.spawn("restore", Box::pin(restore));
    let backups = Backups {
        stores: stores.clone(),
        raft: raft.clone(),
        status: Arc::clone(&parts.backups),
        raft_view: parts.raft_view.clone(),
        cluster: parts.membership.watch(),
        predecessors: parts.membership.watch_predecessors(),
        gossip: parts.gossip.clone(),
        pool: parts.router.pool().clone(),
        clock: Arc::clone(&parts.clock),
        warnings: parts.why.warnings.clone(),
    };
    tasks.spawn("backups", backups.run());
}

/// Starts the tasks that find, probe and store the other datacenters.
fn datacenters(parts: &Parts, tasks: &Tasks, table: Arc<Datacenters>) {
    let lookup = WanLookup::new(&parts.config, &parts.lookup, Arc::clone(&table));
    tasks.spawn("wan-lookup", lookup.run(parts.why.warnings.clone()));
    tasks.spawn("datacenters-record", Arc::clone(&table).keep_stored());
    tasks.spawn("datacenters", table.run(parts.why.warnings.clone()));
}

/// Starts the tasks that determine whether the agent is ready, and that raise and report warnings.
pub(super) fn why(parts: &Arc<Parts>, tasks: &Tasks, publisher: Publisher) {
    tasks.spawn("monitor", warnings::run(Arc::clone(parts)));
    tasks.spawn("reporter", warnings::reporter::run(Arc::clone(parts)));
    tasks.spawn("why", why::run(Arc::clone(parts), publisher));
}

/// Starts the tasks that keep the rates up to date.
fn limits(parts: &Parts, tasks: &Tasks) {
    let (limiter, mut settings) = (Arc::clone(&parts.router.limiter), parts.settings.watch());
    limiter.configure(settings.borrow_and_update().rates);
    tasks.spawn("rates", async move {
        while settings.changed().await.is_ok() {
            limiter.configure(settings.borrow_and_update().rates);
        }
    });
    let refusals = parts.router.workers().refusals().clone();
    tasks.spawn(
        "refusals",
        limits::warn_of_refusals(refusals, parts.why.warnings.clone()),
    );
}

/// Starts the tasks that run health checks and sync this agent's services to the catalog.
fn services(parts: &Arc<Parts>, tasks: &Tasks) {
    let sync = catalog::sync_on_changes(Arc::clone(parts), parts.settings.watch());
    tasks.spawn("services-sync", sync);
    if parts.config.acl.enabled || parts.joiner.is_some() {
        tasks.spawn(
            "alias-rights",
            catalog::aliases::guard_aliases(Arc::clone(parts)),
        );
    }
    let catalog = AgentCatalog::new(parts);
    let services = parts.services.clone();
    tasks.spawn("services", async move {
        services
            .run_for(Arc::new(move |caller| Arc::new(catalog.for_caller(caller))))
            .await;
    });
}

/// Starts the tasks that keep gossip keys and the credentials of enrolled clients up to date.
pub(super) fn renewal(parts: &Arc<Parts>, tasks: &Tasks) {
    let gets_keys = parts
        .joiner
        .as_ref()
        .is_some_and(|it| it.stored.gets_keys());
    if gets_keys {
        tasks.spawn("gossip-keys", super::gossip::follow_keys(Arc::clone(parts)));
    }
    if gets_keys || parts.config.secret.content.is_some() {
        tasks.spawn(
            "removed-keys",
            super::gossip::drop_removed_keys(Arc::clone(parts)),
        );
    }
}

/// Starts the task that joins other agents.
pub(super) fn join(
    parts: &Parts,
    tasks: &Tasks,
    sources: Sources,
    evidence: watch::Sender<Evidence>,
    source_statuses: watch::Sender<Vec<SourceStatus>>,
) {
    let own = parts.gossip.own();
    if let Some(mdns) = join::Announcement::new(sources.queries(), own.node_id, own.gossip_addr) {
        tasks.spawn("mdns", mdns.run());
    }
    if let Some(waiting) = crate::cloud::late_plugin::watch(&parts.config, parts.end.clone()) {
        tasks.spawn("plug-in", waiting);
    }
    let inputs = join::Inputs {
        settings: parts.settings.watch(),
        server_status: parts.peers.reason(),
        lookup: parts.lookup.clone(),
        joiner: parts.joiner.clone(),
        gossip: parts.gossip.clone(),
        raft: parts.raft().cloned(),
        raft_view: parts.raft_view.clone(),
        membership: Arc::clone(&parts.membership),
        dir: parts.dir.clone(),
        host: Arc::clone(&parts.host),
        end: parts.end.clone(),
    };
    tasks.spawn(
        "join",
        JoinDriver::new(inputs, sources, evidence, source_statuses).run(),
    );
}
