//! Read-only access to an on-disk log, for inspecting the data of a stopped server.
//!
//! The files are read twice. The first pass finds out which entries are still in the log, because a
//! later record can truncate or purge an earlier entry. The second pass yields those entries one at
//! a time, so memory use does not depend on their size.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use raft_log::{RaftLogAction, WALRecord};

use super::super::type_config::{Entry, LogId, Vote};
use super::codec::{Owner, StoredLogId, StoredPayload, StoredVote};
use super::files::{self, Damage, LogFile, Record};
use super::{LogError, check, next_index};
use crate::types::RaftId;

/// Locates a log record as `(file, n)`: record number `n` of the file that starts at byte offset
/// `file` in the log.
type Location = (u64, u64);

/// The metadata of an on-disk log, and the location of each entry.
#[derive(Debug, Default)]
pub(in crate::raft) struct Scan {
    /// The raft node that owns the log.
    pub(in crate::raft) owner: Option<RaftId>,
    /// The last vote.
    pub(in crate::raft) vote: Option<Vote>,
    /// The last entry that the log marks as committed. The commit index is saved without an fsync
    /// and may be out of date, so later entries may be committed too.
    pub(in crate::raft) committed: Option<LogId>,
    /// The last entry that was purged.
    pub(in crate::raft) purged: Option<LogId>,
    /// Whether the log ends in a partly written record. That record was never acknowledged, and is
    /// dropped at the next start.
    pub(in crate::raft) is_torn: bool,
    entries: BTreeMap<u64, (LogId, Location)>,
}

impl Scan {
    /// Indexes the log. The directory must exist, and the log must not be open.
    ///
    /// # Errors
    /// Any error that would prevent the server from opening this log.
    pub(in crate::raft) fn read(dir: &Path) -> Result<Self, LogError> {
        check::check(dir)?;
        let mut scan = Self::default();
        let mut torn = None;
        walk(dir, |file, number, read| {
            match read {
                // Only the last record of the log may be partly written. If a valid record follows,
                // data is missing.
                Ok(_) if torn.is_some() => return torn.take().map_or(Ok(()), Err),
                Ok(record) => scan.apply((file.begin, number), record),
                Err(damage) if damage.is_torn => torn = Some(damage.in_file(&file.path)),
                Err(damage) => return Err(damage.in_file(&file.path)),
            }
            Ok(())
        })?;
        scan.is_torn = torn.is_some();
        scan.check_contiguous(dir)?;
        Ok(scan)
    }

    /// Checks that the entries are contiguous. No other check detects a missing first file.
    fn check_contiguous(&self, dir: &Path) -> Result<(), LogError> {
        let wanted = next_index(self.purged)..;
        match wanted
            .zip(self.entries.keys())
            .find(|(want, have)| want != *have)
        {
            None => Ok(()),
            Some((want, _)) => Err(LogError::Hole {
                path: dir.to_owned(),
                hole: format!("entry {want} is missing"),
            }),
        }
    }

    /// The last entry or, if the log is empty, the last purged entry.
    pub(in crate::raft) fn last(&self) -> Option<LogId> {
        let last = self.entries.values().next_back().map(|(id, _)| *id);
        last.or(self.purged)
    }

    /// Visits, in order, the entries that follow the given log id.
    ///
    /// # Errors
    /// `Open`, `Damaged`.
    pub(in crate::raft) fn for_each_after(
        &self,
        dir: &Path,
        after: Option<LogId>,
        mut visit: impl FnMut(Entry),
    ) -> Result<(), LogError> {
        let live: BTreeMap<Location, LogId> = self
            .entries
            .range(next_index(after)..)
            .map(|(_, (id, location))| (*location, *id))
            .collect();
        if live.is_empty() {
            return Ok(());
        }
        walk(dir, |file, number, read| {
            if let Some(log_id) = live.get(&(file.begin, number)).copied()
                && let WALRecord::Action(RaftLogAction::Append(_, StoredPayload(payload))) =
                    read.map_err(|damage| damage.in_file(&file.path))?
            {
                visit(Entry { log_id, payload });
            }
            Ok(())
        })
    }

    fn apply(&mut self, location: Location, record: Record) {
        match record {
            WALRecord::Action(RaftLogAction::SaveVote(StoredVote(vote))) => self.vote = Some(vote),
            WALRecord::Action(RaftLogAction::Append(StoredLogId(id), _)) => {
                self.entries.insert(id.index(), (id, location));
            }
            WALRecord::Action(RaftLogAction::Commit(StoredLogId(id))) => self.committed = Some(id),
            WALRecord::Action(RaftLogAction::TruncateAfter(keep)) => {
                let keep = keep.map(|StoredLogId(id)| id);
                let _cut = self.entries.split_off(&next_index(keep));
            }
            WALRecord::Action(RaftLogAction::PurgeUpto(StoredLogId(id))) => self.purge(id),
            WALRecord::Checkpoint(state) => {
                self.vote = state.vote().map(|vote| vote.0);
                self.committed = state.committed().map(|id| id.0);
                self.owner = state.user_data.map(|Owner(owner)| owner);
                if let Some(StoredLogId(id)) = state.purged() {
                    self.purge(*id);
                }
            }
        }
    }

    fn purge(&mut self, upto: LogId) {
        self.entries = self.entries.split_off(&next_index(Some(upto)));
        self.purged = self.purged.max(Some(upto));
    }
}

/// Calls `visit` for each record in each log file, passing the record's number within the file.
///
/// The `raft-log` crate has its own reader, but that reader creates a lock file and so fails on a
/// read-only file system.
fn walk(
    dir: &Path,
    mut visit: impl FnMut(&LogFile, u64, Result<Record, Damage>) -> Result<(), LogError>,
) -> Result<(), LogError> {
    let fail = LogError::io(dir);
    for file in files::list(dir).map_err(fail)? {
        let bytes = fs::read(&file.path).map_err(fail)?;
        for (number, read) in (0..).zip(files::records(&bytes)) {
            visit(&file, number, read)?;
        }
    }
    Ok(())
}
