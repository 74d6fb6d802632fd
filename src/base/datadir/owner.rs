//! Ties the raft id to its node id and its log, and replaces it if either has changed (ADR 37).
//!
//! Scripts and images know only Consul's `node-id` and `raft/`, and delete those without the rest.

use serde::{Deserialize, Serialize};

use super::disk;
use super::{DataDir, DataDirError, RAFT, RAFT_ID, envelope, record};
use crate::types::{NodeId, RaftId};

/// The record with a raft id and its [`Owner`]. Versions up to 0.3 did not write it.
const RECORD: &str = "raft-owner";
/// The folders of `raft/` that hold data.
const LOG: &str = "log";
const SNAPSHOTS: &str = "snapshots";

/// The node that may use a raft id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Owner {
    Node(NodeId),
    /// A node whose id is no longer known.
    Former,
    /// The node that starts next, because an operator has chosen this data.
    Next,
}

/// How much raft data there is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Log {
    /// Not even the files that raft creates when it starts.
    Missing,
    /// No vote and no entry.
    Empty,
    Used,
}

/// How far the server had come, by its bootstrap record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    Blank,
    /// It has made or accepted a proposal.
    Promised,
    /// Raft may have written something.
    Started,
    /// Raft has written something.
    Member,
}

/// What a starting server finds beside its raft id.
#[derive(Debug, Clone, Copy)]
pub struct Found {
    pub owner: Option<Owner>,
    pub log: Log,
    pub progress: Progress,
    /// The server is its cluster's only voter, and expects no others.
    pub is_whole_cluster: bool,
}

impl Found {
    /// Why the node `own` needs a new raft id, or `None` if it keeps the stored one.
    pub fn renewal(self, own: NodeId) -> Option<&'static str> {
        let is_foreign = match self.owner {
            Some(Owner::Node(owner)) => owner != own,
            Some(Owner::Former) => true,
            Some(Owner::Next) => false,
            // It may come from an image, and nothing depends on it yet.
            None => self.progress == Progress::Blank && self.log != Log::Used,
        };
        match (self.log, self.progress) {
            (Log::Missing, Progress::Started | Progress::Member)
            | (Log::Empty, Progress::Member) => Some("the raft log is gone"),
            // No other server has the data, or relies on this one's vote.
            (Log::Used, _) if self.is_whole_cluster => None,
            _ => is_foreign.then_some("the raft id does not belong to this node id"),
        }
    }
}

/// The folder in the data directory that keeps the data of a retired raft id.
pub fn former_folder(id: RaftId) -> String {
    format!("former-{id}")
}

impl DataDir {
    pub fn raft_owner(&self, id: RaftId) -> Result<Option<Owner>, DataDirError> {
        let stored: Option<(RaftId, Owner)> = self.load(RECORD)?;
        Ok(stored.and_then(|(of, owner)| (of == id).then_some(owner)))
    }

    pub fn store_raft_owner(&self, id: RaftId, owner: Owner) -> Result<(), DataDirError> {
        self.store(RECORD, &(id, owner))
    }

    /// Call this before a node id is created. Without a record, nothing else would show that the
    /// raft id is older.
    pub(super) fn disown_raft_id(&self) -> Result<(), DataDirError> {
        match self.known_raft_id() {
            Ok(Some(id)) if self.raft_owner(id)?.is_none() => {
                self.store_raft_owner(id, Owner::Former)
            }
            _ => Ok(()),
        }
    }

    /// Fails if there is raft data, for a caller that found no raft id. A log must never be used
    /// under a new id.
    pub fn check_no_raft_data(&self) -> Result<(), DataDirError> {
        let Some(dir) = self.location() else {
            return Ok(());
        };
        if !disk::has_entries(&dir.join(RAFT))? {
            return Ok(());
        }
        Err(DataDirError::OrphanLog {
            log: dir.path().join(RAFT),
            dir: dir.path().to_owned(),
        })
    }

    /// How much raft data there may be. Files are not read, so any file counts as [`Log::Used`].
    pub fn raft_log(&self) -> Result<Log, DataDirError> {
        let Some(dir) = self.location() else {
            return Ok(Log::Empty);
        };
        let has = |folder| disk::has_entries(&dir.join(RAFT).join(folder));
        if has(LOG)? || has(SNAPSHOTS)? {
            return Ok(Log::Used);
        }
        Ok(Log::Missing)
    }

    /// Takes the raft data of `id` out of use. In a directory, a used log moves to the folder
    /// that is returned, with copies of `records`. Moving that folder's content back undoes this.
    pub fn retire_raft_id(
        &self,
        id: RaftId,
        log: Log,
        records: &[&str],
    ) -> Result<Option<String>, DataDirError> {
        // First, so that a start after a crash finishes the job.
        self.store_raft_owner(id, Owner::Former)?;
        match (self.location(), log) {
            (Some(dir), Log::Empty) => disk::remove_dir(&dir.join(RAFT), LOG)?,
            (Some(dir), Log::Used) => {
                let (folder, owner) = (former_folder(id), record(RECORD));
                let files = records.iter().map(|name| record(name));
                for file in files.chain([RAFT_ID.to_owned()]) {
                    if let Some(bytes) = self.backend.read(&file)? {
                        self.put_file(&folder, &file, &bytes, true)?;
                    }
                }
                let next = envelope::wrap(&dir.path().join(&owner), &(id, Owner::Next))?;
                self.put_file(&folder, &owner, &next, true)?;
                disk::move_into(dir, RAFT, &dir.join(&folder))?;
                return Ok(Some(folder));
            }
            (Some(_), Log::Missing) | (None, _) => {}
        }
        Ok(None)
    }

    /// Generates and stores a raft id, in place of any other.
    pub fn new_raft_id(&self) -> Result<RaftId, DataDirError> {
        let id = RaftId::random(rand::random());
        self.backend.write(RAFT_ID, id.to_string().as_bytes())?;
        Ok(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raft_id_is_kept_only_with_its_node_id_and_its_log() {
        use Log::{Empty, Missing, Used};
        use Progress::{Blank, Member, Promised, Started};
        let node = NodeId::new(1);
        let [own, other] = [1, 2].map(|id| Some(Owner::Node(NodeId::new(id))));
        let (former, next) = (Some(Owner::Former), Some(Owner::Next));
        // The last two columns: whether it is the whole cluster, and whether the id is kept.
        let rows = [
            (own, Empty, Blank, false, true),
            (own, Missing, Promised, false, true),
            (own, Empty, Started, false, true),
            (own, Used, Member, false, true),
            (own, Missing, Started, false, false),
            (own, Missing, Member, true, false),
            (own, Empty, Member, false, false),
            (other, Empty, Blank, true, false),
            (other, Empty, Promised, false, false),
            (other, Used, Member, false, false),
            (other, Used, Member, true, true),
            (former, Used, Member, false, false),
            (next, Used, Member, false, true),
            (next, Missing, Member, false, false),
            (None, Empty, Blank, false, false),
            (None, Used, Blank, false, true),
            (None, Empty, Promised, false, true),
            (None, Used, Member, false, true),
        ];
        for (owner, log, progress, is_whole_cluster, is_kept) in rows {
            let found = Found {
                owner,
                log,
                progress,
                is_whole_cluster,
            };
            assert_eq!(found.renewal(node).is_none(), is_kept, "{found:?}");
        }
    }

    #[test]
    fn new_node_id_disowns_raft_id_without_record() {
        let dir = DataDir::memory();
        let id = dir.new_raft_id().unwrap();
        dir.node_id(Some(NodeId::new(1))).unwrap();
        assert_eq!(dir.raft_owner(id).unwrap(), None);
        dir.node_id(None).unwrap();
        assert_eq!(dir.raft_owner(id).unwrap(), Some(Owner::Former));
        assert_eq!(dir.raft_owner(RaftId::new(2)).unwrap(), None);
    }

    #[test]
    fn bytes_of_the_record_are_pinned() {
        quorate_formats::pin::<(RaftId, Owner)>("record-raft-owner");
    }
}
