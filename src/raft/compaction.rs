//! Decides when to take a snapshot. After each snapshot, openraft purges old log entries.
//!
//! A snapshot writes the whole state. With a fixed number of entries between snapshots, the
//! amortized cost of a write would grow with the state. So the interval grows with the key count.

use std::sync::Arc;

use super::RaftConfig;
use super::machine::{Machine, Published};
use super::type_config::{LogId, TypeConfig};

/// Makes snapshots rarer as the state grows: at least `keys / KEYS_PER_ENTRY` log entries lie
/// between two snapshots. For example, with 400,000 keys a snapshot is taken every 50,000 entries.
/// A smaller value would make the log longer and a restart slower.
const KEYS_PER_ENTRY: u64 = 8;

/// Caps the number of log entries between snapshots at this multiple of `snapshot_threshold`. The
/// larger the state, the less often it is snapshotted. Without a cap, `snapshot_threshold` would
/// therefore not limit the log's size.
const THRESHOLDS_MAX: u64 = 8;

/// Triggers snapshots until raft stops.
pub(super) async fn run(
    raft: openraft::Raft<TypeConfig, Machine>,
    published: Arc<Published>,
    config: RaftConfig,
) -> Option<()> {
    let threshold = config.snapshot_threshold;
    let count = |last: Option<LogId>| last.map_or(0, |id| id.index().saturating_add(1));
    let (mut applied, mut snapshot) = (raft.watch_apply_progress(), raft.watch_snapshot_progress());
    let mut triggered = None;
    loop {
        let covered = count(snapshot.get());
        let entries = count(applied.get()).saturating_sub(covered);
        // openraft ignores a snapshot request while it is already writing a snapshot. So request
        // again when that snapshot is done, or after another `threshold` entries.
        let round = Some((covered, entries / threshold));
        if triggered != round
            && entries >= threshold
            && (entries / threshold >= THRESHOLDS_MAX
                || entries >= published.key_count() / KEYS_PER_ENTRY)
        {
            triggered = round;
            raft.trigger().snapshot().await.ok()?;
        }
        tokio::select! {
            changed = applied.changed() => changed.ok()?,
            changed = snapshot.changed() => changed.ok()?,
        }
    }
}
