//! `auto_reload_config`: requests a reload when a configuration file or a certificate has changed.
//!
//! The files are polled, because file system notifications would miss the replacement of a symbolic
//! link further up the path. Kubernetes updates mounted files by replacing such a link.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::settings::Settings;

/// Interval between checks for changed configuration files. Consul batches file changes over the
/// same period.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// Maps each watched file to a fingerprint: its inode, its size, and its change time in seconds and
/// nanoseconds.
type Versions = BTreeMap<PathBuf, (u64, u64, i64, i64)>;

/// Returns a future that requests a reload whenever a configuration file or certificate changes. It
/// detects changes from the time of this call, and never completes.
pub(crate) fn watch(settings: Arc<Settings>) -> impl Future<Output = ()> {
    let loaded = versions(&settings.now().watched_paths());
    poll(settings, loaded)
}

async fn poll(settings: Arc<Settings>, mut loaded: Versions) {
    let mut previous = loaded.clone();
    loop {
        sleep(POLL_EVERY).await;
        let paths = settings.now().watched_paths();
        let Ok(current) = spawn_blocking(move || versions(&paths)).await else {
            return;
        };
        // Reload only once two consecutive polls see the same files. Otherwise a new certificate
        // could be loaded before its key has been written.
        if current == previous && current != loaded {
            // Ignore the result: a failed reload logs its own error, and is retried after the next
            // change.
            drop(settings.request_reload().await);
            loaded.clone_from(&current);
        }
        previous = current;
    }
}

/// Reads the inode, size and change time of each file in `paths`. For a directory, reads those of
/// the files in it, without recursing.
fn versions(paths: &[PathBuf]) -> Versions {
    let files = |path: &Path| match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| entry.path()).collect(),
        Err(_no_directory) => vec![path.to_owned()],
    };
    let version = |path: PathBuf| {
        let file = fs::metadata(&path).ok().filter(fs::Metadata::is_file)?;
        Some((
            path,
            (file.ino(), file.size(), file.ctime(), file.ctime_nsec()),
        ))
    };
    // Skip log files: each reload writes to the log, and that write would trigger another reload.
    let is_log = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "log");
    paths
        .iter()
        .flat_map(|path| files(path))
        .filter(|path| !is_log(path))
        .filter_map(version)
        .collect()
}
