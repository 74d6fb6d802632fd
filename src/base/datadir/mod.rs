//! The data directory: what an agent keeps across restarts.
//!
//! This module locks the directory so that only one process uses it. It also generates the agent's
//! ids, and stores small values ("records") in atomically replaced files. It never tries to repair
//! a damaged file. Instead, the error names the file and tells the operator what to do. See also
//! `docs/storage.md`.
//!
//! | file | holds |
//! |---|---|
//! | `lock` | process id of the agent that has the directory |
//! | `node-id` | the node id as text, as Consul keeps it |
//! | `raft-id` | the raft id as text, on servers |
//! | `<name>.record` | one record, see [`DataDir::load`] |
//! | `raft/` | the raft log and snapshots |
//! | `former-<raft id>/` | the raft data from before the node id changed |
//! | `reset-<number>/` | what the agent had before a [`Reset`] |
//! | `services/`, `checks/` | what was registered over the API, see [`DataDir::files`] |
//!
//! All methods block, except for [`DataDir::work`]. Methods that write also wait for the disk.

mod backend;
mod consul;
mod disk;
mod envelope;
mod error;
mod folder;
pub mod owner;
mod reset;
#[cfg(test)]
mod tests;
mod trial;

pub use disk::failed;
pub use error::DataDirError;
pub use reset::{Reset, reset_number};

use std::fs::File;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::host::{Location, SyncTimes, work_on};
use crate::types::{NodeId, RaftId};
use backend::Backend;

/// The file that stores the node id. Consul uses the same name.
const NODE_ID: &str = "node-id";
/// The file that stores the raft id.
const RAFT_ID: &str = "raft-id";
/// The subdirectory with the raft log and snapshots.
const RAFT: &str = "raft";
/// The record that stores the generation, a number that increases with every start.
const GENERATION: &str = "generation";
/// The name of the `.record` file that lists the last known servers.
const PEERS: &str = "peers";
/// The record that stores whether the agent has left the cluster and not rejoined since.
const LEFT: &str = "left";

/// A member's node id and last known gossip address.
pub type PeerAddress = (NodeId, SocketAddr);

/// An open, locked data directory. The lock is released when the last clone is dropped.
#[derive(Debug, Clone)]
pub struct DataDir {
    backend: Arc<Backend>,
}

impl DataDir {
    /// Checks that `dir` is usable as a data directory. This neither writes nor locks, so it also
    /// works while an agent is running.
    ///
    /// # Errors
    ///
    /// Fails like [`DataDir::open`], but does not detect a locked directory or problems that show
    /// up only when writing.
    pub fn check(dir: &Path) -> Result<(), DataDirError> {
        disk::check(dir)?;
        for id in [NODE_ID, RAFT_ID] {
            let path = dir.join(id);
            if let Some(bytes) = disk::read(&Location::real(&path))? {
                parse_id::<NodeId>(&path, &bytes)?;
            }
        }
        Ok(())
    }

    /// Creates the directory (mode 0700) if there is none, and locks it unless it is simulated.
    ///
    /// # Errors
    ///
    /// [`DataDirError::Locked`] if another process holds the lock; [`DataDirError::NotADirectory`]
    /// and [`DataDirError::Io`] if the directory cannot be created or written.
    pub fn open(dir: Location) -> Result<Self, DataDirError> {
        disk::sync_name_if_empty(&dir);
        disk::create(&dir)?;
        let lock = dir.real_path().map(disk::lock).transpose()?;
        Ok(Self::on_disk(dir, lock))
    }

    /// Opens a stopped agent's directory for inspection. Nothing is created or written.
    ///
    /// Locks the directory if it has a lock file. That file is absent if no agent has ever run
    /// there.
    ///
    /// # Errors
    ///
    /// [`DataDirError::Locked`] if an agent holds the lock; [`DataDirError::NotADirectory`];
    /// [`DataDirError::Io`].
    pub fn inspect(dir: &Path) -> Result<Self, DataDirError> {
        Ok(Self::on_disk(
            Location::real(dir),
            disk::lock_existing(dir)?,
        ))
    }

    /// Opens a directory without locking or creating it, only to read records. That is safe while
    /// an agent runs, because records are replaced atomically.
    pub fn unlocked(dir: Location) -> Self {
        Self::on_disk(dir, None)
    }

    fn on_disk(dir: Location, lock: Option<File>) -> Self {
        let backend = Arc::new(Backend::on_disk(dir, lock));
        Self { backend }
    }

    /// An in-memory data directory, for `-dev`.
    pub fn memory() -> Self {
        Self {
            backend: Arc::default(),
        }
    }

    /// The path; `None` if this is not a real directory.
    pub fn path(&self) -> Option<&Path> {
        self.location()?.real_path()
    }

    /// The directory, real or simulated; `None` in memory.
    pub fn location(&self) -> Option<&Location> {
        self.backend.dir.as_ref()
    }

    /// How long the writes of records take.
    pub fn sync_times(&self) -> &SyncTimes {
        &self.backend.sync_times
    }

    /// Runs the closure `work`, which may do blocking I/O on this directory, without stalling the
    /// async runtime.
    ///
    /// # Panics
    /// If `work` panics.
    pub async fn work<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> T {
        let dir = self.clone();
        // A simulated disk is slow before the work. A real one is timed in each write.
        let simulated = self.location().and_then(Location::simulated);
        let _timer = simulated.map(|_| self.sync_times().start());
        work_on(self.location(), move || work(&dir)).await
    }

    /// Returns this agent's node id.
    ///
    /// A `configured` id takes precedence and, as in Consul, is not written to disk. Otherwise the
    /// id is read from disk. If no id is stored yet, a new id is generated and stored.
    ///
    /// # Errors
    ///
    /// [`DataDirError::Damaged`] if the file holds no id; [`DataDirError::Io`].
    pub fn node_id(&self, configured: Option<NodeId>) -> Result<NodeId, DataDirError> {
        if let Some(id) = configured {
            return Ok(id);
        }
        self.stored_node_id(NodeId::random(rand::random()))
    }

    /// The stored node id. If there is none, `id` is stored and returned.
    pub fn stored_node_id(&self, id: NodeId) -> Result<NodeId, DataDirError> {
        if let Some(bytes) = self.backend.read(NODE_ID)? {
            return parse_id(&self.backend.path_of(NODE_ID), &bytes);
        }
        self.disown_raft_id()?;
        self.backend.write(NODE_ID, id.to_string().as_bytes())?;
        Ok(id)
    }

    /// Replaces the stored node id of a client.
    pub fn store_node_id(&self, id: NodeId) -> Result<(), DataDirError> {
        self.backend.write(NODE_ID, id.to_string().as_bytes())
    }

    /// The stored raft id, if any. Never generates an id.
    ///
    /// # Errors
    ///
    /// [`DataDirError::Damaged`] if the file holds no id; [`DataDirError::Io`].
    pub fn known_raft_id(&self) -> Result<Option<RaftId>, DataDirError> {
        let bytes = self.backend.read(RAFT_ID)?;
        bytes
            .map(|bytes| parse_id(&self.backend.path_of(RAFT_ID), &bytes))
            .transpose()
    }

    /// Picks a new generation, a number that increases each time the agent starts.
    ///
    /// Normally returns `now_ms` (milliseconds since the Unix epoch). If the clock has gone
    /// backwards, returns the stored generation plus one.
    ///
    /// # Errors
    ///
    /// As [`DataDir::load`].
    pub fn next_generation(&self, now_ms: u64) -> Result<u64, DataDirError> {
        let last: Option<u64> = self.load(GENERATION)?;
        Ok(last.map_or(now_ms, |last| now_ms.max(last.saturating_add(1))))
    }

    pub fn store_generation(&self, generation: u64) -> Result<(), DataDirError> {
        self.store(GENERATION, &generation)
    }

    /// The ids and addresses of the last known servers; empty at the first start.
    ///
    /// # Errors
    ///
    /// As [`DataDir::load`].
    pub fn peers(&self) -> Result<Vec<PeerAddress>, DataDirError> {
        Ok(self.load(PEERS)?.unwrap_or_default())
    }

    /// Saves the servers' addresses, so that the agent can find the cluster after a restart even if
    /// `retry_join` fails. Skips the write if nothing changed.
    ///
    /// Also clears the flag set by `store_left`, because the agent is a cluster member again.
    ///
    /// # Errors
    ///
    /// As [`DataDir::store`].
    pub fn store_peers(&self, peers: &[PeerAddress]) -> Result<(), DataDirError> {
        let is_known = self.peers().is_ok_and(|known| known == peers);
        if !is_known {
            self.store(PEERS, &peers)?;
        }
        if self.has_left().is_ok_and(|has_left| !has_left) {
            return Ok(());
        }
        self.store(LEFT, &false)
    }

    /// Returns the servers to contact at startup, as saved by `store_peers`. Returns an empty list
    /// if the agent has left the cluster, unless `rejoin_after_leave` is set.
    ///
    /// # Errors
    ///
    /// As [`DataDir::load`].
    pub fn peers_to_meet(
        &self,
        rejoin_after_leave: bool,
    ) -> Result<Vec<PeerAddress>, DataDirError> {
        if self.has_left()? && !rejoin_after_leave {
            return Ok(Vec::new());
        }
        self.peers()
    }

    /// Whether the agent left and has not rejoined since.
    pub fn has_left(&self) -> Result<bool, DataDirError> {
        Ok(self.load(LEFT)?.unwrap_or(false))
    }

    /// Records that the agent has left the cluster. On its next start, the agent will not contact
    /// the servers it remembers, unless `rejoin_after_leave` is set.
    ///
    /// # Errors
    ///
    /// As [`DataDir::store`].
    pub fn store_left(&self) -> Result<(), DataDirError> {
        self.store(LEFT, &true)
    }

    /// Reads the value in the file `<name>.record`; `None` if it was never stored. `name` must be a
    /// plain file name.
    ///
    /// # Errors
    ///
    /// [`DataDirError::Damaged`] and [`DataDirError::Newer`] if the file is not what
    /// [`DataDir::store`] wrote; [`DataDirError::Io`].
    pub fn load<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, DataDirError> {
        let file = record(name);
        let Some(bytes) = self.backend.read(&file)? else {
            return Ok(None);
        };
        envelope::unwrap(&self.backend.path_of(&file), &bytes).map(Some)
    }

    /// Writes a record atomically and durably. A crash during the write leaves the old record
    /// intact.
    ///
    /// # Errors
    ///
    /// [`DataDirError::Io`], also if the value cannot be serialized or is too large. Afterwards
    /// either the old record or the new one is there.
    pub fn store<T: Serialize>(&self, name: &str, value: &T) -> Result<(), DataDirError> {
        let file = record(name);
        let bytes = envelope::wrap(&self.backend.path_of(&file), value)?;
        self.backend.write(&file, &bytes)
    }

    /// Durably removes a record, if it exists.
    ///
    /// # Errors
    ///
    /// [`DataDirError::Io`], after which the record may or may not exist.
    pub fn remove(&self, name: &str) -> Result<(), DataDirError> {
        self.backend.remove(&record(name))
    }
}

fn record(name: &str) -> String {
    format!("{name}.record")
}

/// Parses an id, ignoring surrounding whitespace that an editor may have added.
fn parse_id<T: std::str::FromStr>(path: &Path, bytes: &[u8]) -> Result<T, DataDirError> {
    std::str::from_utf8(bytes)
        .ok()
        .and_then(|text| text.trim().parse().ok())
        .ok_or_else(|| DataDirError::Damaged {
            path: path.to_owned(),
            why: "it does not contain a UUID",
        })
}
