//! Token buckets for rates.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::Duration;

/// One request in each `interval`, of which those of `burst` may come at once.
#[derive(Debug, Clone, Copy)]
pub struct Rate {
    pub interval: Duration,
    pub burst: Duration,
}

/// A bucket for each key. It stores until when past requests have used up the rate, and so needs no
/// refill: this is the generic cell rate algorithm.
#[derive(Debug)]
pub struct Buckets<K>(HashMap<K, Duration>);

impl<K: Hash + Eq> Buckets<K> {
    pub fn new() -> Self {
        Self(HashMap::new())
    }

    /// Counts a request, unless it exceeds the rate.
    pub fn take(&mut self, key: K, rate: Rate, now: Duration) -> bool {
        if self.0.len() == self.0.capacity() {
            // A bucket whose time has passed equals a new one, so only recent callers are kept.
            self.0.retain(|_, until| *until > now);
        }
        let until = self.0.entry(key).or_insert(now);
        let next = now.max(*until).saturating_add(rate.interval);
        let is_admitted = next.saturating_sub(now) <= rate.burst.max(rate.interval);
        if is_admitted {
            *until = next;
        }
        is_admitted
    }
}
