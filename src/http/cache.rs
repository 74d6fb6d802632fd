//! The agent's cache for requests with `?cached`.
//!
//! A cache miss goes to the servers. A background task then keeps the entry fresh with blocking
//! queries, so later requests are served immediately, along with the entry's age. Unused entries
//! are evicted.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use crate::api::node::{Consistency, Found, Node, NodeError, Read};
use crate::host::lock;
use crate::state::Query;

/// Maximum number of entries. When the cache is full, new queries bypass it.
const ENTRIES_MAX: usize = 1_000;

/// An entry that has not been requested for this long may be evicted.
const IDLE_TIMEOUT: Duration = Duration::from_mins(10);

/// Timeout of the blocking query that keeps a cache entry up to date.
const WAIT: Duration = Duration::from_mins(1);

/// Delay before retrying a failed refresh.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The result of a cache lookup.
///
/// A background task keeps each cache entry up to date, so `age` is normally zero. If the task's
/// refreshes are failing, `age` is the time since they began to fail.
#[derive(Debug, Clone)]
pub(super) struct Cached {
    pub(super) found: Found,
    /// Whether the result was already in the cache.
    pub(super) is_hit: bool,
    pub(super) age: Duration,
}

/// Cached results, keyed by query.
#[derive(Debug, Default)]
pub(super) struct Cache {
    entries: Mutex<HashMap<String, Entry>>,
}

/// A cache entry's latest query result. If refreshes are failing, the `Instant` is the time at
/// which they began to fail.
type Latest = (Found, Option<Instant>);

#[derive(Debug)]
struct Entry {
    latest: watch::Receiver<Latest>,
    last_used: Instant,
    _refreshing: AbortOnDropHandle<()>,
}

impl Cache {
    fn lock(&self) -> MutexGuard<'_, HashMap<String, Entry>> {
        // Poisoning can be ignored: entries are inserted and removed whole, so a panic cannot leave
        // the map inconsistent.
        lock(&self.entries)
    }

    /// Returns the cached result, or queries the servers on a miss.
    pub(super) async fn read(
        &self,
        node: &Arc<dyn Node>,
        query: Query,
    ) -> Result<Cached, NodeError> {
        let name = format!("{query:?}");
        if let Some(entry) = self.lock().get_mut(&name) {
            entry.last_used = Instant::now();
            let (found, at) = entry.latest.borrow().clone();
            return Ok(Cached {
                found,
                is_hit: true,
                age: at.map_or(Duration::ZERO, |at| at.elapsed()),
            });
        }
        let found = node.read(read_request(&query, None)).await?;
        self.insert(name, node, query, found.clone());
        Ok(Cached {
            found,
            is_hit: false,
            age: Duration::ZERO,
        })
    }

    fn insert(&self, name: String, node: &Arc<dyn Node>, query: Query, found: Found) {
        let now = Instant::now();
        let mut entries = self.lock();
        entries.retain(|_, entry| entry.last_used.elapsed() < IDLE_TIMEOUT);
        if entries.len() >= ENTRIES_MAX {
            return;
        }
        let (latest, watch) = watch::channel((found, None));
        let refreshing = tokio::spawn(refresh(Arc::clone(node), query, latest));
        let entry = Entry {
            latest: watch,
            last_used: now,
            _refreshing: AbortOnDropHandle::new(refreshing),
        };
        entries.insert(name, entry);
    }
}

fn read_request(query: &Query, min_index: Option<u64>) -> Read {
    Read {
        query: query.clone(),
        consistency: Consistency::Default,
        min_index,
        wait: WAIT,
    }
}

async fn refresh(node: Arc<dyn Node>, query: Query, latest: watch::Sender<Latest>) {
    while !latest.is_closed() {
        // If the last refresh failed, use a non-blocking read. It returns as soon as the servers
        // are reachable again. A blocking read would leave the cache entry marked as stale while it
        // waited for a change.
        let index = match &*latest.borrow() {
            (found, None) => Some(found.index),
            _ => None,
        };
        match node.read(read_request(&query, index)).await {
            Ok(found) => {
                latest.send_replace((found, None));
            }
            Err(_reported_as_age) => {
                latest.send_modify(|(_, since)| *since = since.or_else(|| Some(Instant::now())));
                sleep(RETRY_DELAY).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::fake::FakeNode;
    use crate::state::Answer;

    #[tokio::test(start_paused = true)]
    async fn a_second_question_is_answered_from_here_and_changes_arrive_by_themselves() {
        let fake = Arc::new(FakeNode::default());
        let node: Arc<dyn Node> = Arc::<FakeNode>::clone(&fake);
        let cache = Cache::default();
        let query = || Query::Key { key: "a".into() };
        let first = cache.read(&node, query()).await.unwrap();
        assert!(!first.is_hit);
        fake.waits.notified().await;
        sleep(Duration::from_secs(7)).await;
        let second = cache.read(&node, query()).await.unwrap();
        assert_eq!((second.is_hit, second.age), (true, Duration::ZERO));
        fake.set("a", b"1");
        fake.waits.notified().await;
        let third = cache.read(&node, query()).await.unwrap();
        assert_eq!(third.age, Duration::ZERO);
        assert!(matches!(third.found.answer, Answer::Locked(keys) if keys.len() == 1));
    }
}
