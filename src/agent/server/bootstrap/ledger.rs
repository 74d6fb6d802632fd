//! The ledger: this server's record of bootstrap proposals and promises, and its file.

use tokio::sync::watch;
use tokio::time::Instant;

use crate::bootstrap::{Ledger, Seat, Speech};
use crate::datadir::{DataDir, DataDirError};

/// Name of the record in the data directory.
pub(crate) const RECORD: &str = "founding";

/// Name of a marker file. It exists from just before this server enters a cluster until raft has
/// written its first data. A member with an empty log and no marker has lost its log; with the
/// marker, it only stopped in between.
const UNSPOKEN: &str = "raft-unspoken";

/// The ledger as it is on disk.
#[derive(Debug)]
pub(crate) struct Book {
    dir: DataDir,
    ledger: Ledger,
    /// Since when the current proposal has bound this server, in this run of the process.
    bound_since: Instant,
    speech: watch::Sender<Option<Speech>>,
}

impl Book {
    /// Opens the ledger. A proposal that this server was preparing before the restart is over.
    ///
    /// # Errors
    /// If the record is damaged, or cannot be written.
    pub(crate) async fn open(dir: DataDir) -> Result<Self, DataDirError> {
        let ledger: Ledger = dir.load(RECORD)?.unwrap_or_default();
        let speech = watch::Sender::new(speech(&ledger));
        let mut book = Self {
            dir,
            ledger,
            bound_since: Instant::now(),
            speech,
        };
        if let Some(next) = book.ledger.restarted() {
            book.write(next).await?;
        }
        Ok(book)
    }

    pub(crate) const fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// Reports the cluster whose raft messages this server accepts.
    pub(crate) fn speech(&self) -> watch::Receiver<Option<Speech>> {
        self.speech.subscribe()
    }

    /// Whether the raft state of a failed proposal must be deleted before raft starts.
    pub(crate) const fn is_wiping(&self) -> bool {
        matches!(self.ledger.seat(), Seat::Wiping(_))
    }

    /// How long the current proposal has bound this server.
    pub(super) fn bound_for(&self) -> std::time::Duration {
        self.bound_since.elapsed()
    }

    /// Creates the marker that raft has written nothing yet. Call it before the ledger names a
    /// cluster.
    ///
    /// # Errors
    /// If the disk write fails.
    pub(super) async fn note_unspoken(&self) -> Result<(), DataDirError> {
        self.dir.work(|dir| dir.store(UNSPOKEN, &())).await
    }

    /// Whether the marker exists: raft may have no data yet, although the ledger names a cluster.
    ///
    /// # Errors
    /// If the record is damaged or cannot be read.
    pub(crate) async fn is_unspoken(&self) -> Result<bool, DataDirError> {
        let noted = self.dir.work(|dir| dir.load::<()>(UNSPOKEN)).await?;
        Ok(noted.is_some())
    }

    /// Removes the marker, because raft has written data to disk.
    ///
    /// # Errors
    /// If the disk write fails.
    pub(crate) async fn note_spoken(&self) -> Result<(), DataDirError> {
        self.dir.work(|dir| dir.remove(UNSPOKEN)).await
    }

    /// Writes and syncs a new ledger, which is valid from then on.
    ///
    /// # Errors
    /// If the disk write fails; the old ledger stays valid.
    pub(crate) async fn write(&mut self, next: Ledger) -> Result<(), DataDirError> {
        let record = next.clone();
        self.dir.work(move |dir| dir.store(RECORD, &record)).await?;
        if next.bound() != self.ledger.bound() {
            self.bound_since = Instant::now();
        }
        self.ledger = next;
        self.speech.send_replace(speech(&self.ledger));
        Ok(())
    }
}

fn speech(ledger: &Ledger) -> Option<Speech> {
    let cluster = ledger.raft_cluster()?;
    Some(Speech {
        cluster,
        has_committed: ledger.cluster().is_some(),
    })
}
