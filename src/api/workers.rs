//! Bounds the CPU time and the memory that large results and writes take.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};

use super::budget::{Budget, CallerId, Reservation, overloaded};
use super::{ApiCaller, NodeError};
use crate::acl::Secret;
use crate::host::{Host, Real};
use crate::state::{Command, memory_of};

/// Work on up to this many bytes takes less than a millisecond, and runs on the caller's task.
pub(crate) const INLINE_BYTES_MAX: usize = 64 << 10;
/// Work on more bytes than this has its own threads and memory, so that it does not keep out
/// ordinary lists.
const MEDIUM_BYTES_MAX: usize = 16 << 20;
/// What visiting one row of the state counts as.
pub(crate) const ROW_BYTES: usize = 256;
/// How long work may wait for a thread. Less than `rpc_hold_timeout`, so that a client agent gets
/// the refusal before it gives up and repeats the request.
const QUEUE_TIME_MAX: Duration = Duration::from_secs(4);
/// The responses of one queue may take an eighth of the agent's memory, but within these bounds.
const RESPONSES_MIN: usize = 32 << 20;
const RESPONSES_MAX: usize = 512 << 20;
/// A write of up to this many bytes takes about as much memory as its connection, and does not count.
const SMALL_WRITE_MAX: usize = 16 << 10;
/// Callers are hashed to this many lines in front of a queue, so nothing grows with their number.
const LINES: usize = 256;

/// Runs large work on a few blocking threads, and accounts for large buffers. Clones share both.
#[derive(Debug, Clone)]
pub(crate) struct Workers {
    /// For medium and for large work.
    queues: Arc<[Queue; 2]>,
    /// Large writes that wait for raft or for a server.
    writes: Arc<Budget>,
    /// Whose work this handle runs.
    caller: CallerId,
    memory: usize,
}

/// The threads and the memory for work of a similar size.
#[derive(Debug)]
struct Queue {
    threads: Arc<Semaphore>,
    /// Only the first of each line waits for a thread, so callers take turns.
    lines: Vec<Mutex<()>>,
    /// Encoded results that are being sent or received.
    responses: Arc<Budget>,
    /// Results that a server has computed, and that reads encode or wait on.
    results: Arc<Budget>,
}

impl Queue {
    fn new(threads: usize, responses: usize, results: usize) -> Self {
        Self {
            threads: Arc::new(Semaphore::new(threads)),
            lines: std::iter::repeat_with(Mutex::default).take(LINES).collect(),
            responses: Budget::new("responses that are being sent", responses),
            results: Budget::new("results of reads", results),
        }
    }

    async fn thread(&self, caller: CallerId) -> Option<OwnedSemaphorePermit> {
        let line = usize::try_from(caller >> 32).unwrap_or_default() % LINES;
        let _first = self.lines.get(line)?.lock().await;
        Arc::clone(&self.threads).acquire_owned().await.ok()
    }
}

impl Default for Workers {
    fn default() -> Self {
        Self::of(&Real)
    }
}

impl Workers {
    /// Rows beyond this number make no difference to [`Self::run`].
    pub(crate) const ROWS_MAX: usize = MEDIUM_BYTES_MAX / ROW_BYTES + 1;

    pub(crate) fn of(host: &dyn Host) -> Self {
        Self::new(host.cores().max(1), host.memory())
    }

    #[cfg(test)]
    pub(super) fn with_memory(memory: usize) -> Self {
        Self::new(2, memory)
    }

    /// Half of the cores take medium work, and a quarter large work. Medium results get the most
    /// memory, because every distinct blocking read holds one.
    fn new(cores: usize, memory: usize) -> Self {
        let responses = (memory / 8).clamp(RESPONSES_MIN, RESPONSES_MAX);
        let medium = Queue::new(cores.div_ceil(2), responses, memory / 4);
        let large = Queue::new(cores.div_ceil(4), responses, memory / 8);
        Self {
            queues: Arc::new([medium, large]),
            writes: Budget::new("writes in progress", (memory / 8).max(RESPONSES_MIN)),
            caller: 0,
            memory,
        }
    }

    /// The same workers for one caller, who gets only a share of their time and memory.
    pub(crate) fn for_caller(&self, caller: &ApiCaller) -> Self {
        Self {
            caller: id_of(caller),
            ..self.clone()
        }
    }

    fn queue(&self, bytes: usize) -> &Queue {
        let [medium, large] = &*self.queues;
        if bytes <= MEDIUM_BYTES_MAX {
            medium
        } else {
            large
        }
    }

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
        // Boxed, so that small requests do not pay for the size of this future.
        let turn = Box::pin(tokio::time::timeout(
            QUEUE_TIME_MAX,
            self.queue(bytes).thread(self.caller),
        ));
        let Ok(Some(permit)) = turn.await else {
            return Err(overloaded("too many large reads are waiting"));
        };
        let working = crate::host::run_blocking(move || (work(), permit).0);
        working.await.unwrap_or_else(|| Err(overloaded("stopping")))
    }

    /// Counts a response of this size until the reservation is dropped.
    ///
    /// # Errors
    /// [`overloaded`], if too much is held already.
    pub(crate) fn reserve(&self, bytes: usize) -> Result<Reservation, NodeError> {
        self.queue(bytes)
            .responses
            .reserve(self.caller, bytes, None)
    }

    /// Like [`Self::reserve`] for a computed result, which may take the place of an older one.
    pub(super) fn reserve_result(
        &self,
        bytes: usize,
        replaced: Option<&Reservation>,
    ) -> Result<Reservation, NodeError> {
        self.queue(bytes)
            .results
            .reserve(self.caller, bytes, replaced)
    }

    /// Counts a large write until the reservation is dropped. An operator's restore does not count.
    ///
    /// # Errors
    /// [`overloaded`], if too much is held already.
    pub(crate) fn reserve_write(
        &self,
        caller: &ApiCaller,
        command: &Command,
    ) -> Result<Option<Reservation>, NodeError> {
        let bytes = memory_of(command);
        if bytes <= SMALL_WRITE_MAX || matches!(command, Command::Restore { .. }) {
            return Ok(None);
        }
        self.writes.reserve(id_of(caller), bytes, None).map(Some)
    }

    /// The bytes that this agent may use.
    pub(crate) const fn memory(&self) -> usize {
        self.memory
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
            let mut reservation = workers.reserve(bytes)?;
            let mut buffer = encode()?;
            buffer.shrink_to_fit();
            reservation.resize(buffer.len());
            Ok(Bytes::from_owner(Held {
                buffer,
                _reservation: reservation,
            }))
        };
        self.run(bytes, work).await
    }
}

fn id_of(caller: &ApiCaller) -> CallerId {
    let token = caller.token.as_ref().map(Secret::expose);
    BuildHasherDefault::<DefaultHasher>::new().hash_one((token, &caller.origin))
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
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures_util::future::{join, join_all};

    use super::*;
    use crate::api::ErrorKind;

    #[tokio::test]
    async fn small_and_medium_work_passes_a_full_queue_of_large_work() {
        let workers = Workers::default();
        let _busy = workers.queue(usize::MAX).threads.forget_permits(usize::MAX);
        for bytes in [1, MEDIUM_BYTES_MAX] {
            assert_eq!(workers.run(bytes, || Ok(7)).await, Ok(7));
        }
        tokio::time::pause();
        let refused = workers.run(MEDIUM_BYTES_MAX + 1, || Ok(7)).await;
        assert_eq!(refused.unwrap_err().kind(), ErrorKind::Overloaded);
    }

    #[tokio::test]
    async fn modest_caller_waits_for_one_piece_of_a_greedy_callers_work() {
        let (workers, order) = (Workers::default(), Arc::new(AtomicUsize::default()));
        let threads = &workers.queue(0).threads;
        threads.forget_permits(usize::MAX);
        let run = async |token| {
            let (own, order) = (
                workers.for_caller(&ApiCaller::with_token(token)),
                Arc::clone(&order),
            );
            let work = move || Ok(order.fetch_add(1, Ordering::Relaxed));
            own.run(MEDIUM_BYTES_MAX, work).await.unwrap()
        };
        let all = join_all(["greedy", "greedy", "greedy", "modest"].map(run));
        let (places, ()) = join(all, async { threads.add_permits(1) }).await;
        assert_eq!(places, [0, 2, 3, 1]);
    }

    #[tokio::test]
    async fn responses_are_refused_until_held_ones_are_dropped() {
        let workers = Workers::with_memory(320 << 20);
        // The responses are larger than their estimate, as JSON is.
        let encode = |mib: usize| workers.encode(mib << 20, move || Ok(vec![0; mib << 21]));
        let stalled = encode(6).await.unwrap();
        let refused = encode(9).await.unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::Overloaded);
        encode(8).await.unwrap();
        let other = workers.for_caller(&ApiCaller::with_token("other"));
        other.reserve(MEDIUM_BYTES_MAX).unwrap();
        drop(stalled);
        encode(9).await.unwrap();
    }

    #[test]
    fn large_writes_of_one_caller_leave_room_for_those_of_another() {
        let workers = Workers::with_memory(0);
        let large = crate::state::tests::set("a", &"x".repeat(1 << 20), None);
        let write = |token, command| workers.reserve_write(&ApiCaller::with_token(token), command);
        let writes = std::iter::repeat_with(|| write("greedy", &large));
        let held: Vec<_> = writes.take(100).map_while(Result::ok).collect();
        assert_eq!(held.len(), 15);
        write("modest", &large).unwrap();
        let small = crate::state::tests::set("a", "x", None);
        write("greedy", &small).unwrap();
    }

    #[test]
    fn response_above_the_limit_keeps_out_only_other_large_ones() {
        let workers = Workers::with_memory(1 << 30);
        let small = workers.reserve(MEDIUM_BYTES_MAX + 1).unwrap();
        workers.reserve(200 << 20).unwrap_err();
        drop(small);
        let _huge = workers.reserve(200 << 20).unwrap();
        workers.reserve(MEDIUM_BYTES_MAX + 1).unwrap_err();
        workers.reserve(MEDIUM_BYTES_MAX).unwrap();
    }
}
