//! Tracks the id of this agent's cluster. The id is stored on disk and sent with every message.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;

use quorate_autojoin::bootstrap::Predecessors;
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::log::{error, info};
use quorate_base::types::{ClusterId, Member, chain};
use quorate_gossip::Gossip;
use quorate_gossip::members::alive_servers;
use tokio::sync::{Mutex, watch};

use super::member_log::Departures;

/// Name of the record that stores the cluster id in the data directory.
pub const RECORD: &str = "cluster";
/// Name of the record of the clusters that this agent's cluster replaces.
pub const PREDECESSORS: &str = "predecessors";
/// Name of the record that carries [`Membership::ignored_clusters`] over a restart within the process.
pub const IGNORED_CLUSTERS: &str = "strays";

/// Whether the agent of this data directory has joined a cluster. The agent may be running.
pub fn is_member(data_dir: &std::path::Path) -> bool {
    DataDir::peek::<ClusterId>(data_dir, RECORD).is_some()
}

/// Adds to the stored predecessors, and returns all of them. Does blocking I/O.
pub fn store_predecessors(
    dir: &DataDir,
    more: &Predecessors,
) -> Result<Predecessors, DataDirError> {
    let stored: Predecessors = dir.load(PREDECESSORS)?.unwrap_or_default();
    let all = stored.merged(more);
    if all != stored {
        dir.store(PREDECESSORS, &all)?;
    }
    Ok(all)
}

/// Reads and removes the ignored clusters, so that a later start judges them by its own store.
/// Does blocking I/O.
pub(crate) fn take_ignored_clusters(dir: &DataDir) -> Result<BTreeSet<ClusterId>, DataDirError> {
    let Some(ignored) = dir.load(IGNORED_CLUSTERS)? else {
        return Ok(BTreeSet::new());
    };
    dir.remove(IGNORED_CLUSTERS).map(|()| ignored)
}

/// Holds the id of the cluster that this agent belongs to. Once set, the id does not change
/// while the agent runs.
#[derive(Debug)]
pub struct Membership {
    dir: DataDir,
    cluster: watch::Sender<Option<ClusterId>>,
    predecessors: watch::Sender<Predecessors>,
    /// The clusters whose clients this server has ignored in order to restore its store's backup.
    pub ignored_clusters: BTreeSet<ClusterId>,
    /// Serialises updates, so that the values on disk and in memory agree.
    writing: Mutex<()>,
    /// Whether the agent left the cluster in its last run, and has had no leader since.
    pub has_left: AtomicBool,
    /// The members that have left lately.
    pub departures: Departures,
}

impl Membership {
    /// Creates the membership. `cluster` is the id stored by an earlier run, if there is one.
    pub fn new(dir: DataDir, cluster: Option<ClusterId>) -> Self {
        Self {
            dir,
            cluster: watch::Sender::new(cluster),
            predecessors: watch::Sender::default(),
            ignored_clusters: BTreeSet::new(),
            writing: Mutex::new(()),
            has_left: AtomicBool::new(false),
            departures: Departures::default(),
        }
    }

    /// Reads the cluster id that an earlier run stored in the data directory.
    ///
    /// # Errors
    /// If the record exists and cannot be read.
    pub fn remembered(dir: &DataDir) -> Result<Option<ClusterId>, DataDirError> {
        dir.load(RECORD)
    }

    /// The cluster, if there is one yet.
    pub fn cluster(&self) -> Option<ClusterId> {
        *self.cluster.borrow()
    }

    /// The clusters that this agent's cluster replaces.
    pub fn predecessors(&self) -> Predecessors {
        self.predecessors.borrow().clone()
    }

    /// Whether the clients of `cluster` no longer keep this server from bootstrapping.
    pub fn disregards(&self, cluster: ClusterId) -> bool {
        self.predecessors.borrow().contains(cluster) || self.ignored_clusters.contains(&cluster)
    }

    pub fn watch_predecessors(&self) -> watch::Receiver<Predecessors> {
        self.predecessors.subscribe()
    }

    /// Adds to the predecessors on disk, and then loads all of them.
    pub async fn add_predecessors(&self, more: Predecessors) -> Result<(), DataDirError> {
        let _one_writer = self.writing.lock().await;
        let all = self.dir.work(move |dir| store_predecessors(dir, &more));
        self.predecessors.send_replace(all.await?);
        Ok(())
    }

    /// Subscribes to the cluster id, which changes when this agent joins a cluster.
    pub fn watch(&self) -> watch::Receiver<Option<ClusterId>> {
        self.cluster.subscribe()
    }

    /// Enters a cluster: writes its id to disk first, then uses the id in all messages.
    ///
    /// # Errors
    /// If the disk write fails; nothing has changed then.
    pub async fn enter(&self, cluster: ClusterId) -> Result<(), DataDirError> {
        let _one_writer = self.writing.lock().await;
        if self.cluster().is_some() {
            return Ok(());
        }
        self.dir
            .work(move |dir| dir.store(RECORD, &cluster))
            .await?;
        self.cluster.send_replace(Some(cluster));
        info!(target: "agent", cluster_id = %cluster, "joined cluster");
        Ok(())
    }
}

/// Tells gossip which cluster this agent is in, whenever that changes.
pub async fn announce(mut cluster: watch::Receiver<Option<ClusterId>>, gossip: Gossip) {
    cluster.mark_changed();
    while cluster.changed().await.is_ok() {
        let now = *cluster.borrow_and_update();
        if now.is_some()
            && let Err(error) = gossip.announce(move |info| info.cluster = now)
        {
            error!(target: "agent", error = %chain(&error), "cannot announce the cluster id by gossip");
        }
    }
}

/// The cluster id that the live servers announce, if they all agree.
///
/// A client adopts this cluster. If the servers announce two clusters, it adopts neither.
pub fn candidate(members: &[Member]) -> Option<ClusterId> {
    let mut clusters = alive_servers(members).filter_map(|(member, _)| member.info.cluster);
    let first = clusters.next()?;
    clusters.all(|other| other == first).then_some(first)
}
