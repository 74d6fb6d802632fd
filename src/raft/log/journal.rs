//! A raft log backed by a [`Store`] instead of a directory. The log is held in memory, and each
//! change is appended to the store's journal, which is replayed at startup. The bytes of the
//! journal are those of one log file, and its end is judged by the same rule.
//!
//! The journal is never compacted; it is meant for simulated disks, which do not live long.

use std::io;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use openraft::storage::IOFlushed;
use raft_log::codeq::Encode as _;
use raft_log::{RaftLogAction, WALRecord};
use serde::Deserialize;

use super::super::type_config::{Entry, LogId, TypeConfig, Vote};
use super::codec::{StoredLogId, StoredPayload, StoredVote};
use super::memory::MemoryLog;
use super::writer::LogTypes;
use super::{LogError, SyncTimes, files};
use crate::host::Store;

type Action = RaftLogAction<LogTypes>;

/// A journal entry as earlier releases wrote it, with postcard.
#[derive(Deserialize)]
enum OldEntry {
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
    pub(super) fn open(store: Arc<dyn Store>) -> Result<Self, LogError> {
        let path = Path::new("journal");
        let fail = LogError::io(path);
        let mut memory = MemoryLog::default();
        let (mut old_len, mut bytes) = (0, Vec::new());
        for piece in store.journal().map_err(fail)? {
            // A record begins with three zeros, and an old entry never does.
            if bytes.is_empty() && piece.iter().take(3).any(|byte| *byte != 0) {
                old_len += piece.len();
                replay_old(&mut memory, &piece).map_err(fail)?;
            } else {
                bytes.extend(piece);
            }
        }
        for read in files::records(&bytes) {
            match read {
                Ok(WALRecord::Action(action)) => replay(&mut memory, action),
                Ok(WALRecord::Checkpoint(_)) => {}
                Err(damage) if damage.is_torn => {
                    let kept = u64::try_from(old_len + damage.at).unwrap_or(u64::MAX);
                    store.truncate_journal(kept).map_err(fail)?;
                }
                Err(damage) => return Err(damage.in_file(path)),
            }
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
        self.write(Action::SaveVote(StoredVote(*vote)))?;
        Ok(self.sync())
    }

    pub(super) fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        committed.map_or(Ok(()), |id| self.write(Action::Commit(StoredLogId(id))))
    }

    pub(super) fn append(
        &mut self,
        entries: impl IntoIterator<Item = Entry>,
        callback: IOFlushed<TypeConfig>,
    ) -> io::Result<()> {
        for Entry { log_id, payload } in entries {
            self.write(Action::Append(StoredLogId(log_id), StoredPayload(payload)))?;
        }
        let synced = self.sync();
        tokio::spawn(async move { callback.io_completed(synced.await) });
        Ok(())
    }

    /// Removes the entries after `keep`. The future completes when the truncation is durable.
    pub(super) fn truncate_after(
        &mut self,
        keep: Option<LogId>,
    ) -> io::Result<BoxFuture<'static, io::Result<()>>> {
        self.write(Action::TruncateAfter(keep.map(StoredLogId)))?;
        Ok(self.sync())
    }

    pub(super) fn purge(&mut self, upto: LogId) -> io::Result<()> {
        self.write(Action::PurgeUpto(StoredLogId(upto)))
    }

    fn sync(&self) -> BoxFuture<'static, io::Result<()>> {
        let (timer, synced) = (self.sync_times.start(), self.store.sync());
        Box::pin(async move {
            let _timer = timer;
            synced.await
        })
    }

    fn write(&mut self, action: Action) -> io::Result<()> {
        let mut bytes = Vec::new();
        action.encode(&mut bytes)?;
        self.store.append(bytes)?;
        replay(&mut self.memory, action);
        Ok(())
    }
}

fn replay(memory: &mut MemoryLog, action: Action) {
    match action {
        Action::SaveVote(StoredVote(vote)) => memory.save_vote(&vote),
        Action::Commit(StoredLogId(id)) => memory.save_committed(Some(id)),
        Action::Append(StoredLogId(log_id), StoredPayload(payload)) => {
            memory.append([Entry { log_id, payload }]);
        }
        Action::TruncateAfter(keep) => memory.truncate_after(keep.map(|id| id.0)),
        Action::PurgeUpto(StoredLogId(id)) => memory.purge(id),
    }
}

fn replay_old(memory: &mut MemoryLog, bytes: &[u8]) -> io::Result<()> {
    match postcard::from_bytes(bytes).map_err(io::Error::other)? {
        OldEntry::Vote(vote) => memory.save_vote(&vote),
        OldEntry::Committed(committed) => memory.save_committed(committed),
        OldEntry::Entries(entries) => memory.append(entries),
        OldEntry::Truncated(keep) => memory.truncate_after(keep),
        OldEntry::Purged(upto) => memory.purge(upto),
    }
    Ok(())
}
