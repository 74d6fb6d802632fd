//! A raft log backed by a [`Store`] instead of a directory. The log is held in memory, and each
//! change is appended to the store's journal, which is replayed at startup.
//!
//! The journal is never compacted; it is meant for simulated disks, which do not live long.

use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use openraft::storage::IOFlushed;
use serde::{Deserialize, Serialize};

use super::super::type_config::{Entry, LogId, TypeConfig, Vote};
use super::SyncTimes;
use super::memory::MemoryLog;
use crate::host::Store;

/// One change of the log.
#[derive(Debug, Serialize, Deserialize)]
enum Record {
    Vote(Vote),
    Committed(Option<LogId>),
    Entries(Vec<Entry>),
    Truncated(Option<LogId>),
    Purged(LogId),
}

/// An in-memory log that persists each change to the journal of a [`Store`].
#[derive(Debug)]
pub(super) struct JournalLog {
    memory: MemoryLog,
    store: Arc<dyn Store>,
    pub(super) sync_times: SyncTimes,
}

impl JournalLog {
    pub(super) fn open(store: Arc<dyn Store>) -> io::Result<Self> {
        let mut memory = MemoryLog::default();
        for bytes in store.journal()? {
            let record = postcard::from_bytes(&bytes).map_err(io::Error::other)?;
            replay(&mut memory, record);
        }
        Ok(Self {
            memory,
            store,
            sync_times: SyncTimes::default(),
        })
    }

    pub(super) const fn memory(&self) -> &MemoryLog {
        &self.memory
    }

    /// Writes a vote. The future completes when the vote is durable.
    pub(super) fn save_vote(
        &mut self,
        vote: &Vote,
    ) -> io::Result<BoxFuture<'static, io::Result<()>>> {
        self.write(Record::Vote(*vote))?;
        Ok(self.sync())
    }

    pub(super) fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.write(Record::Committed(committed))
    }

    pub(super) fn append(
        &mut self,
        entries: impl IntoIterator<Item = Entry>,
        callback: IOFlushed<TypeConfig>,
    ) -> io::Result<()> {
        self.write(Record::Entries(entries.into_iter().collect()))?;
        let synced = self.sync();
        tokio::spawn(async move { callback.io_completed(synced.await) });
        Ok(())
    }

    /// Removes the entries after `keep`. The future completes when the truncation is durable.
    pub(super) fn truncate_after(
        &mut self,
        keep: Option<LogId>,
    ) -> io::Result<BoxFuture<'static, io::Result<()>>> {
        self.write(Record::Truncated(keep))?;
        Ok(self.sync())
    }

    pub(super) fn purge(&mut self, upto: LogId) -> io::Result<()> {
        self.write(Record::Purged(upto))
    }

    fn sync(&self) -> BoxFuture<'static, io::Result<()>> {
        let (timer, synced) = (self.sync_times.start(), self.store.sync());
        Box::pin(async move {
            let _timer = timer;
            synced.await
        })
    }

    fn write(&mut self, record: Record) -> io::Result<()> {
        let bytes = postcard::to_allocvec(&record).map_err(io::Error::other)?;
        self.store.append(bytes)?;
        replay(&mut self.memory, record);
        Ok(())
    }
}

fn replay(memory: &mut MemoryLog, record: Record) {
    match record {
        Record::Vote(vote) => memory.save_vote(&vote),
        Record::Committed(committed) => memory.save_committed(committed),
        Record::Entries(entries) => memory.append(entries),
        Record::Truncated(keep) => memory.truncate_after(keep),
        Record::Purged(upto) => memory.purge(upto),
    }
}
