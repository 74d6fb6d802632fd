//! Sends one read to a server, sharing requests with equal reads of the same caller.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::select::mismatch;
use super::sharing::Flight;
use super::{
    ApiCaller, Consistency, ErrorKind, Node, NodeError, Outcome, Reading, RecentLookups, Select,
    Selection, Slot, Slots,
};

/// The pause after a blocking read has failed, so that a persistent failure is no busy loop.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// While servers have no room for the read, the pause doubles up to this. The read then sees a change
/// that much later.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);

/// One read of one caller, which can be sent any number of times.
#[derive(Clone)]
pub(super) struct Upstream {
    pub(super) node: Arc<dyn Node>,
    pub(super) slots: Slots,
    pub(super) lookups: RecentLookups,
    pub(super) caller: ApiCaller,
    pub(super) selection: Selection,
    pub(super) consistency: Consistency,
}

impl Upstream {
    pub(super) fn slot(&self) -> Arc<Slot> {
        let datacenter = self.caller.datacenter.as_deref();
        let key = (&self.caller, datacenter, &self.selection, self.consistency);
        self.slots.get(&key)
    }

    /// Reads the current result. If a stale one is older than `max_stale`, asks the leader instead.
    pub(super) async fn current(&self, max_stale: Option<Duration>) -> Result<Reading, NodeError> {
        let reading = self.read().await?;
        if !self.is_too_old(&reading, max_stale) {
            return Ok(reading);
        }
        let leader = Self {
            consistency: Consistency::Default,
            ..self.clone()
        };
        Box::pin(async move { leader.read().await }).await
    }

    fn is_too_old(&self, reading: &Reading, max_stale: Option<Duration>) -> bool {
        let age = Duration::from_millis(reading.last_contact_ms);
        self.consistency == Consistency::Stale && max_stale.is_some_and(|max| age > max)
    }

    async fn read(&self) -> Result<Reading, NodeError> {
        let is_local = || self.caller.datacenter.is_none() && self.node.is_local(self.consistency);
        let reading = if self.selection.is_single() || is_local() {
            let select = self.select(None, Duration::ZERO);
            self.node.select(&self.caller, select).await?
        } else {
            let slot = self.slot();
            let is_first = slot.latest().is_none();
            let send = || {
                self.clone()
                    .send(Arc::clone(&slot), self.select(None, Duration::ZERO))
            };
            let reading = slot.batch(send).outcome().await?;
            if is_first && self.selection.is_lookup() {
                self.lookups.keep(&slot);
            }
            reading
        };
        let shown = reading.with(());
        Ok(shown.with(reading.data.ok_or_else(mismatch)?))
    }

    /// Joins or starts a blocking read. Also returns whether this call started it.
    fn poll(&self, slot: &Arc<Slot>, index: u64, wait: Duration) -> (Arc<Flight>, bool) {
        let select = || self.select(Some(index), wait);
        slot.poll(index, || self.clone().send(Arc::clone(slot), select()))
    }

    /// Waits for a change of the cached result with this `index`. See [`Select::is_refresh`].
    pub(super) async fn refresh(&self, index: u64, wait: Duration) -> Outcome {
        let slot = self.slot();
        let select = || Select {
            known_index: Some(index),
            ..self.select(Some(index), wait)
        };
        let send = || self.clone().send(Arc::clone(&slot), select());
        slot.poll(index, send).0.outcome().await
    }

    /// Returns the result once it differs from the one at `index`, or after `wait`. Keeps waiting
    /// through elections and overload.
    pub(super) async fn next(
        &self,
        mut index: u64,
        wait: Duration,
        max_stale: Option<Duration>,
    ) -> Result<Reading, NodeError> {
        let (slot, deadline) = (self.slot(), Instant::now() + wait);
        let mut pause = RETRY_PAUSE;
        loop {
            // Most keys have a single watcher. It saves a task by sending its own request.
            let (polling, is_own) = if self.selection.is_key() && Arc::strong_count(&slot) == 1 {
                let select = self.select(Some(index), wait);
                (self.node.select(&self.caller, select), true)
            } else {
                let (flight, is_own) = self.poll(&slot, index, wait);
                (flight.outcome().boxed(), is_own)
            };
            match timeout_at(deadline, polling).await {
                Ok(Ok(polled)) => match polled.data.clone().map(|data| polled.with(data)) {
                    // The request of another caller timed out. The result is still the same.
                    None if Instant::now() < deadline => index = index.max(polled.index),
                    // A caller that joined a request may have seen a write that its result lacks.
                    // So only a stale read can take that result without asking again.
                    Some(reading)
                        if (is_own || self.consistency == Consistency::Stale)
                            && !self.is_too_old(&reading, max_stale) =>
                    {
                        return Ok(reading);
                    }
                    _ => break,
                },
                Ok(Err(error)) if is_temporary(&error) => {
                    Box::pin(sleep_until(deadline.min(Instant::now() + pause))).await;
                    pause = match error.kind() {
                        ErrorKind::Overloaded => (pause * 2).min(RETRY_PAUSE_MAX),
                        _ => RETRY_PAUSE,
                    };
                    let current = Box::pin(self.current(max_stale)).await;
                    let is_final = match &current {
                        Ok(reading) => reading.index > index,
                        // The next attempt may find a better server.
                        Err(NodeError::Invalid(_) | NodeError::NoServers) => true,
                        Err(error) => error.is_refusal(),
                    };
                    if is_final || Instant::now() >= deadline {
                        return current;
                    }
                }
                Ok(Err(error)) => return Err(error),
                Err(_elapsed) => break,
            }
        }
        Box::pin(self.current(max_stale)).await
    }

    async fn send(self, slot: Arc<Slot>, mut select: Select) -> Outcome {
        let is_versioned = self.selection.is_versioned();
        let known = slot
            .latest()
            .filter(|_| is_versioned && select.min_index.is_none());
        if let Some((index, _)) = &known {
            select.known_index = Some(*index);
        }
        let mut reading = self.node.select(&self.caller, select).await?;
        reading.data = match reading.data {
            Some(data) if is_versioned => Some(slot.record(reading.index, data)),
            data => data.or_else(|| known.map(|(_, data)| data)),
        };
        Ok(reading)
    }

    fn select(&self, min_index: Option<u64>, wait: Duration) -> Select {
        Select {
            selection: self.selection.clone(),
            consistency: self.consistency,
            min_index,
            wait,
            known_index: None,
        }
    }
}

fn is_temporary(error: &NodeError) -> bool {
    matches!(error.kind(), ErrorKind::Overloaded | ErrorKind::NoLeader)
}
