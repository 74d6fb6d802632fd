//! Takes back the raft data that a server has set aside, as when all servers got new node ids.
//! The functions do blocking I/O.

use std::collections::BTreeSet;
use std::path::Path;

use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::types::ClusterId;
use quorate_cluster::membership::cluster_id;

use super::backup::{RAFT, list, rename, sync};

/// Name of the record of the folder that the next start takes back.
const RECORD: &str = "take-back";

/// The folder with data of one of these clusters, unless there are several.
pub(crate) fn find(dir: &DataDir, clusters: &BTreeSet<ClusterId>) -> Option<String> {
    let mut folders = list(dir.path()?).ok()?.into_iter().filter_map(|folder| {
        let name = folder.file_name()?.to_str()?;
        let cluster = DataDir::peek(&folder, cluster_id::RECORD)?;
        let has_data = name.starts_with("former-") && folder.join(RAFT).is_dir();
        (has_data && clusters.contains(&cluster)).then(|| name.to_owned())
    });
    let first = folders.next()?;
    folders.next().is_none().then_some(first)
}

pub(crate) fn take_back_at_start(dir: &DataDir, folder: &str) -> Result<(), DataDirError> {
    dir.store(RECORD, &folder.to_owned())
}

/// The raft data moves last, so that a start after a crash finishes the job.
pub(super) fn take_back(dir: &DataDir, path: &Path) -> Result<(), DataDirError> {
    let Some(name) = dir.load::<String>(RECORD)? else {
        return Ok(());
    };
    let folder = path.join(name);
    if folder.join(RAFT).is_dir() {
        if path.join(RAFT).exists() {
            rename(&path.join(RAFT), &folder.join("unused-raft"))?;
        }
        for file in list(&folder)?.iter().filter(|file| file.is_file()) {
            rename(file, &path.join(file.file_name().unwrap_or_default()))?;
        }
        sync(path)?;
        rename(&folder.join(RAFT), &path.join(RAFT))?;
        sync(path)?;
    }
    dir.remove(RECORD)
}
