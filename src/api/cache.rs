//! The agent's cache, for `?cached` and `dns_config.use_cache`.
//!
//! A cache miss goes to the servers. A background task then keeps the entry current with blocking
//! reads. While that fails, the entry still answers, and reports its age, and the agent warns. If
//! retrying cannot help, the entry is dropped.
//!
//! A server may have no room for the blocking read. The entry is then *unwatched*: each use asks a
//! server whether it is still current, and it answers by itself only if no server does.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use quorate_base::host::lock;
use quorate_base::types::Warning;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::sharing::SlotKey;
use super::upstream::Upstream;
use super::{ErrorKind, NodeError, Options, Reading};

/// Maximum number of entries. Each keeps a blocking read open at a server.
const ENTRIES_MAX: usize = 4_096;
/// The cache may take an eighth of the agent's memory.
const MEMORY_DIVISOR: usize = 8;
/// An estimate for an entry's tasks and its blocking read.
const ENTRY_BYTES: usize = 4 << 10;

/// An entry that has not been requested for this long is dropped, unless no server could replace it.
const IDLE_TIMEOUT: Duration = Duration::from_hours(1);

/// Timeout of the blocking read that keeps an entry current.
const WAIT: Duration = Duration::from_mins(1);

/// Delay before retrying a failed refresh.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// How long a refresh must fail for a warning: longer than an election with its retries.
const WARN_AFTER: Duration = Duration::from_secs(20);

/// After about this long, an unwatched entry asks for room again. Two million of them then send
/// 7,000 requests a second.
const UNWATCHED_DELAY: Duration = Duration::from_mins(10);

/// How long the use of an unwatched entry waits for a server. A resolver gives up after a few seconds.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// Cached results, keyed by caller and read.
#[derive(Debug, Default)]
pub(super) struct Cache {
    entries: Mutex<HashMap<SlotKey, Entry>>,
}

#[derive(Debug)]
struct Entry {
    latest: watch::Sender<Latest>,
    last_used: Instant,
    _refreshing: AbortOnDropHandle<()>,
}

#[derive(Debug, Clone)]
struct Latest {
    reading: Reading,
    /// `None` while the result is current.
    failure: Option<Failure>,
}

/// Why an entry is not being refreshed.
#[derive(Debug, Clone)]
struct Failure {
    /// When the result was last known to be current.
    since: Instant,
    error: NodeError,
}

impl Latest {
    fn is_unwatched(&self) -> bool {
        let kind = self.failure.as_ref().map(|failure| failure.error.kind());
        kind == Some(ErrorKind::Overloaded)
    }
}

impl Entry {
    fn bytes(&self, key: &[u8]) -> usize {
        // The key, the selection and the request in flight each hold the filter.
        ENTRY_BYTES + 3 * key.len() + self.latest.borrow().reading.data.held_bytes()
    }
}

impl Cache {
    /// Performs a read. On a hit, also returns the age of the result.
    pub(super) async fn read(
        self: &Arc<Self>,
        upstream: &Upstream,
        options: Options,
    ) -> Result<(Reading, Option<Duration>), NodeError> {
        let key = Arc::clone(upstream.slot().key());
        if upstream.node.access().is_revoked(&upstream.caller) {
            return Ok((upstream.current(None).await?, None));
        }
        let (entry, mut is_hit) = if let Some(latest) = self.get(&key) {
            (latest, true)
        } else {
            let reading = upstream.current(None).await?;
            let latest = self.insert(key, upstream, reading);
            self.trim(upstream.node.workers().memory());
            (latest, false)
        };
        let is_unwatched = entry.borrow().is_unwatched();
        let is_checked = is_unwatched && Box::pin(check(upstream, &entry)).await?;
        is_hit &= !is_checked;
        let mut latest = entry.subscribe();
        drop(entry);
        if let Some(min) = options
            .min_index
            .filter(|min| latest.borrow().reading.index <= *min)
        {
            let seen = Arc::clone(&latest.borrow().reading.data);
            let is_new =
                |now: &Latest| now.reading.index > min && !Arc::ptr_eq(&now.reading.data, &seen);
            let began = Instant::now();
            // On a timeout, respond with the unchanged result.
            let changing = latest.wait_for(|now| is_new(now) || now.is_unwatched());
            let changed = timeout(options.wait, changing).await;
            match changed.map(|changed| changed.is_ok_and(|now| !now.is_unwatched())) {
                Ok(true) => is_hit = false,
                // The entry is unwatched or was evicted, or its caller was refused.
                Ok(false) => {
                    let wait = options.wait.saturating_sub(began.elapsed());
                    let next = Box::pin(upstream.next(min, wait, options.max_stale));
                    return Ok((next.await?, None));
                }
                Err(_elapsed) => {}
            }
        }
        let Latest {
            mut reading,
            failure,
        } = latest.borrow().clone();
        let unsure_since = failure.map(|failure| failure.since).filter(|_| !is_checked);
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

    fn get(&self, key: &[u8]) -> Option<watch::Sender<Latest>> {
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
    ) -> watch::Sender<Latest> {
        let mut entries = lock(&self.entries);
        if let Some(entry) = entries.get(&key) {
            return entry.latest.clone();
        }
        let latest = watch::Sender::new(Latest {
            reading,
            failure: None,
        });
        let refreshing = tokio::spawn(refresh(
            Arc::downgrade(self),
            upstream.clone(),
            latest.clone(),
        ));
        let entry = Entry {
            latest: latest.clone(),
            last_used: Instant::now(),
            _refreshing: AbortOnDropHandle::new(refreshing),
        };
        entries.insert(key, entry);
        latest
    }

    /// Evicts entries until the rest fit an agent with this much `memory`.
    fn trim(&self, memory: usize) {
        let max = memory / MEMORY_DIVISOR;
        let mut entries = lock(&self.entries);
        // An entry that can never fit must not displace the others first.
        entries.retain(|key, entry| entry.bytes(key) <= max);
        let mut bytes: usize = entries.iter().map(|(key, entry)| entry.bytes(key)).sum();
        while entries.len() > ENTRIES_MAX || bytes > max {
            // Evict empty results first, so that queries for made-up names displace no others.
            let oldest = entries.iter().min_by_key(|(_, entry)| {
                (
                    !entry.latest.borrow().reading.data.is_empty(),
                    entry.last_used,
                )
            });
            let Some((key, entry)) = oldest else { break };
            bytes = bytes.saturating_sub(entry.bytes(key));
            let key = Arc::clone(key);
            entries.remove(&key);
        }
    }

    /// The warning about the entry whose refresh has failed for the longest time.
    pub(super) fn warning(&self) -> Option<Warning> {
        let oldest = lock(&self.entries)
            .values()
            .filter(|entry| !entry.latest.borrow().is_unwatched())
            .filter_map(|entry| entry.latest.borrow().failure.clone())
            .min_by_key(|failure| failure.since)
            .filter(|failure| failure.since.elapsed() >= WARN_AFTER)?;
        Some(Warning::new(
            format!(
                "cached results may be out of date, because their refresh fails: {}",
                oldest.error
            ),
            "Remove that cause; this agent keeps trying. To limit the age of DNS answers, set \
             `dns_config.cache_max_age`.",
        ))
    }

    /// Drops the entry if it is idle, and returns whether it is gone.
    fn drop_if_idle(&self, key: &[u8]) -> bool {
        let mut entries = lock(&self.entries);
        let is_idle = entries
            .get(key)
            .is_none_or(|entry| entry.last_used.elapsed() >= IDLE_TIMEOUT);
        if is_idle {
            entries.remove(key);
        }
        is_idle
    }
}

/// Whether an entry must not outlive this error: its caller is refused, its datacenter is gone, or
/// its result has become too large.
fn is_final(error: &NodeError) -> bool {
    error.is_refusal() || matches!(error.kind(), ErrorKind::NotFound | ErrorKind::Invalid)
}

/// Brings an unwatched entry up to date. Returns whether a server has answered in time.
async fn check(upstream: &Upstream, latest: &watch::Sender<Latest>) -> Result<bool, NodeError> {
    let reading = match timeout(CHECK_TIMEOUT, upstream.current(None)).await {
        Ok(Ok(reading)) => reading,
        Ok(Err(error)) if is_final(&error) => return Err(error),
        Ok(Err(_)) | Err(_) => return Ok(false),
    };
    latest.send_modify(|latest| {
        // Without a failure, a blocking read has got room meanwhile, and may have a newer result.
        if let Some(failure) = &mut latest.failure {
            (latest.reading, failure.since) = (reading, Instant::now());
        }
    });
    Ok(true)
}

/// Keeps an entry current until it is idle.
async fn refresh(cache: Weak<Cache>, upstream: Upstream, latest: watch::Sender<Latest>) {
    let slot = upstream.slot();
    while let Some(reading) = next_reading(&upstream, &latest).await {
        let has_leader = reading.known_leader;
        let has_grown = reading.data.size() > latest.borrow().reading.data.size();
        latest.send_replace(Latest {
            reading,
            failure: None,
        });
        let Some(cache) = cache.upgrade() else { return };
        if has_leader && cache.drop_if_idle(slot.key()) {
            return;
        }
        if has_grown {
            cache.trim(upstream.node.workers().memory());
        }
    }
    if let Some(cache) = cache.upgrade() {
        lock(&cache.entries).remove(slot.key());
    }
}

/// Waits for an entry's next result, and records failures until then. `None` after a final error.
async fn next_reading(upstream: &Upstream, latest: &watch::Sender<Latest>) -> Option<Reading> {
    let index = latest.borrow().reading.index;
    let mut error = match upstream.refresh(index, WAIT).await {
        Ok(polled) => {
            let unchanged = || Arc::clone(&latest.borrow().reading.data);
            return Some(polled.with(polled.data.clone().unwrap_or_else(unchanged)));
        }
        Err(error) => error,
    };
    let mut pause = RETRY_DELAY / 10;
    while !is_final(&error) {
        latest.send_modify(|latest| {
            let since = latest
                .failure
                .as_ref()
                .map_or_else(Instant::now, |old| old.since);
            latest.failure = Some(Failure { since, error });
        });
        if latest.borrow().is_unwatched() {
            pause = UNWATCHED_DELAY.mul_f64(rand::random_range(0.5..1.5));
        }
        sleep(pause).await;
        pause = RETRY_DELAY;
        // A blocking read would not tell that the servers are back.
        match upstream.current(None).await {
            Ok(reading) => return Some(reading),
            Err(next) => error = next,
        }
    }
    None
}
