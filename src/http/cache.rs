//! Answers that the agent keeps up to date for requests with `?cached`.
//!
//! The first request is sent to the servers. From then on the agent itself waits for changes of the
//! answer, and the same request is answered at once, with the answer's age. Answers that are no
//! longer requested are dropped.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use super::node::{Consistency, Found, Node, NodeError, Read};
use crate::state::Query;

/// The most answers in the cache. Further requests are answered without it.
const ENTRIES_MAX: usize = 1_000;

/// How long an answer is kept without being requested.
const UNUSED_FOR: Duration = Duration::from_mins(10);

/// How long the agent waits for a change before it asks again.
const WAIT: Duration = Duration::from_mins(1);

/// Pause after a failed request to the servers.
const REST: Duration = Duration::from_secs(1);

/// An answer. Its age is zero while the servers keep it up to date.
#[derive(Debug, Clone)]
pub(super) struct Cached {
    pub(super) found: Found,
    /// Whether the answer was in the cache already.
    pub(super) is_hit: bool,
    pub(super) age: Duration,
}

/// The answers by query.
#[derive(Debug, Default)]
pub(super) struct Cache {
    entries: Mutex<HashMap<String, Entry>>,
}

/// An answer, and since when the servers have failed to update it.
type Latest = (Found, Option<Instant>);

#[derive(Debug)]
struct Entry {
    latest: watch::Receiver<Latest>,
    asked_at: Instant,
    _refreshing: AbortOnDropHandle<()>,
}

impl Cache {
    fn lock(&self) -> MutexGuard<'_, HashMap<String, Entry>> {
        // Entries are inserted and removed as a whole, so a panic of another thread leaves no
        // damage.
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The answer from the cache, or from the servers if it is not there yet.
    pub(super) async fn read(
        &self,
        node: &Arc<dyn Node>,
        query: Query,
    ) -> Result<Cached, NodeError> {
        let name = format!("{query:?}");
        if let Some(entry) = self.lock().get_mut(&name) {
            entry.asked_at = Instant::now();
            let (found, at) = entry.latest.borrow().clone();
            return Ok(Cached {
                found,
                is_hit: true,
                age: at.map_or(Duration::ZERO, |at| at.elapsed()),
            });
        }
        let found = node.read(question(&query, None)).await?;
        self.keep(name, node, query, found.clone());
        Ok(Cached {
            found,
            is_hit: false,
            age: Duration::ZERO,
        })
    }

    fn keep(&self, name: String, node: &Arc<dyn Node>, query: Query, found: Found) {
        let now = Instant::now();
        let mut entries = self.lock();
        entries.retain(|_, entry| entry.asked_at.elapsed() < UNUSED_FOR);
        if entries.len() >= ENTRIES_MAX {
            return;
        }
        let (latest, watch) = watch::channel((found, None));
        let refreshing = tokio::spawn(refresh(Arc::clone(node), query, latest));
        let entry = Entry {
            latest: watch,
            asked_at: now,
            _refreshing: AbortOnDropHandle::new(refreshing),
        };
        entries.insert(name, entry);
    }
}

fn question(query: &Query, min_index: Option<u64>) -> Read {
    Read {
        query: query.clone(),
        consistency: Consistency::Default,
        min_index,
        wait: WAIT,
    }
}

async fn refresh(node: Arc<dyn Node>, query: Query, latest: watch::Sender<Latest>) {
    while !latest.is_closed() {
        // After a failure the read does not block, so that the age is reset at once.
        let index = match &*latest.borrow() {
            (found, None) => Some(found.index),
            _ => None,
        };
        match node.read(question(&query, index)).await {
            Ok(found) => {
                latest.send_replace((found, None));
            }
            Err(_told_by_its_age) => {
                latest.send_modify(|(_, since)| *since = since.or_else(|| Some(Instant::now())));
                sleep(REST).await;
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
