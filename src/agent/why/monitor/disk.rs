//! Warns before the disk of the data directory is full.

use std::path::Path;
use std::time::Duration;

use super::every;
use crate::agent::common::warnings::Warnings;
use crate::datadir::DataDir;
use crate::why::{Warning, WarningCode};

const POLL_INTERVAL: Duration = Duration::from_secs(5);
const MIB: u64 = 1 << 20;
/// The free space that an agent with little data needs: the fixed part of the manual's allowance.
const FREE_MIN: u64 = 64 * MIB;

/// Runs until the agent stops. Returns at once if the data directory is not on a disk.
pub(super) async fn run(dir: &DataDir, warnings: &Warnings) {
    let mut tick = every(POLL_INTERVAL);
    while dir.path().is_some() {
        tick.tick().await;
        let warning = dir.work(|dir| measure(dir.path()?)).await;
        warnings.set(WarningCode::DiskNearlyFull, warning);
    }
}

fn measure(dir: &Path) -> Option<Warning> {
    let disk = rustix::fs::statvfs(dir).ok()?;
    // Some network file systems report no sizes.
    let free = (disk.f_blocks > 0).then(|| disk.f_bavail.saturating_mul(disk.f_frsize))?;
    let snapshots = std::fs::read_dir(dir.join("raft/snapshots"));
    let files = snapshots.into_iter().flatten().flatten();
    let sizes = files.filter_map(|file| Some(file.metadata().ok()?.len()));
    nearly_full(dir, free, sizes.max().unwrap_or(0))
}

/// A server needs room for its next snapshot, and for a log that grows as large until then.
fn nearly_full(dir: &Path, free: u64, snapshot: u64) -> Option<Warning> {
    let needed = FREE_MIN.saturating_add(snapshot.saturating_mul(2));
    (free < needed).then(|| {
        let (dir, mib) = (dir.display(), needed / MIB);
        Warning::new(
            format!("the disk of {dir} has less than {mib} MiB free"),
            "Free space on this machine or enlarge the disk. A server stops when it is full.",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn needed_space_grows_with_the_state() {
        for (free, snapshot, warns) in [(63, 0, true), (64, 0, false), (263, 100, true)] {
            let warning = nearly_full(Path::new("/data"), free * MIB, snapshot * MIB);
            assert_eq!(warning.is_some(), warns, "{free} {snapshot}");
        }
    }
}
