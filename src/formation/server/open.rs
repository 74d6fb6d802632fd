//! The server's half of a start. The RPC listener, the bootstrap record and raft are opened before
//! gossip starts, and the other components are built afterwards.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_autojoin::bootstrap::{Predecessors, Safety};
use quorate_base::acl::DefaultPolicy;
use quorate_base::datadir::{DataDir, Reset};
use quorate_base::host::{Location, work_on};
use quorate_base::types::{RaftId, ServerRole};
use quorate_config::{AclConfig, BootstrapSafety, Config};
use quorate_enrol::{Issuer, Policy, Rules};
use quorate_gossip::Gossip;
use quorate_raft::{Raft, RaftConfig};
use quorate_server::protocol::generations::Generations;
use quorate_server::protocol::transport::RpcTransport;
use quorate_server::rpc::{Limits, Listener};
use quorate_server::serve::acl::agreement;
use quorate_server::serve::backups::Stores;
use quorate_server::serve::local::Local;
use tokio::sync::watch;

use super::start::Base;
use crate::components::ServerComponents;
use crate::error::AgentError;
use crate::join::Sources;
use crate::membership::cluster_id::Membership;
use crate::membership::evidence::Evidence;
use crate::peers::Peers;
use crate::peers::datacenters::{self, Datacenters};
use crate::server::admission::{self, ServerAdmission};
use crate::server::bootstrap::{
    BootstrapDriver, BootstrapSettings, Dependencies, Gate, LedgerStore, expectation,
};
use crate::server::identity::Starting;
use crate::server::{recover, rejoin_age, removed};
use crate::shutdown::duplicate;

/// Raft's directory in the data directory.
const RAFT_DIR: &str = "raft";

/// The server-only components, opened but not yet running.
pub(crate) struct Server {
    raft: Raft,
    listener: Listener,
    bootstrap_settings: BootstrapSettings,
    ledger_store: LedgerStore,
    rules: Rules,
    pub(crate) role: ServerRole,
}

/// What a server's tasks take over, because only one of them may have it.
pub(super) struct TaskResources {
    pub(super) listener: Listener,
    pub(super) generations: Generations,
    pub(super) datacenters: Arc<Datacenters>,
    /// Holds the bootstrap while a restore may be due.
    pub(super) gate: watch::Sender<Gate>,
}

impl Server {
    /// Builds the components that need gossip.
    pub(super) async fn connect(
        self,
        config: &Config,
        base: &Base,
        gossip: &Gossip,
        peers: &Arc<Peers>,
        evidence: watch::Receiver<Evidence>,
        sources: &Sources,
    ) -> Result<(ServerComponents, TaskResources), AgentError> {
        let raft = self.raft;
        let inputs = datacenters::Inputs {
            gossip: gossip.clone(),
            membership: Arc::clone(&base.membership),
            pool: base.pool.clone(),
            tls: base.tls.clone(),
            dir: base.dir.clone(),
            host: Arc::clone(&base.host),
            prefix: crate::address::prefix_of(self.role.rpc_addr.ip()),
        };
        let datacenters = Datacenters::open(config, self.role.rpc_addr, inputs).await?;
        let issuer = Issuer::new(
            Policy::new(Arc::new(config.clone()), self.rules),
            base.directory.clone(),
            raft.clone(),
            gossip.clone(),
            Arc::clone(&base.clock),
            base.tls.clone(),
            base.membership.watch_predecessors(),
        )?;
        let local = Local::new(
            raft.clone(),
            issuer,
            base.pool.clone(),
            gossip.clone(),
            Arc::clone(&base.clock),
            base.tasks.stopping(),
            config,
        );
        let (gate, seen_gate) = watch::channel(Gate::Open);
        if config.backup.has_store() {
            gate.send_replace(Gate::Closed);
        }
        let admission = Arc::new(ServerAdmission::new(admission::Inputs {
            denies: config.acl.default_policy() == Some(DefaultPolicy::Deny),
            tls: base.tls.clone(),
            raft: raft.clone(),
            gossip: gossip.clone(),
            pool: base.pool.clone(),
            evidence: evidence.clone(),
            admitted: Arc::clone(&local.admitted_servers),
        }));
        let members: Weak<ServerAdmission> = Arc::downgrade(&admission);
        gossip.trust().consult(members);
        let queries: Vec<_> = sources.queries().cloned().collect();
        let stores = Stores::new(config, &base.tls, base.directory.io(), &queries);
        let dependencies = Dependencies {
            stores: stores.clone(),
            admission: Arc::clone(&admission),
            raft: raft.clone(),
            gossip: gossip.clone(),
            pool: base.pool.clone(),
            peers: Arc::clone(peers),
            membership: Arc::clone(&base.membership),
            evidence,
            host: Arc::clone(&base.host),
            gate: seen_gate,
            end: base.end.clone(),
        };
        let bootstrap =
            BootstrapDriver::new(self.bootstrap_settings, dependencies, self.ledger_store);
        let server = ServerComponents {
            raft,
            bootstrap: Arc::new(bootstrap),
            admission,
            local,
            stores,
        };
        let resources = TaskResources {
            listener: self.listener,
            generations: base.generations.clone(),
            datacenters,
            gate,
        };
        Ok((server, resources))
    }
}

/// Opens the server port, the bootstrap record and raft.
///
/// # Errors
/// If one of them cannot be opened, or the raft log is gone.
pub(crate) async fn open(config: &Config, base: &Base, rules: Rules) -> Result<Server, AgentError> {
    let bind = config.server_bind();
    let mut limits = Limits::default();
    limits.connections = base.host.connections_max();
    limits.follow_memory(base.host.memory());
    limits.drain = config.leave_drain_time;
    let identity = base.identity.clone();
    let listener = Listener::bind(&*base.host, bind, identity, limits)
        .map_err(|error| AgentError::listen_for_agents(bind, "-server-port", error))?;
    let rpc_addr = SocketAddr::new(config.advertise_addr, listener.addr().port());
    let (acl, starting) = (config.acl.clone(), Starting::new(config, base.node_id));
    let now_ms = base.clock.wall_ms();
    let prepared = base.dir.work(move |dir| {
        check_default_policy(dir, &acl)?;
        prepare(dir, starting, now_ms)
    });
    let raft_id = prepared.await?;
    // A recovery may have just recorded the cluster that it replaces.
    base.membership
        .add_predecessors(Predecessors::default())
        .await?;
    let ledger_store = open_ledger(base).await?;
    if ledger_store.ledger().raft_cluster().is_some() {
        let (max, clock) = (config.server_rejoin_age_max, Arc::clone(&base.clock));
        let checking = base.dir.work(move |dir| {
            rejoin_age::check(dir, raft_id, max, clock.wall_ms())?;
            rejoin_age::recall(dir, &clock)
        });
        checking.await?;
    }
    let transport = RpcTransport {
        // Votes must not wait behind the requests that this server forwards to the leader.
        pool: base.pool.sibling(),
        bulk: base.pool.sibling(),
        sender: ledger_store.sender(),
        generations: base.generations.clone(),
    };
    let settings = RaftConfig {
        multiplier: config.raft_multiplier.into(),
        snapshot_threshold: config.raft_snapshot_threshold,
        trailing_logs: config.raft_trailing_logs,
    };
    let storage = base.dir.location().cloned();
    let host = Arc::clone(&base.host);
    let wall = Box::new(move || host.now_ms());
    let raft = Raft::start(settings, raft_id, storage, Arc::new(transport), wall).await?;
    check_log(base, &ledger_store, &raft).await?;
    // A development agent with a join address is meant for that cluster, which may start later.
    let sources = config.retry_join.iter().chain(config.start_join.iter());
    let has_sources = sources.count() > 0;
    let waits_for_peers = config.dev && !config.bootstrap && has_sources;
    let role = ServerRole {
        raft_id,
        rpc_addr,
        expect: waits_for_peers.then_some(1).or(config.bootstrap_expect),
        bootstrap: config.founds_alone() && !waits_for_peers,
    };
    let bootstrap_settings = bootstrap_settings(config, base, &role);
    Ok(Server {
        raft,
        listener,
        bootstrap_settings,
        ledger_store,
        rules,
        role,
    })
}

/// Makes the data directory ready for raft, and returns the raft id. Does blocking I/O.
fn prepare(dir: &DataDir, starting: Starting, now_ms: u64) -> Result<RaftId, AgentError> {
    recover::before_ids(dir)?;
    // A recovery comes first, because it keeps the raft id under any node id.
    if dir.known_raft_id()?.is_some() {
        recover::at_start(dir, now_ms)?;
    }
    // Store the raft id before writing any raft file. Raft files without an id would appear to
    // belong to another server.
    let raft_id = starting.raft_id(dir)?;
    recover::at_start(dir, now_ms)?;
    removed::check(dir, raft_id)?;
    duplicate::check(dir, starting.node_id, raft_id)?;
    Ok(raft_id)
}

/// Fails if this server is a cluster member, but the files of its raft log are empty. It has forgotten
/// its votes then, and could vote twice in one term.
///
/// An empty log does not always mean that data was lost. The server may have joined its cluster and
/// then stopped before raft wrote anything. A marker on disk identifies that case, and the check
/// then passes.
async fn check_log(base: &Base, ledger_store: &LedgerStore, raft: &Raft) -> Result<(), AgentError> {
    if !raft.is_pristine().await? {
        return Ok(ledger_store.remove_empty_log_marker().await?);
    }
    if ledger_store.ledger().cluster().is_some() && !ledger_store.has_empty_log_marker().await? {
        let dir = base.dir.path().map_or_default(PathBuf::from);
        return Err(AgentError::Refused(format!(
            "the data directory {} belongs to a member of a cluster, but its raft log is gone; \
             restore it, or, to rejoin as a new server, {}",
            dir.display(),
            Reset::of(&dir)
        )));
    }
    Ok(())
}

/// Opens this server's bootstrap state on disk. Also reconciles it with the cluster id, which is
/// stored in a separate file.
async fn open_ledger(base: &Base) -> Result<LedgerStore, AgentError> {
    let mut ledger_store = LedgerStore::open(base.dir.clone()).await?;
    if ledger_store.is_wiping() {
        wipe(base.dir.location()).await?;
        let wiped = ledger_store.ledger().wiped();
        ledger_store.write(wiped).await?;
    }
    // A server that got a new raft id has dropped the cluster id that it started with.
    let former = base.dir.work(Membership::remembered).await?;
    match (ledger_store.ledger().cluster(), former) {
        (Some(cluster), _) => base.membership.enter(cluster).await?,
        (None, Some(former)) => {
            // A client previously used this data directory. Record that the client's cluster
            // exists, so that this server does not bootstrap a second cluster.
            if let Some(heard) = ledger_store.ledger().with_heard(former) {
                ledger_store.write(heard).await?;
            }
        }
        (None, None) => {}
    }
    let is_dropped = |cluster| base.membership.disregards(cluster);
    if let Some(next) = ledger_store.ledger().without(is_dropped) {
        ledger_store.write(next).await?;
    }
    Ok(ledger_store)
}

/// Deletes the raft state left by a failed attempt to bootstrap a cluster. No user data is lost:
/// that state consists only of votes and one uncommitted log entry.
async fn wipe(storage: Option<&Location>) -> Result<(), AgentError> {
    let Some(dir) = storage.cloned() else {
        return Ok(());
    };
    let wiped = work_on(storage, move || match dir.join(RAFT_DIR).remove_dir_all() {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
        // Before the bootstrap record says that the state is gone.
        _ => dir.sync_dir(),
    });
    wiped.await.map_err(|source| AgentError::File {
        what: "delete the raft state of a failed bootstrap (raft/ in the data directory)"
            .to_owned(),
        source,
    })
}

fn bootstrap_settings(config: &Config, base: &Base, role: &ServerRole) -> BootstrapSettings {
    /// Long enough for containers that were started together.
    const DEV_JOIN_WAIT: Duration = Duration::from_secs(15);

    let may_start_alone = config.dev && config.bootstrap_safety != BootstrapSafety::Strict;
    BootstrapSettings {
        open_at: may_start_alone.then(|| tokio::time::Instant::now() + DEV_JOIN_WAIT),
        server: quorate_autojoin::bootstrap::Server {
            node_id: base.node_id,
            raft_id: role.raft_id,
            name: config.node_name.clone(),
            rpc_addr: role.rpc_addr,
        },
        expectation: expectation(role),
        safety: match config.bootstrap_safety {
            BootstrapSafety::Strict => Safety::Strict,
            BootstrapSafety::Majority => Safety::Majority,
            BootstrapSafety::Open => Safety::Open,
        },
    }
}

/// Refuses a configuration that drops default deny without saying so. Does blocking I/O.
fn check_default_policy(dir: &DataDir, config: &AclConfig) -> Result<(), AgentError> {
    let has_denied = dir.load::<()>(agreement::RECORD)?.is_some();
    let denies = config.default_policy() == Some(DefaultPolicy::Deny);
    match (has_denied, denies) {
        (false, true) => Ok(agreement::remember_deny(dir)?),
        (true, false) if config.is_stated => Ok(dir.remove(agreement::RECORD)?),
        (true, false) => Err(AgentError::AclPolicyMissing),
        (true, true) | (false, false) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::host::Real;
    use quorate_base::host::testing::Faulty;
    use quorate_config::testing::dev_config;

    use super::*;
    use crate::lifecycle::start::check_addresses;

    #[tokio::test]
    async fn port_in_use_suggests_flag() {
        let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = format!("--server-port={}", taken.local_addr().unwrap().port());
        let config = dev_config(&[&port]);
        let error = check_addresses(&Real, &config).unwrap_err();
        assert!(error.to_string().contains("-server-port"), "{error}");
    }

    #[tokio::test]
    async fn wipe_is_durable() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join(RAFT_DIR)).unwrap();
        let (files, synced) = Faulty::recording();
        wipe(Some(&files.at(dir.path()))).await.unwrap();
        assert!(!dir.path().join(RAFT_DIR).exists());
        assert_eq!(synced.try_recv().unwrap(), dir.path());
    }
}
