//! Enforces `server_rejoin_age_max`: a server that was offline for too long may not rejoin with its
//! old data.
//!
//! The old data may be the only copy, for example if all servers were offline. The error message
//! therefore advises deleting the data only if the other servers are healthy. The limit does not
//! apply if the server is its cluster's only voter.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::datadir::{DataDir, Reset};
use quorate_base::host::{CLOCK_TOLERANCE_MS, Clock, sleep_to_tick};
use quorate_base::log::warn;
use quorate_base::types::{RaftId, chain};
use quorate_raft::offline;
use tokio::time::Instant;

use super::ServerError;

/// Name of a file in the data directory. The file records when this server was last running, in
/// milliseconds since the Unix epoch.
pub(super) const RECORD: &str = "last-seen";

/// How often a running server updates its `last-seen` timestamp on disk (as in Consul).
const NOTE_EVERY: Duration = Duration::from_hours(1);
/// Interval between checks for a jump of the system clock. After a jump, the server rewrites its
/// `last-seen` timestamp on disk.
///
/// For example, a machine without a clock battery boots with an old date and then syncs its time.
/// With the old timestamp, the next start would conclude that the server had been offline for a
/// long time.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Refuses to start a server that last ran too long ago. The check is skipped if the clock went
/// back, or if the `last-seen` file is missing, as in data directories of older versions. Does
/// blocking I/O.
pub fn check(dir: &DataDir, own: RaftId, max: Duration, now_ms: u64) -> Result<(), ServerError> {
    let last: Option<u64> = dir.load(RECORD)?;
    let away = last.map_or(0, |last| now_ms.saturating_sub(last));
    if Duration::from_millis(away) <= max || is_only_voter(dir, own) {
        return Ok(());
    }
    let hours = away / 3_600_000;
    let max_hours = max.as_secs() / 3_600;
    let path = dir.path().map_or_default(PathBuf::from);
    // The message begins with Consul's wording.
    Err(ServerError::Refused(format!(
        "refusing to rejoin cluster because server has been offline for more than the configured \
         server_rejoin_age_max ({max_hours}h0m0s): it was last seen {hours} hours ago; raise the \
         setting if the other servers were offline too, because {} may hold the only copy of the \
         data; only if the others are running and healthy, {}, so that it rejoins as a new \
         server; if it was not offline for that long, correct the clock, or remove \
         last-seen.record from that directory if the clock was wrong earlier",
        path.display(),
        Reset::of(&path)
    )))
}

/// Tells the clock when this server last ran. Does blocking I/O.
pub(crate) fn recall(dir: &DataDir, clock: &Clock) -> Result<(), ServerError> {
    if let Some(then_ms) = dir.load(RECORD)? {
        clock.recall(then_ms);
    }
    Ok(())
}

/// Whether this server is the only voter, so that it cannot have missed anything. Returns false if
/// the raft data cannot be read.
fn is_only_voter(dir: &DataDir, own: RaftId) -> bool {
    let stored = dir.location().map(|location| offline::look(location, own));
    stored.is_some_and(|stored| stored.is_ok_and(|stored| stored.voters() == BTreeSet::from([own])))
}

/// Keeps the `last-seen` timestamp on disk up to date. Writes it immediately, then every hour and
/// after each jump of the system clock. It is the latest time that it may be, so that a clock that
/// is behind does not make the next start fail.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub async fn run(dir: DataDir, clock: Arc<Clock>) {
    loop {
        let noted = Instant::now();
        let noted_ms = clock.latest_ms();
        note(&dir, noted_ms).await;
        loop {
            sleep_to_tick(POLL_INTERVAL).await;
            let passed = noted.elapsed();
            if passed >= NOTE_EVERY || clock_jumped(noted_ms, clock.latest_ms(), passed) {
                break;
            }
        }
    }
}

/// Stores `now_ms` as the time at which this server was last running.
pub async fn note(dir: &DataDir, now_ms: u64) {
    if let Err(error) = dir.work(move |dir| dir.store(RECORD, &now_ms)).await {
        warn!(target: "agent.server", error = %chain(&error), "cannot record that this server is running");
    }
}

/// Returns whether the wall clock jumped between the readings `then_ms` and `now_ms`. `passed` is
/// the time that really elapsed between them.
fn clock_jumped(then_ms: u64, now_ms: u64, passed: Duration) -> bool {
    let expected = Duration::from_millis(then_ms).saturating_add(passed);
    Duration::from_millis(now_ms).abs_diff(expected) > Duration::from_millis(CLOCK_TOLERANCE_MS)
}

#[cfg(test)]
mod tests {
    use quorate_base::host::Real;

    use super::*;

    #[test]
    fn start_fails_after_rejoin_age() {
        let hour = 3_600_000_u64;
        let max = Duration::from_hours(168);
        let rows = [
            (None, 1_000 * hour, true),
            (Some(0), 168 * hour, true),
            (Some(0), 168 * hour + 1, false),
            (Some(hour), 169 * hour, true),
            // The clock went back.
            (Some(1_000 * hour), hour, true),
        ];
        for (last, now, may) in rows {
            let dir = DataDir::memory();
            if let Some(last) = last {
                dir.store(RECORD, &last).unwrap();
            }
            assert_eq!(
                check(&dir, RaftId::new(1), max, now).is_ok(),
                may,
                "{last:?} {now}"
            );
        }
    }

    #[test]
    fn clock_jump_is_detected() {
        let hour = 3_600_000_u64;
        let passed = Duration::from_secs(10);
        let rows = [
            (hour + 10_000, false),
            (hour + 69_000, false),
            (hour + 71_000, true),
            (337 * hour, true),
            // It went back.
            (0, true),
        ];
        for (now, set) in rows {
            assert_eq!(clock_jumped(hour, now, passed), set, "{now}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn running_server_records_time_hourly() {
        let dir = DataDir::memory();
        let noting = tokio::spawn(run(dir.clone(), Arc::new(Clock::new(Arc::new(Real)))));
        let is_noted = || dir.load::<u64>(RECORD).unwrap() > Some(0);
        let noted = async || {
            while !is_noted() {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        };
        let within = Duration::from_mins(61);
        for _ in 0..3 {
            tokio::time::timeout(within, noted()).await.unwrap();
            dir.store(RECORD, &0_u64).unwrap();
        }
        noting.abort();
    }
}
