//! Takes back the data that a server has set aside, as when all servers were reset or got new node
//! ids. The functions do blocking I/O.

use std::collections::BTreeSet;
use std::path::Path;

use quorate_base::datadir::{DataDir, DataDirError, failed, reset_number};
use quorate_base::host::{Location, create_private_dir};
use quorate_base::types::ClusterId;
use quorate_cluster::membership::cluster_id;
use quorate_raft::offline;

use super::backup::{RAFT, list, rename, sync};

/// Name of the record of the folder that the next start takes back.
const RECORD: &str = "take-back";
/// Where a folder that is taken back keeps the files that it displaces.
const UNUSED: &str = "unused";

/// A folder with raft data. The order of the fields makes the newest data the greatest.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Kept {
    cluster_number: u64,
    /// The term and the index of the last entry; `None` also if the log is damaged.
    last: Option<(u64, u64)>,
    reset_number: Option<u32>,
    name: String,
}

impl Kept {
    fn read(folder: &Path, clusters: &BTreeSet<ClusterId>) -> Option<Self> {
        let name = folder.file_name()?.to_str()?;
        let reset_number = reset_number(name);
        let is_set_aside = reset_number.is_some() || name.starts_with("former-");
        if !is_set_aside || !folder.join(RAFT).is_dir() {
            return None;
        }
        let cluster = DataDir::peek(folder, cluster_id::RECORD);
        let cluster: ClusterId = cluster.filter(|cluster| clusters.contains(cluster))?;
        let last = offline::last_entry(&Location::real(folder)).ok().flatten();
        Some(Self {
            cluster_number: cluster.number(),
            last: last.map(|(index, term)| (term, index)),
            reset_number,
            name: name.to_owned(),
        })
    }
}

/// The folder with the newest data of one of these clusters.
pub(crate) fn find(dir: &DataDir, clusters: &BTreeSet<ClusterId>) -> Option<String> {
    let folders = list(dir.path()?).ok()?;
    let kept = folders
        .iter()
        .filter_map(|folder| Kept::read(folder, clusters));
    kept.max().map(|newest| newest.name)
}

pub(crate) fn take_back_at_start(dir: &DataDir, folder: &str) -> Result<(), DataDirError> {
    dir.store(RECORD, &folder.to_owned())
}

/// Takes a folder back, if the operator has asked for that. Call this before anything else reads the
/// data directory, because the folder of a reset also has the node id and the gossip keys.
///
/// # Errors
/// If a file cannot be moved. The agent must not start then, and its next start goes on from there.
pub fn take_back(dir: &DataDir) -> Result<(), DataDirError> {
    let Some((path, name)) = dir.path().zip(dir.load::<String>(RECORD)?) else {
        return Ok(());
    };
    let folder = path.join(name);
    if folder.join(RAFT).is_dir() {
        let entries = list(&folder)?;
        let names = entries
            .iter()
            .filter_map(|entry| entry.file_name()?.to_str());
        let stays =
            |name: &str| name == RAFT || name.starts_with(UNUSED) || name.starts_with(RECORD);
        // The raft data moves last, so that a start after a crash finishes the job.
        for name in names.filter(|name| !stays(name)).chain([RAFT]) {
            move_up(&folder, name, path)?;
        }
    }
    dir.remove(RECORD)
}

/// Moves an entry of `folder` into the data directory, and keeps the one whose place it takes.
fn move_up(folder: &Path, name: &str, dir: &Path) -> Result<(), DataDirError> {
    let target = dir.join(name);
    if target.exists() {
        let unused = folder.join(UNUSED);
        create_private_dir(&unused).map_err(failed("create", &unused))?;
        // A raft id that is set aside a second time gets the same folder.
        let mut kept = unused.join(name);
        while kept.exists() {
            kept.add_extension("next");
        }
        rename(&target, &kept)?;
    }
    rename(&folder.join(name), &target)?;
    sync(dir)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const OLD: ClusterId = ClusterId::new(7);

    /// Gives the directory data of `cluster`, in which each file holds `text`.
    fn fill(dir: &DataDir, cluster: ClusterId, text: &str) {
        dir.store(cluster_id::RECORD, &cluster).unwrap();
        for file in FILES {
            let path = dir.path().unwrap().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
    }

    const FILES: [&str; 5] = [
        "node-id",
        "raft-id",
        "raft/data",
        "serf/local.keyring",
        "services/web",
    ];

    fn reset(dir: &DataDir) {
        dir.request_reset().unwrap();
        dir.finish_reset().unwrap();
    }

    #[test]
    fn newest_folder_of_a_known_cluster_is_found() {
        let root = tempfile::tempdir().unwrap();
        let dir = DataDir::open(Location::real(root.path())).unwrap();
        let (later, other) = (OLD.successor(9 << 64), ClusterId::new(8 << 64));
        // Ten folders, so that the order of the names is not that of the numbers.
        for cluster in [later].into_iter().chain([OLD; 9]).chain([other]) {
            fill(&dir, cluster, "");
            reset(&dir);
        }
        assert_eq!(find(&dir, &[OLD].into()).unwrap(), "reset-10");
        assert_eq!(find(&dir, &[OLD, later].into()).unwrap(), "reset-1");
        assert_eq!(find(&dir, &[].into()), None);
    }

    #[test]
    fn reset_is_undone_whole_also_after_a_crash_and_nothing_is_deleted() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        let dir = DataDir::open(Location::real(root.path())).unwrap();
        fill(&dir, OLD, "old");
        reset(&dir);
        fill(&dir, ClusterId::new(8), "new");
        take_back_at_start(&dir, "reset-1").unwrap();
        move_up(&path("reset-1"), "node-id", root.path()).unwrap();

        take_back(&dir).unwrap();
        for file in FILES {
            assert_eq!(fs::read_to_string(path(file)).unwrap(), "old");
            let displaced = path("reset-1/unused").join(file);
            assert_eq!(fs::read_to_string(displaced).unwrap(), "new");
        }
        assert_eq!(dir.load(cluster_id::RECORD).unwrap(), Some(OLD));
        assert_eq!(find(&dir, &[OLD].into()), None);
    }
}
