//! Tracks lock delays. When a session ends while it holds the lock on a key, no one can lock that
//! key for a while.
//!
//! The delay exists because the previous holder may not know yet that it lost the lock. Every
//! server starts its own timer when it applies the log entry that ends the session. The delay
//! therefore survives a leader change, and starts over when a server restarts.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::host::lock;
use crate::state::Changes;

/// Maximum lock delay. A lock delay keeps a key from being locked after its holder's session ends.
/// If a session requests a longer delay, this maximum applies.
const DELAY_MAX: Duration = Duration::from_mins(1);

/// Keys that cannot be locked yet, each with the time at which its delay ends.
#[derive(Debug, Default)]
pub(super) struct LockDelays {
    until: Mutex<HashMap<String, Instant>>,
}

impl LockDelays {
    pub(super) fn record(&self, changes: &Changes) {
        if changes.lock_delays.is_empty() {
            return;
        }
        let now = Instant::now();
        // A panic cannot leave the map inconsistent, so a poisoned lock is safe to use.
        let mut until = lock(&self.until);
        until.retain(|_, until| *until > now);
        for (key, delay) in &changes.lock_delays {
            let end = now + (*delay).min(DELAY_MAX);
            until.insert(key.as_str().to_owned(), end);
        }
    }

    /// Whether the key's lock delay is still in effect.
    pub(super) fn is_active(&self, key: &str) -> bool {
        let until = lock(&self.until);
        until.get(key).is_some_and(|until| *until > Instant::now())
    }
}
