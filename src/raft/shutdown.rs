//! Failure detection, leader step-down and shutdown of a raft node.

use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use quorate_base::types::RaftId;

use super::error::TransferError;
use super::handle::Raft;
use super::log::LogStore;

/// How long [`Raft::shutdown`] waits for the log to close. Flushing the pending writes normally
/// takes far less.
const CLOSE_DEADLINE: Duration = Duration::from_secs(5);

/// How long [`Raft::step_down`] waits for the next leader to commit or discard pending writes. The
/// new leader normally needs only a round trip and an fsync.
const PENDING_WRITES_TIMEOUT: Duration = Duration::from_secs(2);

impl Raft {
    /// Waits until raft fails and returns the reason. Never returns after [`Self::shutdown`]. A
    /// node whose raft has failed can do no useful work, so the process must exit.
    pub async fn failed(&self) -> String {
        let reason = self.ended().await;
        if self.inner.stopping.load(Ordering::Acquire) {
            return std::future::pending().await;
        }
        reason
    }

    /// Waits until a leader turns out to lack entries that this node has committed, so that acknowledged
    /// writes are lost. From then on this node takes no entries, and its log keeps those writes.
    pub async fn contradicted(&self) {
        let mut is_contradicted = self.inner.inbox.is_contradicted.subscribe();
        // The inbox has the sender, and outlives this call.
        drop(is_contradicted.wait_for(|is_so| *is_so).await);
    }

    async fn ended(&self) -> String {
        // Detect the exit of openraft's core task by waiting for a metrics channel to close. Use
        // `server_metrics`, because `metrics` would wake us on every heartbeat.
        let mut server = self.inner.raft.server_metrics();
        let core_ended = async { while server.changed().await.is_ok() {} };
        let machine_ended = async { self.inner.machine_ended.lock().await.recv().await };
        let log_failed = || LogStore::failed(self.inner.log_failure.clone());
        // If several parts have failed, report the most useful error. The log comes first, because
        // its error names the file. The state machine comes last, because it gives no reason.
        let ended = tokio::select! {
            biased;
            Some(reason) = log_failed() => return reason,
            // This text is only a fallback. If openraft's core task fails without panicking, its
            // error is read from `self.status()` below.
            () = core_ended => "panicked",
            _closed = machine_ended => "the state machine ended",
        };
        // If the log's writer thread exited, the log learns the cause only while it closes.
        let closing = tokio::time::timeout(CLOSE_DEADLINE, log_failed()).await;
        let reason = closing.ok().flatten().or_else(|| self.status().failure);
        reason.unwrap_or_else(|| ended.to_owned())
    }

    /// Transfers leadership like [`Self::transfer_leader`], then waits briefly for pending writes.
    /// Returns `true` if each of them was either applied or discarded in time.
    ///
    /// Keep the RPC port open until this returns. This node can answer the waiting clients only
    /// after it learns the outcome of their writes from the new leader.
    ///
    /// # Errors
    /// See [`TransferError`].
    pub async fn step_down(&self, to: Option<RaftId>) -> Result<bool, TransferError> {
        self.transfer_leader(to).await?;
        Ok(self.settle_writes().await)
    }

    /// Waits briefly until the next leader has committed or discarded this node's pending writes.
    /// Returns whether it has.
    pub async fn settle_writes(&self) -> bool {
        self.await_pending_writes(PENDING_WRITES_TIMEOUT).await
    }

    /// Waits until every entry now in the log has been applied or truncated. Returns `false` on
    /// timeout or if raft stops.
    pub(super) async fn await_pending_writes(&self, within: Duration) -> bool {
        let last = self.status().last_log;
        let mut watch = self.watch_status();
        let settled = watch.wait_for(|now| {
            let awaited = last.min(now.last_log).map(|(index, _term)| index);
            now.applied >= awaited
        });
        matches!(tokio::time::timeout(within, settled).await, Ok(Ok(_)))
    }

    /// Stops this node, flushes pending writes and unlocks the log. Affects all clones of the
    /// handle. Does not transfer leadership; see [`Self::step_down`].
    pub async fn shutdown(&self) {
        self.inner.stopping.store(true, Ordering::Release);
        match tokio::time::timeout(CLOSE_DEADLINE, self.inner.raft.try_shutdown()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => quorate_base::log::error!(%error, "raft did not shut down cleanly"),
            Err(_) => return quorate_base::log::warn!("raft is still waiting for the disk"),
        }
        let mut closed = self.inner.closed.lock().await;
        if tokio::time::timeout(CLOSE_DEADLINE, closed.wait())
            .await
            .is_err()
        {
            quorate_base::log::warn!("raft log is still in use");
        }
    }
}
