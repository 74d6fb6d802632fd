//! Wakes blocking queries when a write changes the data that they watch.
//!
//! A query watches either a key prefix or a set of topics. A topic is one part of the state, such
//! as a key or a service.
//!
//! A write does not scan the watches, so unrelated watches add almost no cost. The write does one
//! map lookup per changed topic. For a changed key, it also does one lookup for each distinct
//! length among the watched prefixes.

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use quorate_base::host::lock;
use quorate_state::{Changes, Interest, Topic};
use tokio::sync::Notify;

type Waiters = HashMap<u64, Arc<Notify>>;

/// All registered watches.
#[derive(Debug, Default)]
pub(super) struct Watchers {
    /// The number of watches. While it is zero, a write takes no lock.
    count: AtomicUsize,
    /// Each update leaves the maps consistent, so a poisoned lock is safe to use.
    waiting: Mutex<Waiting>,
}

#[derive(Debug, Default)]
struct Waiting {
    next_id: u64,
    by_topic: HashMap<Topic, Waiters>,
    by_prefix: HashMap<String, Waiters>,
    /// Counts the watched prefixes of each length, so that a write need not look up every prefix of
    /// its key. For example, if only `a/` is watched, a write to `a/b/c` looks up only the key's
    /// first two bytes.
    lengths: BTreeMap<usize, usize>,
}

/// A registered watch. Dropping it unregisters it.
#[derive(Debug)]
pub struct Watch {
    id: u64,
    interests: Vec<Interest>,
    notify: Arc<Notify>,
    watchers: Arc<Watchers>,
}

impl Watch {
    /// Waits until the watched data has changed since the previous call, or since the watch was
    /// created.
    ///
    /// # Cancel safety
    /// No change is lost if the future is dropped.
    pub async fn changed(&self) {
        self.notify.notified().await;
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.watchers.unregister(self.id, &self.interests);
    }
}

impl Watchers {
    /// Registers a watch for changes published after this call.
    pub(super) fn register(
        self: &Arc<Self>,
        interests: impl IntoIterator<Item = Interest>,
    ) -> Watch {
        let interests: Vec<_> = interests.into_iter().collect();
        let notify = Arc::new(Notify::new());
        let mut waiting = lock(&self.waiting);
        let id = waiting.next_id;
        waiting.next_id = id.wrapping_add(1);
        for interest in &interests {
            waiting.add(id, interest, &notify);
        }
        self.count.fetch_add(1, Ordering::AcqRel);
        drop(waiting);
        Watch {
            id,
            interests,
            notify,
            watchers: Arc::clone(self),
        }
    }

    fn unregister(&self, id: u64, interests: &[Interest]) {
        let mut waiting = lock(&self.waiting);
        for interest in interests {
            waiting.remove(id, interest);
        }
        self.count.fetch_sub(1, Ordering::AcqRel);
    }

    /// Wakes the watches that these changes affect.
    pub(super) fn wake(&self, changes: &Changes) {
        if changes.is_restored {
            return self.wake_all();
        }
        if self.count.load(Ordering::Acquire) == 0 {
            return;
        }
        let waiting = lock(&self.waiting);
        for topic in &changes.topics {
            waiting.wake(topic);
        }
    }

    /// Wakes all watches, after the whole state was replaced.
    pub(super) fn wake_all(&self) {
        let waiting = lock(&self.waiting);
        notify(waiting.by_topic.values().chain(waiting.by_prefix.values()));
    }
}

impl Waiting {
    fn add(&mut self, id: u64, interest: &Interest, notify: &Arc<Notify>) {
        match interest {
            Interest::Topics(topics) => {
                for topic in topics {
                    let waiters = self.by_topic.entry(topic.clone()).or_default();
                    waiters.insert(id, Arc::clone(notify));
                }
            }
            Interest::Below(prefix) => {
                let waiters = self.by_prefix.entry(prefix.clone()).or_default();
                if waiters.is_empty() {
                    *self.lengths.entry(prefix.len()).or_default() += 1;
                }
                waiters.insert(id, Arc::clone(notify));
            }
        }
    }

    fn remove(&mut self, id: u64, interest: &Interest) {
        match interest {
            Interest::Topics(topics) => {
                for topic in topics {
                    remove_from(&mut self.by_topic, topic, id);
                }
            }
            Interest::Below(prefix) => {
                if remove_from(&mut self.by_prefix, prefix, id)
                    && let Some(count) = self.lengths.get_mut(&prefix.len())
                {
                    *count = count.saturating_sub(1);
                    if *count == 0 {
                        self.lengths.remove(&prefix.len());
                    }
                }
            }
        }
    }

    fn wake(&self, topic: &Topic) {
        notify(self.by_topic.get(topic));
        let Topic::Key(key) = topic else { return };
        for length in self.lengths.keys() {
            if let Some(prefix) = key.as_str().get(..*length) {
                notify(self.by_prefix.get(prefix));
            }
        }
    }
}

fn notify<'a>(groups: impl IntoIterator<Item = &'a Waiters>) {
    for waiter in groups.into_iter().flat_map(HashMap::values) {
        waiter.notify_one();
    }
}

/// Removes watch `id` from `map[name]`. Returns `true` if that left the entry empty, in which case
/// the entry is removed too.
fn remove_from<K: Hash + Eq>(map: &mut HashMap<K, Waiters>, name: &K, id: u64) -> bool {
    let Some(waiters) = map.get_mut(name) else {
        return false;
    };
    waiters.remove(&id);
    let is_last = waiters.is_empty();
    if is_last {
        map.remove(name);
    }
    is_last
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn key(name: &str) -> Changes {
        let mut changes = Changes::default();
        changes.topics.push(Topic::Key(name.into()));
        changes
    }

    fn below(prefix: &str) -> Interest {
        Interest::Below(prefix.to_owned())
    }

    #[test]
    fn change_wakes_only_matching_watchers() {
        let watchers = Arc::new(Watchers::default());
        let own = watchers.register([Interest::Topics(vec![Topic::Key("a/b".into())])]);
        let (above, beside, all) = (
            watchers.register([below("a/")]),
            watchers.register([below("b")]),
            watchers.register([below("")]),
        );
        let woken = |watch: &Watch| watch.changed().now_or_never().is_some();
        watchers.wake(&key("a/b"));
        assert_eq!(
            [&own, &above, &beside, &all].map(woken),
            [true, true, false, true]
        );
        watchers.wake(&key("a/c"));
        assert_eq!(
            [&own, &above, &beside, &all].map(woken),
            [false, true, false, true]
        );
        watchers.wake_all();
        assert_eq!([&own, &above, &beside, &all].map(woken), [true; 4]);
    }

    #[test]
    fn dropped_watchers_are_unregistered() {
        let watchers = Arc::new(Watchers::default());
        let waiting = [below("a"), below("a"), Interest::Topics(vec![Topic::Nodes])];
        let entered = waiting
            .clone()
            .map(|interest| watchers.register([interest]));
        drop((entered, watchers.register(waiting)));
        let left = lock(&watchers.waiting);
        assert!(left.by_topic.is_empty() && left.by_prefix.is_empty() && left.lengths.is_empty());
        assert_eq!(watchers.count.load(Ordering::Acquire), 0);
    }
}
