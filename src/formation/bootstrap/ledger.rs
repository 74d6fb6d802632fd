//! Persists the [`Ledger`]: this server's record of the bootstrap proposals that it has made or
//! accepted.

use quorate_autojoin::bootstrap::{Ledger, LedgerState, SenderCluster};
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::host::SyncTimes;
use quorate_base::types::{ClusterId, chain};
use serde::Serialize;
use tokio::sync::watch;
use tokio::time::Instant;

/// Name under which this server's bootstrap state is stored in the data directory.
pub const RECORD: &str = "founding";

/// Name of the marker file that distinguishes a new, empty raft log from a lost log. The file is
/// created just before this server joins a cluster, and removed after raft's first write. If a
/// cluster member starts with an empty log and no marker, its log was lost.
pub(crate) const EMPTY_LOG_MARKER: &str = "raft-unspoken";

/// Name of the record of the cluster whose raft messages this server neither sends nor accepts, because
/// a recovery is choosing among its survivors (ADR 84).
const HELD: &str = "survivor-held";

/// The bootstrap record ([`Ledger`]), kept in sync with its file.
#[derive(Debug)]
pub struct LedgerStore {
    dir: DataDir,
    ledger: Ledger,
    is_held: bool,
    /// The time at which this server proposed or accepted the current bootstrap attempt. After a
    /// restart, this is the start time of the process.
    bound_since: Instant,
    pub(super) published: Published,
}

/// What can be read during a write of the ledger. Clones share it.
#[derive(Debug, Clone)]
pub(super) struct Published {
    /// The ledger, as of the last completed write.
    pub(super) ledger: watch::Sender<Ledger>,
    /// See [`LedgerStore::sender`].
    pub(super) sender: watch::Sender<Option<SenderCluster>>,
    /// The error of the last write and its time; `None` if that write succeeded.
    pub(super) failure: watch::Sender<Option<(String, Instant)>>,
    /// How long the writes to the data directory take.
    pub(super) sync_times: SyncTimes,
}

impl LedgerStore {
    /// Loads the bootstrap state from disk. If this server stopped while it was collecting support
    /// for a new cluster, aborts that proposal.
    ///
    /// # Errors
    /// If the record is damaged, or cannot be written.
    pub async fn open(dir: DataDir) -> Result<Self, DataDirError> {
        let ledger: Ledger = dir.load(RECORD)?.unwrap_or_default();
        let held: Option<ClusterId> = dir.load(HELD)?;
        let is_held = held.is_some() && held == ledger.cluster();
        if held.is_some() && !is_held {
            dir.work(|dir| dir.remove(HELD)).await?;
        }
        let published = Published {
            ledger: watch::Sender::new(ledger.clone()),
            sender: watch::Sender::new(if is_held { None } else { sender(&ledger) }),
            failure: watch::Sender::new(None),
            sync_times: dir.sync_times().clone(),
        };
        let mut ledger_store = Self {
            dir,
            ledger,
            is_held,
            bound_since: Instant::now(),
            published,
        };
        if let Some(next) = ledger_store.ledger.restarted() {
            ledger_store.write(next).await?;
        }
        Ok(ledger_store)
    }

    pub const fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// Subscribes to the id of the cluster with which this server exchanges raft messages. The
    /// value also says whether that cluster has committed an entry.
    pub fn sender(&self) -> watch::Receiver<Option<SenderCluster>> {
        self.published.sender.subscribe()
    }

    /// Whether an aborted bootstrap attempt left raft state behind. That state must be deleted
    /// before raft starts.
    pub(crate) const fn is_wiping(&self) -> bool {
        matches!(self.ledger.seat(), LedgerState::Wiping(_))
    }

    /// How long ago this server proposed or accepted the current bootstrap attempt. A restart
    /// resets this time.
    pub(super) fn bound_for(&self) -> std::time::Duration {
        self.bound_since.elapsed()
    }

    /// Creates the marker file that says an empty raft log is expected. Call this before storing a
    /// cluster id in the bootstrap state.
    ///
    /// # Errors
    /// If the disk write fails.
    pub(super) async fn create_empty_log_marker(&self) -> Result<(), DataDirError> {
        self.store(EMPTY_LOG_MARKER, ()).await
    }

    async fn store(
        &self,
        name: &'static str,
        value: impl Serialize + Send + 'static,
    ) -> Result<(), DataDirError> {
        let stored = self.dir.work(move |dir| dir.store(name, &value)).await;
        let error = stored.as_ref().err();
        let failure = error.map(|error| (chain(error), Instant::now()));
        self.published.failure.send_replace(failure);
        stored
    }

    /// Returns whether a marker file says that raft has not written anything yet. If so, an empty
    /// raft log does not mean that data was lost.
    ///
    /// # Errors
    /// If the record is damaged or cannot be read.
    pub(crate) async fn has_empty_log_marker(&self) -> Result<bool, DataDirError> {
        let marker = self.dir.work(|dir| dir.load::<()>(EMPTY_LOG_MARKER));
        Ok(marker.await?.is_some())
    }

    /// Removes the marker file that says an empty raft log is expected. Call this once raft has
    /// written to disk.
    ///
    /// # Errors
    /// If the disk write fails.
    pub(crate) async fn remove_empty_log_marker(&self) -> Result<(), DataDirError> {
        self.dir.work(|dir| dir.remove(EMPTY_LOG_MARKER)).await
    }

    /// Writes and syncs the new bootstrap state (the ledger), then updates the copy in memory.
    ///
    /// # Errors
    /// If the disk write fails; the old ledger stays valid.
    pub async fn write(&mut self, next: Ledger) -> Result<(), DataDirError> {
        self.store(RECORD, next.clone()).await?;
        if next.bound() != self.ledger.bound() {
            self.bound_since = Instant::now();
        }
        self.published.ledger.send_replace(next.clone());
        self.ledger = next;
        self.publish_sender();
        Ok(())
    }

    /// Takes this member out of raft, also after a restart, or with `false` lets it take part again.
    pub async fn set_held(&mut self, is_held: bool) -> Result<(), DataDirError> {
        if is_held && let Some(cluster) = self.ledger.cluster() {
            self.store(HELD, cluster).await?;
        } else {
            self.dir.work(|dir| dir.remove(HELD)).await?;
        }
        self.is_held = is_held;
        self.publish_sender();
        Ok(())
    }

    fn publish_sender(&self) {
        let sender = if self.is_held {
            None
        } else {
            sender(&self.ledger)
        };
        self.published.sender.send_replace(sender);
    }
}

fn sender(ledger: &Ledger) -> Option<SenderCluster> {
    let cluster = ledger.raft_cluster()?;
    Some(SenderCluster {
        cluster,
        has_committed: ledger.cluster().is_some(),
    })
}
