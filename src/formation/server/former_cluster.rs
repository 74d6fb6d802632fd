//! Remembers the cluster that a server has served before a reset, so that servers that were all reset
//! form no empty cluster in its place (ADR 37). The functions do blocking I/O.
//!
//! The memory is not in the ledger, where it would also keep the server out of every other cluster. A
//! reset is how a server moves to one.

use quorate_autojoin::bootstrap::Ledger;
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::types::{ClusterId, Named};
use quorate_cluster::membership::cluster_id::Membership;
use serde::{Deserialize, Serialize};

use crate::bootstrap::RECORD as LEDGER;

const RECORD: &str = "former-cluster";

#[derive(Debug, Serialize, Deserialize)]
struct FormerCluster {
    id: ClusterId,
}

pub(super) fn load(dir: &DataDir) -> Result<Option<ClusterId>, DataDirError> {
    let stored: Option<Named<FormerCluster>> = dir.load(RECORD)?;
    Ok(stored.map(|Named(former)| former.id))
}

/// Sets what the server remembers. The record passes through resets, so it also follows a new raft id.
pub(super) fn store(dir: &DataDir, cluster: Option<ClusterId>) -> Result<(), DataDirError> {
    match cluster {
        Some(id) => dir.store(RECORD, &Named(FormerCluster { id })),
        None => dir.remove(RECORD),
    }
}

/// Takes the memory from the folder of the last reset. Call this before the first raft id is created.
/// A machine image has no such folder, and so remembers nothing.
pub(super) fn recall(dir: &DataDir) -> Result<(), DataDirError> {
    match dir.before_reset()?.as_ref().and_then(cluster_of) {
        Some(cluster) => store(dir, Some(cluster)),
        None => Ok(()),
    }
}

/// A damaged file may have been the reason for the reset, so no error counts here.
fn cluster_of(kept: &DataDir) -> Option<ClusterId> {
    if matches!(kept.known_raft_id(), Ok(None)) {
        // The data is that of a client.
        return None;
    }
    let ledger = kept.load::<Ledger>(LEDGER).ok().flatten();
    let in_ledger = ledger.and_then(|ledger| ledger.cluster());
    let Some(cluster) = in_ledger.or_else(|| Membership::remembered(kept).ok()?) else {
        // The server was reset again while it waited.
        return load(kept).ok()?;
    };
    // Nothing is left of a cluster in which the server never met another agent.
    let was_alone = kept.peers().is_ok_and(|peers| peers.is_empty());
    (!was_alone).then_some(cluster)
}

#[cfg(test)]
mod tests {
    use quorate_base::host::Location;
    use quorate_base::types::NodeId;
    use quorate_cluster::membership::cluster_id;

    use super::*;

    const OLD: ClusterId = ClusterId::new(7);

    /// Takes these steps on a server of `OLD`, starts it, and returns what it remembers.
    fn remembered_after(steps: &str) -> Option<ClusterId> {
        let root = tempfile::tempdir().unwrap();
        let dir = DataDir::open(Location::real(root.path())).unwrap();
        dir.new_raft_id().unwrap();
        dir.store(cluster_id::RECORD, &OLD).unwrap();
        let peer = (NodeId::new(2), ([10, 0, 0, 2], 8301).into());
        dir.store_peers(&[peer]).unwrap();
        for step in steps.split(' ').chain(["start"]) {
            match step {
                "reset" | "forget" => {
                    dir.request_reset().unwrap();
                    if step == "forget" {
                        dir.forget_at_reset().unwrap();
                    }
                    dir.finish_reset().unwrap();
                }
                "start" => {
                    recall(&dir).unwrap();
                    dir.new_raft_id().unwrap();
                }
                "alone" => dir.store_peers(&[]).unwrap(),
                "damage" => std::fs::write(root.path().join("founding.record"), "x").unwrap(),
                "delete" => std::fs::remove_dir_all(root.path().join("reset-1")).unwrap(),
                other => panic!("{other}"),
            }
        }
        load(&dir).unwrap()
    }

    #[test]
    fn memory_outlasts_repeated_resets_and_ends_on_request() {
        for (steps, remembers) in [
            ("reset", true),
            ("reset reset", true),
            ("reset start reset", true),
            ("reset start delete reset", true),
            ("damage reset", true),
            ("forget", false),
            ("reset forget", false),
            ("forget reset", false),
            ("reset start forget", false),
            ("forget start reset", false),
            ("reset delete", false),
            ("alone reset", false),
        ] {
            assert_eq!(remembered_after(steps), remembers.then_some(OLD), "{steps}");
        }
    }

    #[test]
    fn bytes_of_the_record_are_pinned() {
        quorate_formats::pin::<Named<FormerCluster>>("record-former-cluster");
    }
}
