//! Spawns the agent's background tasks and passes each task the components that it needs.

use std::sync::Arc;

use quorate_api::Reader;
use quorate_server::serve::backups::Backups;
use quorate_server::serve::{limits, session_timers};
use tokio::sync::watch;

use super::enrolled::ca_file;
use super::gossip::{drop_removed_keys, follow_keys};
use super::replica_link::ReplicaLink;
use super::secret::rotation;
use super::server::TaskResources;
use crate::access::servers_policy;
use crate::components::{Components, ServerComponents};
use crate::error::End;
use crate::join::lookup::wan::WanLookup;
use crate::join::{self, JoinDriver, SourceStatus, Sources};
use crate::leader::Reconciler;
use crate::listeners::server_port::ServerPort;
use crate::membership::evidence::Evidence;
use crate::membership::{adopt, cluster_id, conflicts, member_log};
use crate::node::coordinate;
use crate::peers::Prober;
use crate::peers::datacenters::Datacenters;
use crate::route::secondaries;
use crate::server::bootstrap::Gate;
use crate::server::lost_writes::LostWrites;
use crate::server::{addresses, rejoin_age};
use crate::settings::{auto_reload, changed_files};
use crate::shutdown::{corrected_sources, default_deny, duplicate, generation, removal};
use crate::tasks::Tasks;
use crate::warnings::{acl, clocks};
use crate::{catalog, restore, warnings, why};

/// Starts the tasks that run on both servers and clients.
pub(super) fn common(components: &Arc<Components>, tasks: &Tasks) {
    let (gossip, evidence) = (&components.gossip, &components.evidence);
    limits(components, tasks);
    services(components, tasks);
    let settings = || Arc::clone(&components.settings);
    if components.config.auto_reload_config {
        tasks.spawn("auto-reload", auto_reload::watch(settings()));
    }
    if !components.config.files.is_empty() {
        let dir = components.dir.clone();
        tasks.spawn("changed-files", changed_files::watch(settings(), dir));
    }
    if components.config.https_port.is_some() && components.config.awaits_https_certificate() {
        tasks.spawn("ca-file", ca_file::run(Arc::clone(components)));
    }
    tasks.spawn("acl-warnings", acl::run(Arc::clone(components)));
    tasks.spawn("default-deny", default_deny::run(Arc::clone(components)));
    tasks.spawn("unknown-tokens", acl::watch_tokens(Arc::clone(components)));
    tasks.spawn("failed-servers", components.router.close_failed());
    tasks.spawn("clocks", clocks::run(Arc::clone(components)));
    tasks.spawn("coordinate", coordinate::publish(Arc::clone(components)));
    let left = components.why.left.clone();
    tasks.spawn("member-log", member_log::run(gossip.watch_roster(), left));
    let cluster = components.membership.watch();
    tasks.spawn("announce", cluster_id::announce(cluster, gossip.clone()));
    tasks.spawn("open", conflicts::open(gossip.clone(), evidence.clone()));
    tasks.spawn(
        "succession",
        restore::run(Arc::clone(components), evidence.clone()),
    );
    tasks.spawn("generation", generation::run(Arc::clone(components)));
    tasks.spawn("duplicate", duplicate::run(Arc::clone(components)));
}

/// Starts the tasks that run only on clients.
pub(super) fn client(components: &Arc<Components>, tasks: &Tasks, prober: Prober) {
    tasks.spawn("correction", corrected_sources::run(Arc::clone(components)));
    let (gossip, membership) = (components.gossip.clone(), &components.membership);
    let adoption = adopt::run(gossip, Arc::clone(membership), components.evidence.clone());
    tasks.spawn("adopt", adoption);
    if !components.access.tokens.inherits() {
        let it = Arc::clone(components);
        tasks.spawn("servers-policy", async move {
            let tokens = &it.access.tokens;
            servers_policy::follow(&it.gossip, &it.peers, &it.router, tokens, &it.dir).await;
        });
    }
    tasks.spawn("prober", prober.run_client(components.registered.clone()));
}

/// Starts the tasks that run only on servers.
pub(super) fn server(
    components: &Arc<Components>,
    server: &ServerComponents,
    tasks: &Tasks,
    prober: Prober,
    resources: TaskResources,
) {
    let ServerComponents { raft, local, .. } = server;
    let warnings = &components.why.warnings;
    let (failing, end) = (raft.clone(), components.end.clone());
    tasks.spawn("raft-failure", async move {
        let reason = failing.failed().await;
        let _already_ending = end.try_send(End::Failed(format!("raft failed: {reason}")));
    });
    tasks.spawn(
        "lost-writes",
        watch_for_lost_writes(Arc::clone(components), raft.clone()),
    );
    let link = ReplicaLink(Arc::downgrade(components));
    local.replica().connect(Box::new(link));
    tasks.spawn(
        "reconcile",
        Reconciler::new(Arc::clone(components), server).run(),
    );
    let timers = Arc::clone(&local.timers);
    let sessions = session_timers::run(raft.clone(), components.raft_view.clone(), timers);
    tasks.spawn("sessions", sessions);
    let servers = components.gossip.watch_servers();
    let addresses = addresses::run(servers, raft.clone(), components.raft_view.clone());
    tasks.spawn("addresses", addresses);
    if components.config.acl.enabled {
        tasks.spawn("acl-replication", Arc::clone(local.replica()).run());
        let watch = secondaries::watch(Arc::clone(&components.router), warnings.clone());
        tasks.spawn("acl-secondaries", watch);
    }
    let reviewer = local.clone();
    tasks.spawn("enrolled-nodes", async move {
        reviewer.issuer().run(&reviewer).await;
    });
    if components.config.secret.is_set() {
        let rotating = rotation::run(Arc::clone(components), local.clone());
        tasks.spawn("rotation", rotating);
    }
    tasks.spawn("quota", limits::watch(local.clone(), warnings.clone()));
    tasks.spawn("removed", removal::run(Arc::clone(components)));
    let clock = Arc::clone(&components.clock);
    tasks.spawn("age", rejoin_age::run(components.dir.clone(), clock));
    tasks.spawn("admission", Arc::clone(&server.admission).run());
    tasks.spawn(
        "current-server",
        Arc::clone(&components.router).find_current_server(local.clone()),
    );
    tasks.spawn("bootstrap", Arc::clone(&server.bootstrap).run());
    let port = Arc::new(ServerPort {
        components: Arc::clone(components),
        server: server.clone(),
        generations: resources.generations,
    });
    let listener = resources.listener.with_enrolments(Arc::new(local.clone()));
    tasks.spawn_to_end(
        "rpc",
        listener.serve(port, tasks.stopping().cancelled_owned()),
    );
    tasks.spawn(
        "prober",
        prober.run_server(raft.clone(), components.membership.watch()),
    );
    datacenters(components, tasks, resources.datacenters);
    backups(components, tasks, resources.gate);
}

async fn watch_for_lost_writes(components: Arc<Components>, raft: quorate_raft::Raft) {
    let Components { dir, clock, .. } = &*components;
    components.report_continuation().await;
    LostWrites::report(dir, &components.why.warnings, clock.now_ms()).await;
    raft.contradicted().await;
    let loss = LostWrites {
        raft_id: raft.status().id,
        at_ms: clock.now_ms(),
    };
    let _already_ending = components.end.try_send(loss.record(dir).await);
}

/// Starts a server's scheduled backups, and its restore at bootstrap.
fn backups(components: &Arc<Components>, tasks: &Tasks, gate: watch::Sender<Gate>) {
    let Some((raft, stores)) = components.raft_and_stores() else {
        return;
    };
    let restore =
        restore::at_bootstrap::run(Arc::clone(components), gate, components.evidence.clone());
    tasks.spawn("restore", Box::pin(restore));
    let backups = Backups {
        stores: stores.clone(),
        raft: raft.clone(),
        status: Arc::clone(&components.backups),
        raft_view: components.raft_view.clone(),
        cluster: components.membership.watch(),
        predecessors: components.membership.watch_predecessors(),
        gossip: components.gossip.clone(),
        pool: components.router.pool().clone(),
        clock: Arc::clone(&components.clock),
        warnings: components.why.warnings.clone(),
    };
    tasks.spawn("backups", backups.run());
}

/// Starts the tasks that find, probe and store the other datacenters.
fn datacenters(components: &Components, tasks: &Tasks, table: Arc<Datacenters>) {
    let lookup = WanLookup::new(&components.config, &components.lookup, Arc::clone(&table));
    tasks.spawn("wan-lookup", lookup.run(components.why.warnings.clone()));
    tasks.spawn("datacenters-record", Arc::clone(&table).keep_stored());
    tasks.spawn("datacenters", table.run(components.why.warnings.clone()));
}

/// Starts the tasks that determine whether the agent is ready, and that raise and report warnings.
pub(super) fn why(components: &Arc<Components>, tasks: &Tasks, reader: Reader) {
    tasks.spawn("monitor", warnings::run(Arc::clone(components), reader));
    tasks.spawn("reporter", warnings::reporter::run(Arc::clone(components)));
    tasks.spawn("why", why::run(Arc::clone(components)));
}

/// Starts the task that passes reloaded limits on.
fn limits(components: &Components, tasks: &Tasks) {
    let (limiter, raft) = (
        Arc::clone(&components.router.limiter),
        components.raft().cloned(),
    );
    let mut settings = components.settings.watch();
    limiter.configure(settings.borrow_and_update().rates);
    tasks.spawn("limits", async move {
        while settings.changed().await.is_ok() {
            let config = Arc::clone(&settings.borrow_and_update());
            limiter.configure(config.rates);
            if let Some(raft) = &raft {
                raft.compact_after(config.raft_snapshot_threshold, config.raft_trailing_logs);
            }
        }
    });
}

/// Starts the tasks that run health checks and sync this agent's services to the catalog.
fn services(components: &Arc<Components>, tasks: &Tasks) {
    let sync = catalog::sync_on_changes(Arc::clone(components), components.settings.watch());
    tasks.spawn("services-sync", sync);
    if components.config.acl.enabled || !components.is_server() {
        tasks.spawn(
            "alias-rights",
            catalog::aliases::guard_aliases(Arc::clone(components)),
        );
    }
    tasks.spawn("services", catalog::run_services(Arc::clone(components)));
}

/// Starts the tasks that keep gossip keys and the credentials of enrolled clients up to date.
pub(super) fn renewal(components: &Arc<Components>, tasks: &Tasks) {
    if components.gets_keys_from_servers() {
        tasks.spawn("gossip-keys", follow_keys(Arc::clone(components)));
    }
    if components.has_issued_keys() {
        tasks.spawn("removed-keys", drop_removed_keys(Arc::clone(components)));
    }
}

/// Starts the task that joins other agents.
pub(super) fn join(
    components: &Components,
    tasks: &Tasks,
    sources: Sources,
    evidence: watch::Sender<Evidence>,
    source_statuses: watch::Sender<Vec<SourceStatus>>,
) {
    if let Some(waiting) =
        crate::cloud::late_plugin::watch(&components.config, components.end.clone())
    {
        tasks.spawn("plug-in", waiting);
    }
    let inputs = join::Inputs {
        settings: components.settings.watch(),
        server_status: components.peers.reason(),
        lookup: components.lookup.clone(),
        joiner: components.joiner.clone(),
        gossip: components.gossip.clone(),
        raft: components.raft().cloned(),
        admission: (components.server.as_ref()).map(|server| Arc::clone(&server.admission)),
        raft_view: components.raft_view.clone(),
        membership: Arc::clone(&components.membership),
        dir: components.dir.clone(),
        host: Arc::clone(&components.host),
        end: components.end.clone(),
    };
    tasks.spawn(
        "join",
        JoinDriver::new(inputs, sources, evidence, source_statuses).run(),
    );
}
