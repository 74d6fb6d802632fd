//! Inspects the raft data of a stopped server and replaces its configuration, to recover from a
//! permanent loss of quorum.
//!
//! The caller chooses the voters and whether the cluster keeps its id. The caller holds the data
//! directory's lock, so that nothing else writes meanwhile.
//!
//! To replace the configuration, this module writes a snapshot that contains the new configuration.
//! It then purges the log entries that the snapshot covers. Both steps are idempotent, so they can
//! be repeated after a crash. The stored vote is kept, so that the server never votes twice in a
//! term.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use openraft::{EntryPayload, Membership};
use quorate_base::host::Location;
use quorate_base::types::RaftId;
use quorate_state::{SessionsOf, State};
use serde::{Deserialize, Serialize};

use super::delays::StoredDelay;
use super::log::{LogError, LogStore, Scan, drop_entries};
use super::snapshot::{self, SnapshotError};
use super::type_config::{Contents, LogId, Peer, SnapshotMeta, StoredMembership, index_and_term};

/// A failure to read or rewrite the raft data.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OfflineError {
    /// The log cannot be read or written.
    #[error(transparent)]
    Log(#[from] LogError),
    /// A snapshot cannot be read or written.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The log was written by another raft node. This means that data directories were mixed up.
    #[error("the raft log in {} belongs to raft node {owner}, not to {own}", dir.display())]
    Foreign {
        /// The data directory.
        dir: PathBuf,
        /// The raft node that owns the log.
        owner: RaftId,
        /// The raft node that owns the data directory.
        own: RaftId,
    },
    /// There is neither a log entry nor a snapshot.
    #[error("there is no raft data in {}", dir.display())]
    Nothing {
        /// The data directory.
        dir: PathBuf,
    },
    /// The new configuration could elect no leader.
    #[error("the raft configuration cannot be written: it has no voter")]
    NoVoter,
}

/// Selects how much of the log is turned into a snapshot when an operator recovers a cluster from
/// quorum loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Upto {
    /// Snapshot the whole log, treating every entry as committed. Use this if the server will be
    /// the only voter after recovery.
    Last,
    /// Snapshot the log up to the known commit index or the last configuration entry, whichever is
    /// later. Any remaining entries stay in the log, for the recovered cluster to commit or
    /// discard.
    Committed,
}

/// A member of the stored raft configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredPeer {
    /// The raft node.
    pub id: RaftId,
    /// The identity and address of the agent that runs the raft node.
    pub peer: Peer,
    /// Whether the server is a voter rather than a learner.
    pub is_voter: bool,
}

/// A summary of a stopped server's raft data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    /// The term of the server's last vote; 0 if it never voted.
    pub term: u64,
    /// Index and term of the last entry in the log or the snapshot, if any.
    pub last: Option<(u64, u64)>,
    /// Index and term of the last entry that the snapshot covers.
    pub snapshot: Option<(u64, u64)>,
    /// The commit index found on disk. It is saved without an fsync and may be out of date, so
    /// later entries may be committed too.
    pub committed: Option<u64>,
    /// The servers in the latest raft configuration, sorted by name. That configuration may be
    /// uncommitted.
    pub peers: Vec<StoredPeer>,
    /// Whether the log ends in a partly written record. Such a record was never acknowledged.
    pub is_torn: bool,
}

impl Stored {
    /// Looks up a member of the configuration by id.
    pub fn peer(&self, id: RaftId) -> Option<&StoredPeer> {
        self.peers.iter().find(|peer| peer.id == id)
    }

    /// The servers that vote.
    pub fn voters(&self) -> BTreeSet<RaftId> {
        let voters = self.peers.iter().filter(|peer| peer.is_voter);
        voters.map(|peer| peer.id).collect()
    }
}

/// Inspects the raft data in a data directory without modifying it. Blocks.
///
/// # Errors
/// Any [`OfflineError`] except `Nothing`.
pub fn look(dir: &Location, own: RaftId) -> Result<Stored, OfflineError> {
    let data = Data::read(dir, own)?;
    let mut peers = data.last_configuration(dir)?;
    peers.sort_by(|a, b| (&a.peer.name, a.id).cmp(&(&b.peer.name, b.id)));
    Ok(Stored {
        term: data.scan.state.vote.map_or(0, |vote| vote.leader_id.term),
        last: data.last().as_ref().map(index_and_term),
        snapshot: data.start.last_log_id.as_ref().map(index_and_term),
        committed: data.committed().map(|id| id.index()),
        peers,
        is_torn: data.scan.is_torn,
    })
}

/// Returns the log's directory if that directory is missing or has no log files. Blocks.
pub fn missing_log(dir: &Location) -> Option<PathBuf> {
    let log = log_dir(dir);
    matches!(LogStore::is_on_disk(&log), Ok(false)).then(|| log.path().to_owned())
}

/// Writes a snapshot that makes `peers` the raft configuration. The snapshot's state comes from
/// replaying the log, and `upto` selects where the replay stops. Its indexes go on above those of the
/// `lost_clusters`, which are this one and any successors that are given up. This function blocks.
///
/// # Errors
/// See [`OfflineError`]. The existing data is unchanged after an error.
pub fn write_snapshot(
    dir: &Location,
    own: RaftId,
    peers: &[StoredPeer],
    upto: Upto,
    lost_clusters: u64,
) -> Result<(), OfflineError> {
    let data = Data::read(dir, own)?;
    let end = data.end(dir, upto)?;
    let mut state = data.replay(dir, end)?;
    let voters = peers.iter().filter(|peer| peer.is_voter);
    let voters: BTreeSet<_> = voters.map(|peer| peer.id).collect();
    let has_voter = !voters.is_empty();
    let nodes = peers.iter().map(|entry| (entry.id, entry.peer.clone()));
    // Openraft refuses only a voter that is not among the nodes.
    let membership = Membership::new(vec![voters], nodes.collect::<BTreeMap<_, _>>()).ok();
    let membership = membership
        .filter(|_| has_voter)
        .ok_or(OfflineError::NoVoter)?;
    // If an operator removed one of these servers earlier, allow it to be a member again.
    state.readmit(peers.iter().map(|peer| peer.id));
    // Several survivors write their snapshots at different entries, and would disagree about indexes.
    let is_repeated = data.start.last_log_id == end && *data.start.last_membership.log_id() == end;
    if upto == Upto::Last && !is_repeated {
        state.skip_lost_indexes(lost_clusters);
    }
    let meta = SnapshotMeta {
        last_log_id: end,
        last_membership: StoredMembership::new(end, membership),
    };
    // Any session may hold a lock that only the lost servers knew of.
    let sessions = state.sessions(&SessionsOf::All);
    let longest = sessions.iter().map(|entry| entry.session.lock_delay).max();
    let mut contents = Contents::from(state);
    let delay = longest.and_then(StoredDelay::of_all_keys);
    contents.lock_delays.extend(delay);
    Ok(snapshot::replace(&snapshot_dir(dir), &meta, &contents)?)
}

/// The state after the whole log. Its last entries may have been acknowledged, although this server
/// does not know that they are committed. This only reads, so it also works beside an idle node. Blocks.
pub fn last_state(dir: &Location, own: RaftId) -> Result<State, OfflineError> {
    let data = Data::read(dir, own)?;
    data.replay(dir, data.last())
}

/// The index and the term of a log entry.
pub type EntryId = (u64, u64);

/// The log's last entry. Blocks.
pub fn last_entry(dir: &Location) -> Result<Option<EntryId>, OfflineError> {
    let scan = Scan::read(&log_dir(dir))?;
    Ok(scan.state.last.as_ref().map(index_and_term))
}

/// Purges the log entries that the newest snapshot covers, and keeps the vote. Blocks.
///
/// # Errors
/// See [`OfflineError`].
pub fn drop_covered(dir: &Location, own: RaftId) -> Result<(), OfflineError> {
    let data = Data::read(dir, own)?;
    match data.start.last_log_id {
        Some(upto) => Ok(drop_entries(&log_dir(dir), own, upto)?),
        None => Ok(()),
    }
}

/// Log and snapshot of one server.
struct Data {
    scan: Scan,
    /// The state in the newest snapshot. Log entries are replayed on top of it.
    state: State,
    /// Where that snapshot ends.
    start: SnapshotMeta,
}

impl Data {
    fn read(dir: &Location, own: RaftId) -> Result<Self, OfflineError> {
        let scan = if log_dir(dir).is_dir() {
            Scan::read(&log_dir(dir))?
        } else {
            Scan::default()
        };
        if let Some(owner) = scan.state.owner.filter(|owner| *owner != own) {
            let dir = dir.path().to_owned();
            return Err(OfflineError::Foreign { dir, owner, own });
        }
        let stored_snapshot = if snapshot_dir(dir).is_dir() {
            snapshot::look(&snapshot_dir(dir), scan.state.purged)?.0
        } else {
            snapshot::check_covers_purged(snapshot_dir(dir).path(), None, scan.state.purged, &[])?;
            None
        };
        let (state, start) = match stored_snapshot {
            Some(stored) => (stored.snapshot.into_contents()?.state, stored.meta),
            None => (State::default(), SnapshotMeta::default()),
        };
        Ok(Self { scan, state, start })
    }

    /// The state after the entries up to `end`.
    fn replay(&self, dir: &Location, end: Option<LogId>) -> Result<State, OfflineError> {
        let mut state = self.state.clone();
        self.scan
            .for_each_after(&log_dir(dir), self.start.last_log_id, |entry| {
                if Some(entry.log_id) <= end
                    && let EntryPayload::Normal(proposal) = entry.payload
                {
                    state.apply(entry.log_id.index(), &proposal.0);
                }
            })?;
        Ok(state)
    }

    fn last(&self) -> Option<LogId> {
        self.scan.state.last.max(self.start.last_log_id)
    }

    fn committed(&self) -> Option<LogId> {
        self.scan.state.committed.max(self.start.last_log_id)
    }

    /// The last log entry that the new snapshot will cover.
    fn end(&self, dir: &Location, upto: Upto) -> Result<Option<LogId>, OfflineError> {
        let end = match upto {
            Upto::Last => self.last(),
            Upto::Committed => self.committed().max(*self.last_membership(dir)?.log_id()),
        };
        if end.is_none() {
            let dir = dir.path().to_owned();
            return Err(OfflineError::Nothing { dir });
        }
        Ok(end)
    }

    fn last_membership(&self, dir: &Location) -> Result<StoredMembership, OfflineError> {
        let mut last = self.start.last_membership.clone();
        self.scan
            .for_each_after(&log_dir(dir), self.start.last_log_id, |entry| {
                if let EntryPayload::Membership(membership) = entry.payload {
                    last = StoredMembership::new(Some(entry.log_id), membership);
                }
            })?;
        Ok(last)
    }

    fn last_configuration(&self, dir: &Location) -> Result<Vec<StoredPeer>, OfflineError> {
        let last = self.last_membership(dir)?;
        let voters: BTreeSet<RaftId> = last.voter_ids().collect();
        let peers = last.nodes().map(|(id, peer)| StoredPeer {
            id: *id,
            peer: peer.clone(),
            is_voter: voters.contains(id),
        });
        Ok(peers.collect())
    }
}

fn log_dir(dir: &Location) -> Location {
    dir.join("raft").join("log")
}

fn snapshot_dir(dir: &Location) -> Location {
    dir.join("raft").join("snapshots")
}
