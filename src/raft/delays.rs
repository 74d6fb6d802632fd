//! Tracks lock delays. When a session ends while it holds the lock on a key, no one can lock that
//! key for a while.
//!
//! The delay exists because the previous holder may not know yet that it lost the lock. Every
//! server starts its own timer when it applies the log entry that ends the session. The delay
//! therefore survives a leader change, and starts over when a server restarts and replays that entry.
//! A snapshot holds no delays, so [compaction](super::compaction) waits for them while it can.

use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::host::lock;
use crate::state::Changes;

/// Maximum lock delay. A lock delay keeps a key from being locked after its holder's session ends.
/// If a session requests a longer delay, this maximum applies.
const DELAY_MAX: Duration = Duration::from_mins(1);
/// Looking for ended delays visits all of them, so it is done no more often than this.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// Keys that cannot be locked yet.
#[derive(Debug, Default)]
pub(super) struct LockDelays(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    /// When each delay ends, by the hash of its key. The key itself may be long, and no longer
    /// counts towards the quota once it is deleted.
    until: HashMap<u64, Instant>,
    /// When the last of them ends.
    last_end: Option<Instant>,
    swept: Option<Instant>,
}

impl Table {
    fn hash(&self, key: &str) -> u64 {
        self.until.hasher().hash_one(key)
    }

    fn sweep(&mut self, now: Instant) {
        if self.swept.is_none_or(|at| at + SWEEP_INTERVAL <= now) {
            self.swept = Some(now);
            self.until.retain(|_, until| *until > now);
            self.until.shrink_to(2 * self.until.len());
        }
    }
}

impl LockDelays {
    pub(super) fn record(&self, changes: &Changes) {
        if changes.lock_delays.is_empty() {
            return;
        }
        let (now, mut table) = (Instant::now(), lock(&self.0));
        table.sweep(now);
        for (key, delay) in &changes.lock_delays {
            let hash = table.hash(key.as_str());
            let end = now + (*delay).min(DELAY_MAX);
            table.until.insert(hash, end);
            table.last_end = table.last_end.max(Some(end));
        }
    }

    /// Whether the key's lock delay is still in effect.
    pub(super) fn is_active(&self, key: &str) -> bool {
        let table = lock(&self.0);
        let until = table.until.get(&table.hash(key));
        until.is_some_and(|until| *until > Instant::now())
    }

    pub(super) fn is_any_active(&self) -> bool {
        lock(&self.0).last_end > Some(Instant::now())
    }

    /// How many keys are in their delay, or have just left it.
    pub(super) fn count(&self) -> usize {
        let mut table = lock(&self.0);
        table.sweep(Instant::now());
        table.until.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn ended_delays_stop_counting_without_a_further_write() {
        let (delays, mut changes) = (LockDelays::default(), Changes::default());
        changes.lock_delays = vec![("a".into(), SWEEP_INTERVAL), ("b".into(), DELAY_MAX)];
        delays.record(&changes);
        assert_eq!(delays.count(), 2);
        tokio::time::advance(SWEEP_INTERVAL).await;
        assert_eq!(delays.count(), 1);
        assert_eq!(["a", "b"].map(|it| delays.is_active(it)), [false, true]);
    }
}
