//! The first half of an agent's start: the data directory, the agent's ids and its connections, and
//! then gossip. No task runs yet.

mod gossip;
mod server;

pub use server::ServerParts;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use quorate_autojoin::bootstrap::Predecessors;
use quorate_base::datadir::{DataDir, DataDirError, PeerAddress};
use quorate_base::host::{Clock, Host, Location, is_disk_full, work_on};
use quorate_base::log::warn;
use quorate_base::tls::Tls;
use quorate_base::types::{ClusterId, NodeId, NodeName, chain};
use quorate_config::{Config, Mode, ProofKind};
use quorate_directory::Directory;
use quorate_enrol::{former_name, has_same_sources};
use quorate_server::protocol::generations::Generations;
use quorate_server::rpc::{Identity, Limits, Pool};

use crate::membership::cluster_id::{self, Membership};
use crate::tasks::{Tasks, runtime};

/// What servers and clients set up before gossip starts. It lasts only until the agent has started.
pub struct Startup {
    pub host: Arc<dyn Host>,
    pub directory: Directory,
    pub clock: Arc<Clock>,
    pub tls: Tls,
    pub dir: DataDir,
    pub node_id: NodeId,
    generation: u64,
    pub membership: Arc<Membership>,
    pub identity: Identity,
    pub pool: Pool,
    /// Tracks which process currently owns each node id. If a data directory is copied, two
    /// processes share an id, and raft must reject one of them.
    pub generations: Generations,
    /// The cluster id on disk from an earlier run.
    pub former: Option<ClusterId>,
    /// Addresses of members from the last run.
    pub remembered: Vec<PeerAddress>,
    pub tasks: Tasks,
}

/// What the data directory says about this agent.
struct Stored {
    node_id: NodeId,
    generation: u64,
    cluster: Option<ClusterId>,
    members: Vec<PeerAddress>,
    has_left: bool,
}

impl Startup {
    pub async fn open(
        host: Arc<dyn Host>,
        directory: Directory,
        dir: DataDir,
        config: &Config,
        tls: Tls,
        tasks: Tasks,
    ) -> Result<Self, DataDirError> {
        let stored = read_stored(&dir, config, host.now_ms()).await?;
        let is_client = config.mode == Mode::Client;
        // A server gets its cluster id later, when it opens its on-disk bootstrap state.
        let cluster = if is_client { stored.cluster } else { None };
        let mut membership = Membership::new(dir.clone(), cluster);
        membership.ignored_clusters = dir.work(cluster_id::take_ignored_clusters).await?;
        membership
            .has_left
            .store(stored.has_left, Ordering::Relaxed);
        membership.add_predecessors(Predecessors::default()).await?;
        let identity = Identity::new(
            stored.node_id,
            config.node_name.clone(),
            config.datacenter.clone(),
            membership.watch(),
        );
        let identity = identity.in_life(stored.generation).proven_by(tls.clone());
        // Nearly all of a client's requests are its users'. Each would otherwise change threads twice.
        let runtime = is_client.then(runtime::for_users);
        let pool = Pool::new(
            runtime,
            Arc::clone(&host),
            identity.clone(),
            Limits::default(),
        );
        Ok(Self {
            clock: Arc::new(Clock::new(Arc::clone(&host))),
            host,
            dir,
            node_id: stored.node_id,
            generation: stored.generation,
            membership: Arc::new(membership),
            identity,
            pool,
            generations: Generations::new(stored.generation),
            directory,
            tls,
            former: stored.cluster,
            remembered: stored.members,
            tasks,
        })
    }
}

/// Reads the agent's ids, and stores the generation of this run.
async fn read_stored(dir: &DataDir, config: &Config, now_ms: u64) -> Result<Stored, DataDirError> {
    let configured_id = config.node_id;
    let derives_id = configured_id.is_none() && !config.disable_host_node_id;
    let rejoins = config.rejoin_after_leave || has_same_sources(dir, config).await;
    let mode = config.mode;
    let proof = config.enrolment.proof_kind();
    // With `auto_encrypt` a client joins gossip before it has enrolled.
    let may_renew_id =
        configured_id.is_none() && proof.is_some_and(|kind| kind != ProofKind::AclToken);
    let name = config.node_name.clone();
    let read = dir.work(move |dir| {
        let derived = derives_id.then(quorate_config::host_node_id).flatten();
        if mode == Mode::Client && configured_id.is_none() {
            unless_disk_full(renew_id_of_clone(dir, &name, derived), mode)?;
        }
        let node_id = match derived {
            // The joiner stores it once a server has accepted the new name.
            _ if may_renew_id && former_name(dir, &name).is_some() => {
                NodeId::random(rand::random())
            }
            Some(derived) => dir.stored_node_id(derived)?,
            None => dir.node_id(configured_id)?,
        };
        let generation = dir.next_generation(now_ms)?;
        // The stored value matters only if the clock goes back before the next start.
        unless_disk_full(dir.store_generation(generation), mode)?;
        Ok(Stored {
            node_id,
            generation,
            cluster: Membership::remembered(dir)?,
            members: dir.peers_to_meet(rejoins)?,
            has_left: dir.has_left()?,
        })
    });
    read.await
}

/// Gives a client a new node id if its data directory has never joined a cluster, and was used under
/// another name. That is so in each clone of a template in which the agent has run.
fn renew_id_of_clone(
    dir: &DataDir,
    name: &NodeName,
    derived: Option<NodeId>,
) -> Result<(), DataDirError> {
    const RECORD: &str = "name-before-join";
    let earlier: Option<NodeName> = dir.load(RECORD).ok().flatten();
    if earlier.as_ref() == Some(name) || Membership::remembered(dir)?.is_some() {
        return Ok(());
    }
    if earlier.is_some() {
        dir.store_node_id(derived.unwrap_or_else(|| NodeId::random(rand::random())))?;
    }
    dir.store(RECORD, name)
}

/// Lets a client start although its disk is full, so that its machine keeps DNS and the API. A
/// server could not write its log anyway.
pub fn unless_disk_full<E: std::error::Error + 'static>(
    written: Result<(), E>,
    mode: Mode,
) -> Result<(), E> {
    match written {
        Err(error) if mode == Mode::Client && is_disk_full(&error) => {
            warn!(target: "agent", error = %chain(&error), "disk is full, starting without this file");
            Ok(())
        }
        written => written,
    }
}

/// Opens and locks the data directory, and finishes a reset.
pub async fn open_dir(host: &dyn Host, config: &Config) -> Result<DataDir, DataDirError> {
    if let Some(simulated) = Location::simulated_by(host) {
        return DataDir::open(simulated);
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
