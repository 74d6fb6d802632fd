//! Lets equal reads share one execution.
//!
//! An agent shares its requests to a server this way, and a server its computations.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use quorate_base::host::lock;
use serde::Serialize;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::{NodeError, Outcome, Selected};

/// How long a batch waits for the previous one. Without a limit, a read that is held for lack of a
/// leader would double the wait of the next one.
const TURN_TIMEOUT: Duration = Duration::from_secs(1);

/// Identifies equal reads.
pub(super) type SlotKey = Arc<[u8]>;

/// A result after its index.
pub type Versioned = (u64, Arc<Selected>);

/// The index that a blocking read waits at, or `None` for a batch.
type Joinable = (Option<u64>, Weak<Flight>);

type SlotMap = Mutex<HashMap<SlotKey, Weak<Slot>>>;

/// One [`Slot`] for each distinct read that is in progress.
#[derive(Debug, Clone, Default)]
pub struct Slots(Arc<SlotMap>);

impl Slots {
    /// The slot of the reads that are equal in `key`. It exists while someone holds it.
    pub fn get(&self, key: &impl Serialize) -> Arc<Slot> {
        // Encoding into a `Vec` cannot fail.
        let key = postcard::to_extend(key, Vec::with_capacity(64)).unwrap_or_default();
        let mut slots = lock(&self.0);
        if let Some(slot) = slots.get(key.as_slice()).and_then(Weak::upgrade) {
            return slot;
        }
        let slot = Arc::new(Slot {
            key: key.into(),
            slots: self.clone(),
            latest: Mutex::default(),
            flights: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        });
        slots.insert(Arc::clone(&slot.key), Arc::downgrade(&slot));
        slot
    }
}

/// What equal reads share.
#[derive(Debug)]
pub struct Slot {
    key: SlotKey,
    slots: Slots,
    latest: Mutex<Option<Versioned>>,
    /// The reads that callers may still join: blocking ones, and the batch that has not begun yet.
    flights: Mutex<Vec<Joinable>>,
    /// Held by the batch that runs.
    turn: tokio::sync::Mutex<()>,
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut slots = lock(&self.slots.0);
        if slots
            .get(&self.key)
            .is_some_and(|it| it.strong_count() == 0)
        {
            slots.remove(&self.key);
        }
    }
}

impl Slot {
    /// Identifies the read.
    pub(super) const fn key(&self) -> &SlotKey {
        &self.key
    }

    /// The newest result, with its index.
    pub fn latest(&self) -> Option<Versioned> {
        lock(&self.latest).clone()
    }

    /// Records a result unless a newer one is known. If the index is that of the latest result,
    /// returns that result, which may already be encoded.
    pub fn record(&self, index: u64, data: Arc<Selected>) -> Arc<Selected> {
        let mut latest = lock(&self.latest);
        match &*latest {
            Some((at, same)) if *at == index => Arc::clone(same),
            Some((at, _)) if *at > index => data,
            _ => {
                let replaced = latest.replace((index, Arc::clone(&data)));
                // Freeing a large result takes a while, so release the lock first.
                drop((latest, replaced));
                data
            }
        }
    }

    /// Runs `read` once for all callers that arrive while the previous batch runs. It begins after
    /// each of them has arrived, so sharing makes no result older.
    pub fn batch<F>(self: &Arc<Self>, read: impl FnOnce() -> F) -> Arc<Flight>
    where
        F: Future<Output = Outcome> + Send + 'static,
    {
        let start = || {
            let (slot, read) = (Arc::clone(self), read());
            async move {
                let _turn = tokio::time::timeout(TURN_TIMEOUT, slot.turn.lock()).await;
                slot.close(None);
                read.await
            }
        };
        self.join(None, start).0
    }

    /// Joins the blocking read that waits for a change after `index`, or starts `read`. Also
    /// returns whether this call started it.
    pub(super) fn poll<F>(
        self: &Arc<Self>,
        index: u64,
        read: impl FnOnce() -> F,
    ) -> (Arc<Flight>, bool)
    where
        F: Future<Output = Outcome> + Send + 'static,
    {
        self.join(Some(index), || {
            let (slot, read) = (Arc::clone(self), read());
            async move {
                let outcome = read.await;
                slot.close(Some(index));
                outcome
            }
        })
    }

    fn join<F>(&self, id: Option<u64>, start: impl FnOnce() -> F) -> (Arc<Flight>, bool)
    where
        F: Future<Output = Outcome> + Send + 'static,
    {
        let mut flights = lock(&self.flights);
        let mut open = flights.iter().filter(|(own, _)| *own == id);
        if let Some(flight) = open.find_map(|(_, flight)| flight.upgrade()) {
            return (flight, false);
        }
        let ((done, outcome), read) = (watch::channel(None), Box::pin(start()));
        let task = tokio::spawn(async move {
            done.send_replace(Some(read.await));
        });
        let flight = Arc::new(Flight {
            outcome,
            _task: AbortOnDropHandle::new(task),
        });
        flights.retain(|(_, flight)| flight.strong_count() > 0);
        flights.push((id, Arc::downgrade(&flight)));
        (flight, true)
    }

    fn close(&self, id: Option<u64>) {
        lock(&self.flights).retain(|(own, _)| *own != id);
    }
}

/// A read that several callers wait for. It is cancelled when the last of them has gone.
#[derive(Debug)]
pub struct Flight {
    outcome: watch::Receiver<Option<Outcome>>,
    _task: AbortOnDropHandle<()>,
}

impl Flight {
    pub async fn outcome(self: Arc<Self>) -> Outcome {
        let mut outcome = self.outcome.clone();
        let done = outcome.wait_for(Option::is_some).await;
        let done = done.ok().and_then(|done| done.clone());
        done.unwrap_or_else(|| Err(NodeError::Failed("the read was interrupted".to_owned())))
    }
}
