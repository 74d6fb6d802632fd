//! Bounds the bytes of the writes that a leader has accepted but not yet committed.
//!
//! openraft's core task encodes and appends all queued writes in one step, and sends no heartbeat
//! meanwhile. So callers wait here instead. Small writes have a queue of their own, so that sessions
//! and health checks do not wait for a flood of large values.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::network::COMMAND_BYTES_MAX;

/// The largest write that counts as small, in bytes. It fits a check with its default output limit
/// of 4 KiB several times.
const SMALL_BYTES_MAX: usize = 16 * 1024;

/// The room of each queue, in bytes. It fits the largest command, or four full messages to a peer.
const ROOM_BYTES: usize = COMMAND_BYTES_MAX;

/// The room that is left for small and for large writes. Waiting callers are served in order.
#[derive(Debug)]
pub(super) struct Admission {
    small: Arc<Semaphore>,
    large: Arc<Semaphore>,
}

impl Default for Admission {
    fn default() -> Self {
        Self {
            small: Arc::new(Semaphore::new(ROOM_BYTES)),
            large: Arc::new(Semaphore::new(ROOM_BYTES)),
        }
    }
}

impl Admission {
    pub(super) const fn is_large(bytes: usize) -> bool {
        bytes > SMALL_BYTES_MAX
    }

    /// Waits until the accepted writes have ended, and accepts no more until the result is dropped.
    pub(super) async fn close(&self) -> [Option<OwnedSemaphorePermit>; 2] {
        tokio::join!(take(&self.small, ROOM_BYTES), take(&self.large, ROOM_BYTES)).into()
    }

    /// Waits for room for a write, and holds it until the result is dropped.
    pub(super) async fn enter(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let queue = if Self::is_large(bytes) {
            &self.large
        } else {
            &self.small
        };
        take(queue, bytes).await
    }
}

async fn take(queue: &Arc<Semaphore>, bytes: usize) -> Option<OwnedSemaphorePermit> {
    let bytes = u32::try_from(bytes.min(ROOM_BYTES)).ok()?;
    Arc::clone(queue).acquire_many_owned(bytes).await.ok()
}
