//! Bounds the CPU time and the memory that large results take.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Semaphore;

use super::{ErrorKind, NodeError};

/// Work on up to this many bytes takes less than a millisecond, and runs on the caller's task.
pub(crate) const INLINE_BYTES_MAX: usize = 64 << 10;
/// Work on more bytes than this has its own queue, so that it does not delay ordinary lists.
const MEDIUM_BYTES_MAX: usize = 16 << 20;
/// What visiting one row of the state counts as.
pub(crate) const ROW_BYTES: usize = 256;
/// How long work may wait for a thread. Less than `rpc_hold_timeout`, so that a client agent gets
/// the refusal before it gives up and repeats the request.
const QUEUE_TIME_MAX: Duration = Duration::from_secs(4);
/// Once large responses in memory take this many bytes, further ones are refused.
const HELD_BYTES_MAX: usize = 512 << 20;

/// The error for a request that was not run because of `why`.
pub(crate) fn overloaded(why: &str) -> NodeError {
    ErrorKind::Overloaded.error(&format!(": {why}; retry later"))
}

/// Runs large work on a few blocking threads, and accounts for large buffers. Clones share both.
#[derive(Debug, Clone)]
pub(crate) struct Workers {
    medium: Arc<Semaphore>,
    large: Arc<Semaphore>,
    held: Arc<AtomicUsize>,
}

impl Default for Workers {
    /// Half of the cores take medium work, and a quarter large work.
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            medium: Arc::new(Semaphore::new(cores.div_ceil(2))),
            large: Arc::new(Semaphore::new(cores.div_ceil(4))),
            held: Arc::default(),
        }
    }
}

impl Workers {
    /// Rows beyond this number make no difference to [`Self::run`].
    pub(crate) const ROWS_MAX: usize = MEDIUM_BYTES_MAX / ROW_BYTES + 1;

    /// Runs `work`, which handles about this many `bytes`.
    ///
    /// # Errors
    /// Those of `work`, or [`overloaded`] if no thread became free in time.
    ///
    /// # Panics
    /// If `work` panics.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce() -> Result<T, NodeError> + Send + 'static,
    ) -> Result<T, NodeError> {
        if bytes <= INLINE_BYTES_MAX {
            return work();
        }
        let queue = if bytes <= MEDIUM_BYTES_MAX {
            &self.medium
        } else {
            &self.large
        };
        // Boxed, so that small requests do not pay for the size of this future.
        let turn = Box::pin(tokio::time::timeout(
            QUEUE_TIME_MAX,
            Arc::clone(queue).acquire_owned(),
        ));
        let Ok(Ok(permit)) = turn.await else {
            return Err(overloaded("too many large reads are waiting"));
        };
        let working = tokio::task::spawn_blocking(move || (work(), permit).0);
        crate::host::propagate_panic(working.await).unwrap_or_else(|| Err(overloaded("stopping")))
    }

    /// Counts `bytes` as held until the result is dropped. One buffer may have any size.
    ///
    /// # Errors
    /// [`overloaded`], if too much is held already.
    pub(crate) fn reserve(&self, bytes: usize) -> Result<Reservation, NodeError> {
        let add = |held: usize| (held < HELD_BYTES_MAX).then(|| held.saturating_add(bytes));
        let added = self
            .held
            .fetch_update(Ordering::AcqRel, Ordering::Acquire, add);
        added.map_err(|_full| overloaded("responses that are being sent hold 512 MiB"))?;
        let held = Arc::clone(&self.held);
        Ok(Reservation { held, bytes })
    }

    /// Runs `encode` on about this many `bytes`. A large result counts as held until its last clone
    /// is dropped.
    ///
    /// # Errors
    /// Those of [`Self::run`] and [`Self::reserve`].
    pub(crate) async fn encode(
        &self,
        bytes: usize,
        encode: impl FnOnce() -> Result<Vec<u8>, NodeError> + Send + 'static,
    ) -> Result<Bytes, NodeError> {
        if bytes <= INLINE_BYTES_MAX {
            return encode().map(Bytes::from);
        }
        let workers = self.clone();
        let work = move || {
            let mut reservation = workers.reserve(0)?;
            let mut buffer = encode()?;
            buffer.shrink_to_fit();
            reservation.bytes = buffer.len();
            workers.held.fetch_add(buffer.len(), Ordering::AcqRel);
            Ok(Bytes::from_owner(Held {
                buffer,
                _reservation: reservation,
            }))
        };
        self.run(bytes, work).await
    }
}

/// Bytes that count as held until this is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    held: Arc<AtomicUsize>,
    bytes: usize,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.held.fetch_sub(self.bytes, Ordering::AcqRel);
    }
}

struct Held {
    buffer: Vec<u8>,
    _reservation: Reservation,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.buffer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn small_and_medium_work_passes_a_full_queue_of_large_work() {
        let workers = Workers::default();
        let _busy = workers.large.forget_permits(usize::MAX);
        for bytes in [1, MEDIUM_BYTES_MAX] {
            assert_eq!(workers.run(bytes, || Ok(7)).await, Ok(7));
        }
        tokio::time::pause();
        let refused = workers.run(MEDIUM_BYTES_MAX + 1, || Ok(7)).await;
        assert_eq!(refused.unwrap_err().kind(), ErrorKind::Overloaded);
    }

    #[tokio::test]
    async fn large_responses_are_refused_until_held_ones_are_dropped() {
        let workers = Workers::default();
        let encode = |bytes| workers.encode(bytes, move || Ok(vec![0; bytes]));
        let _others = workers.reserve(HELD_BYTES_MAX - 1).unwrap();
        let stalled = encode(1 << 20).await.unwrap();
        encode(1 << 20).await.unwrap_err();
        encode(100).await.unwrap();
        drop(stalled);
        encode(1 << 20).await.unwrap();
    }
}
