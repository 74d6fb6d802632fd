//! The agent's cache, for `?cached` and `dns_config.use_cache`.
//!
//! A cache miss goes to the servers. A background task then keeps the entry current with blocking
//! reads. While that fails, the entry still answers, and reports its age. If the servers
//! refuse the caller, the entry is dropped.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::sharing::SlotKey;
use super::upstream::Upstream;
use super::{ErrorKind, NodeError, Options, Reading};
use crate::host::lock;

/// Maximum number of entries, and their maximum size on the wire. A new entry evicts others.
const ENTRIES_MAX: usize = 4_096;
const BYTES_MAX: usize = 64 << 20;

/// An entry that has not been requested for this long is dropped, unless no server could replace it.
const IDLE_TIMEOUT: Duration = Duration::from_hours(1);

/// Timeout of the blocking read that keeps an entry current.
const WAIT: Duration = Duration::from_mins(1);

/// Delay before retrying a failed refresh.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Cached results, keyed by caller and read.
#[derive(Debug, Default)]
pub(super) struct Cache {
    entries: Mutex<HashMap<SlotKey, Entry>>,
}

#[derive(Debug)]
struct Entry {
    latest: watch::Receiver<Latest>,
    last_used: Instant,
    _refreshing: AbortOnDropHandle<()>,
}

#[derive(Debug, Clone)]
struct Latest {
    reading: Reading,
    /// When the result was last known to be current; `None` while it is.
    unsure_since: Option<Instant>,
}

impl Cache {
    /// Performs a read. On a hit, also returns the age of the result.
    pub(super) async fn read(
        self: &Arc<Self>,
        upstream: &Upstream,
        options: Options,
    ) -> Result<(Reading, Option<Duration>), NodeError> {
        let key = Arc::clone(upstream.slot().key());
        let access = upstream.source.access();
        if access.is_some_and(|access| access.is_revoked(&upstream.caller)) {
            return Ok((upstream.current(None).await?, None));
        }
        let (mut latest, mut is_hit) = if let Some(latest) = self.get(&key) {
            (latest, true)
        } else {
            let reading = upstream.current(None).await?;
            (self.insert(key, upstream, reading), false)
        };
        if let Some(min) = options
            .min_index
            .filter(|min| latest.borrow().reading.index <= *min)
        {
            let seen = Arc::clone(&latest.borrow().reading.data);
            let is_new =
                |it: &Latest| it.reading.index > min && !Arc::ptr_eq(&it.reading.data, &seen);
            // On a timeout, respond with the unchanged result.
            let changed = timeout(options.wait, latest.wait_for(is_new)).await;
            match changed.map(|changed| changed.is_ok()) {
                Ok(true) => is_hit = false,
                // The entry is gone, perhaps because its caller was refused.
                Ok(false) => return Ok((upstream.current(None).await?, None)),
                Err(_elapsed) => {}
            }
        }
        let Latest {
            mut reading,
            unsure_since,
        } = latest.borrow().clone();
        let mut age = unsure_since.map_or(Duration::ZERO, |since| since.elapsed());
        if !reading.known_leader {
            age += Duration::from_millis(reading.last_contact_ms);
        }
        if options.max_stale.is_some_and(|max| age > max) {
            return Ok((upstream.current(options.max_stale).await?, None));
        }
        reading.known_leader &= unsure_since.is_none();
        Ok((reading, is_hit.then_some(age)))
    }

    fn get(&self, key: &[u8]) -> Option<watch::Receiver<Latest>> {
        let mut entries = lock(&self.entries);
        let entry = entries.get_mut(key)?;
        entry.last_used = Instant::now();
        Some(entry.latest.clone())
    }

    fn insert(
        self: &Arc<Self>,
        key: SlotKey,
        upstream: &Upstream,
        reading: Reading,
    ) -> watch::Receiver<Latest> {
        let mut entries = lock(&self.entries);
        if let Some(entry) = entries.get(&key) {
            return entry.latest.clone();
        }
        let size = |entry: &Entry| entry.latest.borrow().reading.data.size();
        let mut bytes = reading.data.size() + entries.values().map(size).sum::<usize>();
        while entries.len() >= ENTRIES_MAX || bytes > BYTES_MAX {
            // Evict empty results first, so that queries for made-up names displace no others.
            let rank = |it: &Entry| (!it.latest.borrow().reading.data.is_empty(), it.last_used);
            let oldest = entries.iter().min_by_key(|(_, it)| rank(it));
            let oldest = oldest.map(|(key, _)| Arc::clone(key));
            let Some(evicted) = oldest.and_then(|key| entries.remove(&key)) else {
                break;
            };
            bytes = bytes.saturating_sub(size(&evicted));
        }
        let (sender, latest) = watch::channel(Latest {
            reading,
            unsure_since: None,
        });
        let refreshing = tokio::spawn(refresh(Arc::downgrade(self), upstream.clone(), sender));
        let entry = Entry {
            latest: latest.clone(),
            last_used: Instant::now(),
            _refreshing: AbortOnDropHandle::new(refreshing),
        };
        entries.insert(key, entry);
        latest
    }

    /// Drops the entry if it is idle, and returns whether it is gone.
    fn drop_if_idle(&self, key: &[u8]) -> bool {
        let mut entries = lock(&self.entries);
        let is_idle = entries
            .get(key)
            .is_none_or(|it| it.last_used.elapsed() >= IDLE_TIMEOUT);
        if is_idle {
            entries.remove(key);
        }
        is_idle
    }
}

/// Whether an entry must not outlive this error: its caller is refused, or its datacenter is gone.
fn is_final(error: &NodeError) -> bool {
    error.is_refusal() || error.kind() == ErrorKind::NotFound
}

/// Keeps an entry current until it is idle.
async fn refresh(cache: Weak<Cache>, upstream: Upstream, latest: watch::Sender<Latest>) {
    let slot = upstream.slot();
    let evict = || {
        if let Some(cache) = cache.upgrade() {
            lock(&cache.entries).remove(slot.key());
        }
    };
    loop {
        let index = latest.borrow().reading.index;
        let polled = upstream.poll(&slot, index, WAIT).0.outcome().await;
        if polled.as_ref().is_err_and(is_final) {
            return evict();
        }
        let reading = if let Ok(polled) = polled {
            let unchanged = || Arc::clone(&latest.borrow().reading.data);
            polled.with(polled.data.clone().unwrap_or_else(unchanged))
        } else {
            latest.send_modify(|it| it.unsure_since = Some(Instant::now()));
            // A blocking read would not tell that the servers are back.
            loop {
                let (current, ()) = tokio::join!(upstream.current(None), sleep(RETRY_DELAY / 10));
                match current {
                    Ok(reading) => break reading,
                    Err(error) if is_final(&error) => return evict(),
                    Err(_reported_as_age) => sleep(RETRY_DELAY).await,
                }
            }
        };
        let has_leader = reading.known_leader;
        latest.send_replace(Latest {
            reading,
            unsure_since: None,
        });
        if has_leader
            && cache
                .upgrade()
                .is_none_or(|cache| cache.drop_if_idle(slot.key()))
        {
            return;
        }
    }
}
