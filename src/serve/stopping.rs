//! The servers that have told this leader that they are about to stop.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use crate::host::lock;
use crate::types::RaftId;

/// How long a server counts as stopping. By then it is unhealthy, or has restarted.
const STOP_TIME: Duration = Duration::from_secs(5);

/// Passes announcements from the server port to autopilot.
#[derive(Debug, Default)]
pub(crate) struct StoppingServers {
    announced: Mutex<BTreeMap<RaftId, Instant>>,
    waiting: Mutex<Vec<oneshot::Sender<()>>>,
    wake: Notify,
}

impl StoppingServers {
    /// Returns once autopilot has had the chance to move the server's vote.
    pub(crate) async fn announce(&self, server: RaftId) {
        let (waiter, round) = oneshot::channel();
        lock(&self.announced).insert(server, Instant::now());
        lock(&self.waiting).push(waiter);
        self.wake.notify_one();
        let _ended_or_late = tokio::time::timeout(STOP_TIME, round).await;
    }

    /// Waits for the next announcement.
    pub(crate) async fn announced(&self) {
        self.wake.notified().await;
    }

    /// Begins a round of autopilot. The servers that wait now go on when the result is dropped.
    pub(crate) fn begin_round(&self) -> Vec<oneshot::Sender<()>> {
        std::mem::take(&mut lock(&self.waiting))
    }

    pub(crate) fn ids(&self) -> BTreeSet<RaftId> {
        let mut announced = lock(&self.announced);
        announced.retain(|_, at| at.elapsed() < STOP_TIME);
        announced.keys().copied().collect()
    }
}
