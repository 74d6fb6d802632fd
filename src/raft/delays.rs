//! Tracks lock delays. When a session ends while it holds the lock on a key, no one can lock that
//! key for a while.
//!
//! The delay exists because the previous holder may not know yet that it lost the lock. Every
//! server starts its own timer when it applies the log entry that ends the session. The delay
//! therefore survives a leader change, and starts over when a server restarts and replays that entry.
//! A snapshot holds the time that is left of each delay, and a server that loads it waits that long.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use quorate_base::host::lock;
use quorate_state::Changes;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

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
    until: HashMap<KeyHash, Instant>,
    swept: Option<Instant>,
    /// When the delay of all keys ends, for as long as the latest snapshot has it.
    stored_for_all_keys: Option<Instant>,
}

/// A running delay, as a snapshot stores it. Clocks differ, so it has a duration and no end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoredDelay {
    key_hash: KeyHash,
    remaining: Duration,
}

/// The start of a key's SHA-256, which is the same on every server.
type KeyHash = [u8; 8];

/// Stands for all keys.
const ANY_KEY: KeyHash = [0; 8];

impl StoredDelay {
    /// Keeps all keys from being locked, if the delay is not zero.
    pub(super) fn of_all_keys(remaining: Duration) -> Option<Self> {
        let key_hash = ANY_KEY;
        (!remaining.is_zero()).then_some(Self {
            key_hash,
            remaining,
        })
    }
}

fn hash(key: &str) -> KeyHash {
    let sum = digest(&SHA256, key.as_bytes());
    sum.as_ref().first_chunk().copied().unwrap_or_default()
}

impl Table {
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
            let end = now + (*delay).min(DELAY_MAX);
            table.until.insert(hash(key.as_str()), end);
        }
    }

    /// The delays that are running, for a snapshot.
    pub(super) fn running(&self) -> Vec<StoredDelay> {
        let (now, mut table) = (Instant::now(), lock(&self.0));
        table.stored_for_all_keys.take_if(|until| *until <= now);
        let running = table.until.iter().filter(|(_, until)| **until > now);
        running
            .map(|(key_hash, until)| StoredDelay {
                key_hash: *key_hash,
                remaining: until.duration_since(now),
            })
            .collect()
    }

    /// Replaces all delays with those of a snapshot, counted from now.
    pub(super) fn restart(&self, stored: &[StoredDelay]) {
        let now = Instant::now();
        let end = |delay: &StoredDelay| (delay.key_hash, now + delay.remaining.min(DELAY_MAX));
        let mut table = lock(&self.0);
        table.until = stored.iter().map(end).collect();
        table.stored_for_all_keys = table.until.get(&ANY_KEY).copied();
    }

    /// When the delay of all keys ends or has ended. `None` once a snapshot was begun without it.
    pub(super) fn stored_for_all_keys(&self) -> Option<Instant> {
        lock(&self.0).stored_for_all_keys
    }

    /// Whether the key's lock delay is still in effect.
    pub(super) fn is_active(&self, key: &str) -> bool {
        let (key_hash, table) = (hash(key), lock(&self.0));
        let until = table.until.get(&key_hash).max(table.until.get(&ANY_KEY));
        until.is_some_and(|until| *until > Instant::now())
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

    #[tokio::test(start_paused = true)]
    async fn stored_delay_runs_for_its_remaining_time_from_when_it_is_loaded() {
        let second = Duration::from_secs(1);
        let (delays, mut changes) = (LockDelays::default(), Changes::default());
        changes.lock_delays = vec![("ended".into(), second), ("a".into(), 3 * second)];
        delays.record(&changes);
        tokio::time::advance(second).await;
        let stored = delays.running();
        // One delay: the hash of "a", 2 s and 0 ns. Snapshots hold these bytes.
        let bytes = postcard::to_allocvec(&stored).unwrap();
        assert_eq!(bytes, b"\x01\xca\x97\x81\x12\xca\x1b\xbd\xca\x02\x00");

        tokio::time::advance(DELAY_MAX).await;
        let loaded = LockDelays::default();
        loaded.restart(&stored);
        for is_active in [true, false] {
            tokio::time::advance(second).await;
            assert_eq!(loaded.is_active("a"), is_active);
        }
    }
}
