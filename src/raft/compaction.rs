//! Decides when to take a snapshot, and how much of the log to purge after it.
//!
//! A snapshot writes the whole state. With a fixed number of entries between snapshots, the
//! amortized cost of a write would grow with the state. So the interval grows with the key count.
//!
//! Entries differ in size by a factor of 100,000, so bytes count too. The log may hold one *budget*
//! of bytes after the last snapshot, and one before it. The budget is the size of that snapshot: a
//! longer log would take longer to replay or to send than a snapshot.
//!
//! A restore passes a whole backup through the log. Its upload causes no snapshot, which would only
//! store it again. Its end causes one, after which the whole log goes, so that a start reads the
//! restored state once.
//!
//! The snapshot of a recovery delays all locks, and would do so again at each start. So the end of
//! that delay causes a snapshot too.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use openraft::errors::Fatal;
use quorate_base::host::lock;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::machine::{Machine, Published};
use super::network::Connector;
use super::snapshot::SnapshotStore;
use super::type_config::{Entry, LogId, TypeConfig, encoded_len};

/// The smallest budget, in bytes. The default number of entries between snapshots fits into it if
/// they have 1 KiB each, and the log of a small state fits on a disk of 64 MiB.
const BUDGET_MIN: u64 = 16 << 20;

/// The precision of [`LogSizes`], in bytes.
const MARK_BYTES: u64 = 1 << 20;

/// Makes snapshots rarer as the state grows: at least `keys / KEYS_PER_ENTRY` log entries lie
/// between two snapshots. For example, with 400,000 keys a snapshot is taken every 50,000 entries.
/// A smaller value would make the log longer and a restart slower.
const KEYS_PER_ENTRY: u64 = 8;

/// Caps the number of log entries between snapshots at this multiple of `snapshot_threshold`. The
/// larger the state, the less often it is snapshotted. Without a cap, `snapshot_threshold` would
/// therefore not limit the log's size.
const THRESHOLDS_MAX: u64 = 8;

/// The sizes of the entries that were applied since startup and are not purged yet.
#[derive(Debug, Default)]
pub(super) struct LogSizes {
    runs: Mutex<VecDeque<Run>>,
    /// See [`Self::restored`].
    restored: AtomicU64,
}

/// Consecutive entries of about [`MARK_BYTES`].
#[derive(Debug)]
struct Run {
    last: u64,
    bytes: u64,
}

impl LogSizes {
    /// Counts an entry that is being applied.
    pub(super) fn record(&self, entry: &Entry) {
        let bytes = u64::try_from(encoded_len(entry)).unwrap_or(u64::MAX);
        let (mut runs, last) = (lock(&self.runs), entry.log_id.index());
        match runs.back_mut().filter(|run| run.bytes < MARK_BYTES) {
            Some(run) => (run.last, run.bytes) = (last, run.bytes.saturating_add(bytes)),
            None => runs.push_back(Run { last, bytes }),
        }
    }

    /// Notes that the entry at `index` has ended the restore of a backup with this many `bytes`. A
    /// small one is replayed as quickly as any other entries.
    pub(super) fn record_restore(&self, index: u64, bytes: usize) {
        if u64::try_from(bytes).is_ok_and(|bytes| bytes >= BUDGET_MIN) {
            self.restored.store(index + 1, Ordering::Relaxed);
        }
    }

    /// The index after the last large restore; 0 if there was none.
    pub(super) fn restored(&self) -> u64 {
        self.restored.load(Ordering::Relaxed)
    }

    /// The bytes of the entries from index `start` on.
    fn since(&self, start: u64) -> u64 {
        let runs = lock(&self.runs);
        let later = runs.iter().rev().take_while(|run| run.last >= start);
        later.map(|run| run.bytes).sum()
    }

    /// Returns the index from which the entries before `end` fit into `budget`, and forgets the
    /// earlier ones.
    fn trim(&self, end: u64, budget: u64) -> u64 {
        let (mut runs, mut bytes) = (lock(&self.runs), 0);
        let mut covered = runs.iter().rev().filter(|run| run.last < end);
        let too_old = covered.find(|run| {
            bytes += run.bytes;
            bytes > budget
        });
        let start = too_old.map_or(0, |run| run.last + 1);
        runs.retain(|run| run.last >= start);
        start
    }
}

/// The two counts of [`RaftConfig`](super::RaftConfig) that may change while raft runs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Counts {
    pub(super) snapshot_threshold: u64,
    pub(super) trailing_logs: u64,
}

/// Triggers the snapshots and purges of one raft node.
pub(super) struct Compaction {
    raft: openraft::Raft<TypeConfig, Machine>,
    published: Arc<Published>,
    snapshots: Arc<SnapshotStore>,
    counts: watch::Receiver<Counts>,
    /// The first index that the budget has room for. openraft does not purge what it is still
    /// sending, so replication of earlier entries must be broken off.
    kept_from: Arc<AtomicU64>,
}

impl Compaction {
    /// Spawns the task, which runs until raft stops.
    pub(super) fn spawn(
        raft: &openraft::Raft<TypeConfig, Machine>,
        published: &Arc<Published>,
        connector: &Connector,
        counts: watch::Receiver<Counts>,
    ) {
        let compaction = Self {
            raft: raft.clone(),
            published: Arc::clone(published),
            snapshots: Arc::clone(&connector.snapshots),
            counts,
            kept_from: Arc::clone(&connector.kept_from),
        };
        tokio::spawn(compaction.run());
    }

    async fn run(self) -> Option<()> {
        let raft = &self.raft;
        let count = |last: Option<LogId>| last.map_or(0, |id| id.index().saturating_add(1));
        let (mut applied, mut snapshot) =
            (raft.watch_apply_progress(), raft.watch_snapshot_progress());
        let (mut triggered, mut purged) = (None, 0);
        loop {
            let covered = count(snapshot.get());
            if covered > purged {
                purged = covered;
                self.purge(covered).await.ok()?;
            }
            let threshold = self.counts.borrow().snapshot_threshold;
            let entries = count(applied.get()).saturating_sub(covered);
            let uploaded = u64::try_from(self.published.shared_state().upload_bytes());
            let budget = self.budget().saturating_add(uploaded.unwrap_or(u64::MAX));
            let budgets = self.published.log_sizes.since(covered) / budget;
            let is_restored = self.published.log_sizes.restored() > covered;
            let is_due =
                entries >= threshold && entries >= self.published.key_count() / KEYS_PER_ENTRY;
            let (now, delay_end) = (
                Instant::now(),
                self.published.lock_delays.stored_for_all_keys(),
            );
            // A snapshot replaces the last one only if it has a later entry.
            let has_spent_delay = delay_end.is_some_and(|end| end <= now) && entries > 0;
            let is_overdue = entries / threshold >= THRESHOLDS_MAX
                || budgets > 0
                || is_restored
                || has_spent_delay;
            // openraft ignores a snapshot request while it is already writing a snapshot. So
            // request again when that snapshot is done, or after another threshold or budget.
            let round = Some((
                covered,
                entries / threshold,
                budgets,
                is_restored,
                has_spent_delay,
            ));
            if triggered != round && (is_due || is_overdue) {
                triggered = round;
                raft.trigger().snapshot().await.ok()?;
            }
            tokio::select! {
                () = self.snapshots.lost() => raft.trigger().snapshot().await.ok()?,
                () = sleep_until(delay_end.unwrap_or(now)), if delay_end > Some(now) => {}
                changed = applied.changed() => changed.ok()?,
                changed = snapshot.changed() => changed.ok()?,
            }
        }
    }

    /// Purges the log after a snapshot of `covered` entries, except for the trailing entries.
    async fn purge(&self, covered: u64) -> Result<(), Fatal<TypeConfig>> {
        let by_bytes = self.published.log_sizes.trim(covered, self.budget());
        let by_count = covered.saturating_sub(self.counts.borrow().trailing_logs);
        let by_restore = Some(self.published.log_sizes.restored()).filter(|end| *end <= covered);
        let start = by_bytes.max(by_count).max(by_restore.unwrap_or_default());
        if let Some(last) = start.checked_sub(1) {
            self.raft.trigger().purge_log(last).await?;
        }
        self.kept_from.fetch_max(by_bytes, Ordering::Relaxed);
        Ok(())
    }

    fn budget(&self) -> u64 {
        self.snapshots.bytes().max(BUDGET_MIN)
    }
}
