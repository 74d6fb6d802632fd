//! Keeps a response from one lookup to the next, for an API that may rarely be asked.
//!
//! It must not hold lists of machines, which every lookup has to read anew.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::Reply;

/// Responses by a key of the caller's choice. Times are values of `Clock::elapsed`.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Memory(Mutex<BTreeMap<String, Kept>>);

#[derive(Debug)]
struct Kept {
    reply: Reply,
    until: Duration,
}

impl Memory {
    pub fn get(&self, key: &str, now: Duration) -> Option<Reply> {
        let mut all = self.all();
        all.retain(|_, kept| now < kept.until);
        all.get(key).map(|kept| kept.reply.clone())
    }

    pub fn keep(&self, key: String, reply: Reply, until: Duration) {
        self.all().insert(key, Kept { reply, until });
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<String, Kept>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
