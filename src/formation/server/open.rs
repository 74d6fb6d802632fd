//! The server's half of a start. The bootstrap record and raft are opened before gossip starts, and
//! the other parts are built afterwards.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_autojoin::bootstrap::{Predecessors, Safety};
use quorate_base::acl::DefaultPolicy;
use quorate_base::datadir::{DataDirError, Reset};
use quorate_base::host::{Location, work_on};
use quorate_base::types::{ClusterId, RaftId, ServerRole};
use quorate_cluster::membership::cluster_id::Membership;
use quorate_cluster::startup::Startup;
use quorate_cluster::{ServerParts, StartError};
use quorate_config::{BootstrapSafety, Config};
use quorate_enrol::Rules;
use quorate_gossip::Gossip;
use quorate_raft::{Raft, RaftConfig, RaftError};
use quorate_server::protocol::transport::RpcTransport;

use super::{former_cluster, rejoin_age};
use crate::address::prefix_of;
use crate::bootstrap::{BootstrapSettings, LedgerStore};
use crate::expectation::expectation;
use crate::search::Search;
use crate::server_admission::{self, ServerAdmission};

/// Raft's directory in the data directory.
const RAFT_DIR: &str = "raft";

/// Why a server cannot start with its data directory.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(transparent)]
    Raft(#[from] RaftError),
    /// A start could harm the cluster. The text has the remedy.
    #[error("{0}")]
    Refused(String),
    #[error("delete the raft state of a failed bootstrap (raft/ in the data directory)")]
    Wipe(#[source] std::io::Error),
}

/// A server whose raft runs, and that has no gossip yet.
pub struct OpenServer {
    raft: Raft,
    bootstrap_settings: BootstrapSettings,
    ledger_store: LedgerStore,
    /// What gossip has to announce.
    pub role: ServerRole,
}

/// A server with raft and gossip, whose tasks have not started.
pub struct ConnectedServer {
    pub parts: ServerParts,
    pub admission: Arc<ServerAdmission>,
    pub(crate) bootstrap_settings: BootstrapSettings,
    pub ledger_store: LedgerStore,
}

impl OpenServer {
    /// Builds the parts that need gossip.
    pub async fn connect(
        self,
        config: &Config,
        startup: &Startup,
        gossip: &Gossip,
        rules: Rules,
        search: &Search,
    ) -> Result<ConnectedServer, StartError> {
        let addr = self.role.rpc_addr;
        let prefix = prefix_of(addr.ip());
        let parts = startup.open_server(config, gossip, self.raft.clone(), rules, addr, prefix);
        let parts = parts.await?;
        let admission = Arc::new(ServerAdmission::new(server_admission::Inputs {
            denies: config.acl.default_policy() == Some(DefaultPolicy::Deny),
            tls: startup.tls.clone(),
            raft: self.raft,
            gossip: gossip.clone(),
            pool: startup.pool.clone(),
            evidence: search.checked_evidence(),
            admitted: Arc::clone(&parts.local.admitted_servers),
        }));
        let members: Weak<ServerAdmission> = Arc::downgrade(&admission);
        gossip.trust().consult(members);
        Ok(ConnectedServer {
            parts,
            admission,
            bootstrap_settings: self.bootstrap_settings,
            ledger_store: self.ledger_store,
        })
    }

    /// Opens the bootstrap record and raft. `rpc_addr` is the advertised address of the server port.
    ///
    /// # Errors
    /// If one of them cannot be opened, or the raft log is gone.
    pub async fn open(
        config: &Config,
        startup: &Startup,
        raft_id: RaftId,
        rpc_addr: SocketAddr,
    ) -> Result<Self, ServerError> {
        // A recovery may have just recorded the cluster that it replaces.
        startup
            .membership
            .add_predecessors(Predecessors::default())
            .await?;
        let ledger_store = open_ledger(startup).await?;
        if ledger_store.ledger().raft_cluster().is_some() {
            let max = config.server_rejoin_age_max;
            let clock = Arc::clone(&startup.clock);
            let checking = startup.dir.work(move |dir| {
                rejoin_age::check(dir, raft_id, max, clock.wall_ms())?;
                rejoin_age::recall(dir, &clock)
            });
            checking.await?;
        }
        let transport = RpcTransport {
            // Votes must not wait behind the requests that this server forwards to the leader.
            pool: startup.pool.sibling(),
            bulk: startup.pool.sibling(),
            sender: ledger_store.sender(),
            generations: startup.generations.clone(),
        };
        let settings = RaftConfig {
            multiplier: config.raft_multiplier.into(),
            snapshot_threshold: config.raft_snapshot_threshold,
            trailing_logs: config.raft_trailing_logs,
            // A member's cluster may have been recovered elsewhere since its last run.
            checks_first_vote: ledger_store.ledger().cluster().is_some(),
        };
        let storage = startup.dir.location().cloned();
        let host = Arc::clone(&startup.host);
        let wall = Box::new(move || host.now_ms());
        let raft = Raft::start(settings, raft_id, storage, Arc::new(transport), wall).await?;
        check_log(startup, &ledger_store, &raft).await?;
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
        let former = startup.dir.work(former_cluster::load).await?;
        let bootstrap_settings = bootstrap_settings(config, startup, &role, former);
        Ok(Self {
            raft,
            bootstrap_settings,
            ledger_store,
            role,
        })
    }
}

/// Fails if this server is a cluster member, but the files of its raft log are empty. It has forgotten
/// its votes then, and could vote twice in one term.
///
/// An empty log does not always mean that data was lost. The server may have joined its cluster and
/// then stopped before raft wrote anything. A marker on disk identifies that case, and the check
/// then passes.
async fn check_log(
    startup: &Startup,
    ledger_store: &LedgerStore,
    raft: &Raft,
) -> Result<(), ServerError> {
    if !raft.is_pristine().await? {
        return Ok(ledger_store.remove_empty_log_marker().await?);
    }
    if ledger_store.ledger().cluster().is_some() && !ledger_store.has_empty_log_marker().await? {
        let dir = startup.dir.path().map_or_default(PathBuf::from);
        return Err(ServerError::Refused(format!(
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
async fn open_ledger(startup: &Startup) -> Result<LedgerStore, ServerError> {
    let mut ledger_store = LedgerStore::open(startup.dir.clone()).await?;
    if ledger_store.is_wiping() {
        wipe(startup.dir.location()).await?;
        let wiped = ledger_store.ledger().wiped();
        ledger_store.write(wiped).await?;
    }
    // A server that got a new raft id has dropped the cluster id that it started with.
    let former = startup.dir.work(Membership::remembered).await?;
    match (ledger_store.ledger().cluster(), former) {
        (Some(cluster), _) => startup.membership.enter(cluster).await?,
        (None, Some(former)) => {
            // A client previously used this data directory. Record that the client's cluster
            // exists, so that this server does not bootstrap a second cluster.
            if let Some(heard) = ledger_store.ledger().with_heard(former) {
                ledger_store.write(heard).await?;
            }
        }
        (None, None) => {}
    }
    let is_dropped = |cluster| startup.membership.disregards(cluster);
    if let Some(next) = ledger_store.ledger().without(is_dropped) {
        ledger_store.write(next).await?;
    }
    Ok(ledger_store)
}

/// Deletes the raft state left by a failed attempt to bootstrap a cluster. No user data is lost:
/// that state consists only of votes and one uncommitted log entry.
async fn wipe(storage: Option<&Location>) -> Result<(), ServerError> {
    let Some(dir) = storage.cloned() else {
        return Ok(());
    };
    let wiped = work_on(storage, move || match dir.join(RAFT_DIR).remove_dir_all() {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
        // Before the bootstrap record says that the state is gone.
        _ => dir.sync_dir(),
    });
    wiped.await.map_err(ServerError::Wipe)
}

fn bootstrap_settings(
    config: &Config,
    startup: &Startup,
    role: &ServerRole,
    former_cluster: Option<ClusterId>,
) -> BootstrapSettings {
    /// Long enough for containers that were started together.
    const DEV_JOIN_WAIT: Duration = Duration::from_secs(15);

    let may_start_alone = config.dev && config.bootstrap_safety != BootstrapSafety::Strict;
    BootstrapSettings {
        open_at: may_start_alone.then(|| tokio::time::Instant::now() + DEV_JOIN_WAIT),
        server: quorate_autojoin::bootstrap::Server {
            node_id: startup.node_id,
            raft_id: role.raft_id,
            name: config.node_name.clone(),
            rpc_addr: role.rpc_addr,
        },
        expectation: expectation(role),
        former_cluster,
        safety: match config.bootstrap_safety {
            BootstrapSafety::Strict => Safety::Strict,
            BootstrapSafety::Majority => Safety::Majority,
            BootstrapSafety::Open => Safety::Open,
        },
    }
}

#[cfg(test)]
mod tests {

    use quorate_base::host::testing::Faulty;

    use super::*;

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
