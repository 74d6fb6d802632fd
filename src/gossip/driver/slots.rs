//! Limits the number of incoming gossip connections. A new connection is *silent* until its message
//! header arrives. After that, it waits for its turn to be served.
//!
//! A silent connection never holds up another connection. If too many are silent, the oldest is
//! closed.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::AbortHandle;

use crate::host::{descriptor_share, lock};

/// Maximum number of connections served concurrently.
const SERVED_MAX: usize = 64;

/// Maximum number of accepted connections on which no message header has arrived yet. This is four
/// times the number of connections served at once, but still uses few file descriptors.
const SILENT_MAX: usize = 256;

/// The limit on all accepted connections. With few file descriptors it is a twelfth of them, which
/// leaves raft its share.
pub(super) fn streams_max() -> usize {
    (SILENT_MAX + 2 * SERVED_MAX).min(descriptor_share() / 4)
}

/// The connections of one listener.
#[derive(Debug)]
pub(super) struct Slots {
    permits: Arc<Semaphore>,
    next: AtomicU64,
    silent_max: usize,
    /// The connections that have not sent their header yet. The key is a sequence number, so the
    /// first entry is the oldest connection.
    silent: Mutex<BTreeMap<u64, Option<AbortHandle>>>,
}

/// A guard for an accepted connection. Until the guard is dropped, the connection counts as waiting
/// for its message header.
#[derive(Debug)]
pub(crate) struct Slot {
    slots: Arc<Slots>,
    number: u64,
}

impl Slots {
    pub(super) fn new(streams_max: usize) -> Self {
        Self {
            silent_max: SILENT_MAX.min(streams_max * 2 / 3),
            permits: Arc::new(Semaphore::new(SERVED_MAX)),
            next: AtomicU64::new(0),
            silent: Mutex::default(),
        }
    }

    /// Registers a newly accepted connection. If too many connections have yet to send a
    /// message header, first closes the oldest of them.
    pub(super) fn slot(self: &Arc<Self>) -> Slot {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let mut silent = self.silent();
        if silent.len() >= self.silent_max
            && let Some((_, Some(oldest))) = silent.pop_first()
        {
            oldest.abort();
        }
        silent.insert(number, None);
        Slot {
            slots: Arc::clone(self),
            number,
        }
    }

    /// Stores the abort handle of the task that serves connection `number`, so that the connection
    /// can be closed if it never sends a header. Does nothing if the slot was already released.
    pub(super) fn set_task(&self, number: u64, by: AbortHandle) {
        if let Some(place) = self.silent().get_mut(&number) {
            *place = Some(by);
        }
    }

    fn silent(&self) -> MutexGuard<'_, BTreeMap<u64, Option<AbortHandle>>> {
        lock(&self.silent)
    }
}

impl Slot {
    pub(super) const fn number(&self) -> u64 {
        self.number
    }

    /// Marks the connection as having sent its header, then waits for its turn to be served.
    pub(super) async fn acquire_permit(self) -> Option<OwnedSemaphorePermit> {
        let permits = Arc::clone(&self.slots.permits);
        drop(self);
        permits.acquire_owned().await.ok()
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.slots.silent().remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn oldest_silent_connection_is_closed_when_there_are_too_many() {
        let slots = Arc::new(Slots::new(2 * SILENT_MAX));
        let mut tasks = Vec::new();
        for _ in 0..SILENT_MAX + 2 {
            let slot = slots.slot();
            let number = slot.number();
            let task = tokio::spawn(async move {
                pending::<()>().await;
                drop(slot);
            });
            slots.set_task(number, task.abort_handle());
            tasks.push(task);
        }
        let kept = tasks.split_off(2);
        for task in tasks {
            assert!(task.await.unwrap_err().is_cancelled());
        }
        assert!(kept.iter().all(|task| !task.is_finished()));
        assert_eq!(slots.silent().len(), SILENT_MAX);
    }

    #[tokio::test]
    async fn connection_with_a_header_releases_its_slot_and_waits_for_its_turn() {
        let slots = Arc::new(Slots::new(2 * SILENT_MAX));
        let mut permits = Vec::new();
        for _ in 0..SERVED_MAX {
            permits.push(slots.slot().acquire_permit().await.unwrap());
        }
        let slot = slots.slot();
        slots.set_task(slot.number(), tokio::spawn(pending::<()>()).abort_handle());
        let mut next = Box::pin(slot.acquire_permit());
        assert!(next.as_mut().now_or_never().is_none());
        assert!(slots.silent().is_empty());
        permits.pop();
        assert!(next.now_or_never().is_some());
    }
}
