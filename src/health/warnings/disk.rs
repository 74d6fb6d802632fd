//! Warns when the disk of the data directory is slow, and before it is full.

use std::io;
use std::path::Path;
use std::time::Duration;

use quorate_api::warnings::{PROBE_INTERVAL, Warnings};
use quorate_base::datadir::DataDir;
use quorate_base::host::every;
use quorate_base::telemetry::series;
use quorate_base::types::{Warning, WarningCode};
use quorate_cluster::Cluster;
use quorate_raft::Raft;
use tokio::time::Instant;

const MIB: u64 = 1 << 20;
/// The free space that an agent with little data needs: the fixed part of the manual's allowance.
const FREE_MIN: u64 = 64 * MIB;
/// A server creates a few files at a time, but other programs on the disk may create many.
const INODES_MIN: u64 = 1_000;

/// A sync is slow from this time on: thirty times as long as on a hard disk.
const SLOW: Duration = Duration::from_millis(300);
/// One slow sync shows in up to six polls. It raises a warning only if it took a second or more.
const POLLS_OF_ONE_SYNC: u32 = 6;
/// The times that the warning names, in seconds. Each change of its text wakes blocking requests.
const STEPS: [u64; 7] = [1, 2, 5, 10, 30, 60, 600];

/// The slow syncs since the disk was last fast for a while. An idle agent seldom writes.
#[derive(Debug, Default)]
pub(super) struct SlowSyncs {
    longest: Duration,
    slow_polls: u32,
    last: Option<Instant>,
}

impl SlowSyncs {
    /// Warns of slow syncs of the raft log, of snapshots and of records, including unfinished ones.
    pub(super) fn sample(&mut self, cluster: &Cluster, dir: &DataDir, warnings: &Warnings) {
        let of_raft = cluster.raft().map(Raft::slowest_sync);
        let slowest = dir.sync_times().slowest().max(of_raft.unwrap_or_default());
        if !slowest.is_zero() {
            series::DISK_SLOWEST_SYNC.record(slowest);
        }
        if let Some(time) = self.record(slowest) {
            let place = dir
                .path()
                .unwrap_or_else(|| Path::new("the data directory"));
            let name = cluster.gossip.own().name;
            let place = place.display();
            let warning = Warning::new(
                format!("a write to the disk of {place} has waited {time:?} or more for its fsync"),
                format!(
                    "Repair or replace the disk of {name}, or take other load off it. On a cloud \
                     volume, check its limit of operations per second."
                ),
            );
            warnings.note(WarningCode::DiskSlow, warning);
        }
    }

    /// Records one poll. Returns the time to warn of, if any.
    fn record(&mut self, slowest: Duration) -> Option<Duration> {
        if slowest < SLOW {
            return None;
        }
        let counts_for = WarningCode::DiskSlow.clear_after();
        if self.last.is_some_and(|at| at.elapsed() > counts_for) {
            *self = Self::default();
        }
        self.longest = self.longest.max(slowest);
        self.slow_polls = self.slow_polls.saturating_add(1);
        self.last = Some(Instant::now());
        let mut steps = STEPS.into_iter().map(Duration::from_secs);
        let step = steps.rfind(|step| *step <= self.longest);
        step.or_else(|| (self.slow_polls > POLLS_OF_ONE_SYNC).then_some(SLOW))
    }
}

/// Runs until the agent stops. Returns at once if the data directory is not on a disk.
pub(super) async fn watch_space(dir: &DataDir, warnings: &Warnings) {
    let mut tick = every(PROBE_INTERVAL);
    while dir.path().is_some() {
        tick.tick().await;
        if let Some(Ok(warning)) = dir.work(|dir| dir.path().map(measure)).await {
            warnings.set(WarningCode::DiskNearlyFull, warning);
        }
    }
}

fn measure(dir: &Path) -> io::Result<Option<Warning>> {
    let disk = rustix::fs::statvfs(dir)?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    let snapshots = std::fs::read_dir(dir.join("raft/snapshots"));
    let files = snapshots.into_iter().flatten().flatten();
    let sizes = files.filter_map(|file| Some(file.metadata().ok()?.len()));
    let warning = nearly_full(dir, free, sizes.max().unwrap_or(0))
        .or_else(|| few_inodes(dir, disk.f_favail, disk.f_files));
    // Some network file systems report no sizes.
    Ok(if disk.f_blocks > 0 { warning } else { None })
}

/// File systems that create inodes as they need them, such as Btrfs, report a total of zero.
fn few_inodes(dir: &Path, free: u64, total: u64) -> Option<Warning> {
    (total > 0 && free < INODES_MIN).then(|| {
        let dir = dir.display();
        Warning::new(
            format!("the disk of {dir} has fewer than {INODES_MIN} inodes free"),
            "Delete files that are not needed; `du --inodes -x` finds the folders with the most. \
             A server stops when it cannot create a file.",
        )
    })
}

/// A server needs room for its next snapshot, and for a log that grows as large until then.
fn nearly_full(dir: &Path, free: u64, snapshot: u64) -> Option<Warning> {
    let needed = FREE_MIN.saturating_add(snapshot.saturating_mul(2));
    (free < needed).then(|| {
        let dir = dir.display();
        let mib = needed / MIB;
        Warning::new(
            format!("the disk of {dir} has less than {mib} MiB free"),
            "Free space on this machine or enlarge the disk. A server stops when it is full.",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn long_or_repeated_slow_syncs_warn_until_the_disk_has_been_fast_for_a_while() {
        let mut slow = SlowSyncs::default();
        let millis = Duration::from_millis;
        for _ in 0..POLLS_OF_ONE_SYNC {
            assert_eq!(slow.record(millis(400)), None);
        }
        assert_eq!(slow.record(millis(400)), Some(SLOW));
        assert_eq!(slow.record(millis(2_600)), Some(millis(2_000)));
        assert_eq!(slow.record(millis(5)), None);
        assert_eq!(slow.record(millis(400)), Some(millis(2_000)));
        tokio::time::advance(WarningCode::DiskSlow.clear_after() + SLOW).await;
        assert_eq!(slow.record(millis(1_000)), Some(millis(1_000)));
    }

    #[test]
    fn lack_of_inodes_warns_where_the_file_system_counts_them() {
        for (free, total, warns) in [(999, 65_536, true), (1_000, 65_536, false), (0, 0, false)] {
            let warning = few_inodes(Path::new("/data"), free, total);
            assert_eq!(warning.is_some(), warns, "{free} of {total}");
        }
    }

    #[test]
    fn needed_space_grows_with_the_state() {
        for (free, snapshot, warns) in [(63, 0, true), (64, 0, false), (263, 100, true)] {
            let warning = nearly_full(Path::new("/data"), free * MIB, snapshot * MIB);
            assert_eq!(warning.is_some(), warns, "{free} {snapshot}");
        }
    }
}
