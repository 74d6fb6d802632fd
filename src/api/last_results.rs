//! Keeps the last result of each recent DNS lookup, and returns it while no server answers (RFC 8767).
//!
//! Unlike the cache, this sends no request of its own, and is not used while a server answers in time.
//! It refers to no part of the agent, so it can outlast a restart within the process.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::acl::Secret;
use quorate_base::host::lock;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::query::Typed;
use super::{ApiCaller, ErrorKind, NodeError, Options, ROW_BYTES, ReadResult, Reader, Reading};

/// How long a result is used after a server has sent it. That is long enough for a recovery. It is
/// no longer, because an old address may lead to a former primary database.
const LIFETIME: Duration = Duration::from_mins(5);
/// How long a lookup that has a last result waits for a server. Resolvers wait 2 s or more.
const PATIENCE: Duration = Duration::from_secs(1);
/// The default of `max_stale`. A server that has had no leader since its start reports just this lag.
const NO_BOUND: Duration = Duration::from_hours(87_600);
/// The results may take the agent's memory divided by this.
const MEMORY_DIVISOR: usize = 32;

/// The last results of one process. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct LastResults(Arc<Mutex<Table>>);

#[derive(Debug, Default)]
struct Table {
    entries: HashMap<Key, Entry>,
    /// The sum of the entries' `bytes`.
    bytes: usize,
}

/// A result depends on the rights of the token, so no other token may get it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Key {
    token: Option<Secret>,
    datacenter: Option<Arc<str>>,
    selection: Vec<u8>,
}

#[derive(Debug, Clone)]
struct Entry {
    reading: Reading,
    received: Instant,
    /// How old the result may already have been when it was received.
    lag: Duration,
    bytes: usize,
    /// Whether a read has outlasted [`PATIENCE`], and still waits for a server.
    is_overdue: bool,
}

type Outcome<T> = Result<ReadResult<T>, NodeError>;

impl LastResults {
    /// Reads like [`Reader::read`], but returns the last result if no server answers in time, or if
    /// the agent is `stopping` meanwhile.
    ///
    /// `resolves` says whether a result gives the caller an answer. No other result is worth keeping,
    /// or worth giving up the wait for a server.
    pub async fn read<T: 'static>(
        &self,
        reader: &Reader,
        query: Typed<T>,
        options: Options,
        stopping: &CancellationToken,
        resolves: impl Fn(&ReadResult<T>) -> bool,
    ) -> Outcome<T> {
        let caller = reader.caller();
        let (key, pick) = (Key::new(&caller, &query), query.pick);
        let last = || {
            let entry = lock(&self.0).entries.get(&key).cloned()?;
            let is_allowed =
                entry.is_young(options.max_stale) && !reader.access().is_revoked(&caller);
            Some(ReadResult::last(entry.reading, pick)).filter(|last| is_allowed && resolves(last))
        };
        let is_overdue = lock(&self.0)
            .entries
            .get(&key)
            .map(|entry| entry.is_overdue);
        let is_known = is_overdue.is_some();
        // A further read would only wait beside the overdue one.
        if is_overdue == Some(true)
            && let Some(last) = last()
        {
            return Ok(last);
        }

        let memory = reader.memory();
        let mut reading = reader.read_as(caller.clone(), query, options);
        let out_of_patience = async { timeout(PATIENCE, stopping.cancelled()).await };
        let outcome = tokio::select! {
            biased;
            outcome = &mut reading => outcome,
            _ = out_of_patience, if is_known => {
                if let Some(last) = last() {
                    self.finish_later(&key, reading, stopping, memory);
                    return Ok(last);
                }
                reading.await
            }
        };
        let may_add = !is_known && outcome.as_ref().is_ok_and(&resolves);
        self.note(&key, &outcome, may_add, memory);
        match outcome {
            Err(error) if is_silence(&error) => last().ok_or(error),
            outcome => outcome,
        }
    }

    /// Frees the results that are too old to be used.
    pub fn drop_expired(&self) {
        lock(&self.0).retain(|_, entry| entry.is_young(None));
    }

    /// Lets an overdue read go on. Otherwise a slow server's result would never replace the last one,
    /// and the router would never get as far as trying another server.
    fn finish_later<T: 'static>(
        &self,
        key: &Key,
        reading: impl Future<Output = Outcome<T>> + Send + 'static,
        stopping: &CancellationToken,
        memory: usize,
    ) {
        if self.set_overdue(key, true) != Some(false) {
            return;
        }
        let (results, key, stopping) = (self.clone(), key.clone(), stopping.clone());
        tokio::spawn(async move {
            // The read holds the agent's data directory and ports, which a restart needs.
            if let Some(outcome) = stopping.run_until_cancelled(reading).await {
                results.note(&key, &outcome, false, memory);
            }
            results.set_overdue(&key, false);
        });
    }

    /// Returns the previous value, or `None` if there is no such entry.
    fn set_overdue(&self, key: &Key, is_overdue: bool) -> Option<bool> {
        let mut table = lock(&self.0);
        let entry = table.entries.get_mut(key)?;
        Some(std::mem::replace(&mut entry.is_overdue, is_overdue))
    }

    /// Replaces or removes what a server's answer has outdated.
    fn note<T>(&self, key: &Key, outcome: &Outcome<T>, may_add: bool, memory: usize) {
        let mut table = lock(&self.0);
        let outdated = match outcome {
            Ok(result) => table.put(key, result, may_add, memory / MEMORY_DIVISOR),
            Err(error) if is_silence(error) || error.is_limit() => None,
            Err(error) if error.kind() == ErrorKind::UnknownToken => {
                table.retain(|own, _| own.token != key.token || own.datacenter != key.datacenter);
                None
            }
            Err(_) => table.remove(key),
        };
        // Freeing a large result takes a while, so release the lock first.
        drop((table, outdated));
    }
}

impl Table {
    /// Stores a result, and returns the one that it replaces. A full table takes no further names, so
    /// that a scan of many names displaces none that is in use.
    fn put<T>(
        &mut self,
        key: &Key,
        result: &ReadResult<T>,
        may_add: bool,
        bytes_max: usize,
    ) -> Option<Entry> {
        let data = &result.reading.data;
        // The usual case, which needs neither measuring nor a copy of the key.
        if let Some(old) = self.entries.get_mut(key)
            && old.reading.data.size() == data.size()
        {
            return Some(std::mem::replace(old, Entry::new(result, old.bytes)));
        }
        let old = self.remove(key);
        if (may_add || old.is_some()) && !data.is_empty() {
            let bytes = ROW_BYTES + key.selection.len() + data.held_bytes();
            if self.bytes + bytes <= bytes_max {
                self.bytes += bytes;
                self.entries.insert(key.clone(), Entry::new(result, bytes));
            }
        }
        old
    }

    fn remove(&mut self, key: &Key) -> Option<Entry> {
        let old = self.entries.remove(key)?;
        self.bytes -= old.bytes;
        Some(old)
    }

    fn retain(&mut self, stays: impl Fn(&Key, &Entry) -> bool) {
        self.entries.retain(|key, entry| stays(key, entry));
        self.bytes = self.entries.values().map(|entry| entry.bytes).sum();
    }
}

impl Key {
    fn new<T>(caller: &ApiCaller, query: &Typed<T>) -> Self {
        // Encoding into a `Vec` cannot fail.
        let selection = postcard::to_extend(&query.selection, Vec::with_capacity(64));
        Self {
            token: caller.token.clone(),
            datacenter: caller.datacenter.clone(),
            selection: selection.unwrap_or_default(),
        }
    }
}

impl Entry {
    fn new<T>(result: &ReadResult<T>, bytes: usize) -> Self {
        let last_contact = Duration::from_millis(result.reading.last_contact_ms);
        Self {
            reading: result.reading.clone(),
            received: Instant::now(),
            lag: last_contact.max(result.cache_age.unwrap_or_default()),
            bytes,
            is_overdue: false,
        }
    }

    fn is_young(&self, max_stale: Option<Duration>) -> bool {
        is_usable(self.received.elapsed(), self.lag, max_stale)
    }
}

/// Whether a result may be used that was `kept` for this long, and had this `lag` when it arrived.
fn is_usable(kept: Duration, lag: Duration, max_stale: Option<Duration>) -> bool {
    let bound = max_stale.filter(|max| *max < NO_BOUND);
    kept < LIFETIME && bound.is_none_or(|max| kept.saturating_add(lag) <= max)
}

/// Whether the read has reached no server that could answer it. A failed connection has no kind of
/// its own.
fn is_silence(error: &NodeError) -> bool {
    matches!(
        error.kind(),
        ErrorKind::NoLeader | ErrorKind::NoServers | ErrorKind::Other
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn result_of_a_server_that_has_just_restarted_is_used_unless_max_stale_is_set() {
        let kept = Duration::from_secs(1);
        assert!(is_usable(kept, NO_BOUND, Some(NO_BOUND)));
        assert!(!is_usable(kept, NO_BOUND, Some(LIFETIME)));
        assert!(!is_usable(LIFETIME, Duration::ZERO, Some(NO_BOUND)));
    }
}
