//! Decides what a server stores when it stops, and whether a cluster has ended without losing a write.
//!
//! Every acknowledged write is in the logs of a majority of the voters. So once a majority has stopped,
//! and the store has the longest of their logs, the store has every write, and no further one can follow.

use std::collections::BTreeSet;

use quorate_base::types::RaftId;
use serde::{Deserialize, Serialize};

use super::records::{AsText, AsTexts, Backup, Position};

/// What a stopped server does about the newest backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LastBackup {
    /// The newest backup has all that this server has.
    Covered,
    Store,
    /// The cluster's data went back. Note that in the manifest, and then store.
    StoreAfterRevert,
}

/// Decides for a server whose log ends at `own`. `has_led_since` says whether it has led with a quorum
/// after `newest` was taken.
pub fn last_backup(own: Position, newest: Backup, has_led_since: bool) -> LastBackup {
    if own.lacks(newest.committed()) {
        // A leader has all earlier writes, and so has a log with an entry of a later term. Any other
        // server may just lag.
        let has_later_term = newest.position.term.is_some() && own.term > newest.position.term;
        if has_led_since || has_later_term {
            LastBackup::StoreAfterRevert
        } else {
            LastBackup::Covered
        }
    } else if own.outranks(newest.position) {
        LastBackup::Store
    } else {
        LastBackup::Covered
    }
}

/// Says that a server has stopped. The server removes this from the manifest when it runs again.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Stop {
    #[serde(with = "AsText")]
    pub server: RaftId,
    /// The term of the log's last entry.
    pub term: u64,
    /// The index of that entry.
    pub index: u64,
    /// The voters according to that log.
    #[serde(with = "AsTexts")]
    pub voters: BTreeSet<RaftId>,
    /// The position of the backup that covers the log; `None` if the server has left that to its leader.
    pub backup: Option<Position>,
}

/// Whether a backup at this position has every write that the cluster has acknowledged.
pub(crate) fn is_complete(backup: Position, stops: &[Stop]) -> bool {
    let latest = stops
        .iter()
        .max_by_key(|stop| (stop.term, stop.index, stop.backup));
    let Some(Stop {
        voters,
        backup: Some(last),
        ..
    }) = latest
    else {
        return false;
    };
    let has_stopped = |voter: &&RaftId| stops.iter().any(|stop| stop.server == **voter);
    let stopped = voters.iter().filter(has_stopped).count();
    // Two servers may store the same writes at once, and differ only by an election.
    let has_log = backup.index == last.index || !backup.lacks(*last);
    stopped * 2 > voters.len() && has_log
}
