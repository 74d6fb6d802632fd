//! An agent's capacity for large work: threads, memory and writes in progress.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::host::{Host, Real, lock, run_blocking};
use quorate_state::limits::budget::{Budget, Form};
use quorate_state::limits::queue::FirstRequest;
use quorate_state::limits::{CallerId, REQUEST_BYTES, Rule, WAIT_MAX, WRITES_CAPACITY, queue_wait};
use tokio::time::{Instant, sleep, timeout_at};

use super::budget::Reservation;
use super::{ApiCaller, ErrorKind, FairQueue, NodeError, Refusals, Turn, overloaded, refusals};

/// Work on up to this many bytes takes less than a millisecond, and runs on the caller's task.
pub const INLINE_BYTES_MAX: usize = 64 << 10;
/// Work on more bytes than this has its own threads, so that it does not keep out
/// ordinary lists.
const MEDIUM_BYTES_MAX: usize = 16 << 20;
/// What visiting one row of the state counts as.
pub const ROW_BYTES: usize = 256;
/// The budget for large values is the agent's memory divided by this.
const MEMORY_PER_BUDGET: usize = 4;
/// The same for the blocking reads of other agents, and once more for the refreshes of their caches.
const MEMORY_PER_WAITING_BUDGET: usize = 8;
/// How often a request that waits for memory tries again.
const MEMORY_POLL: Duration = Duration::from_millis(50);

/// A handle to an agent's capacity, for one caller. Clones share the capacity.
#[derive(Debug, Clone)]
pub struct Workers {
    shared: Arc<Shared>,
    caller: CallerId,
    queue_wait: Duration,
    /// Whether the request succeeds without this work, which then does not wait for memory.
    is_optional: bool,
}

#[derive(Debug)]
struct Shared {
    medium_threads: FairQueue,
    large_threads: FairQueue,
    writes: FairQueue,
    /// Writes to other datacenters, which hang when those are cut off.
    remote_writes: FairQueue,
    budget: Arc<Mutex<Budget>>,
    blocking_reads: Arc<Mutex<Budget>>,
    refreshes: Arc<Mutex<Budget>>,
    refusals: Refusals,
    memory: usize,
}

impl Default for Workers {
    fn default() -> Self {
        Self::of(&Real)
    }
}

impl Workers {
    /// Rows beyond this number make no difference to [`Self::run`].
    pub const ROWS_MAX: usize = MEDIUM_BYTES_MAX / ROW_BYTES + 1;

    pub fn of(host: &dyn Host) -> Self {
        Self::new(host.cores().max(1), host.memory())
    }

    /// For tests: the threads of an agent with this many bytes of memory.
    pub fn with_memory(memory: usize) -> Self {
        Self::new(2, memory)
    }

    fn new(cores: usize, memory: usize) -> Self {
        let budget = |divisor| Arc::new(Mutex::new(Budget::new(memory / divisor)));
        let shared = Shared {
            medium_threads: FairQueue::new(cores.div_ceil(2), FirstRequest::Waits),
            large_threads: FairQueue::new(cores.div_ceil(4), FirstRequest::Waits),
            writes: FairQueue::new(WRITES_CAPACITY, FirstRequest::Starts),
            remote_writes: FairQueue::new(WRITES_CAPACITY, FirstRequest::Starts),
            budget: budget(MEMORY_PER_BUDGET),
            blocking_reads: budget(MEMORY_PER_WAITING_BUDGET),
            refreshes: budget(MEMORY_PER_WAITING_BUDGET),
            refusals: Refusals::default(),
            memory,
        };
        Self {
            shared: shared.into(),
            caller: CallerId::default(),
            queue_wait: WAIT_MAX,
            is_optional: false,
        }
    }

    /// The same workers for one caller.
    pub fn for_caller(&self, caller: &ApiCaller) -> Self {
        Self {
            caller: CallerId::of(caller),
            queue_wait: queue_wait(caller),
            ..self.clone()
        }
    }

    /// The same workers for a step that can be left out, such as compression.
    pub fn optional(&self) -> Self {
        Self {
            is_optional: true,
            ..self.clone()
        }
    }

    /// The bytes that this agent may use.
    pub fn memory(&self) -> usize {
        self.shared.memory
    }

    pub fn refusals(&self) -> &Refusals {
        &self.shared.refusals
    }

    /// The queue for this caller's writes.
    pub fn write_queue(&self, caller: &ApiCaller) -> &FairQueue {
        if caller.datacenter.is_some() {
            &self.shared.remote_writes
        } else {
            &self.shared.writes
        }
    }

    /// Runs `work`, which handles about this many `bytes`.
    ///
    /// # Errors
    /// Those of `work`, or [`overloaded`] if no thread became free in time.
    ///
    /// # Panics
    /// If `work` panics.
    pub async fn run<T: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce() -> Result<T, NodeError> + Send + 'static,
    ) -> Result<T, NodeError> {
        if bytes <= INLINE_BYTES_MAX {
            return work();
        }
        run_on(self.thread(bytes).await?, work).await
    }

    /// Like [`Self::run`], for work that reserves memory. It is repeated while there is none.
    pub async fn run_reserving<T: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce() -> Result<T, NodeError> + Clone + Send + 'static,
    ) -> Result<T, NodeError> {
        let began = Instant::now();
        loop {
            let thread = self.thread(bytes).await?;
            let attempt = work.clone();
            match run_on(thread, attempt).await {
                Err(error) if error.kind() == ErrorKind::Overloaded => {
                    self.pause(began, error).await?;
                }
                result => return result,
            }
        }
    }

    async fn thread(&self, bytes: usize) -> Result<Turn, NodeError> {
        let threads = if bytes <= MEDIUM_BYTES_MAX {
            &self.shared.medium_threads
        } else {
            &self.shared.large_threads
        };
        let turn = threads.enter(self.caller, 1, self.queue_wait).await;
        turn.ok_or_else(|| self.refuse_read())
    }

    fn refuse_read(&self) -> NodeError {
        self.refusals()
            .refuse(Rule::Queue, "too many large reads are waiting")
    }

    /// Refuses a read whose `steps` have not ended at the `deadline`.
    pub async fn until<T>(
        &self,
        deadline: Instant,
        steps: impl Future<Output = Result<T, NodeError>>,
    ) -> Result<T, NodeError> {
        let ended = timeout_at(deadline, steps).await;
        ended.unwrap_or_else(|_elapsed| Err(self.refuse_read()))
    }

    /// Waits before the next attempt to get memory, or gives up with the `error` of the last one.
    async fn pause(&self, began: Instant, error: NodeError) -> Result<(), NodeError> {
        if self.is_optional {
            return Err(error);
        }
        if began.elapsed() >= WAIT_MAX {
            self.refusals().note(Rule::Memory, &error);
            return Err(error);
        }
        Box::pin(sleep(MEMORY_POLL)).await;
        Ok(())
    }

    /// Like [`Self::reserve`], but waits for room.
    pub async fn wait_for_memory(&self, bytes: usize) -> Result<Reservation, NodeError> {
        let began = Instant::now();
        loop {
            match self.reserve(bytes) {
                Ok(reservation) => return Ok(reservation),
                Err(error) => self.pause(began, error).await?,
            }
        }
    }

    /// Counts a response of this size until the reservation is dropped.
    ///
    /// # Errors
    /// [`overloaded`], if too much is held already.
    pub fn reserve(&self, bytes: usize) -> Result<Reservation, NodeError> {
        self.reserve_as(Form::Response, bytes, None)
    }

    /// Like [`Self::reserve`] for a value of any form, which may take the place of an older one.
    pub(super) fn reserve_as(
        &self,
        form: Form,
        bytes: usize,
        replaced: Option<&Reservation>,
    ) -> Result<Reservation, NodeError> {
        let budget = Arc::clone(&self.shared.budget);
        let held = lock(&budget).reserve(self.caller, form, bytes, replaced.map(|old| old.held));
        let held = held.ok_or_else(|| {
            refusals::error(
                Rule::Memory,
                "other large reads hold the memory that this one needs",
            )
        })?;
        Ok(Reservation { budget, held })
    }

    /// Counts a blocking read of another agent, whose request has this many `bytes`, until the
    /// reservation is dropped. Caches have a budget of their own, because they would fill any.
    ///
    /// # Errors
    /// [`overloaded`], if too many wait already.
    pub fn reserve_wait(&self, bytes: usize, is_refresh: bool) -> Result<Reservation, NodeError> {
        let budget = Arc::clone(if is_refresh {
            &self.shared.refreshes
        } else {
            &self.shared.blocking_reads
        });
        // The frame, the decoded request and the key of its slot each hold a filter.
        let bytes = REQUEST_BYTES + 3 * bytes;
        let held = lock(&budget).reserve(self.caller, Form::Waiting, bytes, None);
        let why = "too many blocking queries are waiting";
        match held {
            Some(held) => Ok(Reservation { budget, held }),
            // The cache then asks when it is used, so the operator has nothing to do.
            None if is_refresh => Err(refusals::error(Rule::Memory, why)),
            None => Err(self.refusals().refuse(Rule::Memory, why)),
        }
    }

    /// Runs `encode` on about this many `bytes`. A large result counts as held until its last clone
    /// is dropped.
    ///
    /// # Errors
    /// Those of [`Self::run`] and [`Self::reserve`].
    pub async fn encode(
        &self,
        bytes: usize,
        encode: impl FnOnce() -> Result<Vec<u8>, NodeError> + Send + 'static,
    ) -> Result<Bytes, NodeError> {
        if bytes <= INLINE_BYTES_MAX {
            return encode().map(Bytes::from);
        }
        // `bytes` is an estimate. Only work that has a thread reserves it, so few values are undercounted.
        let began = Instant::now();
        let (thread, mut reservation) = loop {
            let thread = self.thread(bytes).await?;
            match self.reserve(bytes) {
                Ok(reservation) => break (thread, reservation),
                Err(error) => {
                    drop(thread);
                    self.pause(began, error).await?;
                }
            }
        };
        let work = move || {
            let mut buffer = encode()?;
            buffer.shrink_to_fit();
            reservation.resize(buffer.len());
            Ok(Bytes::from_owner(Held {
                buffer,
                _reservation: reservation,
            }))
        };
        run_on(thread, work).await
    }
}

/// Runs `work` on a blocking thread. The turn lasts until it ends, even if the caller hangs up.
async fn run_on<T: Send + 'static>(
    turn: Turn,
    work: impl FnOnce() -> Result<T, NodeError> + Send + 'static,
) -> Result<T, NodeError> {
    let working = run_blocking(move || {
        let _turn = turn;
        work()
    });
    working.await.unwrap_or_else(|| Err(overloaded("stopping")))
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

    #[tokio::test(start_paused = true)]
    async fn small_and_medium_work_passes_a_full_queue_of_large_work() {
        let workers = Workers::with_memory(1 << 30);
        let _busy = workers.thread(usize::MAX).await.unwrap();
        for bytes in [1, MEDIUM_BYTES_MAX] {
            assert_eq!(workers.run(bytes, || Ok(7)).await, Ok(7));
        }
        let refused = workers.run(MEDIUM_BYTES_MAX + 1, || Ok(7)).await;
        assert_eq!(refused.unwrap_err().kind(), ErrorKind::Overloaded);
        assert_eq!(workers.refusals().recent()["queue"], 1);
    }

    #[tokio::test(start_paused = true)]
    async fn waits_of_one_read_end_together_at_its_deadline() {
        let workers = Workers::with_memory(1 << 30);
        let _busy = workers.thread(usize::MAX).await.unwrap();
        let deadline = Instant::now() + WAIT_MAX * 3 / 2;
        let steps = async {
            sleep(WAIT_MAX).await;
            workers.run(usize::MAX, || Ok(7)).await
        };
        let refused = workers.until(deadline, steps).await;
        assert_eq!(refused.unwrap_err().kind(), ErrorKind::Overloaded);
        assert_eq!(Instant::now(), deadline);
    }

    #[tokio::test(start_paused = true)]
    async fn response_waits_for_memory_before_it_is_refused() {
        let workers = Workers::with_memory(1 << 20);
        let encode = || workers.encode(1 << 20, || Ok(vec![0; 1 << 20]));
        let stalled = encode().await.unwrap();
        assert_eq!(encode().await.unwrap_err().kind(), ErrorKind::Overloaded);
        let sent = async {
            sleep(WAIT_MAX / 2).await;
            drop(stalled);
        };
        let (waited, ()) = tokio::join!(encode(), sent);
        assert!(waited.is_ok());
        assert_eq!(workers.refusals().recent()["memory"], 1);
    }
}
